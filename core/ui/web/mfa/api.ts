// The methods and enforcements of login MFA, as the server lists them.

import { AUTH_METHODS, loadMounts } from "../engines/mounts";
import { api } from "../lib/api";
import { unlessDenied } from "../secrets/reach";

export const METHODS = "identity/mfa/method/totp";
export const ENFORCEMENTS = "identity/mfa/login-enforcement";

export interface Method {
  id: string;
  name: string;
  issuer: string;
  enable_self_enrollment?: boolean;
}

export interface Enforcement {
  name: string;
  mfa_method_ids: string[];
  auth_method_accessors: string[];
  auth_method_types: string[];
  identity_group_ids: string[];
  identity_entity_ids: string[];
}

export const titleOf = ({ name, issuer }: Method): string => name || issuer;

/** Returns all objects below a path, or `undefined` if the token may not list them. */
export async function listAll<T>(path: string): Promise<T[] | undefined> {
  const listed = await api.list<T>(`${path}/`).catch(unlessDenied);
  return listed && Object.values(listed.key_info ?? {});
}

/** Returns the paths of the auth methods by their accessors. Tokens have no login, so their method is left out. */
export async function authMethods(): Promise<Map<string, string>> {
  const mounts = await loadMounts(AUTH_METHODS);
  return new Map(mounts.flatMap(({ name, accessor }) => (name === "token/" ? [] : [[accessor, name]])));
}
