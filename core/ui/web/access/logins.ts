// Reads the policies that the users, groups and roles of auth methods give to their tokens.

import { AUTH_METHODS, loadMounts } from "../engines/mounts";
import { api } from "../lib/api";

/** The maximum number of users, groups and roles to read, because each needs its own request. */
export const LOGINS_MAX = 200;
const PARALLEL_READS = 4;

export interface Login {
  label: string;
  icon: "user" | "group" | "terminal";
  /** The API path, which is also the address of the page. */
  path: string;
  policies: string[];
}

/** Returns the paths below an auth method that list its users, groups or roles. */
function listsOf(type: string): string[] {
  if (type === "userpass") return ["users"];
  if (type === "ldap") return ["users", "groups"];
  if (type === "cert") return ["certs"];
  return /^(approle|aws|azure|gcp|jwt|kubernetes|oidc)$/.test(type) ? ["role"] : [];
}

/** Returns the first users, groups and roles, and the auth methods that it could not read completely. */
export async function loadLogins(signal: AbortSignal): Promise<{ logins: Login[]; gaps: string[] }> {
  const [logins, gaps, options] = [[] as Login[], new Set<string>(), { signal, isQuiet: true }];
  let remaining = LOGINS_MAX;
  for (const { name: mount, type } of await loadMounts(AUTH_METHODS)) {
    const skip = (): undefined => void gaps.add(mount);
    if (listsOf(type).length === 0 && !type.endsWith("token")) skip();
    for (const list of listsOf(type)) {
      const names = (await api.list(`auth/${mount}${list}`, options).catch(skip))?.keys ?? [];
      if (names.splice(remaining).length > 0) skip();
      remaining -= names.length;
      const icon = list === "users" ? "user" : list === "groups" ? "group" : "terminal";
      const read = async (name: string): Promise<Login> => {
        const path = `auth/${mount}${list}/${name}`;
        const data = await api.read<{ token_policies?: string[]; policies?: string[] }>(path, options).catch(skip);
        return {
          label: `${name} (${mount.slice(0, -1)})`,
          icon,
          path,
          policies: data?.token_policies ?? data?.policies ?? [],
        };
      };
      while (names.length > 0) logins.push(...(await Promise.all(names.splice(0, PARALLEL_READS).map(read))));
    }
  }
  return { logins, gaps: [...gaps] };
}
