// Links to the pages of secrets and folders.

import { go, link, type Query } from "../lib/router";
import type { Link } from "../parts/page";
import type { KvMount } from "./mount";

/** Returns the link to a secret, or to a folder if the path is empty or ends in a slash. */
export function secretLink(mount: KvMount, path: string, query?: Query): string {
  return link(`secrets/${mount.path}${path}`, query);
}

export function openSecret(mount: KvMount, path: string, query?: Query): void {
  go(secretLink(mount, path, query));
}

/** Returns the links to the pages above a secret or folder. */
export function crumbsOf(mount: KvMount, path: string): Link[] {
  const home = { label: "Secrets", href: link("secrets") };
  if (path === "") return [home];
  const names = path.replace(/\/$/, "").split("/").slice(0, -1);
  const folders = names.map((label, at) => ({
    label,
    href: secretLink(mount, `${names.slice(0, at + 1).join("/")}/`),
  }));
  return [home, { label: mount.path.slice(0, -1), href: secretLink(mount, "") }, ...folders];
}
