// Finds the existing names for a field that refers to another object.

import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { api } from "../lib/api";
import { useLoad } from "../lib/load";
import { loadRules, unlessDenied } from "../secrets/reach";
import { fill, type Property } from "./openapi";
import type { Place } from "./place";

/** The mount whose pages are shown. */
export const CurrentPlace = createContext<Place | undefined>(undefined);

/** The fields that refer to the items of a mount, by the template of the list. */
const REFERRING_FIELDS = new Map([
  ["config", ["db_name"]],
  ["groups", ["groups"]],
  ["issuers", ["issuer_ref", "manual_chain", "allowed_issuers"]],
  ["keys", ["key_ref"]],
  ["role", ["role", "default_role"]],
  ["roles", ["role", "roles", "allowed_roles"]],
  ["static-roles", ["allowed_roles"]],
]);

export interface Known {
  names: string[];
  /** If the token may not list the names, they come from its policies. Others may exist then. */
  isComplete: boolean;
}

/** Returns the names in a list. `folder` is the path below which the items are. */
export async function loadKnown(list: string, folder = `${list}/`): Promise<Known> {
  type Details = { issuer_name?: string; key_name?: string };
  const listed = await api.list<Details>(`${list}/`, { isQuiet: true }).catch(unlessDenied);
  const nameOf = (key: string) => listed?.key_info?.[key]?.issuer_name || listed?.key_info?.[key]?.key_name || key;
  if (listed) return { names: listed.keys.map(nameOf), isComplete: true };

  const { rules = [] } = await loadRules(folder);
  const exact = rules.filter(({ parts, isGlob }) => parts[0] !== "+" && (!isGlob || parts.length > 1));
  return { names: exact.flatMap(({ parts }) => parts[0] || []), isComplete: false };
}

async function loadReferences({ name, loadNames }: Property, place?: Place): Promise<string[]> {
  if (loadNames) return loadNames();
  if (name === "password_policy") return (await loadKnown("sys/policies/password")).names;
  if (!place) return [];

  const sources = place.model.collections.filter(({ list }) => REFERRING_FIELDS.get(list.template)?.includes(name));
  const known = await Promise.all(
    sources.map(({ list, item }) => loadKnown(place.path + list.template, place.path + fill(item.template, () => ""))),
  );
  return known.flatMap(({ names }) => names);
}

/** Returns the names to offer for a field, if there are any. The user can always type another one. */
export function useReferences(property: Property | undefined): string[] | undefined {
  const place = useContext(CurrentPlace);
  const names = useLoad(async () => property && loadReferences(property, place), [property?.name, place?.path]).data;
  return names?.length ? [...new Set(names)] : undefined;
}
