// Looks up tokens, and chooses the endpoints for a token.

import { api } from "../lib/api";
import { session } from "../lib/session";

export interface Token {
  accessor: string;
  display_name: string;
  type: string;
  policies: string[] | null;
  identity_policies?: string[] | null;
  entity_id: string;
  path: string;
  role?: string;
  namespace_path?: string;
  meta: Record<string, string> | null;
  creation_time: number;
  expire_time: string | null;
  explicit_max_ttl: number;
  period?: number;
  num_uses: number;
  orphan: boolean;
  renewable: boolean;
  bound_cidrs?: string[] | null;
}

/** Returns the display name of a token. All AppRole logins have the same one, so it adds their role. */
export function tokenTitle({ display_name, path, meta, policies }: Token): string {
  if (!display_name && policies?.includes("response-wrapping")) return "Wrapping token";
  // The creator of a token can choose any metadata, so only that of a login counts.
  const role = !path.includes("auth/token/") && meta?.role_name;
  return role ? `${role} (${display_name})` : display_name;
}

/** The parameters that name a token. Without any, they mean the user's own token. */
export interface TokenName {
  accessor?: string;
  token?: string;
}

/** Returns the API path for an operation on a token: by its accessor, by its text, or on the user's own. */
export function endpoint(verb: "lookup" | "renew" | "revoke", { accessor, token }: TokenName): string {
  return `auth/token/${verb}${accessor !== undefined ? "-accessor" : token !== undefined ? "" : "-self"}`;
}

export function readOwnToken(): Promise<Token> {
  return api.read<Token>("auth/token/lookup-self", { namespace: session.value?.namespace ?? "" });
}

export async function readToken(name: TokenName): Promise<Token> {
  const path = endpoint("lookup", name);
  return path.endsWith("-self") ? readOwnToken() : (await api.write<Token>(path, name)).data;
}
