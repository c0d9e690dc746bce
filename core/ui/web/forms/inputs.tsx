// The input for one field of a generated form.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { PoliciesField } from "../access/fields";
import { describeHidden } from "../lib/characters";
import { type Json, toText } from "../lib/json";
import { Button } from "../parts/button";
import { CheckField, Field, PairRemark, PRIVATE_INPUT, SelectField } from "../parts/form";
import { ListField } from "../parts/list";
import { choicesOf, type Draft, durationText, isEmpty, type Kind, suggestionsOf } from "./draft";
import type { Property } from "./openapi";
import { useReferences } from "./references";
import { isSecret, lowered, titleOf } from "./words";

export interface InputProps {
  property: Property;
  kind: Kind;
  draft: Draft;
  error?: string;
  /** The form changes a stored value that the server does not return. */
  isUnknown?: boolean;
  /** Replaces the suggestions from the description. */
  suggestions?: string[];
  onChange(draft: Draft): void;
}

const POLICIES = /^(token_|(dis)?allowed_)?policies$/;

/** A description from the API, in which backticks mark code. */
export function Description({ text = "" }: { text?: string }): VNode {
  return <>{text.split("`").map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}</>;
}

export function Input(props: InputProps): VNode {
  const { property, kind, draft, error, onChange } = props;
  const label = property.schema.title ?? titleOf(property.name);
  const help = (
    <Description text={`${property.schema.description ?? ""} ${kind === "json" ? "In JSON format." : ""}`.trim()} />
  );
  const labelled = { label, help, error };
  const references = useReferences(props.suggestions ? undefined : property);

  if (kind === "list") {
    const List = POLICIES.test(property.name) ? PoliciesField : ListField;
    return (
      <List
        {...labelled}
        value={[draft].flat(2)}
        offers={references ?? choicesOf(property.schema.items ?? {})}
        required={property.isRequired}
        placeholder={placeholderOf(props)}
        onChange={(entries) => onChange(entries.map((it) => [it]))}
      />
    );
  }
  if (typeof draft !== "string") return <Rows {...labelled} rows={draft} isMap={kind === "map"} onChange={onChange} />;
  if (kind === "flag" && draft !== "") {
    return <CheckField label={label} help={help} value={draft === "true"} onChange={(on) => onChange(String(on))} />;
  }
  const choices = choicesOf(property.schema);
  if (choices.length === 0) {
    return (
      <Field {...labelled} remark={describeHidden(draft)}>
        {(control) => <Text suggestions={references} {...props} control={control} />}
      </Field>
    );
  }
  const options = [...new Set([draft, ...choices])].sort().map((it) => [it, it || "Default"] as const);
  return <SelectField {...labelled} value={draft} options={options} onChange={onChange} />;
}

/** A switch whose default the document does not give. A check box would claim that it is off. */
export function OptionalFlag({ property, draft, isUnknown, onChange }: InputProps): VNode {
  const options = [
    ["", isUnknown ? "Unchanged" : "Default"],
    ["true", "Yes"],
    ["false", "No"],
  ] as const;
  const help = <Description text={property.schema.description} />;
  const label = titleOf(property.name);
  return <SelectField<string> label={label} help={help} value={String(draft)} options={options} onChange={onChange} />;
}

function placeholderOf({ property: { schema }, kind, isUnknown }: InputProps): string | undefined {
  const value = schema.default as Json;
  if (isUnknown) return "Not shown";
  if (kind === "duration" && (value ?? "0") === "0") return "e.g. 90s, 12h or 30d";
  if (isEmpty(value) || kind === "json") return undefined;
  return `Default: ${kind === "duration" ? durationText(value) : [value].flat().map(toText).join(", ")}`;
}

function Text(props: InputProps & { control: { id: string } }): VNode {
  const { property, kind, control, onChange } = props;
  const [isShown, setShown] = useState(false);
  const draft = String(props.draft);
  const isMasked = property.schema.writeOnly === true || isSecret(property.name);
  const hides = isMasked && !isShown;
  const suggestions = props.suggestions ?? (kind === "text" && !isMasked ? suggestionsOf(property.schema) : []);
  const common = {
    ...PRIVATE_INPUT,
    ...control,
    value: draft,
    required: property.isRequired,
    placeholder: placeholderOf(props),
    onInput: (event: Event) => onChange((event.currentTarget as HTMLInputElement).value),
  };
  const rows = Math.min(10, Math.max(3, draft.split("\n", 10).length));
  const toggle = `${isShown ? "Hide" : "Show"} ${lowered(titleOf(property.name))}`;
  return (
    <div class="input-row">
      {["pem", "data", "json"].includes(kind) ? (
        <textarea {...common} rows={rows} class={hides && draft ? "concealed" : undefined} />
      ) : hides ? (
        <input {...common} type="password" autocomplete="new-password" />
      ) : (
        <input {...common} type="text" list={suggestions.length > 0 ? `${control.id}-list` : undefined} />
      )}
      {suggestions.length > 0 && (
        <datalist id={`${control.id}-list`}>
          {suggestions.map((it) => (
            <option key={it} value={it} />
          ))}
        </datalist>
      )}
      {isMasked && <Button icon={isShown ? "eyeOff" : "eye"} label={toggle} onClick={() => setShown(!isShown)} />}
    </div>
  );
}

interface RowsProps {
  label: string;
  help: VNode;
  error?: string;
  rows: string[][];
  isMap: boolean;
  onChange(rows: string[][]): void;
}

/** The entries of a map, or of a list of long texts. */
function Rows({ label, help, error, rows: given, isMap, onChange }: RowsProps): VNode {
  const blank = isMap ? ["", ""] : [""];
  const rows = given.length > 0 ? given : [blank];
  const cell = (row: string[], index: number, column: number, name: string) => ({
    ...PRIVATE_INPUT,
    "aria-label": `${label}: ${name} ${index + 1}`,
    value: row[column],
    onInput: (event: Event) =>
      onChange(rows.with(index, row.with(column, (event.currentTarget as HTMLInputElement).value))),
  });
  return (
    <fieldset class="field">
      <legend>{label}</legend>
      {rows.map((row, index) => (
        <div class="input-row" key={index}>
          {isMap && <input {...cell(row, index, 0, "key")} placeholder="Key" />}
          {isMap && <input {...cell(row, index, 1, "value")} placeholder="Value" />}
          {!isMap && <textarea {...cell(row, index, 0, "entry")} rows={4} />}
          <Button
            icon="close"
            label={`${label}: remove ${index + 1}`}
            onClick={() => onChange(rows.toSpliced(index, 1))}
          />
          {index === rows.length - 1 && (
            <Button icon="plus" label={`${label}: add`} onClick={() => onChange([...rows, blank])} />
          )}
        </div>
      ))}
      {isMap && rows.map((row, index) => <PairRemark key={index} pair={row} />)}
      <div class="field-note">
        {error && (
          <div class="field-error" role="alert">
            {error}
          </div>
        )}
        {help}
      </div>
    </fieldset>
  );
}
