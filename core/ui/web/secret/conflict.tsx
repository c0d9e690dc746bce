// The dialog after a conflict. It shows what the other writer has changed, and combines both changes.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { JsonObject } from "../lib/json";
import { useAction } from "../lib/load";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Form } from "../parts/form";
import { visible } from "../parts/text";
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
  if (state === "unreadable") return "Your token may not read what it has now. If you go on, you write over it.";
  if (state !== "live") return "It is deleted now. If you go on, you write it again with your values.";
  return version ? `It has version ${version} now.` : "It has other values now.";
}

function Chooser(props: { clash: Change; choice?: Choice; onChange(choice: Choice): void }): VNode {
  const { key, before, after } = props.clash;
  return (
    <select
      aria-label={`What to keep of ${visible(key)}`}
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
    <Dialog title="The secret has changed meanwhile" wide onClose={onClose}>
      <Form action={action} submit={data ? "Combine and review" : "Go on and review"} actions={back}>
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
            <p class="muted">Their value has the sign −, and yours has +. “Keep both” adds _mine to your key.</p>
            <Changes label="Changed by both" changes={clashes} control={chooser} />
          </section>
        )}
      </Form>
    </Dialog>
  );
}
