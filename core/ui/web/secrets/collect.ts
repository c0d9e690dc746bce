// Collects the paths of all secrets below some folders, for the search.
//
// A folder is scanned where the policies allow that, and otherwise listed with its subfolders.

import { isFolder } from "../kv/mount";
import { visible } from "../lib/characters";
import { hasStatus, isForbidden, messageOf } from "../lib/http";
import { nextNames, type Place } from "./listing";
import { hintsIn, mayTry } from "./rules";

const PAGES_MAX = 300;
const PATHS_MAX = 500_000;
const PAGE_SIZE = 50_000;
const CONCURRENT_FOLDERS = 4;

export interface Collection {
  /** The paths with their mounts. */
  paths: string[];
  /** The folders that the token may not list, although it may use secrets in them. */
  denied: string[];
  /** The folders for which the server has returned another error, each with its message. */
  failed: string[];
  /** Whether a limit has ended the search. */
  isCut: boolean;
}

class Collector {
  readonly found: Collection = { paths: [], denied: [], failed: [], isCut: false };
  #pages = 0;

  constructor(
    readonly queue: Place[],
    readonly signal: AbortSignal,
  ) {}

  async visit(place: Place): Promise<void> {
    const { reach, path } = place;
    for (const kind of ["scan", "list"] as const) {
      try {
        if (mayTry(reach, kind, path)) return await this.#read(place, kind);
      } catch (error) {
        if (isForbidden(error)) continue;
        if (hasStatus(error, 0, 503)) throw error;
        return void this.found.failed.push(`${visible(reach.mount.path + path)}: ${messageOf(error)}`);
      }
    }
    const { names, patterns } = hintsIn(reach, path);
    this.#add(place, names);
    if (patterns.length > 0 || !reach.rules) this.found.denied.push(reach.mount.path + path);
  }

  async #read(place: Place, kind: "scan" | "list"): Promise<void> {
    let after = "";
    while (this.#pages++ < PAGES_MAX && this.found.paths.length < PATHS_MAX) {
      const { names, mayContinue } = await nextNames(place, { kind, after, size: PAGE_SIZE, signal: this.signal });
      this.#add(place, names);
      if (!mayContinue) return;
      after = names.at(-1) ?? after;
    }
    this.found.isCut = true;
  }

  #add({ reach, path }: Place, names: string[]): void {
    for (const name of names) {
      if (isFolder(name)) this.queue.push({ reach, path: path + name });
      else this.found.paths.push(reach.mount.path + path + name);
    }
  }
}

/** Visits the folders level by level, so that one deep mount cannot use up the limits. */
export async function collect(folders: Place[], signal: AbortSignal): Promise<Collection> {
  const collector = new Collector([...folders], signal);
  const { queue, found } = collector;
  while (queue.length > 0 && !found.isCut) {
    await Promise.all(queue.splice(0, CONCURRENT_FOLDERS).map((place) => collector.visit(place)));
  }
  return { ...found, paths: [...new Set(found.paths)].sort() };
}
