// Chooses the input for a field, and converts between its value and what the user types.

import { isObject, type Json, type JsonObject, parseJson, toText } from "../lib/json";
import type { Property, Schema } from "./openapi";
import { isSecret } from "./words";

/** `data` is text that is sent in base64. `blocks` is a list of texts with several lines each. */
export type Kind = "text" | "pem" | "data" | "number" | "duration" | "flag" | "list" | "blocks" | "map" | "json";

/** The content of an input: a text, or rows of texts for `list`, `blocks` and `map`. */
export type Draft = string | string[][];

const UNITS = [
  ["d", 86_400],
  ["h", 3600],
  ["m", 60],
] as const;

/** Fields whose type can be a string, although they hold a list with commas. */
const COMMA_LIST =
  /^(alt_names|valid_principals|(exclude_)?cidr_list|allowed_(users|domains|extensions|critical_options))$/;

/** Reports whether a field holds a list, as an array or in one string. */
export function isList(name: string, { type }: Schema): boolean {
  return type === "array" || (type === "string" && COMMA_LIST.test(name));
}

export function kindOf({ name, schema }: Property, value: Json | undefined): Kind {
  const text = schema.description ?? "";
  if (schema.format === "duration") return "duration";
  switch (schema.type) {
    case "boolean":
      return "flag";
    case "integer":
    case "number":
      return "number";
    case "array":
      // The list input shows its entries, and has only texts.
      if (schema.writeOnly || isSecret(name)) return "json";
      if (Array.isArray(value) && value.some((it) => typeof it !== "string")) return "json";
      if (schema.items?.type === "object") return "json";
      return /PEM|statements/.test(name + text) ? "blocks" : "list";
    case "object":
      return isTextMap(schema, value) ? "map" : "json";
    case "string":
      if (isList(name, schema)) return "list";
      if (/^(plaintext|input|context|associated_data)$/.test(name) && text.includes("base64")) return "data";
      // The plugins of Vault do not say which texts have several lines.
      if (/_ldif$|_pem$|^(certificate|client_tls_(cert|key))$|_ca_cert$/.test(name)) return "pem";
      return /\b(in|as) PEM/.test(text) || (typeof value === "string" && value.includes("\n")) ? "pem" : "text";
    default:
      return "json";
  }
}

function isTextMap({ additionalProperties: values }: Schema, value: Json | undefined): boolean {
  const isDeclared = typeof values === "object" && values.type === "string";
  // An input with one line would drop line breaks.
  const isLine = (it: Json): boolean => typeof it === "string" && !/[\r\n]/.test(it);
  return isDeclared && Object.values(isObject(value) ? value : {}).every(isLine);
}

/** Returns the only values that a field accepts, or none if it accepts others. */
export function choicesOf(schema: Schema): string[] {
  return (schema.enum ?? schema.oneOf?.flatMap((it) => it.enum ?? []) ?? []).filter((it) => it !== null).map(String);
}

/** Returns the values that the description of a field names, if it names several. */
export function suggestionsOf({ description = "" }: Schema): string[] {
  const words = [...description.matchAll(/"([\w-]+)"|`([a-z\d-]+)`/g)].map((match) => match[1] ?? match[2] ?? "");
  return words.length > 1 ? [...new Set(words)] : [];
}

/** Returns seconds exactly, in the largest unit that divides them, such as `90m`. */
export function durationText(value: Json): string {
  const seconds = Number(toText(value));
  if (!Number.isSafeInteger(seconds) || seconds <= 0) return toText(value);
  const [unit, size] = UNITS.find(([, size]) => seconds % size === 0) ?? ["s", 1];
  return `${seconds / size}${unit}`;
}

export function isEmpty(value: unknown): boolean {
  if (Array.isArray(value)) return value.length === 0;
  return isObject(value) ? Object.keys(value).length === 0 : (value ?? "") === "";
}

/** Reports whether a value is the default of its field. Without a declared default, empty values count. */
export function isDefault(schema: Schema | undefined, value: Json | undefined): boolean {
  if (value === undefined || value === null) return true;
  if (schema?.default === undefined) return isEmpty(value) || value === 0 || value === false;
  return toText(schema.default as Json) === toText(value);
}

export function draftOf(kind: Kind, value: Json | undefined): Draft {
  if (kind === "map") return Object.entries(isObject(value) ? value : {}).map(([key, it]) => [key, toText(it)]);
  if (kind === "list" && typeof value === "string") return value ? value.split(",").map((it) => [it]) : [];
  if (kind === "list" || kind === "blocks") return [value ?? []].flat().map((it) => [toText(it)]);
  if (value === undefined || isEmpty(value)) return "";
  if (kind === "json") return JSON.stringify(value, null, 2);
  return kind === "duration" ? durationText(value) : toText(value);
}

/** Returns the value for a request. Throws an error whose message tells the user what to correct. */
export function valueOfDraft(kind: Kind, schema: Schema, draft: Draft): Json {
  if (kind === "list") return listOf(schema, [draft].flat(2));
  if (typeof draft !== "string") return kind === "map" ? mapOf(draft) : draft.flat().filter((it) => it.trim());
  const text = draft.trim();
  switch (kind) {
    case "flag":
      return text === "true";
    case "data":
      return btoa(Array.from(new TextEncoder().encode(draft), (byte) => String.fromCharCode(byte)).join(""));
    case "duration":
      if (/^(|system|-?\d+|-?(\d+(\.\d+)?(ns|us|ms|s|m|h|d))+)$/.test(text)) return text || fallback(schema, "0");
      throw new Error("Enter a duration such as 90s, 15m, 12h or 30d.");
    case "number":
      if (/^(|-?(0|[1-9]\d*)(\.\d+)?)$/.test(text)) return text ? parseJson(text) : fallback(schema, 0);
      throw new Error("Enter a number.");
    case "json":
      return text ? jsonOf(text) : schema.type === "array" ? [] : {};
    default:
      return draft;
  }
}

function fallback(schema: Schema, otherwise: Json): Json {
  return (schema.default as Json | undefined) ?? otherwise;
}

function listOf(schema: Schema, entries: string[]): Json {
  if (schema.type !== "string") return entries;
  if (entries.some((it) => it.includes(","))) throw new Error("An entry of this list cannot contain a comma.");
  return entries.join();
}

function mapOf(rows: string[][]): JsonObject {
  const pairs = rows.filter((row) => row.some(Boolean)).map(([key = "", value = ""]) => [key, value] as const);
  if (pairs.some(([key]) => key === "")) throw new Error("Give each value a key.");
  if (new Map(pairs).size < pairs.length) throw new Error("Use each key only once.");
  return Object.fromEntries(pairs);
}

function jsonOf(text: string): Json {
  try {
    return parseJson(text);
  } catch {
    throw new Error("Enter valid JSON.");
  }
}

/** Returns the text that a value in base64 encodes, unless it is binary data. */
export function decodedText(base64: string): string | undefined {
  try {
    const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return /[^\P{Cc}\t\r\n]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
