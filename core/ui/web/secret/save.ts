// Writes a secret without replacing what another writer has stored meanwhile.

import { apiPath } from "../kv/mount";
import { type Answer, api } from "../lib/api";
import { hasCode, hasStatus } from "../lib/http";
import type { JsonObject } from "../lib/json";
import { route } from "../lib/router";
import { isSame, mergePatch } from "./compare";
import { readSecret, type Secret, type Snapshot } from "./read";

export interface Write {
  /** The version on which the user has based the data. */
  base: Snapshot;
  data: JsonObject;
  /** Sends only the changes. */
  isPatch?: boolean;
}

/** The confirmation for the user, or what the server has instead of the base. */
export type Outcome = { saved: string; version?: number } | { theirs: Snapshot };

export function isCasMismatch(error: unknown): boolean {
  return hasCode(error, "cas_mismatch");
}

function saved({ mount }: Secret, version?: number): Outcome {
  return { saved: mount.version === 2 ? `Saved version ${version}` : "Saved the secret", version };
}

async function send(secret: Secret, { base, data, isPatch }: Write, cas?: number): Promise<Outcome> {
  const content = isPatch ? mergePatch(base.data ?? {}, data) : data;
  const body = secret.mount.version === 2 ? { data: content, options: { cas } } : content;
  const path = apiPath(secret.mount, "data", secret.path);
  const answer = await api.call<Partial<Answer<{ version: number }>>>(isPatch ? "PATCH" : "POST", path, { body });
  return saved(secret, answer.data?.version);
}

/** Finds out whether a write without a clear answer has taken effect. Throws if that stays unknown. */
async function verify(secret: Secret, { base, data }: Write, reason: string): Promise<Outcome> {
  const current = await readSecret(secret).catch(() => undefined);
  if (isSame(current?.data, data)) return saved(secret, current?.version);
  const advice =
    base.state === "unreadable"
      ? "If you save again, the same data may be written twice."
      : "You can save again: this page first checks what the server has.";
  throw new Error(`It is not known whether the secret was saved. ${advice}\n${reason}`);
}

/**
 * Writes a secret. If it finds that another writer has changed the secret since `write.base`, it returns their version
 * instead. KV 1 has no check-and-set, so a change can go unnoticed there.
 */
export async function save(secret: Secret, write: Write): Promise<Outcome> {
  const { base, data } = write;
  const { namespace } = route.value;
  // KV 1 has only this comparison. In KV 2 it also notices a deletion, which keeps the version number.
  const current = base.state === "unreadable" ? base : await readSecret(secret);
  if (route.value.namespace !== namespace) throw new Error("The secret was not saved, because you left its namespace.");
  if (isSame(current.data, data)) return { saved: "The secret already has these values" };
  const isCompared = current.state !== "unreadable";
  if (isCompared && !isSame(current.data, base.data)) return { theirs: current };
  if (!isCompared && current !== base && secret.mount.version === 1) return { theirs: current };
  try {
    return await send(secret, write, isCompared ? current.version : base.version);
  } catch (error) {
    if (isCasMismatch(error)) return { theirs: await readSecret(secret) };
    // These statuses do not say that the write has failed. A proxy sends the last two.
    if (hasStatus(error, 0, 409, 502, 504)) return verify(secret, write, error.message);
    throw error;
  }
}
