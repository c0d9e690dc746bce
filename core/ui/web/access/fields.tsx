// Fields that several forms have: a name with suggestions, policies, and metadata.

import type { VNode } from "preact";
import { useId } from "preact/hooks";
import { type Known, loadKnown } from "../forms/references";
import { visible } from "../lib/characters";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { Field, PairRemark, PRIVATE_INPUT } from "../parts/form";
import { entriesOf, ListField, type ListProps } from "../parts/list";
import { unlessDenied } from "../secrets/reach";
import { readOwnToken } from "./token-api";

const SUGGESTIONS_MAX = 50;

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

/** Returns the existing policies. A token that may not list them still knows its own. */
async function loadPolicies(): Promise<Known> {
  const known = await loadKnown("sys/policies/acl");
  if (known.isComplete) return known;

  const token = await readOwnToken().catch(unlessDenied);
  const names = new Set([...known.names, ...(token?.policies ?? []), ...(token?.identity_policies ?? [])]);
  return { ...known, names: [...names].sort() };
}

/** A set of policies, which the user picks or types. */
export function PoliciesField({
  help,
  label = "Policies",
  ...field
}: Omit<ListProps, "label"> & { label?: string }): VNode {
  const known = useLoad(loadPolicies, []).data;
  const missing = known?.isComplete ? field.value.filter((name) => !known.names.includes(name)) : [];
  const note = missing.length > 0 ? `These policies do not exist yet: ${missing.map(visible).join(", ")}.` : help;

  return (
    <ListField
      {...field}
      label={label}
      help={note}
      offers={known?.names.filter((name) => name !== "root")}
      split={(text) => entriesOf(text.toLowerCase())}
    />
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
      <div class="access-pairs">
        {rows.map((pair, at) => [
          cell(pair, at, 0),
          cell(pair, at, 1),
          remove(at),
          <PairRemark key={at} pair={pair} />,
        ])}
      </div>
    </fieldset>
  );
}
