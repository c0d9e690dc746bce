// The differences between two states of a secret. Values stay masked until the user shows them.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { visible } from "../lib/characters";
import { count } from "../lib/format";
import { type Json, typeOf } from "../lib/json";
import { Button } from "../parts/button";
import { Diff } from "../parts/diff";
import { Badge } from "../parts/notice";
import { Name } from "../parts/text";
import type { Change } from "./compare";

const KEYS_PER_STEP = 50;

/** Returns both sides as text. JSON shows what plain text would hide: another type, or white space at an end. */
function textsOf({ before, after }: Change): { before: string; after: string } {
  const isPlain = (value?: Json): boolean =>
    value === undefined || (typeof value === "string" && (value.includes("\n") || /^\S(.*\S)?$/.test(value)));
  const asJson = !isPlain(before) || !isPlain(after);
  const text = (value?: Json): string =>
    value === undefined ? "" : asJson ? JSON.stringify(value, null, 2) : String(value);
  return { before: text(before), after: text(after) };
}

function Kind({ before, after }: Omit<Change, "key">): VNode {
  if (before === undefined) return <Badge tone="good">added</Badge>;
  if (after === undefined) return <Badge tone="bad">removed</Badge>;
  const [from, to] = [typeOf(before), typeOf(after)];
  return <Badge tone="warning">{from === to ? "changed" : `${from} to ${to}`}</Badge>;
}

function Item({ change, control }: { change: Change; control?: ComponentChildren }): VNode {
  const [isShown, setShown] = useState(false);
  const label = `${isShown ? "Hide" : "Show"} the difference in ${visible(change.key)}`;
  return (
    <li>
      <div class="change-head">
        <span>
          <Name>{change.key}</Name> {!control && <Kind before={change.before} after={change.after} />}
        </span>
        {control}
        <Button kind="quiet" icon={isShown ? "eyeOff" : "eye"} label={label} onClick={() => setShown(!isShown)} />
      </div>
      {isShown && <Diff {...textsOf(change)} />}
    </li>
  );
}

interface ChangesProps {
  label: string;
  changes: Change[];
  /** Creates a control for a change. It replaces the badge. */
  control?(change: Change): ComponentChildren;
}

export function Changes({ label, changes, control }: ChangesProps): VNode {
  const [limit, setLimit] = useState(KEYS_PER_STEP);
  if (changes.length === 0) return <p class="muted">No differences.</p>;
  return (
    <ul class="changes" aria-label={label}>
      {changes.slice(0, limit).map((change) => (
        <Item key={change.key} change={change} control={control?.(change)} />
      ))}
      {changes.length > limit && (
        <li class="row">
          <Button onClick={() => setLimit(limit + 4 * KEYS_PER_STEP)}>Show more</Button>
          <span class="muted">{count(changes.length - limit, "more key")}</span>
        </li>
      )}
    </ul>
  );
}
