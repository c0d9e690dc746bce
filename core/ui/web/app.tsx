// Decides what the user sees: the first steps, the login, or a page.

import { createPortal, type VNode } from "preact";
import { useRef } from "preact/hooks";
import { Frame } from "./frame/frame";
import { browserKeepsDigits } from "./lib/json";
import { pageRoot } from "./lib/page-root";
import { useRoute } from "./lib/router";
import { session } from "./lib/session";
import { nodeStatus } from "./lib/status";
import { useStore } from "./lib/store";
import { Dialog } from "./parts/dialog";
import { Loading } from "./parts/notice";
import { Panel } from "./parts/page";
import { UnwrapPage } from "./secrets";
import { Authorize, authorizeTarget, Callback, Login, Setup, setupIsHeld } from "./start";

export function App(): VNode {
  const { section } = useRoute();
  const { seal, isReachable } = useStore(nodeStatus);
  const user = useStore(session);
  const isHeld = useStore(setupIsHeld);
  const hadPage = useRef(false);
  const needsSetup = !seal?.initialized || seal.sealed || isHeld;
  // If the node is sealed while a page is open, that page stays below the unseal dialog. So no typed text is lost.
  hadPage.current = user !== undefined && (hadPage.current || !needsSetup);

  if (!browserKeepsDigits)
    return (
      <main>
        <OldBrowser />
      </main>
    );
  if (/\/oidc\/callback\/?$/.test(location.pathname))
    return (
      <main>
        <Callback />
      </main>
    );
  if (!seal) return <main>{isReachable ? <Loading /> : <NoAnswer />}</main>;
  if (section === "unwrap")
    return (
      <main>
        <UnwrapPage />
      </main>
    );
  const target = authorizeTarget();
  if (target) return <main>{needsSetup ? <Setup /> : <Authorize target={target} />}</main>;
  if (!user || !hadPage.current) return <main>{needsSetup ? <Setup /> : <Login />}</main>;

  // The key discards the page, with its input, when another user logs in.
  const page = <Frame key={user.entityId} user={user} />;
  return (
    <>
      {(!user.isExpired || user.keepsPage) && createPortal(page, pageRoot)}
      {needsSetup && (
        <Dialog title="Unseal">
          <Setup />
        </Dialog>
      )}
      {!needsSetup && user.isExpired && (
        <Dialog title="Log in again">
          <Login />
        </Dialog>
      )}
    </>
  );
}

function OldBrowser(): VNode {
  return (
    <Panel title="This browser is too old">
      <p>It would round long numbers in your secrets. Update it, or use the CLI.</p>
    </Panel>
  );
}

function NoAnswer(): VNode {
  return (
    <Panel title="The server is not responding" command="strongroom status">
      <p>Check that it is running and that any proxy forwards /ui/ and /v1/. This page retries automatically.</p>
    </Panel>
  );
}
