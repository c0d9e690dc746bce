// Fields for keys and their values.

import type { VNode } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { visible } from "../lib/characters";
import { count } from "../lib/format";
import { Button } from "../parts/button";
import { PairRemark, PRIVATE_INPUT, SearchField } from "../parts/form";
import { emptyRow, type Row, type RowProblem, type ValueType } from "./draft";
import { FILTER_ABOVE, matches } from "./values";

const ROWS_PER_STEP = 50;
const LINES_MAX = 10;

interface RowProps {
  row: Row;
  position: number;
  problem?: RowProblem;
  isPlain?: boolean;
  onChange(change: Partial<Row>): void;
  onRemove(): void;
}

function TypeAndMask({ row, name, onChange }: Pick<RowProps, "row" | "onChange"> & { name: string }): VNode {
  return (
    <>
      <select
        aria-label={`Type of ${name}`}
        value={row.type}
        onChange={(event) => onChange({ type: event.currentTarget.value as ValueType })}
      >
        <option value="text">Text</option>
        <option value="crlf">Text, CRLF</option>
        <option value="json">JSON</option>
      </select>
      <Button
        kind="quiet"
        icon={row.isMasked ? "eye" : "eyeOff"}
        label={`${row.isMasked ? "Show" : "Hide"} ${name}`}
        onClick={() => onChange({ isMasked: !row.isMasked })}
      />
    </>
  );
}

/** A masked value is not in the page. Typing into its field replaces it, so nobody has to see the old value. */
function RowFields({ row, position, problem, isPlain, onChange, onRemove }: RowProps): VNode {
  const note = useId();
  const name = visible(row.key) || `key ${position}`;
  const text = row.isMasked ? "" : row.text;
  const common = { ...PRIVATE_INPUT, "aria-describedby": note, dir: "auto" } as const;
  return (
    <div class="pair" data-row={row.id}>
      <input
        {...common}
        aria-label={`Key ${position}`}
        aria-invalid={Boolean(problem?.key)}
        placeholder="Key"
        value={row.key}
        onInput={(event) => onChange({ key: event.currentTarget.value })}
      />
      <textarea
        {...common}
        aria-label={`Value of ${name}`}
        aria-invalid={Boolean(problem?.value)}
        placeholder={row.isMasked ? "••••••••  Type to replace" : "Value"}
        rows={Math.max(text.split("\n", LINES_MAX).length, text.length > 50 ? 3 : 1)}
        value={text}
        onInput={(event) => onChange({ text: event.currentTarget.value, isMasked: false })}
      />
      <div class="pair-tools">
        {!isPlain && <TypeAndMask row={row} name={name} onChange={onChange} />}
        <Button kind="quiet" icon="trash" label={`Remove ${name}`} onClick={onRemove} />
      </div>
      <PairRemark pair={[row.key, row.type === "json" ? "" : row.text]} />
      <div id={note} class="field-note field-error" role="alert">
        {problem && [problem.key, problem.value].filter(Boolean).join(" ")}
      </div>
    </div>
  );
}

interface RowsProps {
  rows: Row[];
  problems?: ReadonlyMap<number, RowProblem>;
  /** The values are text, and are not secret. */
  isPlain?: boolean;
  onChange(rows: Row[]): void;
}

export function Rows({ rows, problems, isPlain, onChange }: RowsProps): VNode {
  const [filter, setFilter] = useState("");
  const [limit, setLimit] = useState(ROWS_PER_STEP);
  const [added, setAdded] = useState<number>();
  const list = useRef<HTMLDivElement>(null);
  // A row stays visible from its first problem on. Otherwise it would vanish while the user corrects it.
  const pinned = useRef(new Set<number>()).current;
  for (const id of [...(problems?.keys() ?? [])].slice(0, ROWS_PER_STEP)) pinned.add(id);
  useLayoutEffect(() => list.current?.querySelector<HTMLElement>(`[data-row="${added}"] input`)?.focus(), [added]);

  const found = rows.filter(({ loadedKey }) => loadedKey !== undefined && matches(loadedKey, filter));
  const page = new Set(found.slice(0, limit));
  const isShown = (row: Row): boolean => page.has(row) || row.loadedKey === undefined || pinned.has(row.id);
  const add = (): void => {
    const row = emptyRow();
    onChange([...rows, row]);
    setAdded(row.id);
  };
  const remove = (row: Row): void => {
    onChange(rows.filter((other) => other !== row));
    list.current?.querySelector<HTMLElement>(":scope > .row button")?.focus({ preventScroll: true });
  };
  const fields = (row: Row, index: number): VNode => (
    <RowFields
      key={row.id}
      {...{ row, isPlain, position: index + 1, problem: problems?.get(row.id) }}
      onChange={(change) => onChange(rows.with(index, { ...row, ...change }))}
      onRemove={() => remove(row)}
    />
  );
  return (
    <div class="pairs" ref={list}>
      {(found.length > FILTER_ABOVE || filter) && (
        <SearchField label="Filter keys" value={filter} onChange={setFilter} />
      )}
      {rows.flatMap((row, index) => (isShown(row) ? [fields(row, index)] : []))}
      <div class="row">
        <Button icon="plus" onClick={add}>
          Add key
        </Button>
        {found.length > limit && <Button onClick={() => setLimit(limit + ROWS_PER_STEP)}>Show more</Button>}
        {found.length > limit && <span class="muted">{count(found.length - limit, "more key")}</span>}
      </div>
    </div>
  );
}
