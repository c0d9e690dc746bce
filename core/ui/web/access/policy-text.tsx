// The text of a policy with line numbers, to read or to edit. One line can be marked.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { Field, PRIVATE_INPUT } from "../parts/form";
import type { Fault } from "./policy-api";

const ROWS_MIN = 16;
/** Empty rows below the text, with room for an error in the last line. */
const SPARE_ROWS = 4;

const countLines = (text: string): number => text.split("\n").length;

interface LinesProps {
  count: number;
  marked?: number;
  tone: "info" | "bad";
  children: ComponentChildren;
}

function Lines({ count, marked, tone, children }: LinesProps): VNode {
  const numbers = useMemo(() => Array.from({ length: count }, (_, at) => at + 1).join("\n"), [count]);
  const mark = useRef<HTMLDivElement>(null);
  useEffect(() => mark.current?.scrollIntoView({ block: "nearest" }), [marked]);
  return (
    <div class="policy-box" dir="ltr">
      <div class="policy-lines" style={{ "--line-number": String(marked ?? 0) }}>
        {marked !== undefined && <div ref={mark} class={`policy-mark ${tone}`} data-line={marked} />}
        <pre class="policy-numbers" aria-hidden="true">
          {numbers}
        </pre>
        {children}
      </div>
    </div>
  );
}

export function PolicyText({ text, line }: { text: string; line: number }): VNode {
  const shown = text.trimEnd();
  const count = countLines(shown);
  return (
    <Lines count={count} marked={line >= 1 && line <= count ? line : undefined} tone="info">
      <pre tabIndex={0}>{shown}</pre>
    </Lines>
  );
}

interface InputProps {
  value: string;
  onChange(text: string): void;
  fault?: Fault;
}

/** A plain text area. When a fault appears, the cursor moves to its line. */
export function PolicyInput({ value, onChange, fault }: InputProps): VNode {
  const area = useRef<HTMLTextAreaElement>(null);
  const count = countLines(value);
  useLayoutEffect(() => {
    if (!fault || !area.current) return;
    const end = area.current.value.split("\n", fault.line).join("\n").length;
    area.current.focus({ preventScroll: true });
    area.current.setSelectionRange(end, end);
  }, [fault]);
  const help = "Capabilities: create, read, update, patch, delete, list, scan, sudo and deny.";
  return (
    <Field label="Rules" help={help}>
      {(control) => (
        <Lines count={count} marked={fault?.line} tone="bad">
          <textarea
            {...PRIVATE_INPUT}
            {...control}
            aria-invalid={fault !== undefined}
            ref={area}
            required
            wrap="off"
            rows={Math.max(ROWS_MIN, count + SPARE_ROWS)}
            value={value}
            onInput={(event) => onChange(event.currentTarget.value)}
          />
          {fault && (
            <div class="policy-fault" role="alert">
              Line {fault.line}: {fault.message.slice(0, 300)}
            </div>
          )}
        </Lines>
      )}
    </Field>
  );
}
