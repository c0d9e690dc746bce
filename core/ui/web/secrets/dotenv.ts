// Reads `.env` files with the grammar of `strongroom kv import`.
//
// Nothing is expanded or run, and no message contains a value.

import { type Json, parseJson } from "../lib/json";

/** The comment after a value that is JSON instead of text, such as a number. */
const JSON_COMMENT = "# type: json";
const QUOTES = ["'", '"'];
/** White space within a line. Joined files have byte order marks. */
const BLANK = /[^\P{White_Space}\n]|[\ufeff\u200b]/u;
const NAME = /^[\p{Alphabetic}\p{N}_.-]+$/u;
/** The meaning of the character after a backslash in double quotes. */
const ESCAPES = new Map([
  ["n", "\n"],
  ["r", "\r"],
  ["t", "\t"],
  ['"', '"'],
  ["\\", "\\"],
  ["$", "$"],
  ["`", "`"],
  ["\n", ""],
]);
/** Warnings for an unquoted value, which still has the blanks around it. */
const DOUBTS: [RegExp, string][] = [
  [/[ \t;]\w+=/, "takes the rest of the line as its value; write one variable per line, or quote the value"],
  [/[;\\]\s*$/, "ends in a semicolon or backslash, which is stored as part of the value"],
  [/^\s*=/, "begins with a second equals sign, which is stored as part of the value"],
  [/^\s*[“„‘]/, "begins with a typographic quote, which is stored as part of the value"],
];

export interface Variables {
  data: Map<string, Json>;
  /** Notes on lines that may not mean what their author expects. */
  warnings: string[];
}

interface Value {
  text: string;
  comment: string;
  /** The lines after the value. */
  rest: string;
}

/** Parses the text of a `.env` file. Throws an error that names the line of a mistake. */
export function parseDotenv(file: string): Variables {
  if (file.includes("\0")) throw new Error("The file contains NUL bytes. Save it as UTF-8.");
  // A carriage return without a line feed is part of a value, unless it is the only line end.
  let rest = file.includes("\n") ? file.replaceAll("\r\n", "\n") : file.replaceAll("\r", "\n");
  const variables: Variables = { data: new Map(), warnings: [] };
  for (let line = 1; rest !== ""; ) {
    const before = rest;
    try {
      rest = readEntry(variables, rest, line);
    } catch (error) {
      throw new Error(`Line ${line}: ${(error as Error).message}.`);
    }
    line += before.slice(0, before.length - rest.length).split("\n").length - 1;
  }
  return variables;
}

/** Reads one line, or several if a value in quotes spans them. Returns the remaining text. */
function readEntry({ data, warnings }: Variables, text: string, line: number): string {
  const [first, after] = firstLine(text);
  const start = trim(first);
  if (start === "" || start.startsWith("#") || data.has(withoutPrefix(start))) return after;
  const equals = first.indexOf("=");
  if (equals < 0) throw new Error("expected NAME=value; a value with several lines needs quotes");
  const name = withoutPrefix(trim(first.slice(0, equals)));
  if (!NAME.test(name)) {
    throw new Error('a name before "=" may have only letters, digits, "_", "." and "-"');
  }
  const right = text.slice(equals + 1);
  const opening = trimStart(right).charAt(0);
  const found = QUOTES.includes(opening) ? quoted(trimStart(right)) : unquoted(right);
  const warn = (note: string) => warnings.push(`Line ${line}: ${name} ${note}.`);
  const written = trim(right.slice(0, right.length - found.rest.length).replace(/\n$/, ""));
  if (hasExpansion(written.slice(0, written.length - found.comment.length))) {
    warn("is stored as it is written; variables and commands are not expanded");
  }
  if (!QUOTES.includes(opening)) {
    const bare = first.slice(equals + 1).split(/[ \t]#/)[0] ?? "";
    for (const [pattern, note] of DOUBTS) if (pattern.test(bare)) warn(note);
  }
  const value = found.comment === JSON_COMMENT ? asJson(name, found.text) : found.text;
  const earlier = data.get(name);
  if (earlier !== undefined && JSON.stringify(earlier) !== JSON.stringify(value)) {
    warn("is set again; the last value is used");
  }
  data.set(name, value);
  return found.rest;
}

/** Reports whether a shell would replace a part of a value, which still has its quotes. */
function hasExpansion(written: string): boolean {
  let quote = "";
  for (let at = 0; at < written.length; at += 1) {
    const character = written.charAt(at);
    if (character === quote) quote = "";
    else if (quote === "'") continue;
    else if (quote === "" && QUOTES.includes(character) && QUOTES.includes(written.charAt(0))) quote = character;
    else if (character === "\\") at += 1;
    else if (character === "`" || (character === "$" && /[\w{('$]/.test(written.charAt(at + 1)))) return true;
  }
  return false;
}

function asJson(name: string, text: string): Json {
  try {
    return parseJson(text);
  } catch {
    throw new Error(`${name} is not JSON; remove the comment "${JSON_COMMENT}"`);
  }
}

function trimStart(text: string): string {
  let start = 0;
  while (BLANK.test(text.charAt(start))) start += 1;
  return text.slice(start);
}

function trim(text: string): string {
  let end = text.length;
  while (BLANK.test(text.charAt(end - 1))) end -= 1;
  return trimStart(text.slice(0, end));
}

function firstLine(text: string): [line: string, rest: string] {
  const end = text.indexOf("\n");
  return end < 0 ? [text, ""] : [text.slice(0, end), text.slice(end + 1)];
}

/** Removes a word of the shell, such as `export`, from the start of a name. */
function withoutPrefix(name: string): string {
  const word = ["export", "declare -x"].find((it) => name.startsWith(it) && BLANK.test(name.charAt(it.length)));
  return word ? trimStart(name.slice(word.length)) : name;
}

/** Reads a value without quotes. Only `#` after a blank begins a comment. */
function unquoted(text: string): Value {
  const [line, rest] = firstLine(text);
  const blank = line.search(/[ \t]#/);
  const end = blank < 0 ? line.length : blank;
  return { text: trim(line.slice(0, end)), comment: trim(line.slice(end)), rest };
}

/** Reads a value in quotes. As in a shell, parts in quotes can follow each other, with `\'` between them. */
function quoted(text: string): Value {
  let [value, at] = ["", 0];
  while (QUOTES.includes(text.charAt(at)) || text.startsWith("\\'", at)) {
    const quote = text.charAt(at++);
    if (quote === "\\") {
      value += text.charAt(at++);
      continue;
    }
    for (let next = text.charAt(at++); next !== quote; next = text.charAt(at++)) {
      if (next === "") throw new Error(`the quote ${quote} is not closed`);
      const escaped = next === "\\" && quote === '"' ? text.charAt(at++) : undefined;
      value += escaped === undefined ? next : (ESCAPES.get(escaped) ?? next + escaped);
    }
  }
  const [line, rest] = firstLine(text.slice(at));
  const comment = trim(line);
  if (comment !== "" && comment !== ";" && !comment.startsWith("#")) {
    throw new Error("text follows the closing quote; write one variable per line, or use the other kind of quotes");
  }
  return { text: value, comment, rest };
}
