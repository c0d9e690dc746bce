// The editor for the data of a secret, as fields or as JSON.

import type { RefObject, VNode } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { JsonObject } from "../lib/json";
import { Button } from "../parts/button";
import { TextField } from "../parts/form";
import { Card } from "../parts/page";
import { type Checked, check, type Draft, jsonOf, rowsOf } from "./draft";
import { Rows } from "./rows";

export interface DraftState {
  draft: Draft;
  checked: Checked;
  /** Problems appear after the first attempt to go on, so that half-typed text causes no alarm. */
  showsProblems: boolean;
  /** The element around the fields. */
  element: RefObject<HTMLDivElement | null>;
  set(draft: Draft): void;
  /** Returns the data. If there is a problem, it moves the focus there instead. */
  validate(): JsonObject | undefined;
}

export function useDraft(initial: () => Draft): DraftState {
  const [draft, set] = useState(initial);
  const [failure, setFailure] = useState<{ offset?: number }>();
  const element = useRef<HTMLDivElement>(null);
  const checked = useMemo(() => check(draft), [draft]);
  useLayoutEffect(() => {
    const field = failure && element.current?.querySelector<HTMLTextAreaElement>('[aria-invalid="true"]');
    if (failure?.offset !== undefined) field?.setSelectionRange(failure.offset, failure.offset);
    field?.focus();
  }, [failure]);
  const validate = (): JsonObject | undefined => {
    setFailure(checked.data ? undefined : { offset: checked.mistake?.offset });
    return checked.data;
  };
  return { draft, checked, showsProblems: failure !== undefined, element, set, validate };
}

export function Editor({ state }: { state: DraftState }): VNode {
  const { draft, set, element } = state;
  const shown = state.showsProblems ? state.checked : undefined;
  const convert = (): void => {
    const data = state.validate();
    if (data) set("rows" in draft ? jsonOf(data) : { rows: rowsOf(data) });
  };
  const reveals = "rows" in draft && draft.rows.some(({ isMasked }) => isMasked);
  const other = reveals ? "Show all as JSON" : "rows" in draft ? "Edit as JSON" : "Edit as fields";
  const toggle = <Button onClick={convert}>{other}</Button>;
  return (
    <Card title="Values" actions={toggle}>
      <div ref={element}>
        {"rows" in draft ? (
          <Rows rows={draft.rows} problems={shown?.problems} onChange={(rows) => set({ rows })} />
        ) : (
          <TextField
            label="JSON"
            rows={16}
            value={draft.json}
            error={shown?.mistake?.message}
            onChange={(json) => set({ json })}
          />
        )}
      </div>
    </Card>
  );
}
