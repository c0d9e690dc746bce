// Finds the first mistake in JSON that a user has typed.
// `JSON.parse` drops duplicate keys silently, and its messages can quote the secret or lack a position.

import { visible } from "../lib/characters";

export interface Mistake {
  message: string;
  /** The position in the text. */
  offset: number;
}

/** The server refuses deeper JSON. */
const DEPTH_MAX = 128;
const SPACE = /[ \t\r\n]*/y;
const LITERAL = /true|false|null|-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?/y;
const PLAIN_CHARACTERS = /[ !#-[\]-\uffff]*/y;
const ESCAPE = /\\(["\\/bfnrt]|u[0-9a-fA-F]{4})/y;

class Scanner {
  offset = 0;

  constructor(readonly text: string) {}

  /** Skips a match of the pattern, and reports whether there is one. */
  skip(pattern: RegExp): boolean {
    pattern.lastIndex = this.offset;
    const isFound = pattern.test(this.text);
    if (isFound) this.offset = pattern.lastIndex;
    return isFound;
  }

  /** Skips white space, and then the character if it is next. */
  take(character: string): boolean {
    this.skip(SPACE);
    const isFound = this.text[this.offset] === character;
    if (isFound) this.offset++;
    return isFound;
  }

  value(depth: number): void {
    if (depth > DEPTH_MAX) throw new SyntaxError("The value is nested too deeply.");
    const keys = new Set<string>();
    if (this.take('"')) this.restOfString();
    else if (this.take("[")) this.items("]", () => this.value(depth + 1));
    else if (this.take("{")) this.items("}", () => this.member(keys, depth + 1));
    else if (!this.skip(LITERAL)) throw new SyntaxError("Expected a value. Strings need double quotes.");
  }

  items(end: string, item: () => void): void {
    if (this.take(end)) return;
    do item();
    while (this.take(","));
    if (!this.take(end)) throw new SyntaxError(`Expected a comma or ${end}.`);
  }

  member(keys: Set<string>, depth: number): void {
    if (!this.take('"')) throw new SyntaxError("Expected a key in double quotes.");
    const start = this.offset - 1;
    this.restOfString();
    const key = JSON.parse(this.text.slice(start, this.offset)) as string;
    if (keys.has(key)) {
      this.offset = start;
      throw new SyntaxError(`The key "${visible(key)}" occurs twice.`);
    }
    keys.add(key);
    if (!this.take(":")) throw new SyntaxError("Expected a colon.");
    this.value(depth);
  }

  restOfString(): void {
    do this.skip(PLAIN_CHARACTERS);
    while (this.skip(ESCAPE));
    const next = this.text[this.offset];
    if (next === "\\") throw new SyntaxError("Invalid escape sequence. Write a backslash as \\\\.");
    if (next !== '"') throw new SyntaxError("Expected a closing quote. Write a newline as \\n, and a tab as \\t.");
    this.offset++;
  }
}

export function findMistake(text: string): Mistake | undefined {
  const scanner = new Scanner(text);
  try {
    scanner.value(0);
    scanner.skip(SPACE);
    if (scanner.offset < text.length) throw new SyntaxError("Expected the end of the text.");
    return undefined;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const lines = text.slice(0, scanner.offset).split("\n");
    const position = `Line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
    return { message: `${position}: ${error.message}`, offset: scanner.offset };
  }
}
