// A row of buttons of which one is chosen.

import type { VNode } from "preact";
import { Name } from "../parts/text";

interface ChoiceProps {
  label: string;
  /** Pairs of a value and its text. */
  options: [string, string][];
  value: string;
  onChange(value: string): void;
}

export function Choice({ label, options, value, onChange }: ChoiceProps): VNode {
  return (
    <fieldset class="start-choice" aria-label={label}>
      {options.map(([option, text]) => (
        <button
          key={option}
          type="button"
          class="button"
          aria-pressed={option === value}
          onClick={() => onChange(option)}
        >
          <Name>{text}</Name>
        </button>
      ))}
    </fieldset>
  );
}
