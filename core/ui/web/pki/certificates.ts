// Loads the certificates of a PKI mount, and sorts and filters them.

import { api } from "../lib/api";
import { isForbidden } from "../lib/http";

interface Details {
  common_name: string;
  dns_names: string[];
  issuer: string;
  not_before: string;
  not_after: string;
}

export interface Certificate extends Details {
  serial: string;
  /** Unknown if the token may not list the revocations. */
  isRevoked: boolean | undefined;
}

export type Validity = Pick<Certificate, "isRevoked" | "not_before" | "not_after">;
export type State = "valid" | "expiring" | "expired" | "revoked" | "unchecked";

const PAGE_SIZE = 1000;
const WARNING_MS = 30 * 86_400_000;

async function revokedSerials(mount: string, signal: AbortSignal): Promise<Set<string> | undefined> {
  try {
    return new Set((await api.list(`${mount}certs/revoked`, { signal })).keys);
  } catch (error) {
    if (isForbidden(error)) return undefined;
    throw error;
  }
}

/** The certificates of a mount, and the number of those whose details a policy denies. */
export interface Listing {
  all: Certificate[];
  denied: number;
}

/** Returns all certificates. In a large mount, `progress` gets those that have arrived so far. */
export async function loadCertificates(
  mount: string,
  signal: AbortSignal,
  progress: (certificates: Listing) => void,
): Promise<Listing> {
  const revoked = await revokedSerials(mount, signal);
  let found: Listing = { all: [], denied: 0 };
  for (let after: string | undefined; ; ) {
    const query = { limit: PAGE_SIZE, after };
    const { keys, key_info } = await api.list<Details>(`${mount}certs/detailed`, { query, signal });
    const page = keys.flatMap((serial) => {
      const details = key_info?.[serial];
      return details ? [{ ...details, serial, isRevoked: revoked?.has(serial) }] : [];
    });
    // The server leaves out certificates that it cannot read, so a short page need not be the last.
    if (keys.length === 0) return found;
    after = keys.at(-1);
    found = { all: found.all.concat(page), denied: found.denied + keys.length - page.length };
    if (found.all.length >= PAGE_SIZE) progress(found);
  }
}

export function nameOf(certificate: Details & { serial: string }): string {
  return certificate.common_name || certificate.dns_names[0] || certificate.serial;
}

/** A certificate is expiring in the last third of its life, but for at most 30 days. */
export function stateOf({ isRevoked, not_before, not_after }: Validity): State {
  const end = Date.parse(not_after);
  const left = end - Date.now();
  if (isRevoked) return "revoked";
  if (left <= 0) return "expired";
  if (left < Math.min(WARNING_MS, (end - Date.parse(not_before)) / 3)) return "expiring";
  return isRevoked === undefined ? "unchecked" : "valid";
}

/** The order `expiry` begins with the certificate that expires next, and ends with those that are no longer valid. */
export function sorted(certificates: Certificate[], order: string): Certificate[] {
  const collator = new Intl.Collator("en", { numeric: true });
  if (order === "name") return certificates.toSorted((a, b) => collator.compare(nameOf(a), nameOf(b)));
  const key = (it: Certificate): number => {
    if (order === "newest") return -Date.parse(it.not_before);
    const end = Date.parse(it.not_after);
    return it.isRevoked || end <= Date.now() ? Number.MAX_SAFE_INTEGER - end : end;
  };
  const keyed = certificates.map((it) => [key(it), it] as const);
  return keyed.sort((a, b) => a[0] - b[0]).map(([, it]) => it);
}

export function matching(certificates: Certificate[], filter: string, state: string): Certificate[] {
  const text = filter.trim().toLowerCase();
  const hasText = (it: Certificate) => `${it.common_name} ${it.dns_names} ${it.serial}`.toLowerCase().includes(text);
  const hasState = (it: Certificate) =>
    state === "valid" ? !/expired|revoked/.test(stateOf(it)) : stateOf(it) === state;
  return certificates.filter((it) => hasText(it) && (!state || hasState(it)));
}
