// Splits the text of a policy into tokens, and finds common mistakes in it. The server has the last word.

import type { Fault } from "./policy-api";

export interface Token {
  kind: "comment" | "text" | "word" | "sign" | "space";
  text: string;
  /** The first line is 1. */
  line: number;
  offset: number;
}

const KINDS = ["comment", "text", "word", "space", "sign"] as const;
/** Matches one token. The groups are in the order of `KINDS`. */
const TOKEN = /(#.*|\/\/.*|\/\*[\s\S]*?(?:\*\/|$))|("(?:[^"\\\n]|\\.)*"?)|([\w.-]+)|(\s+)|([\s\S])/g;
const CAPABILITY = /^"(create|read|update|patch|delete|list|scan|sudo|deny|subscribe|recover)"$/;
/** The keys that `core/base/policy/src/parse.rs` accepts in a rule. */
const RULE_KEY =
  /^((allowed|denied|required)_parameters|capabilities|comment|expiration|list_scan_response_keys_filter_path|(max|min)_wrapping_ttl|mfa_methods|pagination_limit|policy|subscribe_event_types)$/;

export function tokensOf(text: string): Token[] {
  let line = 1;
  return Array.from(text.matchAll(TOKEN), (match) => {
    const kind = KINDS.find((_, at) => match[at + 1] !== undefined) ?? "sign";
    const token = { kind, text: match[0], line, offset: match.index };
    line += match[0].split("\n").length - 1;
    return token;
  });
}

/** Returns the tokens without white space and comments. */
export const codeOf = (text: string): Token[] =>
  tokensOf(text).filter(({ kind }) => kind !== "space" && kind !== "comment");

/** Returns the first certain mistake. It leaves JSON, here-documents and interpolations to the server. */
export function findFault(text: string): Fault | undefined {
  const code = codeOf(text);
  if (code[0]?.text === "{" || /<<|\$\{/.test(text)) return undefined;
  const open: number[] = [];
  for (const [at, token] of code.entries()) {
    const message = mistakeAt(code, at, open);
    if (message) return { line: token.line, message };
    if (token.text === "{" || token.text === "[") open.push(at);
    if (token.text === "}" || token.text === "]") open.pop();
  }
  const unclosed = code[open.at(-1) ?? -1];
  return unclosed && { line: unclosed.line, message: `This ${unclosed.text} is never closed.` };
}

/** Returns the message for a mistake at the token `at`. `open` has the positions of the enclosing brackets. */
function mistakeAt(code: Token[], at: number, open: number[]): string | undefined {
  const textAt = (position: number): string => code[position]?.text ?? "";
  const [text, kind, inner] = [textAt(at), code[at]?.kind, open.at(-1) ?? -1];
  const closer = { "{": "}", "[": "]" }[textAt(inner)];
  if (kind === "text" && !/^"(?:[^"\\]|\\.)*"$/.test(text)) return "The closing quote is missing.";
  if ((text === "}" || text === "]") && text !== closer) {
    return closer ? `A ${closer} is missing before this ${text}.` : `This ${text} has no opening bracket.`;
  }
  if (kind === "text" && closer === "]") {
    if (code[at - 1]?.kind === "text") return `A comma is missing before ${text}.`;
    const isCapability = open.length === 2 && textAt(inner - 2) === "capabilities";
    if (isCapability && !CAPABILITY.test(text)) return `${text} is not a valid capability.`;
  }
  if (kind !== "word" || !/^[={"]/.test(textAt(at + 1)) || textAt(at - 1) === "=") return undefined;
  if (open.length === 0 && !/^(path|name)$/.test(text) && textAt(at - 1) !== "path") {
    return `A rule must begin with path, not ${text}.`;
  }
  const isInRule = open.length === 1 && textAt(inner - 2) === "path" && textAt(inner - 1) !== "=";
  if (isInRule && text === "path") return "A } is missing before this rule.";
  return isInRule && !RULE_KEY.test(text) ? `Unknown rule setting: ${text}.` : undefined;
}
