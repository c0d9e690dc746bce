// The address of the current page. It is the fragment of the URL, so the names of secrets reach no proxy's log.

import { useLayoutEffect } from "preact/hooks";
import { Store, useStore } from "./store";

export interface Route {
  /** The first part of the path, such as `secrets`. */
  section: string;
  /** The decoded rest of the path, such as `secret/team/`. */
  path: string;
  query: URLSearchParams;
  /** The namespace without slashes at its ends. It is empty for the root namespace. */
  namespace: string;
}

export type Query = Record<string, string | number | undefined>;

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function parse(hash: string): Route {
  const [target = "", ...search] = hash.replace(/^#\/?/, "").split("?");
  const [section = "", ...parts] = target.split("/");
  const query = new URLSearchParams(search.join("?"));
  const namespace = (query.get("ns") ?? "").replace(/^\/+|\/+$/g, "");
  return { section, path: parts.map(decode).join("/"), query, namespace };
}

export const route = new Store<Route>(parse(location.hash));
export const useRoute = (): Route => useStore(route);

export function encodePath(path: string): string {
  return path.toWellFormed().split("/").map(encodeURIComponent).join("/");
}

/** Returns `?a=1&b=2`, without empty values. */
export function encodeQuery(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return text && `?${text}`;
}

/** Returns the link to a page, such as `link("secrets/secret/app", { version: 2 })`. It keeps the namespace. */
export function link(path: string, query: Query = {}): string {
  return `#/${encodePath(path)}${encodeQuery({ ns: route.value.namespace, ...query })}`;
}

let shownHash = location.hash;
/** The forms with text that is not saved. */
const unsaved = new Set<object>();
/** The forms with input that has not been submitted successfully. */
const edited = new Set<object>();

/** Reports whether the user gives up the unsaved text, if there is any. */
export function mayLeave(): boolean {
  return unsaved.size === 0 || confirm("You have unsaved changes. Leave this page anyway?");
}

function show(): void {
  shownHash = location.hash;
  route.set(parse(shownHash));
}

/** Opens the page of a `link` without asking about unsaved text, for example after saving. */
export function go(target: string, options: { replace?: boolean } = {}): void {
  if (options.replace) history.replaceState(null, "", target);
  else history.pushState(null, "", target);
  show();
}

/** Keeps the calling component in a set of forms while `isMember` is true. */
function useMembership(forms: Set<object>, isMember: boolean): void {
  useLayoutEffect(() => {
    const form = {};
    if (isMember) forms.add(form);
    return () => void forms.delete(form);
  }, [forms, isMember]);
}

/** Asks before the user leaves the page while `isUnsaved` is true. */
export function useUnsaved(isUnsaved: boolean): void {
  useMembership(unsaved, isUnsaved);
}

/** Keeps the page for the next login while `isEdited` is true. Leaving the page causes no question. */
export function useKeptInput(isEdited: boolean): void {
  useMembership(edited, isEdited);
}

/** Reports whether the page has input that must outlast the session. */
export function hasInput(): boolean {
  return unsaved.size + edited.size > 0;
}

addEventListener("hashchange", () => {
  if (location.hash === shownHash) return;
  if (mayLeave()) show();
  else history.pushState(null, "", shownHash || "#/");
});
addEventListener("beforeunload", (event) => {
  if (unsaved.size > 0) event.preventDefault();
});
