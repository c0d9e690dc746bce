// Fields that several forms have: a name with suggestions, policies, and metadata.

import type { VNode } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { api } from "../lib/api";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { Field, PRIVATE_INPUT } from "../parts/form";
import { Name, visible } from "../parts/text";

const SUGGESTIONS_MAX = 50;
const OFFERS_MAX = 12;

function Suggestions({ id, names, typed }: { id: string; names: string[]; typed: string }): VNode {
  const part = typed.toLowerCase();
  const shown = names.filter((name) => name.toLowerCase().includes(part)).slice(0, SUGGESTIONS_MAX);
  return (
    <datalist id={id}>
      {shown.map((name) => (
        <option key={name} value={name} />
      ))}
    </datalist>
  );
}

interface Input<T> {
  value: T;
  onChange(value: T): void;
  help?: string;
}

/** A required text with suggestions. */
export function NameField(props: Input<string> & { label: string; names: string[] }): VNode {
  const { value, onChange, names, ...labelled } = props;
  const id = useId();
  const input = (event: Event): void => onChange((event.currentTarget as HTMLInputElement).value);
  return (
    <Field {...labelled}>
      {(control) => (
        <>
          <input {...PRIVATE_INPUT} {...control} required list={id} value={value} onInput={input} />
          <Suggestions id={id} names={names} typed={value} />
        </>
      )}
    </Field>
  );
}

/** A set of policies. The user picks from the existing ones, if the token may list them, or types names. */
export function PoliciesField({
  value,
  onChange,
  help,
  label = "Policies",
}: Input<string[]> & { label?: string }): VNode {
  const [typed, setTyped] = useState("");
  const element = useRef<HTMLInputElement>(null);
  const known = useLoad(() => api.list("sys/policies/acl/"), []).data?.keys;
  const part = typed.trim().toLowerCase();
  const offered = (known ?? []).filter((name) => name !== "root" && !value.includes(name) && name.includes(part));
  // Without this check, the form would be saved without the policy that the user has typed last.
  useLayoutEffect(() => element.current?.setCustomValidity(part && "Add this policy, or clear the field."));
  const add = (text: string): void => {
    const names = known?.includes(text) ? [text] : text.split(",").flatMap((it) => it.trim() || []);
    onChange([...new Set([...value, ...names])]);
    setTyped("");
    element.current?.focus();
  };
  const press = (event: KeyboardEvent): void => {
    if (event.key !== "Enter" || event.isComposing || !typed) return;
    event.preventDefault();
    add(part);
  };
  const input = (event: Event): void => setTyped((event.currentTarget as HTMLInputElement).value);
  const missing = known ? value.filter((name) => !known.includes(name)) : [];
  const note = missing.length > 0 ? `These policies do not exist yet: ${missing.map(visible).join(", ")}.` : help;
  return (
    <Field label={label} help={note}>
      {(control) => (
        <>
          <Chips names={value} onChange={onChange} />
          <div class="access-entry">
            <input
              {...PRIVATE_INPUT}
              {...control}
              ref={element}
              placeholder={known ? "Pick below, or type to search" : "Policy name"}
              value={typed}
              onInput={input}
              onKeyDown={press}
            />
            <Button label="Add policy" onClick={() => add(part)}>
              Add
            </Button>
          </div>
          <Offers names={offered} onPick={add} />
        </>
      )}
    </Field>
  );
}

function Offers({ names, onPick }: { names: string[]; onPick(name: string): void }): VNode {
  return (
    <div class="row access-offers">
      {names.slice(0, OFFERS_MAX).map((name) => (
        <Button key={name} icon="plus" label={`Pick ${visible(name)}`} onClick={() => onPick(name)}>
          <Name>{name}</Name>
        </Button>
      ))}
      {names.length > OFFERS_MAX && <span class="muted">and {names.length - OFFERS_MAX} more</span>}
    </div>
  );
}

function Chips({ names, onChange }: { names: string[]; onChange(names: string[]): void }): VNode {
  const remove = (name: string) => () => onChange(names.filter((other) => other !== name));
  return (
    <div class="row">
      {names.map((name) => (
        <span key={name} class="access-chip">
          <Name>{name}</Name>
          <Button kind="quiet" icon="close" label={`Remove ${visible(name)}`} onClick={remove(name)} />
        </span>
      ))}
    </div>
  );
}

export type Pairs = [string, string][];

/** Returns the pairs as an object, without empty rows. Throws if a key is missing or is given twice. */
export function toMetadata(pairs: Pairs): Record<string, string> {
  const filled = pairs.filter(([key, value]) => key || value);
  const keys = filled.map(([key]) => key);
  if (keys.includes("")) throw new Error("Each metadata value needs a key.");
  const twice = keys.find((key, at) => keys.indexOf(key) !== at);
  if (twice) throw new Error(`The metadata has the key "${visible(twice)}" twice.`);
  return Object.fromEntries(filled);
}

/** Keys and values. The last row is always empty, so that the user can type a further pair. */
export function MetadataField({ value, onChange }: Input<Pairs>): VNode {
  const rows: Pairs = [...value, ["", ""]];
  const cell = (pair: [string, string], at: number, side: 0 | 1): VNode => {
    const what = side ? "Value" : "Key";
    const input = (event: Event): void => {
      const changed = pair.with(side, (event.currentTarget as HTMLInputElement).value) as [string, string];
      onChange(value.toSpliced(at, 1, changed));
    };
    return (
      <input
        {...PRIVATE_INPUT}
        aria-label={`${what} ${at + 1}`}
        placeholder={what}
        value={pair[side]}
        onInput={input}
      />
    );
  };
  const remove = (at: number): VNode => (
    <Button
      kind="quiet"
      icon="close"
      label={`Remove pair ${at + 1}`}
      disabled={at === value.length}
      onClick={() => onChange(value.toSpliced(at, 1))}
    />
  );
  return (
    <fieldset>
      <legend class="access-legend">Metadata</legend>
      <div class="access-pairs">{rows.map((pair, at) => [cell(pair, at, 0), cell(pair, at, 1), remove(at)])}</div>
    </fieldset>
  );
}
