// Table cells for a list that has only keys, so that each row needs a request of its own.

import type { ComponentChildren, VNode } from "preact";
import { isForbidden, messageOf } from "../lib/http";
import { useLoad } from "../lib/load";

export type Lookup<T> = (key: string) => Promise<T>;

/** Returns a lookup that sends one request for all cells of a row. It repeats only a request that has failed. */
export function sharedLookup<T>(lookup: Lookup<T>): Lookup<T> {
  const answers = new Map<string, Promise<T>>();
  return (key) => {
    const answer = answers.get(key) ?? lookup(key);
    answers.set(key, answer);
    answer.catch(() => answers.delete(key));
    return answer;
  };
}

interface CellProps<T> {
  lookup: Lookup<T>;
  of: string;
  show(found: T): ComponentChildren;
}

export function LookupCell<T>({ lookup, of, show }: CellProps<T>): VNode {
  const { data, error } = useLoad(() => lookup(of), [of]);
  if (data !== undefined) return <>{show(data)}</>;
  if (error === undefined) return <span class="muted">…</span>;
  return <span class="muted">{isForbidden(error) ? "No permission" : messageOf(error)}</span>;
}
