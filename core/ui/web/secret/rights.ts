// What the token may do with one secret.

import { apiPath, type Endpoint } from "../kv/mount";
import { type Capability, useCan } from "../lib/capabilities";
import type { Secret, Snapshot } from "./read";

const ENDPOINTS: Endpoint[] = ["data", "metadata", "delete", "undelete", "destroy"];
const WRAP_PATH = "sys/wrapping/wrap";

export interface Rights {
  isKnown: boolean;
  /** In KV 1, only the endpoint `data` permits anything. */
  may(capability: Capability, endpoint?: Endpoint): boolean;
  mayShare: boolean;
}

export function useRights({ mount, path }: Secret): Rights {
  const endpoints = mount.version === 2 ? ENDPOINTS : ENDPOINTS.slice(0, 1);
  const can = useCan([...endpoints.map((endpoint) => apiPath(mount, endpoint, path)), WRAP_PATH]);
  return {
    isKnown: can.isKnown,
    may: (capability, endpoint = "data") =>
      endpoints.includes(endpoint) && can(apiPath(mount, endpoint, path), capability),
    mayShare: can(WRAP_PATH, "update"),
  };
}

/** Returns the ways in which the token may write a secret that has the given current version. */
export function waysToWrite({ mount }: Secret, { may }: Rights, { state }: Snapshot): { put: boolean; patch: boolean } {
  return {
    put: state === "missing" ? may("create") : may("update") || (state === "unreadable" && may("create")),
    patch: mount.version === 2 && (state === "live" || state === "unreadable") && may("patch"),
  };
}
