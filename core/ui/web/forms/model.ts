// Sorts the endpoints of a mount into collections, settings and actions, by their shape alone.

import { type Endpoint, endpointsOf, type OpenApi, type Property } from "./openapi";
import { actionTitle, dailyRank, lowered, titleOf } from "./words";

/** A list of named items, such as `roles` with `roles/{name}`. */
export interface Collection {
  title: string;
  /** Name for one item within a sentence, such as "static role". */
  noun: string;
  list: Endpoint;
  item: Endpoint;
  /** The endpoint that changes an item: `ITEM/config` if it exists, or else the item itself. */
  editor: Endpoint;
  /** A write to an unused name creates an item. */
  isCreatable: boolean;
  /** Actions below the path of the list, such as `keys/import`. */
  actions: Action[];
  itemActions: Action[];
}

export interface Action {
  title: string;
  endpoint: Endpoint;
  /** The parameter that takes the name of the item, in an action of an item. */
  subject?: string;
}

export interface Model {
  summary: string;
  collections: Collection[];
  settings: Action[];
  actions: Action[];
  /** The collection from which a parameter of a path takes its values. */
  sources: Map<Property, Collection>;
}

/** Returns the pages of a mount, from the response to `MOUNT/?help=1`. */
export function modelOf(help: string, document: OpenApi): Model {
  const endpoints = endpointsOf(document).filter((it, _, all) => !isNestedList(it, all));
  const collections = collectionsOf(endpoints);
  const lists = endpoints.filter((it) => it.list && itemOf(it, endpoints));
  const taken = new Set([...lists, ...collections.flatMap((it) => [it.item, it.editor])]);
  const rest = endpoints.filter((it) => !taken.has(it) && isForPeople(it));
  const sources = sourcesOf(rest, collections);
  const actions = rest
    .filter((it) => !isSetting(it) && !isVariant(it, endpoints, sources))
    .filter((it) => !collections.some((collection) => repeatsField(it, collection.item)))
    .map((endpoint) => ({ title: actionTitle(endpoint), endpoint }));
  for (const collection of collections) attach(collection, actions, sources);
  return {
    summary: help.split("\n\n")[1]?.split(/(?<=\.) /)[0] ?? "",
    collections,
    settings: rest.filter(isSetting).map((endpoint) => ({ title: settingTitle(endpoint), endpoint })),
    actions,
    sources,
  };
}

/** Reports whether an endpoint only lists a folder of another list, as `role{path}` does in Vault's plugins. */
function isNestedList({ template, list, read, write }: Endpoint, all: Endpoint[]): boolean {
  const base = template.replace(/\/?\{path\}$/, "");
  return !!list && !read && !write && base !== template && all.some((it) => it.template === base && it.list);
}

function collectionsOf(endpoints: Endpoint[]): Collection[] {
  const collections: Collection[] = [];
  for (const list of endpoints.filter((it) => it.list)) {
    const item = itemOf(list, endpoints);
    if (!item || collections.some((it) => it.item === item)) continue;
    const title = listTitle(list);
    const config = endpoints.find((it) => it.template === `${item.template}/config` && it.write);
    collections.push({
      title,
      noun: lowered(title).replace(/s$/, ""),
      list,
      item,
      editor: config ?? item,
      isCreatable: item.template.startsWith(`${list.template}/`) && !!item.write && !!item.delete,
      actions: [],
      itemActions: [],
    });
  }
  // What users create comes first, then what they can change.
  const rank = (it: Collection) => (it.isCreatable ? 0 : it.item.write && it.item.delete ? 1 : 2);
  return collections.sort((a, b) => rank(a) - rank(b));
}

/** Returns the endpoint of the items of a list: `keys/{name}` or `key/{name}` for `keys`. */
function itemOf(list: Endpoint, endpoints: Endpoint[]): Endpoint | undefined {
  if (list.parameters.length > 0) return undefined;
  const find = (base: string) => endpoints.find((it) => it.template === `${base}/{${it.parameters[0]?.name}}`);
  return find(list.template) ?? find(list.template.replace(/s$/, ""));
}

