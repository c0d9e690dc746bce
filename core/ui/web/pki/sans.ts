// Sorts the names of a certificate into the parameters of the API.
// The server takes any entry of `alt_names` for a DNS name or an email address, even `10.0.0.5`.

export type SanField = "alt_names" | "ip_sans" | "uri_sans" | "other_sans";

/** The prefixes with which OpenSSL writes SANs, as in `IP:10.0.0.5`. */
const TYPE_PREFIX = /^(dns|ip|uri|email):(?!\/\/)/i;
/** A scheme, but not a host with a port. */
const URI = /^[a-z][a-z\d+.-]*:(?!\d+$)/i;
const OTHER_NAME = /^[\d.]+;/;

/** Reports whether a text is meant as an IP address. A mistyped address counts, so that the server rejects it. */
export function looksLikeIp(text: string): boolean {
  return /^\d+\.[\d.]*$|^[\da-f]*:[\da-f]*:[\da-f:.]*(%.*|\/\d+)?$/i.test(text);
}

/** Returns a name without a type prefix, and an IPv6 address without brackets. */
function bare(entry: string): string {
  return entry.replace(TYPE_PREFIX, "").replace(/^\[(.*)\]$/, "$1");
}

/** Returns the parameter that takes a SAN. */
export function fieldOf(entry: string): SanField {
  const name = bare(entry);
  if (looksLikeIp(name)) return "ip_sans";
  if (OTHER_NAME.test(name)) return "other_sans";
  return URI.test(name) ? "uri_sans" : "alt_names";
}

/** Returns the parameters for a common name and for SANs of all types. Empty parameters are left out. */
export function nameParameters(commonName: string, sans: string[], hasCsr: boolean): Record<string, string | true> {
  // The server would copy the address into a DNS name. A CSR brings its own common name.
  const isIp = !hasCsr && looksLikeIp(commonName);
  const parameters: Record<string, string | true> = {};
  if (commonName) parameters.common_name = commonName;
  if (isIp) parameters.exclude_cn_from_sans = true;

  const names = new Set([...(isIp ? [commonName] : []), ...sans.map(bare)]);
  for (const [field, entries] of Map.groupBy(names, fieldOf)) parameters[field] = entries.join();
  return parameters;
}
