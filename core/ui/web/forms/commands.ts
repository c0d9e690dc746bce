// The command that sends the same request as a form. A secret appears only as the name of a file.

import { command, quote } from "../lib/command";
import { isObject, type Json, type JsonObject, toText } from "../lib/json";
import { kindOf } from "./draft";
import type { Property } from "./openapi";
import { isSecret } from "./words";

const VALUE_SHOWN_MAX = 200;

/** Reports whether a value is a secret, or has one at any depth. */
function holdsSecret(name: string, value: Json): boolean {
  if (isSecret(name.toLowerCase(), value)) return true;
  if (Array.isArray(value)) return value.some((it) => holdsSecret(name, it));
  return isObject(value) && Object.entries(value).some(([key, it]) => holdsSecret(key, it));
}

/** Returns the file that stands for a value which is secret or long. */
function fileOf(name: string, value: Json, property: Property | undefined): string | undefined {
  const kind = property && kindOf(property, value);
  const text = [value].flat().map((it) => (typeof it === "string" ? it : JSON.stringify(it)));
  if (kind === "data") return `${name}.base64`;
  if (kind === "json" || kind === "map") return undefined;
  const isLong = text.join().length > VALUE_SHOWN_MAX || text.join().includes("\n");
  if (!isLong && !property?.schema.writeOnly && !holdsSecret(name, value)) return undefined;
  return text.join().includes("-----BEGIN") ? `${name}.pem` : `${name}.txt`;
}

/** Reports whether `name=value` can express a value. The program reads `@…` and `-` from a file. */
function isPlain(value: Json): boolean {
  const entries = [value].flat();
  const isSplit = Array.isArray(value) && entries.some((it) => toText(it).includes(","));
  return !isSplit && entries.every((it) => it !== null && !isObject(it) && !/^(@|\\@|-$)/.test(toText(it)));
}

export function requestCommand(verb: string, path: string, body: JsonObject = {}, input: Property[] = []): string {
  const words: string[] = [];
  const piped: [string, Json][] = [];
  const isHidden = ([name, value]: [string, Json]): boolean =>
    holdsSecret(name, value) || input.some((it) => it.name === name && it.schema.writeOnly);
  for (const [name, value] of Object.entries(body)) {
    const property = input.find((it) => it.name === name);
    const file = fileOf(name, value, property);
    if (file) words.push(`${name}=@${file}`);
    else if (!isPlain(value) || isHidden([name, value])) piped.push([name, value]);
    else if (Array.isArray(value) && value.length === 0) words.push(`${name}=`);
    else words.push(...[value].flat().map((it) => `${name}=${toText(it)}`));
  }
  if (piped.length === 0) return command(verb, verb === "write" && words.length === 0 && "-f", path, ...words);
  const json = JSON.stringify(Object.fromEntries(piped));
  // A batch can hold plaintexts.
  const isBatch = piped.some(([, it]) => Array.isArray(it) && it.some(isObject));
  const isPrivate = json.length > VALUE_SHOWN_MAX || isBatch || piped.some(isHidden);
  if (isPrivate) return command(verb, path, `@${piped.map(([name]) => name).join("+")}.json`, ...words);
  return `printf %s ${quote(json)} | ${command(verb, path, "-", ...words)}`;
}
