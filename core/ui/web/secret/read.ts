// Reads a secret and its metadata, in one form for both versions of the KV engine.

import { apiPath, type KvMount } from "../kv/mount";
import { type Answer, api } from "../lib/api";
import { hasStatus, isForbidden, jsonOf } from "../lib/http";
import { isObject, type JsonObject } from "../lib/json";

export interface Secret {
  mount: KvMount;
  path: string;
}

export type VersionState = "live" | "deleted" | "destroyed";

/** The client that has changed a secret. */
export interface Author {
  /** The display name of the client's token. */
  actor?: string;
  entity_id?: string;
}

export interface Version {
  /** Only the metadata has the authors. */
  created_by?: Author | null;
  deleted_by?: Author | null;
  version: number;
  state: VersionState;
  created_time: string;
  /** It is in the future for a version that expires, and empty for one that stays. */
  deletion_time: string;
}

/** A version of a secret as it was read. */
export interface Snapshot extends Partial<Omit<Version, "state">> {
  state: VersionState | "missing" | "unreadable";
  /** Only a live version has data. */
  data?: JsonObject;
}

export interface Metadata {
  cas_required: boolean;
  metadata_cas_required: boolean;
  created_time: string;
  updated_time: string;
  last_updated_by?: Author | null;
  current_version: number;
  current_metadata_version: number;
  custom_metadata: Record<string, string> | null;
  delete_version_after: string;
  max_versions: number;
  /** The newest version is first. */
  history: Version[];
}

type StoredVersion = Omit<Version, "state"> & { destroyed: boolean };
type VersionAnswer = { data: JsonObject | null; metadata: StoredVersion };

export async function readMetadata({ mount, path }: Secret): Promise<Metadata> {
  const response = await api.raw("GET", apiPath(mount, "metadata", path));
  type Stored = Omit<Metadata, "history"> & { versions: Record<string, StoredVersion> };
  const { versions, ...settings } = (await jsonOf<Answer<Stored>>(response)).data;
  // The browser's clock can be wrong. The server's header has whole seconds, and can be a second old.
  const now = (Date.parse(response.headers.get("Date") ?? "") || Date.now()) + 2000;
  const history = Object.entries(versions).map(([number, stored]): Version => {
    const state = stored.destroyed ? "destroyed" : Date.parse(stored.deletion_time) <= now ? "deleted" : "live";
    return { ...stored, version: Number(number), state };
  });
  return { ...settings, history: history.sort((a, b) => b.version - a.version) };
}

/** Returns the metadata, unless there is none or the token may not read it. */
export async function findMetadata(secret: Secret): Promise<Metadata | undefined> {
  if (secret.mount.version === 1) return undefined;
  return readMetadata(secret).catch((error: unknown) =>
    hasStatus(error, 404) || isForbidden(error) ? undefined : Promise.reject(error),
  );
}

/** Reads a version, by default the current one. */
export async function readSecret(secret: Secret, version?: number): Promise<Snapshot> {
  const path = apiPath(secret.mount, "data", secret.path);
  try {
    if (secret.mount.version === 1) return { state: "live", data: await api.read(path) };
    const { data, metadata } = await api.read<VersionAnswer>(path, { query: { version } });
    return { ...metadata, state: "live", data: data ?? {} };
  } catch (error) {
    if (isForbidden(error)) {
      return { state: "unreadable", version: version ?? (await findMetadata(secret))?.current_version };
    }
    if (!hasStatus(error, 404)) throw error;
    // The 404 for a deleted version has its metadata.
    const metadata = isObject(error.body) ? (error.body.data as VersionAnswer | null)?.metadata : undefined;
    if (!metadata) return { state: "missing", version: version ?? 0 };
    return { ...metadata, state: metadata.destroyed ? "destroyed" : "deleted" };
  }
}
