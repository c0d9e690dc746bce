// What the user has typed into the editor, as fields or as JSON, and its conversion to and from data.

import { isObject, type Json, type JsonObject, parseJson } from "../lib/json";
import { findMistake, type Mistake } from "./syntax";

/** A text area turns every line end into LF, so the type remembers CRLF. */
export type ValueType = "text" | "crlf" | "json";

export interface Row {
  id: number;
  key: string;
  text: string;
  type: ValueType;
  isMasked: boolean;
  /** The key with which the row was loaded. A row that the user has added has none. */
  loadedKey?: string;
}

export type Draft = { rows: Row[] } | { json: string };

export interface RowProblem {
  key?: string;
  value?: string;
}

export interface Checked {
  /** The data, if the draft has no problem. */
  data?: JsonObject;
  /** The problems by the ID of their row. */
  problems: Map<number, RowProblem>;
  mistake?: Mistake;
}

let lastId = 0;

export function emptyRow(): Row {
  return { id: ++lastId, key: "", text: "", type: "text", isMasked: false };
}

/** Chooses a type that reproduces the value exactly. Text with mixed line ends needs the escapes of JSON. */
function typedText(value: Json): Pick<Row, "text" | "type"> {
  if (typeof value === "string") {
    if (!value.includes("\r")) return { type: "text", text: value };
    if (!/[\r\n]/.test(value.replaceAll("\r\n", ""))) return { type: "crlf", text: value.replaceAll("\r\n", "\n") };
  }
  return { type: "json", text: JSON.stringify(value, null, 2) };
}

export function rowsOf(data: JsonObject, isMasked = true): Row[] {
  const rows = Object.entries(data).map(
    ([key, value]): Row => ({ ...emptyRow(), ...typedText(value), key, loadedKey: key, isMasked }),
  );
  return rows.length > 0 ? rows : [emptyRow()];
}

export function jsonOf(data: JsonObject): Draft {
  return { json: JSON.stringify(data, null, 2) };
}

function rowValue({ type, text }: Row): Json {
  if (type === "json") return parseJson(text);
  return type === "crlf" ? text.replaceAll("\n", "\r\n") : text;
}

function checkRows(rows: Row[]): Checked {
  const problems = new Map<number, RowProblem>();
  const keys = new Set<string>();
  const used = rows.filter((row) => row.key !== "" || row.text !== "" || row.loadedKey === "");
  for (const row of used) {
    const lacksKey = row.key === "" && row.loadedKey !== "";
    const key = lacksKey ? "Enter a key." : keys.has(row.key) ? "This key occurs twice." : undefined;
    const value = row.type === "json" ? findMistake(row.text)?.message : undefined;
    if (key || value) problems.set(row.id, { key, value });
    keys.add(row.key);
  }
  if (problems.size > 0) return { problems };
  return { problems, data: Object.fromEntries(used.map((row) => [row.key, rowValue(row)])) };
}

export function check(draft: Draft): Checked {
  if ("rows" in draft) return checkRows(draft.rows);
  const problems = new Map<number, RowProblem>();
  const mistake = findMistake(draft.json);
  if (mistake) return { problems, mistake };
  const data = parseJson(draft.json);
  if (isObject(data)) return { problems, data };
  return { problems, mistake: { message: 'A secret is an object, such as {"key": "value"}.', offset: 0 } };
}
