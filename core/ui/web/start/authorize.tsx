// The page to which an application sends its user. After the login, it returns there with an authorization code.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, hasStatus, messageOf, sendJson, uiUrl } from "../lib/http";
import { isObject } from "../lib/json";
import { go, link } from "../lib/router";
import { type Session, session } from "../lib/session";
import { useStore } from "../lib/store";
import { Button } from "../parts/button";
import { Loading, Notice } from "../parts/notice";
import { Panel } from "../parts/page";
import { Login } from "./login";
import { logOut } from "./token";

/** The server sends `redirect_uri` only if the application has registered it. No other address is opened. */
type Decision = Partial<Record<"code" | "state" | "error" | "error_description" | "redirect_uri", string>>;

interface Target {
  namespace: string;
  provider: string;
}

/** Returns the provider that the address of this page names, if it is the page of one. */
export function authorizeTarget(): Target | undefined {
  const pattern = /^vault\/(?:(.+)\/)?identity\/oidc\/provider\/([^/]+)\/authorize\/?$/;
  const [, namespace = "", provider] = pattern.exec(location.pathname.slice(uiUrl.pathname.length)) ?? [];
  const decode = (text: string): string => new URLSearchParams(`x=${text.replaceAll("+", "%2B")}`).get("x") ?? "";
  return provider ? { namespace: decode(namespace), provider: decode(provider) } : undefined;
}

/** Asks the server for an authorization code. An error becomes a decision too. */
async function decide({ namespace, provider }: Target, { token }: Session, isNewLogin: boolean): Promise<Decision> {
  const query = Object.fromEntries(new URLSearchParams(location.search));
  // No token meets `max_age=0`. The form has just asked for a login, but also accepts an old token.
  if (isNewLogin && query.max_age === "0") query.max_age = "30";
  try {
    return await sendJson("GET", `identity/oidc/provider/${provider}/authorize`, { query, token, namespace });
  } catch (error) {
    if (error instanceof ApiError && isObject(error.body) && error.body.error) return error.body as Decision;
    if (hasStatus(error, 403)) return { error: "permission_denied", error_description: messageOf(error) };
    return { error_description: messageOf(error) };
  }
}

/** Sends the browser back to the application, with the decision in the query string. */
function leave({ redirect_uri = "", ...answer }: Decision): void {
  const url = new URL(redirect_uri);
  for (const [name, value] of Object.entries(answer)) if (value) url.searchParams.set(name, value);
  location.replace(url);
}

export function Authorize({ target }: { target: Target }): VNode {
  const user = useStore(session);
  const [decision, setDecision] = useState<Decision>();
  const [isReady, setReady] = useState(false);
  // The token of a login before this page was opened.
  const [earlier] = useState(user?.token);
  useEffect(() => {
    go(link("", { ns: target.namespace }), { replace: true });
    // The login form also serves for `consent` and `select_account`. A link must not revoke a token with its leases.
    if ((new URLSearchParams(location.search).get("prompt") || "none") !== "none") session.set(undefined);
    setReady(true);
  }, []);
  useEffect(() => {
    if (!isReady || !user) return;
    void decide(target, user, user.token !== earlier).then(async (answer) => {
      const isStale = ["max_age_violation", "permission_denied"].includes(answer.error ?? "");
      if (isStale && user.token === earlier) return session.set(undefined);
      setDecision(answer);
      // The page forgets a token that is not kept, so nobody could revoke it later.
      if (!user.isKept) await logOut();
      if (answer.redirect_uri && answer.error !== "access_denied") leave(answer);
    });
  }, [isReady, user?.token]);
  if (!decision) return isReady && !user ? <Login /> : <Loading />;
  if (decision.redirect_uri && decision.error !== "access_denied") return <Loading />;
  const again = (): void => {
    setDecision(undefined);
    void logOut();
  };
  return (
    <Panel title="You cannot log in to this application">
      <Notice tone="bad">
        <span class="message">{decision.error_description}</span>
      </Notice>
      <div class="row">
        <Button onClick={again}>Log in as another user</Button>
        {decision.redirect_uri && <Button onClick={() => leave(decision)}>Return to the application</Button>}
      </div>
    </Panel>
  );
}
