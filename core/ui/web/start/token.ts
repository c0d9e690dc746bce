// The life of the user's token: its renewal while the user is active, its end, and the logout.

import { checkToken } from "../lib/api";
import { ApiError, hasStatus, messageOf, send, sendJson } from "../lib/http";
import { toNumber } from "../lib/json";
import { expire, type Session, session } from "../lib/session";
import { toast } from "../parts/notice";

interface Lease {
  renewable?: boolean;
  ttl?: unknown;
  lease_duration?: unknown;
}

/** The expected end of a token, in milliseconds since 1970. */
interface Expiry {
  at?: number;
}

const RETRY_MS = 3000;
const TICK_MS = 1000;
/** The interval of the checks for a revocation. */
const CHECK_MS = 60_000;
/** The server rounds a TTL to seconds. */
const EXPIRY_MARGIN_MS = 1500;
/** Timers overflow after 24 days. */
const PAUSE_MAX_MS = 86_400_000;

const pause = (milliseconds: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, milliseconds));

const isInUse = (token: string): boolean => session.value?.token === token && !session.value.isExpired;

/** Waits until the user presses a key, clicks or scrolls. */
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
  while (isInUse(token)) {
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
async function keepAlive(user: Session, expiry: Expiry): Promise<void> {
  let activity = nextActivity();
  let lease = await leaseOf(user, "GET", "auth/token/lookup-self");
  while (lease) {
    const seconds = toNumber(lease.ttl ?? lease.lease_duration);
    if (seconds > 0) expiry.at = Date.now() + seconds * 1000 + EXPIRY_MARGIN_MS;
    if (!lease.renewable || !(seconds > 1)) return;

    await Promise.all([activity, pause(Math.min(seconds * 500, PAUSE_MAX_MS))]);
    activity = nextActivity();
    lease = await leaseOf(user, "POST", "auth/token/renew-self");
  }
}

/** Ends the session with its token, also in an idle tab. It reads the clock, because timers stop during sleep. */
async function watchEnd(user: Session, expiry: Expiry): Promise<void> {
  let checkedAt = Date.now();

  while (isInUse(user.token)) {
    if (expiry.at !== undefined && Date.now() >= expiry.at) {
      expiry.at = undefined;
      // Another client may have renewed the token. Without a response, the token counts as expired.
      if (!(await checkToken(user))) expire(user.token);
    } else if (!document.hidden && Date.now() >= checkedAt + CHECK_MS) {
      checkedAt = Date.now();
      await checkToken(user);
    }
    await pause(TICK_MS);
  }
}

let watched: string | undefined;

/** Starts the renewal and the expiry check once for each new token. */
function watchToken(): void {
  const user = session.value?.isExpired ? undefined : session.value;
  if (user && user.token !== watched) {
    const expiry: Expiry = {};
    void keepAlive(user, expiry);
    void watchEnd(user, expiry);
  }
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
