// JSON that keeps the digits of every number. `JSON.parse` alone would round long numbers in secrets.

/** A number that a JavaScript number cannot reproduce, such as 12345678901234567890 or 1.10. */
export interface ExactNumber {
  readonly rawJSON: string;
}

export type Json = null | boolean | number | ExactNumber | string | Json[] | JsonObject;
export interface JsonObject {
  [key: string]: Json;
}

declare global {
  interface JSON {
    rawJSON(text: string): ExactNumber;
    isRawJSON(value: unknown): value is ExactNumber;
  }
}

export const browserKeepsDigits: boolean = typeof JSON.rawJSON === "function";

function keepDigits(_key: string, value: unknown, context?: { source?: string }): unknown {
  const source = context?.source;
  return typeof value === "number" && source !== undefined && source !== String(value) ? JSON.rawJSON(source) : value;
}

/** Parses JSON. Throws a `SyntaxError` for invalid text. `JSON.stringify` writes the same digits again. */
export function parseJson(text: string): Json {
  return JSON.parse(text, keepDigits) as Json;
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !JSON.isRawJSON(value);
}

/** Returns the nearest JavaScript number, for figures that are only displayed. Other values give `NaN`. */
export function toNumber(value: unknown): number {
  if (JSON.isRawJSON(value)) return Number(value.rawJSON);
  return typeof value === "number" ? value : Number.NaN;
}

/** Returns a string as it is, and any other value as indented JSON. */
export function toText(value: Json): string {
  return typeof value === "string" ? value : JSON.stringify(value, null, 2);
}

/** Returns the name of a JSON type. */
export function typeOf(value: Json): string {
  if (value === null) return "null";
  if (JSON.isRawJSON(value)) return "number";
  if (Array.isArray(value)) return "array";
  return typeof value;
}
