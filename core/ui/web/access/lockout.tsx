// Warns users before they delete something that their own login depends on.

import type { VNode } from "preact";
import { useLoad } from "../lib/load";
import { useRoute } from "../lib/router";
import { readOwnToken } from "./token-api";

/**
 * Shows a warning if the user's own token has `policy`, or comes from a login at `path`. `path` is the API path of an
 * auth method (with a trailing slash) or of a user.
 */
export function LockoutWarning({ policy, path }: { policy?: string; path?: string }): VNode | null {
  const { namespace } = useRoute();
  const token = useLoad(readOwnToken, []).data;
  if (!token || (token.namespace_path ?? "").replace(/\/$/, "") !== namespace) return null;
  const hasPolicy = policy && [token.policies, token.identity_policies].flat().includes(policy);
  const isLogin = path?.endsWith("/")
    ? token.path.startsWith(path)
    : token.path.toLowerCase() === path?.replace(/\/users(\/[^/]+)$/, "/login$1").toLowerCase();
  if (!hasPolicy && !isLogin) return null;
  return <strong>Your own login uses it, so you could lock yourself out. </strong>;
}
