// The page to which an OpenID provider returns. It hands the answer to the tab that has begun the login.

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { uiUrl } from "../lib/http";
import { Button } from "../parts/button";
import { Panel } from "../parts/page";
import { CHANNEL, type ProviderAnswer } from "./oidc";

export function Callback(): VNode {
  useEffect(() => {
    const query = new URLSearchParams(location.search);
    // The code must not stay in the history.
    history.replaceState(null, "", location.pathname);
    const answer: ProviderAnswer = {
      source: "oidc-callback",
      state: query.get("state") ?? "",
      code: query.get("code") ?? undefined,
      error: query.get("error_description") ?? query.get("error") ?? undefined,
    };
    const channel = new BroadcastChannel(CHANNEL);
    channel.onmessage = ({ data }: MessageEvent<{ received?: string }>) => {
      if (data.received === answer.state) close();
    };
    channel.postMessage(answer);
    return () => channel.close();
  }, []);
  return (
    <Panel title="Return to the first tab" command="strongroom login -method=oidc">
      <p>The login continues in the tab where you started it. If you have closed or reloaded that tab, log in again.</p>
      <div class="row">
        <Button href={uiUrl.href}>Log in again</Button>
      </div>
    </Panel>
  );
}
