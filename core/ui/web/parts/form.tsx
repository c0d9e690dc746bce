// Forms and their fields, each with a label, help and an error.

import type { ComponentChildren, VNode } from "preact";
import { useId, useState } from "preact/hooks";
import { describeHidden, visible } from "../lib/characters";
import type { Action } from "../lib/load";
import { useKeptInput } from "../lib/router";
import { Button } from "./button";
import { ErrorNotice } from "./notice";

/** Keeps browsers from storing or correcting what users type, and from sending it to a spelling service. */
export const PRIVATE_INPUT = { autocomplete: "off", autocapitalize: "off", spellcheck: false } as const;

interface FormProps {
  action: Action<[]>;
  /** The text of the main button. */
  submit: string;
  danger?: boolean;
  disabled?: boolean;
  /** Further buttons, such as "Cancel". */
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

export function Form({ action, submit, danger, disabled, actions, children }: FormProps): VNode {
  const [isEdited, setEdited] = useState(false);
  useKeptInput(isEdited || action.isBusy || action.error !== undefined);

  const send = (event: Event): void => {
    event.preventDefault();
    event.stopPropagation();
    setEdited(false);
    void action.run();
  };
  return (
    <form class="stack" onSubmit={send} onInput={() => setEdited(true)}>
      {children}
      <ErrorNotice error={action.error} />
      <div class="row">
        <Button submit kind={danger ? "danger" : "primary"} busy={action.isBusy} disabled={disabled}>
          {submit}
        </Button>
        {actions}
      </div>
    </form>
  );
}

export interface Labelled {
  label: string;
  help?: ComponentChildren;
  error?: string;
  /** A few words about input that is valid, but may be a mistake. */
  remark?: string;
}

interface Control {
  id: string;
  "aria-describedby": string;
  "aria-invalid": boolean;
}

/** The label and the notes of a field. The child creates the control with the given attributes. */
export function Field({
  label,
  help,
  error,
  remark,
  children,
}: Labelled & { children: (control: Control) => VNode }): VNode {
  const id = useId();
  return (
    <div class="field">
      <div class="field-head">
        <label for={id}>{label}</label>
        <span id={`${id}-remark`} class="field-remark">
          {remark}
        </span>
      </div>
      {children({ id, "aria-describedby": `${id}-remark ${id}-note`, "aria-invalid": Boolean(error) })}
      <div id={`${id}-note`} class="field-note">
        {error && (
          <div class="field-error" role="alert">
            {error}
          </div>
        )}
        {help}
      </div>
    </div>
  );
}

/** Points out hidden characters in the inputs for a key and its value. */
export function PairRemark({ pair: [key = "", value = ""] }: { pair: string[] }): VNode | null {
  const inKey = describeHidden(key);
  const inValue = describeHidden(value);
  if (!inKey && !inValue) return null;

  return (
    <div class="field-remark">
      {inKey && `The key ${inKey}. `}
      {inValue && `The value ${inValue}.`}
    </div>
  );
}

interface TextProps extends Labelled {
  value: string;
  onChange(value: string): void;
  type?: "text" | "password" | "number" | "search";
  placeholder?: string;
  required?: boolean;
  /** Gets the focus when its dialog opens. */
  autofocus?: boolean;
  autocomplete?: string;
  /** The ID of a list of suggestions. */
  list?: string;
  /** Makes a text area with this number of lines, in a fixed-width font. */
  rows?: number;
}

export function TextField({ label, help, error, remark, onChange, type = "text", rows, ...rest }: TextProps): VNode {
  const input = (event: Event): void => onChange((event.currentTarget as HTMLInputElement).value);
  const common = { ...PRIVATE_INPUT, ...rest, onInput: input };
  return (
    <Field label={label} help={help} error={error} remark={remark ?? describeHidden(rest.value)}>
      {(control) =>
        rows ? (
          <textarea {...common} {...control} rows={rows} />
        ) : (
          <input {...common} {...control} type={type as "text"} />
        )
      }
    </Field>
  );
}

/** A text field whose browser offers the suggestions. */
export function SuggestField({ suggestions, ...props }: TextProps & { suggestions: string[] }): VNode {
  const id = useId();
  return (
    <>
      <TextField {...props} list={id} />
      <datalist id={id}>
        {suggestions.map((it) => (
          <option key={it} value={it} />
        ))}
      </datalist>
    </>
  );
}

interface SelectProps<T extends string> extends Labelled {
  value: T;
  onChange(value: T): void;
  /** Values, or pairs of a value and its text. */
  options: readonly (T | readonly [T, string])[];
}

export function SelectField<T extends string>({ value, onChange, options, ...labelled }: SelectProps<T>): VNode {
  const pairs = options.map((option) => (typeof option === "string" ? [option, visible(option)] : option));
  return (
    <Field {...labelled}>
      {(control) => (
        <select {...control} value={value} onChange={(event) => onChange(event.currentTarget.value as T)}>
          {pairs.map(([option, text]) => (
            <option key={option} value={option}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Field>
  );
}

export function CheckField(
  props: Omit<Labelled, "error" | "remark"> & { value: boolean; onChange(value: boolean): void },
): VNode {
  const id = useId();
  const change = (event: Event): void => props.onChange((event.currentTarget as HTMLInputElement).checked);
  return (
    <div class="check">
      <input id={id} type="checkbox" checked={props.value} onChange={change} aria-describedby={`${id}-note`} />
      <label for={id}>{props.label}</label>
      <div id={`${id}-note`} class="field-note">
        {props.help}
      </div>
    </div>
  );
}

/** A field without a visible label that filters a list. */
export function SearchField(props: { label: string; value: string; onChange(value: string): void }): VNode {
  const input = (event: Event): void => props.onChange((event.currentTarget as HTMLInputElement).value);
  const { label, value } = props;
  return (
    <input {...PRIVATE_INPUT} type="search" aria-label={label} placeholder={label} value={value} onInput={input} />
  );
}
