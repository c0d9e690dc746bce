// The view and the input for every list of texts. Typing a list as it is shown gives the same entries.

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { visible } from "../lib/characters";
import { Button } from "./button";
import { Field, type Labelled, PRIVATE_INPUT } from "./form";
import { Name } from "./text";

const OFFERS_MAX = 12;
/** A text in double quotes, or else all up to the next comma. */
const ENTRY = /\s*"((?:[^"]|"")*)"\s*(?=,|$)|[^,]+/g;

/** Splits a text at its commas. An entry in double quotes stays whole, as in CSV. */
export function entriesOf(text: string): string[] {
  return [...text.matchAll(ENTRY)].flatMap(([plain, quoted]) => quoted?.replaceAll('""', '"') ?? (plain.trim() || []));
}

/** Splits a text into entries that cannot contain whitespace, such as host names. */
export function wordsOf(text: string): string[] {
  return text.split(/[\s,]+/).filter(Boolean);
}

function Entry({ text }: { text: string }): VNode {
  return <Name>{/^$|^"|,/.test(text) ? `"${text.replaceAll('"', '""')}"` : text}</Name>;
}

/** Shows each entry in its own box, with the commas and quotes that the input expects. */
export function Entries({ entries }: { entries: readonly ComponentChildren[] }): VNode {
  if (entries.length === 0) return <span class="muted">None</span>;

  const box = (entry: ComponentChildren, at: number) => [
    at > 0 && ", ",
    <span key={at} class="entry">
      {typeof entry === "string" ? <Entry text={entry} /> : entry}
    </span>,
  ];
  return <span class="entries">{entries.map(box)}</span>;
}

export interface ListProps extends Omit<Labelled, "remark"> {
  value: string[];
  onChange(value: string[]): void;
  /** Existing names that the user can pick. */
  offers?: string[];
  placeholder?: string;
  required?: boolean;
  split?(text: string): string[];
}

/**
 * The input for a list of texts. Typed entries are part of the value at once, so a save cannot miss them. Only the
 * typed text is split, so an existing entry may contain a comma.
 */
export function ListField(props: ListProps): VNode {
  const { value, onChange, offers = [], placeholder, required, split = entriesOf, ...labelled } = props;
  const element = useRef<HTMLInputElement>(null);
  // `settled` has the finished entries, and `typed` is the text in the input. Together they give the value.
  const [edit, setEdit] = useState({ settled: value, typed: "" });

  const joined = (first: string[], added: string[]) => [
    ...first,
    ...new Set(added.filter((it) => !first.includes(it))),
  ];
  // The owner of the value may have replaced it.
  const isCurrent = JSON.stringify(joined(edit.settled, split(edit.typed))) === JSON.stringify(value);
  const { settled, typed } = isCurrent ? edit : { settled: value, typed: "" };

  const change = (entries: string[], text = ""): void => {
    setEdit({ settled: entries, typed: text });
    onChange(joined(entries, split(text)));
    element.current?.focus();
  };
  const press = (event: KeyboardEvent): void => {
    if (event.key !== "Enter" || event.isComposing || !typed) return;
    event.preventDefault();
    change(value);
  };
  // The browser would join pasted lines with spaces.
  const paste = (event: ClipboardEvent): void => {
    const lines = event.clipboardData?.getData("text/plain").split(/[\r\n]+/) ?? [];
    if (lines.length < 2) return;
    event.preventDefault();
    document.execCommand("insertText", false, lines.join(", "));
  };

  // The entry that is being typed filters the offers, and a picked offer replaces it.
  const added = split(typed);
  const hasSpace = added.some((it) => it.includes(" ") && !typed.includes(`"${it}"`));
  const filter = typed.trimEnd().endsWith(",") ? "" : (added.pop() ?? "").toLowerCase();
  const offered = offers.filter((name) => !value.includes(name) && name.toLowerCase().includes(filter));

  return (
    <Field {...labelled} remark={hasSpace ? "only commas separate entries" : undefined}>
      {(control) => (
        <>
          <input
            {...PRIVATE_INPUT}
            {...control}
            ref={element}
            required={required && value.length === 0}
            placeholder={(value.length === 0 && placeholder) || "Add entries, separated by commas"}
            value={typed}
            onInput={(event) => change(settled, event.currentTarget.value)}
            onKeyDown={press}
            onPaste={paste}
          />
          <div class="list-entries">
            {value.map((text, at) => (
              <span key={at} class="entry">
                <Entry text={text} />
                <Button
                  kind="quiet"
                  icon="close"
                  label={`Remove ${visible(text)}`}
                  onClick={() => change(value.toSpliced(at, 1))}
                />
              </span>
            ))}
            <Offers names={offered} onPick={(name) => change(joined(settled, [...added, name]))} />
          </div>
        </>
      )}
    </Field>
  );
}

function Offers({ names, onPick }: { names: string[]; onPick(name: string): void }): VNode {
  return (
    <>
      {names.slice(0, OFFERS_MAX).map((name) => (
        <Button key={name} icon="plus" label={`Pick ${visible(name)}`} onClick={() => onPick(name)}>
          <Name>{name}</Name>
        </Button>
      ))}
      {names.length > OFFERS_MAX && <span class="muted">and {names.length - OFFERS_MAX} more</span>}
    </>
  );
}
