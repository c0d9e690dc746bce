// The auth methods of the login form: their fields, their requests and their commands.

import { type Token, tokenTitle } from "../access/token-api";
import { rootCommand } from "../lib/command";
import { hasCode, hasStatus, isForbidden, sendJson } from "../lib/http";
import type { Session } from "../lib/session";
import type { Requirement } from "../mfa/challenge";
import { logInWithBrowser } from "./oidc";
import { tokenIn } from "./pasted";

export interface Credential {
  name: string;
  label: string;
  type?: "password";
  required?: boolean;
  autocomplete?: string;
  placeholder?: string;
  /** What the command has in place of a secret value. */
  argument?: string;
}

const PASSWORD: Credential[] = [
  { name: "username", label: "User name", required: true, autocomplete: "username" },
  { name: "password", label: "Password", type: "password", required: true, autocomplete: "current-password" },
];
const ROLE: Credential = { name: "role", label: "Role", placeholder: "The default role" };

/** The fields of each type of auth method that a person can use in a browser. */
export const CREDENTIALS = new Map<string, Credential[]>([
  ["token", [{ name: "token", label: "Token", type: "password", required: true }]],
  ["userpass", PASSWORD],
  ["ldap", PASSWORD],
  ["oidc", [ROLE]],
  ["github", [{ name: "token", label: "GitHub token", type: "password", required: true }]],
  ["jwt", [{ name: "jwt", label: "JWT", type: "password", required: true, argument: "@FILE" }, ROLE]],
  [
    "approle",
    [
      { name: "role_id", label: "Role ID", required: true },
      { name: "secret_id", label: "Secret ID", type: "password", argument: "@FILE" },
    ],
  ],
  ["cert", [{ name: "name", label: "Role", placeholder: "The first role that matches your certificate" }]],
]);

export interface Attempt {
  type: string;
  /** The path of the method, without `auth/` and without slashes at its ends. */
  mount: string;
  namespace: string;
  /** What the user has typed, by the name of the field. */
  values: Record<string, string>;
}

export type User = Omit<Session, "isKept">;

export interface LoginAnswer {
  auth?: {
    client_token: string;
    entity_id?: string;
    metadata?: Record<string, string> | null;
    mfa_requirement?: Requirement | null;
  } | null;
  warnings?: string[] | null;
}

export const trimSlashes = (path: string): string => path.trim().replace(/^\/+|\/+$/g, "");

export function commandOf({ type, mount, namespace, values }: Attempt): string {
  const pairs = (CREDENTIALS.get(type) ?? []).map(({ name, type: kind, argument }) => {
    const value = kind === "password" ? argument : values[name]?.trim();
    return value && `${name}=${value}`;
  });
  const method = type === "token" ? [] : [`-method=${type}`, mount !== type && `-path=${mount}`];
  const files = type === "cert" ? ["-client-cert=cert.pem", "-client-key=key.pem"] : [];
  return rootCommand("login", namespace && `-namespace=${namespace}`, ...method, ...files, ...pairs);
}

/** Returns the name, namespace and entity of a token. A token without the default policy cannot look itself up. */
async function describe(token: string, namespace: string): Promise<Partial<User> | undefined> {
  try {
    const { data } = await sendJson<{ data: Token }>("GET", "auth/token/lookup-self", { token, namespace });
    return {
      name: tokenTitle(data) || "token",
      namespace: trimSlashes(data.namespace_path ?? ""),
      entityId: data.entity_id,
    };
  } catch (error) {
    if (hasStatus(error, 403)) return undefined;
    throw error;
  }
}

async function logInWithToken(token: string, namespace: string): Promise<User> {
  const invalid = new Error(
    "The server does not accept this token. It may have expired, or belong to another cluster.",
  );
  if (!token) throw invalid;
  const described = await describe(token, namespace);
  if (!described) {
    // This endpoint needs no policy, but refuses an invalid token.
    await sendJson("GET", "sys/internal/ui/mounts", { token, namespace }).catch((error: unknown) => {
      throw isForbidden(error) || hasCode(error, "invalid_token") ? invalid : error;
    });
  }
  return { token, name: "token", namespace, ...described, isOwn: false };
}

async function request({ type, mount, namespace, values }: Attempt, signal: AbortSignal): Promise<LoginAnswer> {
  const typed = (name: string): string => (name === "password" ? values[name] : values[name]?.trim()) ?? "";
  try {
    if (type === "oidc") return await logInWithBrowser({ mount, role: typed("role"), namespace, signal });
    const { username, ...body } = Object.fromEntries(
      (CREDENTIALS.get(type) ?? []).map(({ name }) => [name, typed(name)]),
    );
    return await sendJson("POST", `auth/${mount}/login${username ? `/${username}` : ""}`, { body, namespace });
  } catch (error) {
    // The usual text for this status speaks of a token, which the user does not have yet.
    if (!isForbidden(error)) throw error;
    throw new Error(
      "Permission denied. Check the path and the namespace. Repeated failed logins also lock a user out temporarily.",
    );
  }
}

/** Logs in, or checks a pasted token. `signal` cancels the wait for an OpenID provider. */
export async function logIn(attempt: Attempt, signal: AbortSignal): Promise<User | Requirement> {
  const { type, namespace, values } = attempt;
  if (type === "token") return logInWithToken(tokenIn(values.token ?? ""), namespace);
  const answer = await request(attempt, signal);
  return answer.auth?.mfa_requirement ?? userOf(answer, attempt);
}

export async function userOf({ auth, warnings }: LoginAnswer, { mount, namespace }: Attempt): Promise<User> {
  if (!auth?.client_token)
    throw new Error(warnings?.join("\n") || "The server did not return a token. Check the path.");
  const token = auth.client_token;
  // The token exists now, so a failed lookup must not lose it.
  const name = auth.metadata?.username ?? (await describe(token, namespace).catch(() => undefined))?.name ?? mount;
  const id = crypto.getRandomValues(new Uint32Array(2)).join("-");
  return { token, namespace, name, entityId: auth.entity_id, isOwn: true, id };
}
