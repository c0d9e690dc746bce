// Reads the facts of a certificate that the API does not return (RFC 5280, 4.1). It verifies nothing.

export interface X509 {
  /** Distinguished names, such as `CN=Example Root, O=Example`. */
  subject: string;
  issuer: string;
  /** The common name, or else the first SAN, or else the subject. */
  commonName: string;
  sans: string[];
  /** The SANs of the type DNS. */
  dnsNames: string[];
  /** Whether the certificate names itself as its issuer, both by name and by key identifier. */
  isRoot: boolean;
  /** In milliseconds since 1970. */
  notBefore: number;
  notAfter: number;
  serial: string;
  key: string;
}

interface Element {
  tag: number;
  content: Uint8Array;
}

/** Object identifiers, as their DER content in hex. */
const NAMES: Record<string, string> = {
  "550403": "CN",
  "550405": "serialNumber",
  "550406": "C",
  "550407": "L",
  "550408": "ST",
  "550409": "street",
  "55040a": "O",
  "55040b": "OU",
  "550411": "postalCode",
  "0992268993f22c640101": "UID",
  "0992268993f22c640119": "DC",
  "2a864886f70d010901": "emailAddress",
  "2a864886f70d010101": "RSA",
  "2a8648ce3d030107": "ECDSA P-256",
  "2b81040022": "ECDSA P-384",
  "2b81040023": "ECDSA P-521",
  "2b6570": "Ed25519",
};
const [SUBJECT_KEY_ID, AUTHORITY_KEY_ID, SANS] = ["551d0e", "551d23", "551d11"];
const [OTHER_NAME, EMAIL, DNS, URI, IP] = [0xa0, 0x81, 0x82, 0x86, 0x87];
const [VERSION, EXTENSIONS, KEY_ID, UTC_TIME, BMP_STRING] = [0xa0, 0xa3, 0x80, 0x17, 0x1e];

const hex = (element?: Element, separator = ""): string =>
  Array.from(element?.content ?? [], (byte) => byte.toString(16).padStart(2, "0")).join(separator);

const textOf = (element?: Element): string =>
  new TextDecoder(element?.tag === BMP_STRING ? "utf-16be" : "utf-8").decode(element?.content);

/** Splits the content of a DER value into the values that it contains. */
function childrenOf(parent?: Pick<Element, "content">): Element[] {
  const elements: Element[] = [];
  for (let rest = parent?.content ?? new Uint8Array(); rest.length >= 2; ) {
    const [tag = 0, first = 0] = rest;
    const start = first < 0x80 ? 2 : 2 + first - 0x80;
    const length = first < 0x80 ? first : rest.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    elements.push({ tag, content: rest.subarray(start, start + length) });
    rest = rest.subarray(start + length);
  }
  return elements;
}

function attributesOf(name?: Element): string[] {
  const pairs = childrenOf(name).flatMap(childrenOf).map(childrenOf);
  return pairs.map(([type, value]) => `${NAMES[hex(type)] ?? "(other)"}=${textOf(value)}`).reverse();
}

function timeOf(element?: Element): number {
  const text = textOf(element);
  const century = element?.tag !== UTC_TIME ? "" : text < "50" ? "20" : "19";
  return Date.parse((century + text).replace(/^(.{4})(..)(..)(..)(..)(..)/, "$1-$2-$3T$4:$5:$6"));
}

function keyOf(info?: Element): string {
  const [algorithm, bits] = childrenOf(info);
  const name = childrenOf(algorithm).flatMap((it) => NAMES[hex(it)] ?? [])[0] ?? "Other";
  if (name !== "RSA" || !bits) return name;
  // A bit string begins with its number of unused bits, and the modulus with a zero for its sign.
  const [modulus] = childrenOf(childrenOf({ content: bits.content.subarray(1) })[0]);
  return `RSA ${((modulus?.content.length ?? 1) - 1) * 8}`;
}

function extensionOf(fields: Element[], id: string): Element | undefined {
  const extensions = childrenOf(childrenOf(fields.find(({ tag }) => tag === EXTENSIONS))[0]).map(childrenOf);
  return childrenOf(extensions.find(([type]) => hex(type) === id)?.at(-1))[0];
}

/** Reports whether a certificate names another key than its own as the key of its issuer. */
function namesOtherKey(fields: Element[]): boolean {
  const authority = childrenOf(extensionOf(fields, AUTHORITY_KEY_ID)).find(({ tag }) => tag === KEY_ID);
  return !!authority && hex(authority) !== hex(extensionOf(fields, SUBJECT_KEY_ID));
}

function sanOf(name: Element): string {
  if ([EMAIL, DNS, URI].includes(name.tag)) return textOf(name);
  if (name.tag === OTHER_NAME) return `otherName:${textOf(childrenOf(childrenOf(name)[1])[0])}`;
  if (name.tag !== IP) return "(unsupported type)";
  return name.content.length === 4 ? name.content.join(".") : hex(name).replace(/(.{4})(?!$)/g, "$1:");
}

/** Returns the facts of the first certificate in a text. */
export function parseCertificate(pem: string): X509 {
  const content = Uint8Array.from(atob(pem.split("-----")[2] ?? ""), (character) => character.charCodeAt(0));
  const fields = childrenOf(childrenOf(childrenOf({ content })[0])[0]);
  const [serial, , issuer, validity, subject, key] = fields.filter(({ tag }) => tag !== VERSION);
  const [start, end] = childrenOf(validity);
  const names = attributesOf(subject);
  const altNames = childrenOf(extensionOf(fields, SANS));
  const sans = altNames.map(sanOf);
  return {
    subject: names.join(", "),
    issuer: attributesOf(issuer).join(", "),
    commonName: names.find((it) => it.startsWith("CN="))?.slice(3) ?? sans[0] ?? names.join(", "),
    sans,
    dnsNames: altNames.filter(({ tag }) => tag === DNS).map(textOf),
    isRoot: hex(subject) === hex(issuer) && !namesOtherKey(fields),
    notBefore: timeOf(start),
    notAfter: timeOf(end),
    serial: hex(serial, ":").replace(/^00:/, ""),
    key: keyOf(key),
  };
}
