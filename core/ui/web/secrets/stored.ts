// Compares imported variables with a stored secret, and writes them unless the secret has changed.

import { apiPath, type KvMount } from "../kv/mount";
import { api } from "../lib/api";
import { hasStatus, isForbidden } from "../lib/http";
import { isObject, type Json, type JsonObject } from "../lib/json";

export interface Stored {
  /** The current data. A secret that is missing, deleted or not readable has none. */
  data?: JsonObject;
  /** The version for check-and-set, which is 0 for a new secret. */
  version: number;
  isReadable: boolean;
}

export interface Target {
  mount: KvMount;
  path: string;
  namespace: string;
  stored: Stored;
}

interface Versioned {
  data: JsonObject | null;
  metadata: { version: number };
}

export interface Change {
  key: string;
  kind: "Added" | "Changed" | "Removed" | "Unchanged";
  /** The new value, or the old one of a removed key. */
  value: Json;
}

export async function readStored(mount: KvMount, path: string, namespace: string): Promise<Stored> {
  try {
    const target = apiPath(mount, "data", path);
    if (mount.version === 1) return { data: await api.read(target, { namespace }), version: 0, isReadable: true };
    const { data, metadata } = await api.read<Versioned>(target, { namespace });
    return { data: data ?? undefined, version: metadata.version, isReadable: true };
  } catch (error) {
    if (isForbidden(error)) return { version: 0, isReadable: false };
    if (!hasStatus(error, 404)) throw error;
    // The answer for a deleted version has its metadata.
    const body = error.body as { data?: Versioned } | null;
    return { version: body?.data?.metadata.version ?? 0, isReadable: true };
  }
}

function isSame(one: unknown, other: unknown): boolean {
  const sorted = (_key: string, value: unknown): unknown =>
    isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  return JSON.stringify(one, sorted) === JSON.stringify(other, sorted);
}

/** Returns a row for each variable, and for each stored key that a replacement removes. */
export function changesOf(stored: Stored, variables: Map<string, Json>, replaces: boolean): Change[] {
  const before = new Map(Object.entries(stored.data ?? {}));
  const given = [...variables].map(([key, value]): Change => {
    if (!before.has(key)) return { key, value, kind: "Added" };
    return { key, value, kind: isSame(before.get(key), value) ? "Unchanged" : "Changed" };
  });
  const removed = replaces ? [...before].filter(([key]) => !variables.has(key)) : [];
  return [...removed.map(([key, value]): Change => ({ key, value, kind: "Removed" })), ...given];
}

/** Writes the variables. If the secret is no longer `stored`, writes nothing and returns its new state. */
export async function writeVariables(
  { mount, path, namespace, stored }: Target,
  variables: Map<string, Json>,
  replaces: boolean,
): Promise<Stored | undefined> {
  const data = Object.fromEntries([...Object.entries((!replaces && stored.data) || {}), ...variables]);
  const target = apiPath(mount, "data", path);
  // Check-and-set does not notice that a version was deleted or destroyed, and KV version 1 has none.
  const latest = await readStored(mount, path, namespace);
  if (!isSame(latest, stored)) return latest;
  if (mount.version === 1) return void (await api.write(target, data, { namespace }));
  try {
    const options = stored.isReadable || !replaces ? { cas: stored.version } : {};
    return void (await api.write(target, { data, options }, { namespace }));
  } catch (error) {
    const current = hasStatus(error, 400) ? await readStored(mount, path, namespace) : stored;
    if (current.version === stored.version) throw error;
    return current;
  }
}