function listTitle(list: Endpoint): string {
  const words = /^Lists the (\w+(?: \w+)?)(?:\.| of this)/.exec(list.description)?.[1];
  if (words && words !== "names") return titleOf(words);
  return titleOf(list.template.replace(/^config\//, "").replace(/^role$/, "roles"));
}

function settingTitle({ template }: Endpoint): string {
  return template === "config" ? "Configuration" : titleOf(template.replace(/^config\//, ""));
}

/** Leaves out logins, protocols such as ACME, downloads, and paths that exist only for old clients. */
function isForPeople(endpoint: Endpoint): boolean {
  if (/has no effect|^Does nothing/i.test(endpoint.description)) return false;
  if (!endpoint.needsNoToken) return true;
  return !endpoint.write && !!endpoint.read?.output && !/\/(der|pem)$/.test(endpoint.template);
}

/**
 * Reports whether an endpoint is a setting: it can be read and written, and has no parameter in its path. Daily actions
 * do not count, because a setting's page reads it at once, and a read of `creds` creates credentials.
 */
function isSetting({ template, read, write, parameters }: Endpoint): boolean {
  return dailyRank(template) < 0 && !!write && read?.input.length === 0 && parameters.length === 0;
}

/** Reports whether an endpoint is a shorter one with some of its fields moved into the path. */
function isVariant(endpoint: Endpoint, all: Endpoint[], sources: Model["sources"]): boolean {
  return all.some((base) => {
    if (!endpoint.template.startsWith(`${base.template}/`) || base.list) return false;
    const added = endpoint.template.slice(base.template.length + 1).split("/");
    const fields = (base.write ?? base.read)?.input ?? [];
    // Policies often allow only the path with the name of a role.
    const last = endpoint.parameters.at(-1);
    if (last?.name.startsWith("role") && sources.has(last)) return false;
    return added.every((segment) => fields.some(({ name }) => segment === `{${name}}`));
  });
}

/** Reports whether an endpoint reads, sets and resets a field that the form of an item has, too. */
function repeatsField(endpoint: Endpoint, item: Endpoint): boolean {
  const { template, read, write } = endpoint;
  if (!template.startsWith(`${item.template}/`) || !read || !write || !endpoint.delete) return false;
  return write.input.every(({ name }) => item.write?.input.some((it) => it.name === name));
}

function sourcesOf(endpoints: Endpoint[], collections: Collection[]): Model["sources"] {
  const sources: Model["sources"] = new Map();
  for (const endpoint of endpoints) {
    for (const parameter of endpoint.parameters) {
      const source = sourceOf(endpoint, parameter, collections);
      if (source) sources.set(parameter, source);
    }
  }
  return sources;
}

/** Finds the collection of a parameter by its place in the path, or else by its description. */
function sourceOf(endpoint: Endpoint, parameter: Property, all: Collection[]) {
  const before = endpoint.template.split(`{${parameter.name}}`)[0];
  const parent = all.find((it) => it.item.template.split("{")[0] === before);
  const text = parameter.schema.description?.split(".")[0] ?? "";
  if (parent || !/^(Name|ID)\b/.test(text)) return parent;
  const mentioned = (sentence: string) =>
    all.filter((it) => sentence.includes(` ${it.noun}`)).sort((a, b) => b.noun.length - a.noun.length);
  const candidates = mentioned(text);
  if (candidates.length < 2) return candidates[0];
  return mentioned(endpoint.description)[0] ?? candidates.find((it) => text.endsWith(it.noun));
}

/** Gives a collection the actions that concern it or one of its items. */
function attach(collection: Collection, actions: Action[], sources: Model["sources"]): void {
  for (const { endpoint, title } of actions) {
    const subject = endpoint.parameters.findLast((it) => sources.get(it) === collection);
    const segments = endpoint.template.split("/");
    const after = (base: Endpoint) => segments.slice(base.template.split("/").length).join("/");
    if (!subject) {
      if (!endpoint.template.startsWith(`${collection.list.template}/`)) continue;
      collection.actions.push({ endpoint, title: actionTitle(endpoint, after(collection.list)) });
    } else if (endpoint.template.startsWith(`${collection.item.template.split("{")[0]}{`)) {
      const own = actionTitle(endpoint, after(collection.item));
      collection.itemActions.push({ endpoint, title: own, subject: subject.name });
    } else if (endpoint.parameters.every((it) => (sources.get(it) ?? collection) === collection)) {
      collection.itemActions.push({ endpoint, title, subject: subject.name });
    }
  }
}
