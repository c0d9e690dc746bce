// A table that renders long lists one page at a time.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { Button } from "./button";

export interface Column<Row> {
  title: string;
  cell(row: Row): ComponentChildren;
  /** `actions` has no visible title and stands at the right. `optional` is hidden on narrow screens. */
  kind?: "actions" | "optional";
}

interface TableProps<Row> {
  /** The name for screen readers. */
  label: string;
  columns: (Column<Row> | false)[];
  rows: readonly Row[];
  rowKey(row: Row): string;
  /** The number of rows on a page. */
  pageSize?: number;
}

/** Put it into `<Card flush>`. Only the cells of the current page are rendered, so they may load details. */
export function Table<Row>({ label, columns, rows, rowKey, pageSize = 50 }: TableProps<Row>): VNode {
  const [wanted, setPage] = useState(0);
  const pages = Math.max(1, Math.ceil(rows.length / pageSize));
  const page = Math.min(wanted, pages - 1);
  const shown = rows.slice(page * pageSize, (page + 1) * pageSize);
  const present = columns.filter((column) => column !== false);
  const [first, last, all] = [page * pageSize + 1, page * pageSize + shown.length, rows.length].map((number) =>
    number.toLocaleString("en"),
  );
  return (
    <>
      <div class="table-box">
        <table aria-label={label}>
          <thead>
            <tr>
              {present.map(({ title, kind }) => (
                <th key={title} scope="col" class={kind}>
                  <span class={kind === "actions" ? "visually-hidden" : undefined}>{title}</span>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <tr key={rowKey(row)}>
                {present.map(({ title, kind, cell }) => (
                  <td key={title} class={kind}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {pages > 1 && (
        <div class="pager">
          <span class="muted">{`${first}–${last} of ${all}`}</span>
          <Button icon="back" label="Previous page" disabled={page === 0} onClick={() => setPage(page - 1)} />
          <Button icon="next" label="Next page" disabled={page === pages - 1} onClick={() => setPage(page + 1)} />
        </div>
      )}
    </>
  );
}
