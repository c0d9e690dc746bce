// Finds keys and tokens in the text that people paste.

const INVISIBLE = /[\s\u00ad\u200b-\u200f\u2060\ufeff]+/g;
const LABEL = /^\W*(?:(?:Unseal|Recovery) )?Key(?: \d+)?:/i;
/** A key of 32 bytes or a share of 33 bytes, in hexadecimal or base64. */
const KEY = /^(?:[\da-f]{64}|[\da-f]{66}|[a-z\d+/]{43}[a-z\d+/=])$/i;

function clean(text: string): string {
  return text.replace(INVISIBLE, "").replace(/^["']|["'],?$/g, "");
}

/**
 * Returns the keys in a text: one key, even if a mail program has broken its line, or the whole output of an
 * initialization. Any other text is returned as one key, so that the server says what is wrong with it.
 */
export function keysIn(text: string): string[] {
  const whole = clean(text.replace(LABEL, ""));
  const found = text.split(/[\s"',]+/).filter((word) => KEY.test(word));
  return KEY.test(whole) || found.length === 0 ? [whole] : found;
}

/** Returns a token without its quotes, and without a label such as "Initial Root Token:". */
export function tokenIn(text: string): string {
  return clean(text.replace(/^.*Root Token:/is, ""));
}
