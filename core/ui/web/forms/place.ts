// A mount with its generated pages, and which of them the user's token can use.

import { api } from "../lib/api";
import { type Capability, loadCapabilities } from "../lib/capabilities";
import { link, type Query } from "../lib/router";
import type { Link } from "../parts/page";
import { loadRules } from "../secrets/reach";
import { below, type Rule } from "../secrets/rules";
import { type Model, modelOf } from "./model";
import { type Endpoint, endpointsOf, fill, isParameter, type OpenApi, type Verb } from "./openapi";

/** A mount as the generated pages see it: its endpoints, and the token's access to them. */
export interface Place {
  /** API path of the mount, such as `auth/userpass/`. */
  path: string;
  /** Type of the mount, such as `userpass`. */
  type: string;
  model: Model;
  /** Links to the list of mounts, and to this mount. */
  trail: Link[];
  /** The rules of the token, relative to the mount. Missing if they are unknown. */
  rules?: Rule[];
  /** Reports whether the token may use an operation for at least one name. */
  may(endpoint: Endpoint, ...verbs: Verb[]): boolean;
}

export const NEEDED: Record<Verb, Capability[]> = {
  read: ["read"],
  list: ["list"],
  write: ["create", "update"],
  patch: ["patch"],
  delete: ["delete"],
};

/** Returns the link to the page for an API path. */
export function pageLink(path: string, query?: Query): string {
  return link(path.startsWith("auth/") ? path : `engines/${path}`, query);
}

/** Loads the description of a mount. Every valid token may ask for it. */
export async function loadPlace(path: string, type: string, trail: Link[]): Promise<Place> {
  const [{ help, openapi }, acl] = await Promise.all([
    api.call<{ help: string; openapi: OpenApi }>("GET", path, { query: { help: 1 } }),
    loadRules().catch(() => undefined),
  ]);
  // A made-up name finds the rules with wildcards. The rules for single names come from the ACL.
  const probe = ({ template }: Endpoint, verb: Verb) =>
    `${path}${fill(template, () => "-")}${verb === "list" ? "/" : ""}`;
  const guarded = endpointsOf(openapi).filter((it) => !it.needsNoToken);
  const can = await loadCapabilities(
    guarded.flatMap((it) => [probe(it, "read"), ...(it.list ? [probe(it, "list")] : [])]),
  );
  const rules = acl?.rules && below(acl.rules, path);
  const allows = (endpoint: Endpoint, verb: Verb, needed: Capability): boolean => {
    if (can(probe(endpoint, verb), needed, ...(endpoint.needsSudo ? ["sudo" as const] : []))) return true;
    const granting = (rules ?? []).filter(({ capabilities }) => capabilities.includes(needed));
    return endpoint.parameters.length > 0 && granting.some((rule) => fits(rule, endpoint.template));
  };
  const may = (endpoint: Endpoint, ...verbs: Verb[]): boolean =>
    verbs.some(
      (verb) => endpoint[verb] && (endpoint.needsNoToken || NEEDED[verb].some((it) => allows(endpoint, verb, it))),
    );
  return { path, type, model: modelOf(help, openapi), trail, rules, may };
}

/** Reports whether the token may get a certificate from a PKI mount, with or without a CSR. */
export function mayIssue({ model, may }: Place): boolean {
  return model.actions.some(
    ({ endpoint }) => /^(issue|sign)\/\{role\}$/.test(endpoint.template) && may(endpoint, "write"),
  );
}

/** Reports whether a rule of a policy matches some path of a template. */
export function fits({ parts: given, isGlob: isPrefix }: Rule, template: string): boolean {
  const wanted = template.split("/");
  if (isPrefix ? given.length > wanted.length : given.length !== wanted.length) return false;
  return given.every((segment, index) => {
    const other = wanted[index] ?? "";
    if (segment === "+" || isParameter(other)) return true;
    return isPrefix && index === given.length - 1 ? other.startsWith(segment) : other === segment;
  });
}
