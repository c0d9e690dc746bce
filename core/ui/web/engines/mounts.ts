// The mount table, and what differs between secrets engines and auth methods.

import { api } from "../lib/api";
import { type Capability, loadCapabilities } from "../lib/capabilities";
import type { JsonObject } from "../lib/json";
import { unlessDenied } from "../secrets/reach";

export interface Mount {
  /** Path without `auth/`, with a slash at the end. */
  name: string;
  type: string;
  description: string;
  accessor: string;
  options: Record<string, string> | null;
  config?: JsonObject;
}

export interface MountClass {
  section: string;
  title: string;
  noun: string;
  /** The member in the server's lists of mounts and types. */
  member: "secret" | "auth";
  /** Text before the name of a mount in its API path. */
  prefix: string;
  /** API path of the mount table. */
  table: string;
  /** First word of the commands. */
  program: string;
  /** What a change of the table needs besides the usual capability. */
  needs: Capability[];
  /** What disabling a mount destroys. */
  loss: string;
}

export const ENGINES: MountClass = {
  section: "engines",
  title: "Secrets engines",
  noun: "secrets engine",
  member: "secret",
  prefix: "",
  table: "sys/mounts",
  program: "secrets",
  needs: [],
  loss: "This deletes all its secrets, keys and settings, and revokes its leases.",
};

export const AUTH_METHODS: MountClass = {
  section: "auth",
  title: "Auth methods",
  noun: "auth method",
  member: "auth",
  prefix: "auth/",
  table: "sys/auth",
  program: "auth",
  needs: ["sudo"],
  loss: "This deletes all its users, roles and settings, and revokes the tokens that it has issued.",
};

/** Returns the mounts that the token can see, without `sys/` and `identity/`, which have their own sections. */
export async function loadMounts({ member, table }: MountClass): Promise<Mount[]> {
  type Table = Record<string, Omit<Mount, "name">>;
  // An administrator of mounts need not have access to what is in them.
  const mounts = (await loadCapabilities([table]))(table, "read")
    ? await api.read<Table>(table).catch(unlessDenied)
    : undefined;
  return Object.entries(mounts ?? (await api.read<Record<string, Table>>("sys/internal/ui/mounts"))[member] ?? {})
    .map(([name, mount]) => ({ ...mount, name }))
    .filter(({ type }) => !/^(ns_)?(system|identity)$/.test(type));
}

/** Returns the API path of a mount's entry in the table. */
export function entryPath(kind: MountClass, { name }: Mount): string {
  return `${kind.table}/${name.slice(0, -1)}`;
}

export function holdsSecrets({ type }: Mount): boolean {
  return /^(kv|generic|(ns_)?cubbyhole)$/.test(type);
}

/** Reports whether a mount cannot be disabled. */
export function isBuiltIn({ type }: Mount): boolean {
  return /^(ns_)?(cubbyhole|token)$/.test(type);
}

export function isTunable({ type }: Mount): boolean {
  return !type.endsWith("cubbyhole");
}

export function typeText({ type, options }: Mount): string {
  return type === "kv" ? `kv ${options?.version ?? 1}` : type.replace(/^ns_/, "");
}
