// The differences of two texts: changed lines, with a few unchanged lines around them.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { HIDDEN_IN_LINE } from "../lib/characters";
import { type DiffLine, diffLines } from "../lib/diff";
import { count } from "../lib/format";
import { Button } from "./button";
import { Text } from "./text";
import "./diff.css";

const CONTEXT_LINES = 3;
const ROWS_PER_STEP = 200;
const SIGNS = { same: "", removed: "−", added: "+" };

/** Replaces each run of lines that are far from a change by its length. */
function fold(lines: DiffLine[]): (DiffLine | number)[] {
  const rows: (DiffLine | number)[] = [];
  for (const [index, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1);
    const last = rows.at(-1);
    if (near.some(({ kind }) => kind !== "same")) rows.push(line);
    else if (typeof last === "number") rows[rows.length - 1] = last + 1;
    else rows.push(1);
  }
  return rows;
}

function Line({ kind, text }: DiffLine): VNode {
  return (
    <div class={`diff-line ${kind}`}>
      <span aria-hidden="true">{SIGNS[kind]}</span>
      {kind !== "same" && <span class="visually-hidden">{kind}: </span>}
      <Text text={text} hidden={HIDDEN_IN_LINE} />
    </div>
  );
}

export function Diff({ before, after }: { before: string; after: string }): VNode {
  const rows = useMemo(() => fold(diffLines(before, after)), [before, after]);
  const [limit, setLimit] = useState(ROWS_PER_STEP);
  if (before === after) return <p class="muted">No differences.</p>;
  return (
    <div class="diff">
      {rows.slice(0, limit).map((row, index) =>
        typeof row === "number" ? (
          <div key={index} class="diff-gap">
            {count(row, "unchanged line")}
          </div>
        ) : (
          <Line key={index} {...row} />
        ),
      )}
      {rows.length > limit && (
        <div class="diff-gap">
          <Button onClick={() => setLimit(limit + 5 * ROWS_PER_STEP)}>Show more lines</Button>
        </div>
      )}
    </div>
  );
}
