// Decodes text files as editors and shells save them.

/** Decodes UTF-8, or UTF-16 with a byte order mark. Throws an error that names the invalid line. */
export function decodeText(bytes: Uint8Array): string {
  const mark = ((bytes[0] ?? 0) << 8) | (bytes[1] ?? 0);
  const encoding = mark === 0xfffe ? "utf-16le" : mark === 0xfeff ? "utf-16be" : "utf-8";
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    // This decoder marks each invalid sequence with U+FFFD.
    const [valid = ""] = new TextDecoder(encoding).decode(bytes).split("\ufffd", 1);
    const name = encoding === "utf-8" ? "UTF-8" : "UTF-16";
    throw new Error(`Line ${valid.split("\n").length} is not valid ${name} text. Save the file as UTF-8.`);
  }
}
