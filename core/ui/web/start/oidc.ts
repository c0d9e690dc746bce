// The login at an OpenID provider. It runs in a second window, so that this page and its typed text stay.

import { sendJson, uiUrl } from "../lib/http";
import { encodePath, encodeQuery } from "../lib/router";

/** What the callback page reports. The server's page for `form_post` sends the same message. */
export interface ProviderAnswer {
  source: "oidc-callback";
  state: string;
  code?: string;
  error?: string;
}

/** A provider's security headers can cut the link between the windows, but not this channel. */
export const CHANNEL = "strongroom.oidc";

export interface BrowserLogin {
  mount: string;
  role: string;
  namespace: string;
  signal: AbortSignal;
}

/** Returns a state without the namespace that the server appends. */
const bare = (state: string): string => state.replace(/,ns=.*/s, "");

/** Returns the address of the provider, or the reason why the server has returned none. */
async function askForUrl(
  { mount, role, namespace, signal }: BrowserLogin,
  nonce: string,
  callback: URL,
): Promise<URL | Error> {
  const { data, warnings } = await sendJson<{ data: { auth_url: string }; warnings?: string[] }>(
    "POST",
    `auth/${mount}/oidc/auth_url`,
    { body: { role, redirect_uri: callback.href, client_nonce: nonce }, namespace, signal },
  );
  if (/^https?:\/\//.test(data.auth_url)) return new URL(data.auth_url);
  const reason = warnings?.join(" ") ?? "The server did not return the provider's URL.";
  return new Error(data.auth_url ? reason : `${reason}\n${callback.origin}${callback.pathname}`);
}

/** Returns the provider's login URL. In a namespace, it may try a second form of the callback URL. */
async function providerUrl(login: BrowserLogin, nonce: string): Promise<URL> {
  const { mount, namespace } = login;
  const path = `auth/${encodePath(mount)}/oidc/callback`;
  let url = await askForUrl(login, nonce, new URL(`vault/${path}${encodeQuery({ namespace })}`, uiUrl));
  const postsForm = (it: URL | Error) => it instanceof URL && it.searchParams.get("response_mode") === "form_post";
  // A posted form goes to the API without a header, so only the path of the callback can name the namespace.
  if (namespace && (url instanceof Error || postsForm(url))) {
    const other = await askForUrl(login, nonce, new URL(`vault/${encodePath(namespace)}/${path}`, uiUrl));
    if (other instanceof URL || postsForm(url)) url = other;
  }
  if (url instanceof Error) throw url;
  return url;
}

/** Waits until the callback page reports the provider's answer for this `state`. */
function answerFor(state: string, signal: AbortSignal): Promise<ProviderAnswer> {
  const channel = new BroadcastChannel(CHANNEL);
  const done = new AbortController();
  return new Promise<ProviderAnswer>((resolve, reject) => {
    const receive = ({ origin, data }: MessageEvent<Partial<ProviderAnswer> | null>): void => {
      if (origin !== location.origin || data?.source !== "oidc-callback" || bare(String(data.state)) !== state) return;
      channel.postMessage({ received: data.state });
      resolve(data as ProviderAnswer);
    };
    channel.addEventListener("message", receive);
    addEventListener("message", receive, { signal: done.signal });
    signal.addEventListener("abort", () => reject(signal.reason), { signal: done.signal });
  }).finally(() => {
    done.abort();
    channel.close();
  });
}

/** Returns the server's answer to the login. Call it directly from a click, or the browser blocks the window. */
export async function logInWithBrowser<T>(login: BrowserLogin): Promise<T> {
  const popup = open("", "_blank", "popup,width=520,height=680");
  if (!popup) throw new Error("The browser has blocked the login window. Allow pop-ups for this site, and try again.");
  try {
    // Only this tab knows the nonce, so a stolen callback URL is useless.
    const nonce = crypto.getRandomValues(new Uint32Array(6)).join("-");
    const url = await providerUrl(login, nonce);
    const state = bare(url.searchParams.get("state") ?? "");
    popup.location.href = url.href;
    const { code, error } = await answerFor(state, login.signal);
    if (error) throw new Error(`The provider rejected the login: ${error}`);
    const query = { state, code, client_nonce: nonce };
    return await sendJson<T>("GET", `auth/${login.mount}/oidc/callback`, { query, namespace: login.namespace });
  } finally {
    popup.close();
  }
}
