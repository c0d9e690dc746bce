// Lists with a filter that is part of the page's URL.

import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import { go, link, useRoute } from "../lib/router";
import { SearchField } from "../parts/form";
import { Icon, type IconName } from "../parts/icon";
import { Empty } from "../parts/notice";
import { Card } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";

interface ListProps<Row> {
  /** The plural of what the list contains, such as "policies". */
  what: string;
  rows: readonly Row[];
  rowKey(row: Row): string;
  /** The text that the filter searches. The default is the key. */
  text?(row: Row): string;
  columns: (Column<Row> | false)[];
  pageSize?: number;
  /** Set it if the user could paste a secret into the filter. The caller then keeps the text out of the URL. */
  filter?: [string, (text: string) => void];
  empty: ComponentChildren;
}

export function List<Row>({ what, rows, rowKey, text = rowKey, filter, empty, ...table }: ListProps<Row>): VNode {
  const { section, path, query } = useRoute();
  const toUrl = (q: string): void =>
    go(link(path ? `${section}/${path}` : section, { ...Object.fromEntries(query), q }), { replace: true });
  const [wanted, setWanted] = filter ?? [query.get("q") ?? "", toUrl];
  const found = useMemo(() => {
    const part = wanted.trim().toLowerCase();
    return part ? rows.filter((row) => text(row).toLowerCase().includes(part)) : rows;
  }, [rows, wanted, text]);
  if (rows.length === 0) return <>{empty}</>;
  return (
    <>
      <div class="access-filter">
        <SearchField label={`Filter ${what}`} value={wanted} onChange={setWanted} />
      </div>
      <Card flush>
        {found.length > 0 ? (
          <Table key={wanted} label={what} rows={found} rowKey={rowKey} {...table} />
        ) : (
          <Empty icon="search" title={`No ${what} match`}>
            Change or clear the filter.
          </Empty>
        )}
      </Card>
    </>
  );
}

interface ItemProps {
  icon: IconName;
  name: string;
  /** Without it, the name is no link. */
  href?: string | false;
  children?: ComponentChildren;
}

/** The first cell of a row: an icon, a name, and badges. */
export function Item({ icon, name, href, children }: ItemProps): VNode {
  return (
    <span class="access-item">
      <Icon name={icon} />
      <NameLink name={name} href={href} />
      {children}
    </span>
  );
}

export function NameLink({ name, href }: Pick<ItemProps, "name" | "href">): VNode {
  const text = <Name>{name}</Name>;
  return href ? <a href={href}>{text}</a> : text;
}
