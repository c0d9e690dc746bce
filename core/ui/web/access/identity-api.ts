// Reads entities and groups, which have nearly the same endpoints.

import { api } from "../lib/api";
import { hasStatus } from "../lib/http";
import { link } from "../lib/router";
import type { Link } from "../parts/page";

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

/** Reports whether the server takes two names for the same. */
export const isSameName = (one: string, other: string): boolean => one.toLowerCase() === other.toLowerCase();

export function readIdentity(kind: Kind, id: string): Promise<Identity> {
  return api.read<Identity>(identityPath(kind, id));
}

/** Returns all entities or groups, sorted by name. */
export async function listIdentities(kind: Kind): Promise<Summary[]> {
  const { keys, key_info } = await api.list<Omit<Summary, "id">>(identityPath(kind, ""));
  const { compare } = new Intl.Collator("en", { numeric: true });
  return keys.map((id) => ({ id, name: id, ...key_info?.[id] })).sort((one, other) => compare(one.name, other.name));
}

/** Returns all entities or groups, or none if the token may not list them. */
export function listIfAllowed(kind: Kind): Promise<Summary[]> {
  return listIdentities(kind).catch((error: unknown) => (hasStatus(error, 403) ? [] : Promise.reject(error)));
}

/** Finds an entity or a group by its name, as far as the token may list or read it. */
export async function findByName(kind: Kind, name: string): Promise<Summary | undefined> {
  const listed = (await listIfAllowed(kind)).find((other) => isSameName(other.name, name));
  if (listed) return listed;
  return api
    .read<Identity>(`identity/${kind}/name/${name}`)
    .catch((error: unknown) => (hasStatus(error, 400, 403, 404, 405) ? undefined : Promise.reject(error)));
}
