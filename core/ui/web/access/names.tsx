// Translates between the IDs of entities and groups, and the names that people know.

import type { VNode } from "preact";
import { useMemo, useRef } from "preact/hooks";
import { api } from "../lib/api";
import { loadCapabilities } from "../lib/capabilities";
import { visible } from "../lib/characters";
import { useLoad } from "../lib/load";
import { authMethods } from "../mfa/api";
import { unlessDenied } from "../secrets/reach";
import { NameField } from "./fields";
import {
  aliasesOf,
  displayName,
  identityPath,
  isSameName,
  type Kind,
  listIfAllowed,
  loginLabel,
  loginName,
  readByName,
  readIdentity,
  type Summary,
} from "./identity-api";

/** Up to this many identities are read one by one, because the list can have thousands. */
const READS_MAX = 20;
const CANDIDATES_SHOWN_MAX = 5;
const LOOKUP = "identity/lookup/entity";

/** Display names by ID. */
export type Names = Map<string, string>;

export const isUuid = (text: string): boolean => /^[\da-f-]{36}$/.test(text);

/** Reads the identities one by one, or lists them all if that is the only way to cover every ID. */
async function loadNames(kind: Kind, ids: string[]): Promise<Names> {
  if (ids.length === 0) return new Map();
  const first = ids.slice(0, READS_MAX);
  const can = await loadCapabilities(["", ...first].map((id) => identityPath(kind, id)));
  const readable = first.filter((id) => can(identityPath(kind, id), "read"));
  const found =
    readable.length < ids.length && can(identityPath(kind, ""), "list")
      ? await listIfAllowed(kind)
      : await Promise.all(readable.map((id) => readIdentity(kind, id).catch(() => undefined)));
  return new Map(found.flatMap((identity) => (identity ? [[identity.id, displayName(identity)]] : [])));
}

/** Returns the names of those identities that exist and that the token may read or list. */
export function useNames(kind: Kind, ids: (string | undefined)[] | null | undefined): Names {
  const wanted = [...new Set(ids?.flatMap((id) => id || []))];
  // The last names stay while other IDs load.
  const last = useRef<Names>(new Map());
  last.current = useLoad(() => loadNames(kind, wanted), [kind, wanted]).data ?? last.current;
  return last.current;
}

/** Returns the entities with a login name, for a token that may not list entities. */
async function lookUpLogin(alias_name: string): Promise<(Summary | undefined)[]> {
  if (!(await loadCapabilities([LOOKUP]))(LOOKUP, "update")) return [];
  const lookUp = async (alias_mount_accessor: string) =>
    (await api.write<Summary | undefined>(LOOKUP, { alias_name, alias_mount_accessor }).catch(unlessDenied))?.data;
  return Promise.all([...(await authMethods()).keys()].map(lookUp));
}

function hasName(identity: Summary, text: string): boolean {
  const logins = aliasesOf(identity).flatMap((alias) => [alias.name, loginName(alias), loginLabel(alias)]);
  return [identity.name, displayName(identity), ...logins].some((name) => isSameName(name, text));
}

/** Finds an entity or group by its ID, its name or a login name. Throws unless exactly one matches. */
export async function resolveIdentity(kind: Kind, typed: string): Promise<Summary> {
  const [text, all] = [typed.trim(), await listIfAllowed(kind)];
  const byId = all.find(({ id }) => id === text);
  if (byId) return byId;
  let found = all.filter((identity) => hasName(identity, text));
  if (found.length === 0 && text) {
    const others = [await readByName(kind, text), ...(kind === "entity" ? await lookUpLogin(text) : [])];
    found = [...new Map(others.flatMap((it) => (it ? [[it.id, it]] : []))).values()];
  }
  if (found.length > 1) {
    const choices = found.slice(0, CANDIDATES_SHOWN_MAX).map((it) => `${visible(displayName(it))}: ${it.id}`);
    throw new Error(`More than one ${kind} matches. Enter the full name or the ID:\n${choices.join("\n")}`);
  }
  if (found[0]) return found[0];
  if (isUuid(text)) return { id: text, name: text };
  const hint = kind === "entity" ? " Users get an entity at their first login." : "";
  throw new Error(
    `Your token cannot find any ${kind} named "${visible(text)}". Check the name, or enter the ID.${hint}`,
  );
}

/** A field that suggests entities or groups. Pass its value to `resolveIdentity`. */
export function IdentityField({
  kind,
  ...field
}: {
  kind: Kind;
  label: string;
  value: string;
  onChange(value: string): void;
}): VNode {
  const all = useLoad(() => listIfAllowed(kind), [kind]).data;
  const names = useMemo(
    () => [...new Set(all?.flatMap((it) => [displayName(it), ...aliasesOf(it).map(loginLabel)]))],
    [all],
  );
  const help =
    kind === "entity" ? "A username, AppRole role name, entity name or entity ID." : "A group name, alias or ID.";
  return <NameField {...field} help={help} names={names} />;
}
