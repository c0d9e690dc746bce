// Reads entities and groups, which have nearly the same endpoints.

import { api } from "../lib/api";
import { hasStatus, isForbidden } from "../lib/http";
import { link } from "../lib/router";
import type { Link } from "../parts/page";
import { unlessDenied } from "../secrets/reach";

export type Kind = "entity" | "group";

export const KINDS = {
  entity: { section: "entities", title: "Entities", icon: "user" },
  group: { section: "groups", title: "Groups", icon: "group" },
} as const;

export interface Alias {
  id: string;
  name: string;
  mount_accessor: string;
  /** It is missing or empty if the auth method is disabled. */
  mount_path?: string;
  mount_type?: string;
  metadata?: Record<string, string> | null;
  custom_metadata?: Record<string, string> | null;
}

/** An entity or a group, as a list describes it. */
export interface Summary {
  id: string;
  name: string;
  aliases?: Alias[] | null;
  alias?: Partial<Alias>;
  num_member_entities?: number;
}

export interface Identity extends Summary {
  policies: string[] | null;
  metadata: Record<string, string> | null;
  creation_time: string;
  last_update_time: string;
  disabled?: boolean;
  direct_group_ids?: string[] | null;
  inherited_group_ids?: string[] | null;
  type?: "internal" | "external";
  parent_group_ids?: string[] | null;
  member_entity_ids?: string[] | null;
  member_group_ids?: string[] | null;
}

export const identityPath = (kind: Kind, id: string): string => `identity/${kind}/id/${id}`;
export const identityLink = (kind: Kind, id: string): string => link(`${KINDS[kind].section}/id/${id}`);
export const identityTrail = (kind: Kind): Link[] => [{ label: KINDS[kind].title, href: link(KINDS[kind].section) }];

export function aliasesOf({ aliases, alias }: Summary): Alias[] {
  return aliases ?? (alias?.id ? [alias as Alias] : []);
}

/** Returns the name under which people know an alias. The alias of an AppRole login is named after the role ID. */
export function loginName({ name, mount_type, metadata }: Alias): string {
  if (mount_type === "kubernetes" && metadata?.service_account_name) {
    return `${metadata.service_account_namespace}/${metadata.service_account_name}`;
  }
  return (mount_type === "approle" && metadata?.role_name) || name;
}

/** Returns a login name with its auth method, such as "ada (userpass)". */
export function loginLabel(alias: Alias): string {
  return `${loginName(alias)} (${alias.mount_path?.replace(/^auth\/|\/$/g, "") || "disabled auth method"})`;
}

/** Reports whether a server chose the name. Imported names can have a whole UUID or a namespace ID. */
export const isGenerated = (name: string): boolean =>
  /^(entity|group)[_-][\da-f]{8}([\da-f-]{28})?(\.\w+)?$/.test(name);

/** Returns the name of an entity or group. Its login names replace a generated name such as `entity_be8fb963`. */
export function displayName(identity: Summary): string {
  return (isGenerated(identity.name) && aliasesOf(identity).map(loginLabel).join(", ")) || identity.name;
}

/** Reports whether the server takes two names for the same. */
export const isSameName = (one: string, other: string): boolean => one.toLowerCase() === other.toLowerCase();

export function readIdentity(kind: Kind, id: string): Promise<Identity> {
  return api.read<Identity>(identityPath(kind, id));
}

/** Returns all entities or groups, sorted by display name. */
export async function listIdentities(kind: Kind): Promise<Summary[]> {
  const { keys, key_info } = await api.list<Omit<Summary, "id">>(identityPath(kind, ""));
  const { compare } = new Intl.Collator("en", { numeric: true });
  const all = keys.map((id): Summary => ({ id, name: id, ...key_info?.[id] }));
  // The aliases of these auth methods are named by an ID, so `loginName` needs their metadata.
  const opaque = all
    .flatMap(aliasesOf)
    .filter(({ mount_type }) => mount_type === "approle" || mount_type === "kubernetes");
  if (opaque.length > 0) {
    // Only the list of aliases has their metadata.
    const details = await api.list<Alias>(`identity/${kind}-alias/id/`).catch(unlessDenied);
    for (const alias of opaque) alias.metadata = details?.key_info?.[alias.id]?.metadata;
  }
  const named = all.map((identity) => ({ identity, name: displayName(identity) }));
  return named.sort((one, other) => compare(one.name, other.name)).map(({ identity }) => identity);
}

/** Returns all entities or groups, or none if the token may not list them. */
export function listIfAllowed(kind: Kind): Promise<Summary[]> {
  return listIdentities(kind).catch((error: unknown) => (isForbidden(error) ? [] : Promise.reject(error)));
}

/** Finds an entity or a group by its name, as far as the token may list or read it. */
export async function findByName(kind: Kind, name: string): Promise<Summary | undefined> {
  const listed = (await listIfAllowed(kind)).find((other) => isSameName(other.name, name));
  return listed ?? readByName(kind, name);
}

/** Reads an entity or a group, unless it is missing or the token may not read it. */
export function readByName(kind: Kind, name: string): Promise<Identity | undefined> {
  return api
    .read<Identity>(`identity/${kind}/name/${name}`)
    .catch((error: unknown) => (hasStatus(error, 400, 403, 404, 405) ? undefined : Promise.reject(error)));
}
