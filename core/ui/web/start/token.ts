// The life of the user's token: its renewal while the user is active, and the logout.

import { ApiError, hasStatus, messageOf, send, sendJson } from "../lib/http";
import { toNumber } from "../lib/json";
import { type Session, session } from "../lib/session";
import { toast } from "../parts/notice";

interface Lease {
  renewable?: boolean;
  ttl?: unknown;
  lease_duration?: unknown;
}

const RETRY_MS = 3000;
/** Timers overflow after 24 days. */
const PAUSE_MAX_MS = 86_400_000;

const pause = (milliseconds: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, milliseconds));

function nextActivity(): Promise<void> {
  const control = new AbortController();
  return new Promise<void>((resolve) => {
    for (const type of ["keydown", "pointerdown", "wheel"]) {
      addEventListener(type, () => resolve(), { capture: true, passive: true, signal: control.signal });
    }
  }).finally(() => control.abort());
}

/** Looks the token up or renews it, through seals and failovers. Returns nothing if the token is of no more use. */
async function leaseOf({ token, namespace }: Session, method: string, path: string): Promise<Lease | undefined> {
  while (session.value?.token === token && !session.value.isExpired) {
    try {
      const answer = await sendJson<{ auth?: Lease; data?: Lease }>(method, path, { token, namespace });
      return answer.auth ?? answer.data;
    } catch (error) {
      if (error instanceof ApiError && error.status >= 400 && error.status < 429) return undefined;
      await pause(RETRY_MS);
    }
  }
  return undefined;
}

/** Renews a token after half of its remaining time, or later when the user comes back. An idle login expires. */
async function keepAlive(user: Session): Promise<void> {
  let activity = nextActivity();
  let lease = await leaseOf(user, "GET", "auth/token/lookup-self");
  while (lease?.renewable) {
    const seconds = toNumber(lease.ttl ?? lease.lease_duration);
    if (!(seconds > 1)) return;
    await Promise.all([activity, pause(Math.min(seconds * 500, PAUSE_MAX_MS))]);
    activity = nextActivity();
    lease = await leaseOf(user, "POST", "auth/token/renew-self");
  }
}

let watched: string | undefined;

function watchToken(): void {
  const user = session.value?.isExpired ? undefined : session.value;
  if (user && user.token !== watched) void keepAlive(user);
  watched = user?.token;
}

session.watch(watchToken);
watchToken();

/**
 * Forgets the token. It is revoked only if a login has created it, because a pasted token has other uses.
 * A token with child tokens or leases is revoked only if the user has agreed to `revokeDependents`.
 */
export async function logOut({ revokeDependents = false } = {}): Promise<void> {
  const user = session.value;
  session.set(undefined);
  if (!user?.isOwn || (user.dependents && !revokeDependents)) return;
  await send("POST", "auth/token/revoke-self", { token: user.token, namespace: user.namespace }).catch((error) => {
    if (user.isExpired && hasStatus(error, 403)) return;
    toast(`You are logged out, but the token was not revoked: ${messageOf(error)}`);
  });
}
