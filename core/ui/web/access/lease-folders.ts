// Finds the lease prefixes that the token may list.
//
// The `default` policy has a rule for `sys/leases/lookup` without `list`, and it outranks all wildcards.
// So most administrators may list every prefix except the empty one.

import { ENGINES, loadMounts } from "../engines/mounts";
import { api } from "../lib/api";
import { loadCapabilities } from "../lib/capabilities";
import { loadRules, unlessDenied } from "../secrets/reach";

export const BROWSE = "sys/leases/lookup/";
/** With more prefixes than this, empty ones are shown too, because each check costs a request. */
const CHECKED_MAX = 50;

/** Returns the prefixes that the token's policies name, such as `database/creds/`. */
export async function grantedPrefixes(): Promise<string[]> {
  const { rules = [] } = await loadRules(BROWSE);
  return rules.flatMap(({ parts, isGlob, capabilities }) => {
    const names = (isGlob ? parts.slice(0, -1) : parts).filter(Boolean);
    const mayList = capabilities.includes("list") && capabilities.includes("sudo");
    return mayList && names.length > 0 && !names.includes("+") ? [`${names.join("/")}/`] : [];
  });
}

/** Returns the highest prefixes with leases, or null if the token may not list any prefix. */
export async function loadTopFolders(): Promise<string[] | null> {
  const list = async (prefix: string) => (await api.list(BROWSE + prefix).catch(unlessDenied))?.keys;
  const all = (await loadCapabilities([BROWSE]))(BROWSE, "list") && (await list(""));
  if (all) return all;
  const [mounts, granted] = await Promise.all([loadMounts(ENGINES), grantedPrefixes()]);
  const known = [...new Set(["auth/", ...mounts.map(({ name }) => name), ...granted])].sort();
  const can = await loadCapabilities(known.map((prefix) => BROWSE + prefix));
  const allowed = known.filter((prefix) => can(BROWSE + prefix, "list", "sudo"));
  const highest = allowed.filter((prefix) => !allowed.some((other) => other !== prefix && prefix.startsWith(other)));
  if (highest.length > CHECKED_MAX) return highest;
  const contents = await Promise.all(highest.map(list));
  return contents.some(Boolean) ? highest.filter((_, at) => contents[at]?.length) : null;
}
