// One request to the server, and its errors. Pages use `api.ts`, which adds the token and the namespace.

import { codeOf } from "./codes";
import { isObject, type Json, parseJson } from "./json";
import { encodePath, encodeQuery, type Query } from "./router";
import { reportWarnings } from "./warnings";

/** The URL of `/ui/`, which can be below the path prefix of a proxy. */
export const uiUrl = new URL(".", import.meta.url);
/** The address of the server as this browser knows it, without a slash at its end. */
export const serverAddress: string = new URL("..", uiUrl).href.replace(/\/$/, "");

const TIMEOUT_MS = 60_000;

export interface RequestOptions {
  query?: Query;
  /** A value that is sent as JSON. */
  body?: unknown;
  token?: string;
  /** The empty string is the root namespace, which endpoints such as `sys/ha-status` need. */
  namespace?: string;
  headers?: Record<string, string>;
  /** Cancels the request. It replaces the timeout of a minute. */
  signal?: AbortSignal;
  /** Keeps the warnings of the response off the page, for example in a background check. */
  isQuiet?: boolean;
  /** Marks a further page of one action, which keeps the warnings of the earlier pages. */
  continues?: boolean;
}

export class ApiError extends Error {
  constructor(
    /** The HTTP status, or 0 if no answer arrived. Then a write may have happened. */
    readonly status: number,
    message: string,
    readonly body: Json = null,
    readonly code: string = "other",
    /** The faulty line of a text in the request, starting at 1. */
    readonly line?: number,
  ) {
    super(message);
  }
}

export function hasStatus(error: unknown, ...statuses: number[]): error is ApiError {
  return error instanceof ApiError && statuses.includes(error.status);
}

export function hasCode(error: unknown, ...codes: string[]): error is ApiError {
  return error instanceof ApiError && codes.includes(error.code);
}

/** Reports whether policies have refused a request. Status 403 also has other causes, which the user must see. */
export function isForbidden(error: unknown): boolean {
  return hasCode(error, "denied_by_policy", "unauthenticated");
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function noAnswer(): ApiError {
  return new ApiError(0, "The server is not responding. Check your connection and try again.");
}

/** Returns the UTF-8 bytes of a text as characters, which is what `fetch` expects in a header. */
function headerValue(text: string): string {
  return Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join("");
}

/** Sends a request to `/v1/PATH`. Throws an `ApiError` unless the status is a success. */
export async function send(method: string, path: string, options: RequestOptions = {}): Promise<Response> {
  // The browser would resolve such parts, and send the request to another endpoint.
  if (path.split("/").some((part) => part === "." || part === "..")) {
    throw new ApiError(400, 'A path cannot contain a "." or ".." segment. Choose another name.');
  }
  const headers: Record<string, string> = { "X-Vault-Request": "true" };
  if (options.token) headers["X-Vault-Token"] = headerValue(options.token);
  if (options.namespace) headers["X-Vault-Namespace"] = headerValue(options.namespace);
  const body = options.body === undefined ? undefined : JSON.stringify(options.body);
  if (body) headers["Content-Type"] = method === "PATCH" ? "application/merge-patch+json" : "application/json";
  const response = await fetch(`${serverAddress}/v1/${encodePath(path)}${encodeQuery(options.query ?? {})}`, {
    method,
    headers: { ...headers, ...options.headers },
    body,
    cache: "no-store",
    signal: options.signal ?? AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => Promise.reject(noAnswer()));
  if (!response.ok) throw await errorOf(response);
  return response;
}

/** Sends a request and returns its JSON. An empty answer gives `{}`. */
export async function sendJson<T>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
  const answer = await jsonOf<T>(await send(method, path, options));
  // The first page after a login shows its warnings, such as a capped TTL.
  if (
    !options.token &&
    isObject(answer) &&
    isObject(answer.auth) &&
    answer.auth.client_token &&
    Array.isArray(answer.warnings)
  )
    reportWarnings([options.namespace, path].filter(Boolean).join("/"), answer.warnings.map(String));
  return answer;
}

export async function jsonOf<T>(response: Response): Promise<T> {
  const text = await response.text().catch(() => Promise.reject(noAnswer()));
  try {
    return (text ? parseJson(text) : {}) as T;
  } catch {
    throw new ApiError(502, "The response is not JSON. Check that the proxy forwards /v1/ to the server.");
  }
}

/** Turns a list such as "2 errors occurred: * a * b" into "a; b". */
function withoutList(error: string): string {
  const items = error.replace(/^\d+ errors? occurred:\s*\* /, "");
  return (items === error ? error : items.replaceAll("\n\t* ", "; ")).trim();
}

async function errorOf(response: Response): Promise<ApiError> {
  const body = await jsonOf<Json>(response).catch(() => null);
  const errors = isObject(body) && Array.isArray(body.errors) ? body.errors.map(String) : [];
  const fallback =
    response.status === 404 ? "Nothing was found at this path." : `The server returned status ${response.status}.`;
  const text = errors.map(withoutList).join("\n");
  const code = codeOf(response.headers.get("X-Strongroom-Error-Code"), errors.join(""));
  const line = Number(response.headers.get("X-Strongroom-Error-Line")) || undefined;
  return new ApiError(response.status, text || fallback, body, code, line);
}
