// The stable codes of the server's errors and warnings. Pages act on a code, never on a text.

import legacy from "../../../base/codes/src/legacy.json";

/** Reports whether the text contains the pattern. Only the anchors `^` and `$` are special. */
function isMatch(pattern: string, text: string): boolean {
  const words = pattern.replace(/^\^|\$$/g, "");
  if (pattern.startsWith("^")) return pattern.endsWith("$") ? text === words : text.startsWith(words);
  return pattern.endsWith("$") ? text.endsWith(words) : text.includes(words);
}

/** Returns the code of a message. The text counts only if the response has no code for it. */
export function codeOf(sent: string | null | undefined, text: string): string {
  return sent ?? legacy.find(([, pattern = ""]) => isMatch(pattern, text.trimEnd()))?.[0] ?? "other";
}
