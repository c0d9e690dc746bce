// Changes a stored record so that the fields which the user has not touched keep their values.

import { type Answer, api } from "../lib/api";
import { hasStatus, type RequestOptions } from "../lib/http";
import { isObject, type JsonObject } from "../lib/json";
import { unlessDenied } from "../secrets/reach";
import type { Endpoint, Property } from "./openapi";
import { isObsolete } from "./words";

/**
 * `patch` and `merge` send only the changes. With `resend`, a write may reset the fields that it omits,
 * so it repeats the stored values.
 */
export type Method = "patch" | "merge" | "resend";

export function methodOf(editor: Endpoint, mayPatch: boolean): Method {
  if (editor.patch && mayPatch) return "patch";
  return editor.distinguishesCreate || !editor.read ? "merge" : "resend";
}

/** Returns a record, or `null` if it does not exist. Some endpoints report that with status 400 and a reason. */
export async function findRecord(
  path: string,
  options?: RequestOptions,
): Promise<{ record: JsonObject | null; reason?: string }> {
  try {
    return { record: (await api.read(path, options)) ?? null };
  } catch (error) {
    if (!hasStatus(error, 400, 404)) throw error;
    return { record: null, reason: error.status === 400 ? error.message : undefined };
  }
}

export async function readRecord(path: string, options?: RequestOptions): Promise<JsonObject | null> {
  return (await findRecord(path, options)).record;
}

/** Reports whether an item exists. Returns `undefined` if the token cannot find out. */
export async function exists(path: string, list: string, name: string): Promise<boolean | undefined> {
  const record = await readRecord(path, { isQuiet: true }).catch(unlessDenied);
  if (record !== undefined) return record !== null;
  const listed = await api.list(list).catch(unlessDenied);
  // Some mounts store names in lower case. A missing name proves nothing, because a policy can filter the list.
  return listed?.keys.some((key) => key === name || key === name.toLowerCase()) || undefined;
}

/** Returns the stored values of the fields. A response may have some of them in a nested object. */
export function storedValues(input: Property[], record: JsonObject): JsonObject {
  const nested = Object.entries(record).filter(([key]) => !input.some(({ name }) => name === key));
  const sources = [record, ...nested.map(([, value]) => value).filter(isObject)];
  const entries = input.flatMap(({ name }) => {
    const value = sources.find((source) => Object.hasOwn(source, name))?.[name];
    return value === undefined ? [] : [[name, value] as const];
  });
  return Object.fromEntries(entries);
}

/** Returns the fields that a write cannot repeat, because the server does not return them. */
export function unreadable(editor: Endpoint): Property[] {
  const isReturned = ({ name }: Property) => editor.read?.output?.some((it) => it.name === name) ?? true;
  return (editor.write?.input ?? []).filter((it) => !isObsolete(it) && !isReturned(it));
}

/**
 * Reports whether a write makes a new record in place of the old one, as for a generated key. The sign is that a write
 * must resend its fields, although the server returns fewer than half of them.
 */
export function isReplacedWhole(editor: Endpoint): boolean {
  const fields = (editor.write?.input ?? []).filter((it) => !isObsolete(it));
  return methodOf(editor, true) === "resend" && unreadable(editor).length * 2 > fields.length;
}

/** Returns the request body that applies `changes` to the `stored` values with this method. */
export function bodyOf(method: Method, input: Property[], stored: JsonObject, changes: JsonObject): JsonObject {
  if (method === "merge") return changes;
  if (method === "resend") {
    const isKept = (name: string) => stored[name] !== null && !input.find((it) => it.name === name)?.schema.deprecated;
    return { ...Object.fromEntries(Object.entries(stored).filter(([name]) => isKept(name))), ...changes };
  }
  // A patch keeps the keys of a map that it does not set to null.
  const entries = Object.entries(changes).map(([name, value]) => {
    const before = stored[name];
    if (!isObject(value) || !isObject(before)) return [name, value];
    return [name, { ...Object.fromEntries(Object.keys(before).map((key) => [key, null])), ...value }];
  });
  return Object.fromEntries(entries);
}

export function sendRecord(method: Method, path: string, body: JsonObject): Promise<Partial<Answer>> {
  return api.call(method === "patch" ? "PATCH" : "POST", path, { body });
}
