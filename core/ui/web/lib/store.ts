// A value that several components watch.

import { useLayoutEffect, useState } from "preact/hooks";

export class Store<T> {
  readonly #watchers = new Set<() => void>();
  #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const watcher of [...this.#watchers]) watcher();
  }

  /** Calls `watcher` after each change, until the returned function is called. */
  watch(watcher: () => void): () => void {
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }
}

/** Returns the value of a store, and renders the component again when it changes. */
export function useStore<T>(store: Store<T>): T {
  const [, setSeen] = useState({});
  const rendered = store.value;
  useLayoutEffect(() => {
    if (!Object.is(rendered, store.value)) setSeen({});
    return store.watch(() => setSeen({}));
  }, [store, rendered]);
  return rendered;
}
