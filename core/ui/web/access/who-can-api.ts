// Asks the server which policies reach a path, and which of them can destroy a secret of KV version 2.

import { ENGINES, loadMounts, typeText } from "../engines/mounts";
import { isFolder } from "../kv/mount";
import { api } from "../lib/api";
import type { Notes, Rule } from "./explanation";

/** The requests that destroy a secret of KV version 2 for good. */
const DESTRUCTIONS = [
  { endpoint: "destroy", operation: "update", label: "destroy versions" },
  { endpoint: "metadata", operation: "delete", label: "delete with all versions" },
];

/** What one policy allows on a path, and who has the policy. */
export interface Reach {
  name: string;
  allows: string[];
  may_allow: string[];
  denies: boolean;
  rules: Rule[];
  entities: { id: string; name: string }[];
  groups: { id: string; name: string }[];
  truncated: boolean;
}

export interface Found extends Notes {
  policies: Reach[];
  /** The policies that allow or deny destroying the secret. Only a secret of KV version 2 has them. */
  destroyers?: Reach[];
}

async function askFor(path: string): Promise<Found> {
  return (await api.write<Found>("sys/policies/who-can", { path })).data;
}

/** Asks who can reach a path. For a secret that is named as in the CLI, it returns the answer for the API path. */
export async function ask(path: string): Promise<Found> {
  const typed = await askFor(path);
  const { suggested_path } = typed;
  const found = suggested_path ? { ...(await askFor(suggested_path)), suggested_path } : typed;

  const secret = await findSecret(suggested_path ?? path.replace(/^\/+/, ""));
  if (!secret) return found;

  const destroyers = new Map<string, Reach>();
  for (const { endpoint, operation, label } of DESTRUCTIONS) {
    const { policies, incomplete } = await askFor(`${secret.mount}${endpoint}/${secret.name}`);
    found.incomplete ||= incomplete;
    for (const reach of policies) add(destroyers, reach, operation, label);
  }
  return { ...found, destroyers: [...destroyers.values()].sort((one, other) => one.name.localeCompare(other.name)) };
}

/** Returns the mount and the name of the secret of KV version 2 to which an API path leads. */
async function findSecret(path: string): Promise<{ mount: string; name: string } | undefined> {
  const mount = (await loadMounts(ENGINES)).find((it) => typeText(it) === "kv 2" && path.startsWith(it.name))?.name;
  if (!mount) return undefined;

  const name = path.slice(mount.length).split("/").slice(1).join("/");
  return isFolder(name) ? undefined : { mount, name };
}

/** Adds what a policy says about one operation to its entry in `all`, where `label` stands for the operation. */
function add(all: Map<string, Reach>, reach: Reach, operation: string, label: string): void {
  const labels = (operations: string[]): string[] => (operations.includes(operation) ? [label] : []);
  const rules = reach.rules.filter(({ capabilities }) => capabilities.some((it) => it === operation || it === "deny"));
  if (rules.length === 0) return;

  const known = all.get(reach.name) ?? { ...reach, allows: [], may_allow: [], denies: false, rules: [] };
  all.set(reach.name, {
    ...known,
    allows: [...known.allows, ...labels(reach.allows)],
    may_allow: [...known.may_allow, ...labels(reach.may_allow)],
    denies: known.denies || reach.denies,
    rules: [...known.rules, ...rules.filter((rule) => !known.rules.some(({ line }) => line === rule.line))],
  });
}
