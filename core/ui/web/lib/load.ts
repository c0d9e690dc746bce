// Hooks that load data and run actions, with their progress and errors.

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { isForbidden } from "./http";
import { session } from "./session";
import { nodeStatus } from "./status";
import { useStore } from "./store";

export interface Loaded<T> {
  /** The last result for the current key. It stays when a later attempt fails. */
  data?: T;
  /** The error of the last attempt. */
  error?: unknown;
  /** When `data` has arrived, in milliseconds since 1970. */
  loadedAt?: number;
  reload(): void;
}

/**
 * Runs `load`, and runs it again when `key` changes, after a new login, and when the node is back.
 * `everyMs` repeats it while the tab is visible.
 */
export function useLoad<T>(load: (signal: AbortSignal) => Promise<T>, key: unknown[], everyMs?: number): Loaded<T> {
  const id = JSON.stringify(key);
  const [state, setState] = useState<Omit<Loaded<T>, "reload"> & { id: string; token?: string }>({ id });
  const [attempt, setAttempt] = useState(0);
  const token = useStore(session)?.token;
  const { seal, isReachable } = useStore(nodeStatus);
  const isUp = isReachable && !seal?.sealed;
  // The key stands for everything that `load` uses.
  useEffect(() => {
    const control = new AbortController();
    let timer: number | undefined;
    const repeat = (): void => {
      if (everyMs && !control.signal.aborted)
        timer = setTimeout(() => (document.hidden || session.value?.isExpired ? repeat() : run()), everyMs);
    };
    const run = async (): Promise<void> => {
      try {
        const data = await load(control.signal);
        if (!control.signal.aborted) setState({ id, token, data, loadedAt: Date.now() });
      } catch (error) {
        // After a login with fewer rights, the page must not keep what only the former token may read.
        const mayKeep = (last: typeof state): boolean =>
          last.id === id && (last.token === token || !isForbidden(error));
        if (!control.signal.aborted) setState((last) => (mayKeep(last) ? { ...last, error } : { id, error }));
      }
      repeat();
    };
    void run();
    return () => {
      control.abort();
      clearTimeout(timer);
    };
  }, [id, attempt, token, isUp, everyMs]);
  return { ...(state.id === id ? state : {}), reload: () => setAttempt((last) => last + 1) };
}

export interface Action<Arguments extends unknown[]> {
  /** Starts the action, unless it is running. It never throws. */
  run(...values: Arguments): Promise<void>;
  isBusy: boolean;
  error?: unknown;
}

/**
 * Holds the result of a request, and returns it only while `key` has the inputs of that request.
 * The setter remembers the key of its own render, so a late response never appears under another selection.
 * A result can be a secret, so it ends with the session.
 */
export function useResult<T>(key: unknown[]): [T | undefined, (result: T | undefined) => void] {
  const user = useStore(session);
  const token = user?.isExpired ? undefined : user?.token;
  const [result, setResult] = useKeyed<T>([token, key]);

  useLayoutEffect(() => {
    if (user?.isExpired) setResult(undefined);
  }, [user?.isExpired]);
  return [result, setResult];
}

/** Holds a value that is returned only while `key` equals the key under which it was set. */
function useKeyed<T>(key: unknown[]): [T | undefined, (result: T | undefined) => void] {
  const id = JSON.stringify(key);
  const [state, setState] = useState<{ id: string; result?: T }>({ id });
  return [state.id === id ? state.result : undefined, (result) => setState({ id, result })];
}

/** Wraps what a button or a form does. Show `error` with `ErrorNotice`. The error disappears when `key` changes. */
export function useAction<Arguments extends unknown[]>(
  act: (...values: Arguments) => Promise<unknown>,
  key: unknown[] = [],
): Action<Arguments> {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useKeyed<unknown>(key);
  const isRunning = useRef(false);
  const run = async (...values: Arguments): Promise<void> => {
    if (isRunning.current) return;
    isRunning.current = true;
    setBusy(true);
    setError(undefined);
    try {
      await act(...values);
    } catch (error) {
      setError(error);
    }
    setBusy(false);
    isRunning.current = false;
  };
  return { isBusy, error, run };
}
