// Reads and writes policies, and finds the line to which an error of the server refers.

import { api } from "../lib/api";
import { hasCode, hasStatus } from "../lib/http";

export interface Policy {
  name: string;
  policy: string;
  version: number;
  modified?: string;
  expiration?: string;
  cas_required: boolean;
  allow_slashes_in_identity_templates: boolean;
  allow_wildcards_in_identity_templates: boolean;
  warnings: string[];
}

export const policyPath = (name: string): string => `sys/policies/acl/${name}`;

/** Returns the words for a name in a command, so that a name such as `-x` is not taken for a flag. */
export const operand = (name: string): string[] => (name.startsWith("-") ? ["--", name] : [name]);

/** Returns a policy, or null if it does not exist. */
export async function readPolicy(name: string): Promise<Policy | null> {
  try {
    const { data, warnings } = await api.call<{ data: Policy; warnings: string[] | null }>("GET", policyPath(name));
    return { ...data, warnings: warnings ?? [] };
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}

/** Writes a policy if `base` is still its current version. Without a base, the policy must not exist. */
export async function writePolicy(name: string, text: string, base: Policy | null): Promise<void> {
  await api.write(policyPath(name), {
    policy: text,
    cas: base ? base.version : -1,
    // The server resets these settings if a write omits them.
    expiration: base?.expiration,
    allow_slashes_in_identity_templates: base?.allow_slashes_in_identity_templates,
    allow_wildcards_in_identity_templates: base?.allow_wildcards_in_identity_templates,
  });
}

export const isConflict = (error: unknown): boolean => hasCode(error, "cas_mismatch", "cas_required");

/** Reports whether a rule of the token permits writing some policies, such as all that begin with `team-`. */
export async function mayWriteSomePolicy(): Promise<boolean> {
  type Rules = Record<string, { capabilities?: string[] }> | undefined;
  const acl = await api.read<{ glob_paths: Rules; exact_paths: Rules }>("sys/internal/ui/resultant-acl");
  return Object.entries({ ...acl.glob_paths, ...acl.exact_paths }).some(
    ([path, rule]) => path.includes(policyPath("")) && rule.capabilities?.includes("update"),
  );
}

export interface Fault {
  /** The first line is 1. */
  line: number;
  message: string;
}

/** Returns the line and the message of an error in a policy's text, if the error tells where it is. */
export function locateFault(error: unknown, text: string): Fault | undefined {
  if (!hasCode(error, "invalid_policy") || !error.line) return undefined;

  // An error at the end of the text can be one line below it.
  return { line: Math.min(error.line, text.split("\n").length), message: error.message };
}
