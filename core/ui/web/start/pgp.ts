// Reads PGP public keys from files, in the base64 form that the API takes.

const FILE_BYTES_MAX = 1 << 20;
const ARMOR = /-----BEGIN PGP PUBLIC KEY BLOCK-----([\s\S]*?)-----END PGP/g;
/** The packet tags of a private key, in the old and the new format (RFC 9580, section 4.2). */
const PRIVATE_TAGS = /^[\x94-\x97\xc5]/;

/** Accepts a binary export, an export with ASCII armor, and base64. Never returns a private key. */
export async function readPgpKey(file: File): Promise<string> {
  const refuse = (reason: string): Error => new Error(`The file ${file.name} ${reason}`);
  if (file.size > FILE_BYTES_MAX) throw refuse("is too large for a PGP public key.");
  const content = Array.from(new Uint8Array(await file.arrayBuffer()), (byte) => String.fromCharCode(byte)).join("");
  const blocks = Array.from(content.matchAll(ARMOR), ([, block = ""]) => block);
  if (blocks.length > 1) throw refuse("contains several PGP keys. Export each key to its own file.");
  // Armor has header lines, and a checksum line that begins with "=".
  const lines = (blocks[0] ?? content).split("\n").filter((line) => !blocks[0] || !/^=....\s*$|:/.test(line));
  const packets = decode(lines.join("")) ?? content;
  if (content.includes("PRIVATE KEY") || PRIVATE_TAGS.test(packets)) {
    throw refuse("contains a private key. Choose the public key, which gpg --export writes.");
  }
  if (!/^[\x98-\x9b\xc6]/.test(packets)) throw refuse("is not a PGP public key. Create it with gpg --export.");
  return btoa(packets);
}

function decode(base64: string): string | undefined {
  try {
    return atob(base64);
  } catch {
    return undefined;
  }
}
