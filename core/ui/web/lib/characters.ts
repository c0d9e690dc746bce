// Finds the characters that a reader cannot see, so that two different texts look different.

/** Control characters, unusual spaces, and characters without a glyph. Emoji and some scripts need joiners. */
const INVISIBLE = /(?![ \t\n]|(?<=[^\p{ASCII}\p{sc=Latin}])(?:\u200c|\u200d|\ufe0f))[\p{Cc}\p{Z}\p{DI}]/u;
/** The lookbehind keeps the search linear in a long run of whitespace. */
const AT_END = String.raw`(?<!\s)\s+$`;
/** Spaces at either end of a path segment. A slash between two spaces is punctuation, as in "Sales / Europe". */
const AROUND_SEGMENT = "(?<=^|(?<! )/) +|(?<! ) +(?=$|/(?! ))";
const IN_NAME = new RegExp(String.raw`${AROUND_SEGMENT}|[\t\n]|${INVISIBLE.source}`, "gu");
const IN_PROSE = new RegExp(String.raw`(?!\p{Zs}|\r\n)${INVISIBLE.source}`, "gu");
const SYMBOLS: Record<string, string> = { " ": "␣", "\t": "⇥", "\n": "↵", "\r": "\\r" };
const NAME_SHOWN_MAX = 300;
const PROSE_SHOWN_MAX = 2000;

/** A pattern for `split`, after which every second part of a value consists of hidden characters. */
export const HIDDEN_IN_VALUE = new RegExp(String.raw`(^\s+|${AT_END}|${INVISIBLE.source})`, "u");
/** Splits one line of a longer text in the same way. Its indentation is visible already. */
export const HIDDEN_IN_LINE = new RegExp(`(${AT_END}|${INVISIBLE.source})`, "u");

/** Returns a symbol or a JSON escape for each character. */
export function symbolsOf(hidden: string): string {
  return hidden.replace(/./gs, (it) => SYMBOLS[it] ?? `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

function shortened(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length)}…` : text;
}

/** Returns a name or a path with symbols for its hidden characters. */
export function visible(name: string): string {
  return shortened(name, NAME_SHOWN_MAX).replace(IN_NAME, symbolsOf);
}

/** Returns a sentence with symbols for its control characters. Its spaces are not marked, even after a path. */
export function visibleProse(text: string): string {
  return shortened(text, PROSE_SHOWN_MAX).replace(IN_PROSE, symbolsOf);
}

/** Describes the hidden characters of a text without revealing it, such as "ends with whitespace". */
export function describeHidden(text: string): string | undefined {
  const lines = text.replaceAll("\r\n", "\n");
  // A text with several lines, such as a certificate, normally ends with a line break.
  const content = lines.trim().includes("\n") ? lines.replace(/\n$/, "") : lines;

  const findings: string[] = [];
  if (content.trim() !== "" && content !== content.trimStart()) findings.push("starts with whitespace");
  if (text.includes("\r\n")) findings.push("has Windows line breaks");
  if (INVISIBLE.test(content.trim())) findings.push("has an invisible character");
  if (content.endsWith("\n")) findings.push("ends with a line break");
  else if (content !== content.trimEnd()) findings.push("ends with whitespace");

  return new Intl.ListFormat("en-GB").format(findings) || undefined;
}
