// Compares and combines the data of secrets, key by key. Maps keep a key such as `__proto__` an ordinary key.

import { isObject, type Json, type JsonObject } from "../lib/json";

/** A key with two different values. A missing value means that the key does not exist on that side. */
export interface Change {
  key: string;
  before?: Json;
  after?: Json;
}

/** What to keep of a key that two writers have changed. */
export type Choice = "mine" | "theirs" | "both";

const mapOf = (data: JsonObject): Map<string, Json> => new Map(Object.entries(data));

/** Reports whether two values are equal. The order of keys does not count, but the digits of numbers do. */
export function isSame(a: Json | undefined, b: Json | undefined): boolean {
  if (a === b) return true;
  if (isObject(a) && isObject(b)) return changesOf(a, b).length === 0;
  if (Array.isArray(a) && Array.isArray(b)) return a.length === b.length && a.every((item, i) => isSame(item, b[i]));
  return JSON.isRawJSON(a) && JSON.isRawJSON(b) && a.rawJSON === b.rawJSON;
}

export function changesOf(before: JsonObject, after: JsonObject): Change[] {
  const [old, next] = [mapOf(before), mapOf(after)];
  return [...new Set([...old.keys(), ...next.keys()])]
    .map((key) => ({ key, before: old.get(key), after: next.get(key) }))
    .filter((change) => !isSame(change.before, change.after));
}

/** Returns the keys that both writers have changed differently. `before` is their value, and `after` is mine. */
export function clashesOf(base: JsonObject, theirs: JsonObject, mine: JsonObject): Change[] {
  const old = mapOf(base);
  return changesOf(theirs, mine).filter(
    ({ key, before, after }) => !isSame(old.get(key), before) && !isSame(old.get(key), after),
  );
}

/** Applies my changes to their data. Without a choice for a key, my change wins. */
export function combine(
  base: JsonObject,
  theirs: JsonObject,
  mine: JsonObject,
  choices: ReadonlyMap<string, Choice> = new Map(),
): JsonObject {
  const result = mapOf(theirs);
  for (const { key, after } of changesOf(base, mine)) {
    const choice = choices.get(key) ?? "mine";
    if (choice === "theirs") continue;
    let name = key;
    while (choice === "both" && (result.has(name) || Object.hasOwn(mine, name))) name += "_mine";
    if (after === undefined) result.delete(name);
    else result.set(name, after);
  }
  return Object.fromEntries(result);
}

/** Returns the JSON merge patch (RFC 7396) from `before` to `after`. Throws if `after` has a new null. */
export function mergePatch(before: JsonObject, after: JsonObject): JsonObject {
  const entry = ({ key, before: old, after: next }: Change): [string, Json] => {
    if (next === null) throw new Error("A patch cannot set a value to null. Use another value, or remove the key.");
    return [key, isObject(next) ? mergePatch(isObject(old) ? old : {}, next) : (next ?? null)];
  };
  return Object.fromEntries(changesOf(before, after).map(entry));
}
