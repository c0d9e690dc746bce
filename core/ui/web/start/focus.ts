// Puts the cursor into the first field of a step, so that the user can type at once.

import type { RefObject } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";

/** Focuses the first field in the returned element when it appears, and whenever `trigger` changes. */
export function useFocus(trigger?: unknown): RefObject<HTMLDivElement | null> {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => element.current?.querySelector<HTMLElement>("input, select")?.focus(), [trigger]);
  return element;
}
