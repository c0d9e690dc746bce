// Hooks that load data and run actions, with their progress and errors.

import { useEffect, useRef, useState } from "preact/hooks";
import { hasStatus } from "./http";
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
      if (everyMs && !control.signal.aborted) timer = setTimeout(() => (document.hidden ? repeat() : run()), everyMs);
    };
    const run = async (): Promise<void> => {
      try {
        const data = await load(control.signal);
        if (!control.signal.aborted) setState({ id, token, data, loadedAt: Date.now() });
      } catch (error) {
        // After a login of somebody else, the page must not keep what only the former token may read.
        const isDenied = hasStatus(error, 403) && !session.value?.isExpired;
        const mayKeep = (last: typeof state): boolean => last.id === id && (last.token === token || !isDenied);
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

/** Wraps what a button or a form does. Show `error` with `ErrorNotice`. */
export function useAction<Arguments extends unknown[]>(
  act: (...values: Arguments) => Promise<unknown>,
): Action<Arguments> {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  const isRunning = useRef(false);
  const run = async (...values: Arguments): Promise<void> => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await act(...values);
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, error });
    }
    isRunning.current = false;
  };
  return { ...state, run };
}
