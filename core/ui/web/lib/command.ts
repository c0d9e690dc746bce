// Command lines that users can paste into a shell. Names stay text there, too.

import { route } from "./router";

/** Quotes a word for a shell, if it needs that. */
export function quote(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;
  if (!/[\p{Cc}\p{Cf}]/u.test(word)) return quoted(word);
  // Control characters could act on the terminal, or hide a part of the command.
  const hex = (byte: number): string => `\\x${byte.toString(16).padStart(2, "0")}`;
  const encode = (character: string): string => Array.from(new TextEncoder().encode(character), hex).join("");
  return `$'${word.replace(/[\p{Cc}\p{Cf}'\\]/gu, encode)}'`;
}

type Word = string | false | undefined;

/** Returns a command for the root namespace. The first argument is trusted; the others are quoted. */
export function rootCommand(name: string, ...words: Word[]): string {
  return ["strongroom", name, ...words.flatMap((word) => (word ? [quote(word)] : []))].join(" ");
}

/** Returns a command for the namespace of the page, such as `command("kv get", "-version=2", path)`. */
export function command(name: string, ...words: Word[]): string {
  const { namespace } = route.value;
  return rootCommand(name, namespace && `-namespace=${namespace}`, ...words);
}
