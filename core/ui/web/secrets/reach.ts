// Loads the key-value mounts that the token may use, each with the rules that apply to it.

import type { KvMount } from "../kv/mount";
import { api } from "../lib/api";
import { isForbidden } from "../lib/http";
import { route } from "../lib/router";
import { session } from "../lib/session";
import { below, parsePattern, type Reach, type Rule } from "./rules";

interface MountInfo {
  type: string;
  description?: string;
  options?: { version?: string } | null;
}

type Permissions = Record<string, { capabilities: string[]; pagination_limit?: number }>;

/** The answer of `sys/internal/ui/resultant-acl`. The server has filled in the templates. */
interface Acl {
  root: boolean;
  exact_paths?: Permissions;
  glob_paths?: Permissions;
  wildcard_paths?: Permissions;
}

/** Turns a refusal by policies into `undefined`, and throws any other error. */
export function unlessDenied(error: unknown): undefined {
  if (!isForbidden(error)) throw error;
  return undefined;
}

/** Returns the namespace of the token, which is that of the page or a higher one. */
async function tokenNamespace(): Promise<string> {
  if (route.value.namespace === "") return "";
  const token = await api.read<{ namespace_path?: string }>("auth/token/lookup-self").catch(unlessDenied);
  return (token ? (token.namespace_path ?? "") : (session.value?.namespace ?? "")).replace(/\/$/, "");
}

/** Returns the rules that allow something. */
function rulesOf(acl: Acl): Rule[] {
  const read = (paths: Permissions = {}, end = ""): Rule[] =>
    Object.entries(paths).map(([path, { capabilities, pagination_limit }]) => ({
      ...parsePattern(path + end),
      capabilities,
      pageLimit: pagination_limit,
    }));
  const all = [...read(acl.exact_paths), ...read(acl.glob_paths, "*"), ...read(acl.wildcard_paths)];
  return all.filter(({ capabilities }) => capabilities.length > 0 && !capabilities.includes("deny"));
}

function kvMounts(mounts: Record<string, MountInfo>): KvMount[] {
  return Object.entries(mounts).flatMap(([path, { type, description = "", options }]) => {
    const isCubbyhole = type.endsWith("cubbyhole");
    if (!isCubbyhole && type !== "kv" && type !== "generic") return [];
    return [{ path, version: options?.version === "2" ? 2 : 1, isCubbyhole, description }];
  });
}

/** Returns the token's granting rules, relative to a folder. They are missing for root, and if they are unreadable. */
export async function loadRules(folder = ""): Promise<Omit<Reach, "mount">> {
  const page = route.value.namespace;
  const namespace = await tokenNamespace();
  // The rules for a lower namespace begin with its path.
  const prefix = `${page}/`.slice(namespace.length).replace(/^\//, "");
  const acl = await api.read<Acl>("sys/internal/ui/resultant-acl", { namespace }).catch(unlessDenied);
  return { rules: acl && !acl.root ? below(rulesOf(acl), prefix + folder) : undefined, isRoot: acl?.root === true };
}

/** Returns the mounts in the order of their paths, with the cubbyhole last. */
export async function loadReach(): Promise<Reach[]> {
  const [{ secret }, { rules, isRoot }] = await Promise.all([
    api.read<{ secret: Record<string, MountInfo> }>("sys/internal/ui/mounts"),
    loadRules(),
  ]);
  return kvMounts(secret)
    .sort((one, other) => Number(one.isCubbyhole) - Number(other.isCubbyhole))
    .map((mount) => ({ mount, rules: rules && below(rules, mount.path), isRoot }));
}
