// What the pages for tasks share: the state of a form, the choice of an item, and downloads.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import type { Place } from "../forms/place";
import { loadUsable, type Usable, type Uses } from "../forms/usable";
import { download } from "../lib/download";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { SelectField, SuggestField } from "../parts/form";
import { Empty, ErrorNotice, Loading } from "../parts/notice";
import "./tasks.css";

/** Holds the values of a form. `bind` returns the value and the handler for one field. */
export function useValues<T extends object>(initial: T) {
  const [values, setValues] = useState(initial);
  const bind = <Key extends keyof T>(key: Key) => ({
    value: values[key],
    onChange: (value: T[Key]) => setValues((last) => ({ ...last, [key]: value })),
  });
  return { values, bind };
}

/** Returns a name that can be one part of a path, or throws. */
export function checkedName(what: string, name: string): string {
  if (/^\w([\w.-]*\w)?$/.test(name)) return name;
  throw new Error(
    `The ${what} can contain only letters, digits, "_", "-" and ".", and cannot start or end with "-" or ".".`,
  );
}

export interface Choice extends Partial<Usable> {
  name: string;
  /** Whether the user can pick or type a name. It is false until the names have arrived. */
  isOffered: boolean;
  error?: unknown;
  choose(name: string): void;
  reload(): void;
}

/** Holds the choice among the items of a list that the token may use. The first item is the default. */
export function useChoice(place: Place, list: string, uses: Uses, preset?: string): Choice {
  const [chosen, choose] = useState(preset);
  const { data, error, reload } = useLoad(() => loadUsable(place, list, uses), [place.path, list, place.rules]);
  const { names = [], isPartial = false } = data ?? {};
  const name = chosen !== undefined && (isPartial || names.includes(chosen)) ? chosen : (names[0] ?? "");
  return { ...data, name, isOffered: isPartial || names.length > 0, error, choose, reload };
}

/** A list to pick from, or a text field with suggestions if the list is incomplete. */
export function ChoiceField({ label, choice }: { label: string; choice: Choice }): VNode {
  const { name, names = [], choose } = choice;
  if (!choice.isPartial) return <SelectField<string> label={label} value={name} options={names} onChange={choose} />;
  return <SuggestField label={label} required value={name} suggestions={names} onChange={choose} />;
}

interface NoChoiceProps {
  choice: Choice;
  /** A plural, such as "roles". */
  what: string;
  actions: ComponentChildren;
  /** Why the mount needs a first item. */
  children: ComponentChildren;
}

/** Says why a choice is not offered. */
export function NoChoice({ choice, what, actions, children }: NoChoiceProps): VNode {
  if (!choice.names) return choice.error ? <ErrorNotice error={choice.error} retry={choice.reload} /> : <Loading />;
  return choice.isEmpty ? (
    <Empty icon="layers" title={`No ${what} yet`} actions={actions}>
      {children}
    </Empty>
  ) : (
    <Empty icon="lock" title={`No ${what} available`} actions={actions}>
      Your policies do not allow you to use any {what} in this mount. Ask an administrator for access.
    </Empty>
  );
}

export function DownloadButton({ file, text, children }: { file: string; text: string; children: string }): VNode {
  return (
    <Button icon="download" onClick={() => download(file, `${text.trimEnd()}\n`)}>
      {children}
    </Button>
  );
}
