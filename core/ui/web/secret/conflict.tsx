// The dialog after a conflict. It shows what the other writer has changed, and combines both changes.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { visible } from "../lib/characters";
import type { JsonObject } from "../lib/json";
import { useAction } from "../lib/load";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Form } from "../parts/form";
import { Changes } from "./changes";
import { type Change, type Choice, changesOf, clashesOf, combine } from "./compare";
import type { Snapshot } from "./read";

interface ConflictProps {
  base: JsonObject;
  theirs: Snapshot;
  mine: JsonObject;
  onResolve(data: JsonObject): void;
  onClose(): void;
}

function explain({ state, version }: Snapshot): string {
  if (state === "unreadable")
    return "Your token cannot read the current values. If you continue, you will overwrite them.";
  if (state !== "live") return "The secret was deleted. If you continue, you will recreate it with your values.";
  return version ? `The current version is ${version}.` : "The secret now has different values.";
}

function Chooser(props: { clash: Change; choice?: Choice; onChange(choice: Choice): void }): VNode {
  const { key, before, after } = props.clash;
  return (
    <select
      aria-label={`Value to keep for ${visible(key)}`}
      value={props.choice ?? "mine"}
      onChange={(event) => props.onChange(event.currentTarget.value as Choice)}
    >
      <option value="mine">{after === undefined ? "Remove, as I did" : "Keep mine"}</option>
      <option value="theirs">{before === undefined ? "Remove, as they did" : "Keep theirs"}</option>
      {before !== undefined && after !== undefined && <option value="both">Keep both</option>}
    </select>
  );
}

export function ConflictDialog({ base, theirs, mine, onResolve, onClose }: ConflictProps): VNode {
  const [choices, setChoices] = useState(new Map<string, Choice>());
  const { data } = theirs;
  const clashes = data ? clashesOf(base, data, mine) : [];
  const action = useAction(async () => onResolve(data ? combine(base, data, mine, choices) : mine));
  const chooser = (clash: Change): VNode => (
    <Chooser
      clash={clash}
      choice={choices.get(clash.key)}
      onChange={(choice) => setChoices(new Map(choices).set(clash.key, choice))}
    />
  );
  const back = <Button onClick={onClose}>Back to editing</Button>;
  return (
    <Dialog title="The secret has changed since you opened it" wide onClose={onClose}>
      <Form action={action} submit={data ? "Merge and review" : "Continue to review"} actions={back}>
        <p>{explain(theirs)} Your changes are not saved yet.</p>
        {data && (
          <section class="change-group">
            <h3>Their changes</h3>
            <Changes label="Their changes" changes={changesOf(base, data)} />
          </section>
        )}
        {clashes.length > 0 && (
          <section class="change-group">
            <h3>Changed by both</h3>
            <p class="muted">Their value is marked with − and yours with +. “Keep both” adds _mine to your key.</p>
            <Changes label="Changed by both" changes={clashes} control={chooser} />
          </section>
        )}
      </Form>
    </Dialog>
  );
}
