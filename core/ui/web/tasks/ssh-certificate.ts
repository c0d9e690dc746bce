// Reads the facts of an SSH certificate that the API does not return (OpenSSH's PROTOCOL.certkeys). It verifies nothing.

export interface SshCertificate {
  keyId: string;
  /** An empty list means any principal. */
  principals: string[];
  /** In seconds since 1970. */
  validBefore: number;
  criticalOptions: string[];
  extensions: string[];
}

/** Reads the SSH wire format, in which a text or a list begins with its length in four bytes. */
class Reader {
  constructor(private rest: Uint8Array) {}

  take(length: number): Uint8Array {
    const taken = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return taken;
  }

  number(length: number): number {
    return this.take(length).reduce((sum, byte) => sum * 256 + byte, 0);
  }

  text(): string {
    return new TextDecoder().decode(this.take(this.number(4)));
  }

  list<T>(read: (entries: Reader) => T): T[] {
    const entries = new Reader(this.take(this.number(4)));
    const found: T[] = [];
    while (entries.rest.length > 0) found.push(read(entries));
    return found;
  }
}

const text = (reader: Reader): string => reader.text();
const option = (reader: Reader): string => [reader.text(), ...reader.list(text)].join("=");

export function parseSshCertificate(line: string): SshCertificate {
  const reader = new Reader(Uint8Array.from(atob(line.split(" ")[1] ?? ""), (character) => character.charCodeAt(0)));
  const type = reader.text();
  const keyFields = (type.includes("ed25519") ? 1 : type.includes("dss") ? 4 : 2) + Number(type.startsWith("sk-"));
  // Skips the nonce, the public key, the serial number and the certificate type.
  for (let field = 0; field <= keyFields; field++) reader.text();
  reader.take(12);
  const [keyId, principals, , validBefore] = [reader.text(), reader.list(text), reader.number(8), reader.number(8)];
  return { keyId, principals, validBefore, criticalOptions: reader.list(option), extensions: reader.list(option) };
}
