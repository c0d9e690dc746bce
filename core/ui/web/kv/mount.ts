// Mounts that store key-value secrets, and the API paths of their secrets.

/** A mount of KV version 1 or 2, or the cubbyhole. */
export interface KvMount {
  /** Path of the mount, with a slash at the end. */
  path: string;
  /** The cubbyhole has version 1. */
  version: 1 | 2;
  /** The cubbyhole cannot be scanned, and its secrets cannot be moved or copied. */
  isCubbyhole: boolean;
  description: string;
}

/** The endpoints of KV version 2. */
export type Endpoint = "data" | "metadata" | "delete" | "undelete" | "destroy" | "subkeys";

/** Returns the API path of a secret or folder, not percent-encoded. Version 1 has no endpoints. */
export function apiPath(mount: KvMount, endpoint: Endpoint, path: string): string {
  return mount.version === 2 ? `${mount.path}${endpoint}/${path}` : mount.path + path;
}

/** Reports whether a path below a mount names a folder. */
export function isFolder(path: string): boolean {
  return path === "" || path.endsWith("/");
}

/** Returns the folder that contains a secret or folder, such as `a/` for `a/b` and for `a/b/`. */
export function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/", path.length - 2) + 1);
}

/** Returns the last part of a path, such as `b` for `a/b` and for `a/b/`. */
export function nameOf(path: string): string {
  return path.slice(folderOf(path).length).replace(/\/$/, "");
}

/** Returns a sentence that says why a text cannot be the path of a secret, if it cannot. */
export function pathProblem(path: string): string | undefined {
  if (path === "") return "Enter a name.";
  if (path.endsWith("/")) return "A secret name cannot end in a slash.";
  if (path.split("/").some((part) => part === "" || part === "." || part === "..")) {
    return 'A path segment cannot be empty, "." or "..".';
  }
  return undefined;
}
