// Lists and scans folders page by page.

import { apiPath } from "../kv/mount";
import { api } from "../lib/api";
import { isForbidden } from "../lib/http";
import { hintsIn, mayTry, pageLimit, type Reach } from "./rules";

/** A folder or secret in a mount, together with the token's rules for that mount. */
export interface Place {
  reach: Reach;
  /** The path of a folder or secret below the mount. */
  path: string;
}

export interface PageRequest {
  kind: "list" | "scan";
  after: string;
  size: number;
  signal: AbortSignal;
}

/** Returns the names after `after`. There can be more than `size`, and fewer although others follow. */
export async function nextNames(
  { reach, path }: Place,
  { kind, after, size, signal }: PageRequest,
): Promise<{ names: string[]; mayContinue: boolean }> {
  const request = async (paging: { after?: string; limit?: number | "max" }): Promise<string[]> => {
    const query = { list: undefined, [kind]: "true", ...paging };
    return (await api.list(apiPath(reach.mount, "metadata", path), { query, signal })).keys;
  };
  if (reach.mount.version === 1) {
    // KV version 1 always returns all names.
    const all = await request({});
    const at = all.indexOf(after);
    return { names: at < 0 ? all.filter((name) => name > after) : all.slice(at + 1), mayContinue: false };
  }
  const allowed = pageLimit(reach, path);
  const names = await request({ after, limit: Math.min(size, allowed) });
  if (names.length >= Math.min(size, allowed)) return { names, mayContinue: true };
  if (reach.isRoot) return { names, mayContinue: false };
  // Policies can hide names after the server has cut the page. So a short page need not be the last.
  const rest = await request({ after: names.at(-1) ?? after, limit: "max" });
  return { names: names.concat(rest), mayContinue: rest.length > 0 && allowed < Infinity };
}

export interface FolderPage {
  names: string[];
  hasMore: boolean;
  /** Present if the token may not list the folder. The names then come from its rules. */
  patterns?: string[];
}

/** Returns at most `size` names of a folder. */
export async function loadFolder(place: Place, after: string, size: number, signal: AbortSignal): Promise<FolderPage> {
  const hinted = (): FolderPage => ({ ...hintsIn(place.reach, place.path), hasMore: false });
  if (!mayTry(place.reach, "list", place.path)) return hinted();
  try {
    let names: string[] = [];
    for (let mayContinue = true; mayContinue && names.length <= size; ) {
      const page = await nextNames(place, { kind: "list", after: names.at(-1) ?? after, size: size + 1, signal });
      names = names.concat(page.names);
      mayContinue = page.mayContinue;
    }
    return { names: names.slice(0, size), hasMore: names.length > size };
  } catch (error) {
    if (isForbidden(error)) return hinted();
    throw error;
  }
}
