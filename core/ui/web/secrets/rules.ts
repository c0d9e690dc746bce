// Derives from the rules of a token's policies which secrets and folders it may reach.
//
// The result only guides the navigation. It ignores the priority of rules, and the server decides.

import { apiPath, isFolder, type KvMount } from "../kv/mount";

/** A path pattern in segments. The segment `+` matches any one name. */
interface Pattern {
  parts: string[];
  /** Whether the pattern ends in `*`. The last segment is then a prefix. */
  isGlob: boolean;
}

export interface Rule extends Pattern {
  capabilities: string[];
  pageLimit: number | undefined;
}

/** A mount, and what the token may do in it. */
export interface Reach {
  mount: KvMount;
  /** Rules relative to the mount. A token that may not read its rules has `undefined`. */
  rules: Rule[] | undefined;
  isRoot: boolean;
}

/** Parses the path of a rule, such as `secret/+/app/*`. */
export function parsePattern(text: string): Pattern {
  const isGlob = text.endsWith("*");
  return { parts: (isGlob ? text.slice(0, -1) : text).split("/"), isGlob };
}

/** Returns the rest of each pattern that can match something in a folder. */
export function below<P extends Pattern>(patterns: P[], folder: string): P[] {
  const names = folder.split("/").slice(0, -1);
  return patterns.flatMap((pattern) => {
    const { parts, isGlob } = pattern;
    for (const [at, name] of names.entries()) {
      const part = parts[at];
      if (part === undefined) return [];
      if (isGlob && at === parts.length - 1) {
        return part === "+" || name.startsWith(part) ? [{ ...pattern, parts: [""] }] : [];
      }
      if (part !== "+" && part !== name) return [];
    }
    return [{ ...pattern, parts: parts.slice(names.length) }];
  });
}

/** Returns the rules that can apply to a list or scan of a folder. */
function rulesOfListing({ mount, rules = [] }: Reach, folder: string): Rule[] {
  const path = apiPath(mount, "metadata", folder).slice(mount.path.length);
  return below(rules, path).filter(({ parts }) => ["", "+"].includes(parts.join("/")));
}

/** Reports whether a list or scan of a folder is worth a request. */
export function mayTry(reach: Reach, capability: "list" | "scan", folder: string): boolean {
  if (capability === "scan" && reach.mount.isCubbyhole) return false;
  if (!reach.rules) return true;
  return rulesOfListing(reach, folder).some((rule) => rule.capabilities.includes(capability));
}

/** Returns the smallest `pagination_limit` for a folder, or `Infinity`. */
export function pageLimit(reach: Reach, folder: string): number {
  return Math.min(...rulesOfListing(reach, folder).map((rule) => rule.pageLimit ?? Infinity));
}

/** Returns the patterns of the secrets in a folder that the token may use. */
function patternsIn({ mount, rules = [] }: Reach, folder: string): Pattern[] {
  const endpoints = mount.version === 2 ? ["data/", "metadata/"] : [""];
  const found = endpoints.flatMap((endpoint) => below(rules, endpoint + folder));
  return found.flatMap(({ parts, isGlob, capabilities }) => {
    const lists = (name: string) => name === "list" || name === "scan";
    // A rule for lists may name its folder without the slash at the end.
    const namesFolder = !isGlob && parts.at(-1) !== "" && capabilities.every(lists);
    return parts.length === 0 ? [] : [{ parts: namesFolder ? [...parts, ""] : parts, isGlob }];
  });
}

/** What the rules reveal about a folder that the token may not list. */
export interface Hints {
  /** Names of secrets and folders. They need not exist. */
  names: string[];
  /** Patterns for further names, such as `+/db` or `app-*`. */
  patterns: string[];
}

export function hintsIn(reach: Reach, folder: string): Hints {
  const [names, patterns] = [new Set<string>(), new Set<string>()];
  for (const { parts, isGlob } of patternsIn(reach, folder)) {
    const [first = "", ...rest] = parts;
    if (first === "+" || (isGlob && rest.length === 0)) {
      patterns.add(parts.join("/") + (isGlob ? "*" : ""));
    } else if (first !== "") {
      names.add(rest.length > 0 ? `${first}/` : first);
    }
  }
  return { names: [...names].sort(), patterns: [...patterns].sort() };
}

/** Returns the paths of the highest folders and secrets of a mount that the token may use. */
export function startingPoints(reach: Reach, folder = ""): string[] {
  const { names, patterns } = hintsIn(reach, folder);
  if (mayTry(reach, "list", folder) || patterns.length > 0 || names.length === 0) return [folder];
  return names.flatMap((name) => (isFolder(name) ? startingPoints(reach, folder + name) : [folder + name]));
}

/** Reports whether a rule allows the creation of only certain names in a folder, such as `app-*`. */
export function mayCreateSome({ mount, rules = [] }: Reach, folder: string): boolean {
  return below(rules, (mount.version === 2 ? "data/" : "") + folder).some(
    ({ parts, capabilities }) =>
      parts.length === 1 && !["", "+"].includes(parts.join()) && capabilities.includes("create"),
  );
}
