// Finds the roles or keys that the token may use, even if it may not list them.

import { api } from "../lib/api";
import { loadCapabilities } from "../lib/capabilities";
import { unlessDenied } from "../secrets/reach";
import { fill, isParameter, type Verb } from "./openapi";
import { fits, NEEDED, type Place } from "./place";

/** The operations on an item, by a template with one parameter, such as `{ "creds/{name}": ["read"] }`. */
export type Uses = Record<string, Verb[]>;

export interface Usable {
  /** Without list permission, the names come from the token's policies, so the items need not exist. */
  names: string[];
  /** Whether the token may use further names, which the user must type. */
  isPartial: boolean;
  /** Whether the list is known to be empty. */
  isEmpty: boolean;
}

const NAMES_PER_CHECK = 500;
/** A made-up name, which stands for the names that a wildcard matches. */
const ANY = "-";

/** Returns the names that the token's rules mention for these uses. A wildcard gives `ANY`. */
function namesInRules({ rules }: Place, uses: Uses): string[] {
  if (!rules) return [ANY];
  return Object.entries(uses).flatMap(([template, verbs]) => {
    const at = template.split("/").findIndex(isParameter);
    const needed = verbs.flatMap((verb) => NEEDED[verb]);
    return rules
      .filter((rule) => fits(rule, template) && needed.some((it) => rule.capabilities.includes(it)))
      .flatMap(({ parts, isGlob }) =>
        parts[at] === "+" || (isGlob && at >= parts.length - 1) ? ANY : parts[at] || [],
      );
  });
}

/** Returns the names that allow one of the `uses`. It asks the server, which alone knows the rule that wins. */
async function allowed({ path }: Place, names: string[], uses: Uses): Promise<string[]> {
  const checks = (name: string) =>
    Object.entries(uses).flatMap(([template, verbs]) =>
      verbs.map((verb) => ({ verb, path: path + fill(template, () => name) + (verb === "list" ? "/" : "") })),
    );
  const found: string[] = [];
  for (let at = 0; at < names.length; at += NAMES_PER_CHECK) {
    const batch = names.slice(at, at + NAMES_PER_CHECK);
    const can = await loadCapabilities(batch.flatMap(checks).map((it) => it.path));
    found.push(
      ...batch.filter((name) => checks(name).some(({ verb, path }) => NEEDED[verb].some((it) => can(path, it)))),
    );
  }
  return found;
}

/** Returns the items of a list, such as `roles`, that allow one of the `uses`. Without `uses`, it returns all items. */
export async function loadUsable(place: Place, list: string, uses?: Uses): Promise<Usable> {
  const listed = await api.list(place.path + list).catch(unlessDenied);
  const isEmpty = listed?.keys.length === 0;
  if (!uses) return { names: listed?.keys ?? [], isPartial: !listed, isEmpty };
  if (listed) return { names: await allowed(place, listed.keys, uses), isPartial: false, isEmpty };
  const named = namesInRules(place, uses);
  const names = await allowed(place, [...new Set(named)].filter((it) => it !== ANY).sort(), uses);
  return { names, isPartial: named.includes(ANY), isEmpty };
}
