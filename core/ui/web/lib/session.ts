// The token of the user. It stays in memory, and in `sessionStorage` only if the user asks for that.

import { hasInput } from "./router";
import { Store } from "./store";

export interface Session {
  token: string;
  /** The namespace in which the user has logged in. */
  namespace: string;
  /** The name that the frame shows. */
  name: string;
  /** Identifies the user across logins. It is empty or missing if the token has no known entity. */
  entityId?: string;
  /** Whether the UI has created the token by a login. A logout revokes only such a token. */
  isOwn: boolean;
  /** Whether the login survives a reload of this tab. */
  isKept: boolean;
  /** Whether the server no longer accepts the token. */
  isExpired?: boolean;
  /** Whether a page with unsaved input waits for this user's next login. Any other page is discarded with its secrets. */
  keepsPage?: boolean;
  /** Identifies the login to other tabs without revealing the token. */
  id?: string;
  /** The number of child tokens and leases created since the login, by their source. They expire with the token. */
  dependents?: Record<string, number>;
}

const KEY = "strongroom.session";

function restore(): Session | undefined {
  try {
    const kept = JSON.parse(sessionStorage.getItem(KEY) ?? "null") as Session | null;
    return typeof kept?.token === "string" ? kept : undefined;
  } catch {
    return undefined;
  }
}

export const session = new Store<Session | undefined>(restore());

session.watch(() => {
  const current = session.value;
  try {
    if (current?.isKept && !current.isExpired) sessionStorage.setItem(KEY, JSON.stringify(current));
    else sessionStorage.removeItem(KEY);
  } catch {
    // A browser that forbids storage keeps the login until the next reload.
  }
});

/** Marks the session as expired, unless the user has logged in with another token meanwhile. */
export function expire(token: string): void {
  const current = session.value;
  if (current?.token !== token || current.isExpired) return;

  // Input can hold secrets. Without an entity, no later login can prove that it is the same user.
  session.set({ ...current, isExpired: true, keepsPage: Boolean(current.entityId) && hasInput() });
}

function countDependent(user: Session, source: string): void {
  session.set({ ...user, dependents: { ...user.dependents, [source]: (user.dependents?.[source] ?? 0) + 1 } });
}

// A duplicated tab has the same token, so its logout must ask, too.
const otherTabs = new BroadcastChannel(KEY);
otherTabs.onmessage = ({ data }: MessageEvent<{ id?: string; source: string }>) => {
  if (data.id && session.value?.id === data.id) countDependent(session.value, data.source);
};

/** Counts a child token or a lease of `token`, so that a logout can ask before it revokes them. */
export function addDependent(token: string | undefined, source: string): void {
  const current = session.value;
  if (!current || current.token !== token) return;
  countDependent(current, source);
  if (current.isKept) otherTabs.postMessage({ id: current.id, source });
}
