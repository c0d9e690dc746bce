// Predicts whether a request creates a root token that never expires, as `core/services/access/src/token/create.rs` decides.

import { api } from "../lib/api";
import { route } from "../lib/router";
import { unlessDenied } from "../secrets/reach";
import { readOwnToken } from "./token-api";

interface Request {
  policies: string[];
  role: string;
  type: string;
  ttl: string;
  maxTtl: string;
  period: string;
}

interface Role {
  allowed_policies: string[] | null;
  token_explicit_max_ttl: number;
  token_period: number;
}

const hasRoot = (policies: string[]): boolean => policies.some((name) => name.trim().toLowerCase() === "root");

/** Reports whether the new token would have the root policy and no expiry. */
export async function isPermanentRoot({ policies, role, type, ttl, maxTtl, period }: Request): Promise<boolean> {
  // A duration such as 0s sets no limit.
  const isLimited = [ttl, maxTtl, period].some((duration) => /[1-9]/.test(duration));
  // Root tokens exist only in the root namespace, and are never batch tokens.
  if (isLimited || route.value.namespace || type === "batch") return false;
  if (policies.length > 0 && !hasRoot(policies)) return false;

  const own = await readOwnToken().catch(unlessDenied);
  if (!hasRoot(own?.policies ?? [])) return false;
  if (!role) return true;

  const settings = await api.read<Role>(`auth/token/roles/${role}`);
  const allowed = settings.allowed_policies ?? [];
  if (settings.token_explicit_max_ttl || settings.token_period) return false;
  return policies.length > 0 || allowed.length === 0 || hasRoot(allowed);
}
