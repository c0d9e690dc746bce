// Ends a form after its save, unless the user has typed more meanwhile.

import { useRef } from "preact/hooks";
import { go, route } from "../lib/router";
import { toast } from "./notice";

/**
 * Returns a function that confirms a save and opens the next page. If `values` have changed since the save began,
 * it keeps the form and returns false. The caller then makes the saved values the base of the next save.
 */
export function useFinish(values: unknown): (message: string, next?: string) => boolean {
  const [latest, page] = [useRef(values), route.value];
  latest.current = values;
  return (message, next) => {
    const isCurrent = JSON.stringify(latest.current) === JSON.stringify(values);
    toast(isCurrent ? message : `${message}. Your latest edit is not saved yet.`);
    if (isCurrent && next && route.value === page) go(next);
    return isCurrent;
  };
}
