// The fields of a generated form. It remembers only what the user has changed.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { count } from "../lib/format";
import { messageOf } from "../lib/http";
import type { Json, JsonObject } from "../lib/json";
import { CheckField } from "../parts/form";
import { fieldOf } from "../pki/sans";
import { type Draft, draftOf, isDefault, type Kind, kindOf, valueOfDraft } from "./draft";
import { Input, OptionalFlag } from "./inputs";
import type { Property } from "./openapi";
import { byRank, commonRank, isCommon, isObsolete, lowered, titleOf } from "./words";

/** A form with at most this number of fields shows all of them at once. */
const SHORT_FORM = 6;

export interface Fields {
  /** The valid values that differ from those at the start. */
  changes: JsonObject;
  isChanged: boolean;
  /** All that the user has typed, also if it is not valid. */
  typed: unknown;
  /** Shows the mistakes at their fields, and throws if there is any. */
  check(): void;
  view: VNode;
}

interface Entry {
  property: Property;
  kind: Kind;
  initial: Draft;
  draft: Draft;
  value?: Json;
  error?: string;
}

/** Throws if a name belongs into another field. The server would accept an IPv4 address as a DNS name. */
function checkAltNames(names: string[]): void {
  const misplaced = names.find((name) => fieldOf(name) !== "alt_names");
  if (misplaced) throw new Error(`Enter ${misplaced} under "${titleOf(fieldOf(misplaced))}" instead.`);
}

/** Returns the state of one field. It has a `value` only if the user has changed it to something valid. */
function entryOf(property: Property, stored: Json | undefined, typed: Draft | undefined, isEncoded: boolean): Entry {
  const { schema } = property;
  const kind = kindOf(property, stored);
  const showsDefault = kind === "flag" || schema.oneOf || schema.enum;
  const initial = draftOf(kind, stored ?? (showsDefault ? (schema.default as Json | undefined) : undefined));
  const entry = { property, kind, initial, draft: typed ?? initial };
  if (JSON.stringify(entry.draft) === JSON.stringify(initial)) return entry;
  try {
    if (property.name === "alt_names") checkAltNames([entry.draft].flat(2));
    return { ...entry, value: valueOfDraft(isEncoded ? "text" : kind, schema, entry.draft) };
  } catch (error) {
    return { ...entry, error: messageOf(error) };
  }
}

/**
 * Holds the state of a generated form, and renders its fields. `stored` has the current values if the form changes a
 * record. If `properties` is a function, it chooses the fields by the typed values.
 */
export function useFields(properties: Property[] | ((typed: JsonObject) => Property[]), stored?: JsonObject): Fields {
  const [typed, setTyped] = useState(new Map<string, Draft>());
  const [encoded, setEncoded] = useState<string[]>([]);
  const [isChecked, setChecked] = useState(false);
  const given = Array.isArray(properties) ? properties : properties(Object.fromEntries(typed));
  const usable = given.filter((it) => !isObsolete(it));
  const entries = byRank(usable, (it) => (it.isRequired || it.isMain ? 0 : commonRank(it.name))).map((it) =>
    entryOf(it, stored?.[it.name], typed.get(it.name), encoded.includes(it.name)),
  );
  const changes = Object.fromEntries(
    entries.flatMap((it) => (it.value === undefined ? [] : [[it.property.name, it.value]])),
  );
  const wrong = entries.filter((it) => it.error).map((it) => lowered(titleOf(it.property.name)));

  const input = ({ property, kind, initial, draft, error }: Entry): VNode => {
    const { name } = property;
    const Control = kind === "flag" && initial === "" ? OptionalFlag : Input;
    const mark = (on: boolean): void => setEncoded(on ? [...encoded, name] : encoded.filter((it) => it !== name));
    const description = property.schema.description?.replace(/, (encoded )?in base64/, "");
    return (
      <div key={name} class="generated-field">
        <Control
          {...{ kind, draft }}
          property={kind === "data" ? { ...property, schema: { ...property.schema, description } } : property}
          error={isChecked ? error : undefined}
          isUnknown={stored !== undefined && !Object.hasOwn(stored, name)}
          onChange={(next) => setTyped((last) => new Map(last).set(name, next))}
        />
        {kind === "data" && (
          <CheckField label="Already base64-encoded" value={encoded.includes(name)} onChange={mark} />
        )}
      </div>
    );
  };
  const isMain = ({ property: { name, schema, isRequired, isMain } }: Entry): boolean =>
    isRequired || isMain || isCommon(name, schema.description) || !isDefault(schema, stored?.[name]);
  const folds = usable.some((it) => it.isMain) || (entries.length > SHORT_FORM && entries.some(isMain));
  const more = folds ? entries.filter((it) => !isMain(it)) : [];
  const view = (
    <>
      {entries.filter((it) => !more.includes(it)).map(input)}
      {more.length > 0 && (
        <details>
          <summary>{count(more.length, "more option")}</summary>
          <div class="stack">{more.map(input)}</div>
        </details>
      )}
    </>
  );
  const check = (): void => {
    setChecked(true);
    if (wrong.length > 0) throw new Error(`Correct these fields: ${wrong.join(", ")}.`);
  };
  return { changes, typed: [...typed], isChanged: wrong.length > 0 || Object.keys(changes).length > 0, check, view };
}
