// What the user's token may do, so that pages offer only actions that work.

import { api } from "./api";
import { hasStatus } from "./http";
import { useLoad } from "./load";

export type Capability = "create" | "read" | "update" | "patch" | "delete" | "list" | "scan" | "sudo";

/** Reports whether the token has all the capabilities on a path. The path of a list ends with a slash. */
export type Can = (path: string, ...needed: Capability[]) => boolean;

export async function loadCapabilities(paths: string[], namespace?: string): Promise<Can> {
  if (paths.length === 0) return () => false;
  try {
    const options = namespace === undefined ? {} : { namespace };
    const { data } = await api.write<Record<string, string[]>>("sys/capabilities-self", { paths }, options);
    const granted = new Map(Object.entries(data));
    return (path, ...needed) => {
      const given = granted.get(path) ?? [];
      return given.includes("root") || needed.every((capability) => given.includes(capability));
    };
  } catch (error) {
    // A token without the default policy cannot ask. Then everything is offered, and the server decides.
    if (hasStatus(error, 403)) return () => true;
    throw error;
  }
}

/** Asks for the capabilities on `paths`. Until `isKnown`, nothing is permitted. */
export function useCan(paths: string[], namespace?: string): Can & { isKnown: boolean } {
  const { data, error } = useLoad(() => loadCapabilities(paths, namespace), [paths, namespace]);
  const can: Can = (path, ...needed) => data?.(path, ...needed) ?? error !== undefined;
  return Object.assign(can, { isKnown: data !== undefined || error !== undefined });
}
