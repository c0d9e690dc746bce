// Requests with the user's token in the namespace of the page. They notice an expired token and a seal.

import { codeOf } from "./codes";
import { ApiError, hasCode, hasStatus, jsonOf, type RequestOptions, send } from "./http";
import { isObject, type JsonObject } from "./json";
import { route } from "./router";
import { addDependent, expire, type Session, session } from "./session";
import { refreshStatus } from "./status";
import { dismissWarnings, reportWarnings } from "./warnings";

/** The usual envelope of an answer. */
export interface Answer<T = JsonObject> {
  data: T;
  warnings?: string[] | null;
  auth?: JsonObject | null;
  wrap_info?: { token: string; ttl: number; creation_time: string } | null;
  lease_id?: string;
  lease_duration?: number;
}

const TOKEN_CHECK_TIMEOUT_MS = 10_000;

/** Reports whether the server confirms the token, and ends the session if the server rejects it. */
export async function checkToken({ token, namespace }: Session): Promise<boolean> {
  try {
    // This endpoint needs no policy, and does not count as a use of the token.
    await send("GET", "sys/internal/ui/mounts", {
      token,
      namespace,
      signal: AbortSignal.timeout(TOKEN_CHECK_TIMEOUT_MS),
    });
    return true;
  } catch (error) {
    if (hasStatus(error, 403) || hasCode(error, "namespace_not_found")) expire(token);
    return false;
  }
}

/** Sends a request with the session's token. A failure also checks for an expired token or a sealed node. */
async function raw(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
  const current = session.value;
  try {
    return await send(method, path, { token: current?.token, namespace: route.value.namespace, ...options });
  } catch (error) {
    if (hasStatus(error, 403) && current && options.token === undefined) {
      await checkToken(current);
      // A form still shows this error after the next login, so it must not blame the policies.
      if (session.value?.isExpired) throw new ApiError(403, "The token had expired or was revoked. Try again.");
    }
    if (hasStatus(error, 0, 502, 503) && !options.signal?.aborted) void refreshStatus();
    throw error;
  }
}

function warningsOf(body: unknown, headers?: Headers): string[] {
  return [
    ...(isObject(body) && Array.isArray(body.warnings) ? body.warnings : []),
    headers?.get("X-Strongroom-Warning"),
  ].filter((it) => typeof it === "string");
}

/** Sends a request and returns its JSON. Also reports its warnings, and counts the tokens and leases it creates. */
async function call<T = Answer>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
  const page = route.value;
  const token = options.token ?? session.value?.token;
  const source = [options.namespace ?? page.namespace, path].filter(Boolean).join("/");
  const settle = (warnings: string[], codes?: string[]): void => {
    const isRelevant = method !== "GET" || route.value === page;
    if (isRelevant && session.value && !options.isQuiet) reportWarnings(source, warnings, codes);
    // The error stops an action of several requests, whose next request would go to the new namespace.
    if (options.namespace === undefined && route.value.namespace !== page.namespace)
      throw new Error("The namespace changed during the request.");
  };
  const response = await raw(method, path, options).catch((error: unknown) => {
    settle(warningsOf(error instanceof ApiError && error.body));
    throw error;
  });
  const answer = await jsonOf<T>(response);
  const { auth, lease_id } = (answer ?? {}) as Partial<Answer>;
  if (path.startsWith("auth/token/create") && auth?.orphan === false) addDependent(token, `Tokens from ${source}`);
  // A renewal also returns a lease ID.
  if (lease_id && !path.startsWith("sys/")) addDependent(token, `Credentials from ${source}`);
  const warnings = warningsOf(answer, response.headers);
  if (method !== "GET" && !options.isQuiet && !options.continues) dismissWarnings((it) => it.path === source);
  const sent = response.headers.get("X-Strongroom-Warning-Codes")?.split(",");
  const codes = warningsOf(answer).map((text, position) => codeOf(sent?.[position], text));
  settle(warnings, codes);
  return warnings.length > 0 ? { ...answer, warnings } : answer;
}

/** Returns the `data` of an answer. */
async function read<T = JsonObject>(path: string, options?: RequestOptions): Promise<T> {
  return (await call<Answer<T>>("GET", path, options)).data;
}

/** Returns the keys and their details. An empty folder, for which the server answers 404, has no keys. */
async function list<Info = JsonObject>(
  path: string,
  options: RequestOptions = {},
): Promise<{ keys: string[]; key_info?: Record<string, Info> }> {
  try {
    const data = await read<{ keys?: string[] }>(path, { ...options, query: { list: "true", ...options.query } });
    return { ...data, keys: data.keys ?? [] };
  } catch (error) {
    // A 404 with a message means that the mount or the endpoint does not exist.
    if (hasStatus(error, 404) && JSON.stringify(error.body) === '{"errors":[]}') return { keys: [] };
    throw error;
  }
}

function write<T = JsonObject>(path: string, body: unknown = {}, options?: RequestOptions): Promise<Answer<T>> {
  return call<Answer<T>>("POST", path, { ...options, body });
}

async function remove(path: string, options?: RequestOptions): Promise<void> {
  await call("DELETE", path, options);
}

/** Paths are plain text without `/v1/`; they are encoded here. `call` returns the whole JSON, `raw` the response. */
export const api = { raw, call, read, list, write, remove };
