// The navigation and the current page, for a user who has logged in.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useErrorBoundary, useLayoutEffect, useRef } from "preact/hooks";
import { messageOf } from "../lib/http";
import { link, route, useRoute } from "../lib/router";
import type { Session } from "../lib/session";
import { nodeStatus } from "../lib/status";
import { useStore } from "../lib/store";
import { Button } from "../parts/button";
import { Empty, Notice } from "../parts/notice";
import { Page } from "../parts/page";
import { Namespaces } from "../start";
import { Navigation } from "./navigation";
import { SECTIONS } from "./sections";
import "./frame.css";

export function Frame({ user }: { user: Session }): VNode {
  const shown = useRoute();
  const { section, path, namespace } = shown;
  const { isReachable } = useStore(nodeStatus);
  const current = section || "secrets";
  const Content = current === "namespaces" ? Namespaces : (SECTIONS.find(({ id }) => id === current)?.page ?? NotFound);
  const isOutside = user.namespace !== "" && !`${namespace}/`.startsWith(`${user.namespace}/`);
  const main = useRef<HTMLElement>(null);
  // A new page starts at its top.
  useEffect(() => void scrollTo(0, 0), [current, path]);
  // The focus follows to the new page, unless it is on something that the page has kept, such as a tab.
  // It moves before the page is painted, so that it cannot undo what the user does next.
  useLayoutEffect(() => {
    if (!main.current?.contains(document.activeElement)) main.current?.focus({ preventScroll: true });
  }, [shown]);
  return (
    <div class="frame">
      <span class="skip">
        <Button onClick={() => main.current?.focus()}>Skip to content</Button>
      </span>
      <Navigation user={user} current={current} />
      <main ref={main} tabIndex={-1}>
        {!isReachable && (
          <Notice tone="warning" title="This node is not responding">
            This page may be stale. Your input is kept, and the page updates when the node is back.
          </Notice>
        )}
        {isOutside && (
          <Notice title="This page is outside your namespace">
            You logged in to {user.namespace}, so your token may not work here.{" "}
            <a href={link(current, { ns: user.namespace })}>Return to {user.namespace}</a>
          </Notice>
        )}
        <Boundary key={`${namespace} ${current}`}>
          <Content />
        </Boundary>
      </main>
    </div>
  );
}

/** Shows a fault of a page, so that the navigation keeps working. */
function Boundary({ children }: { children: ComponentChildren }): VNode {
  const [error, reset] = useErrorBoundary((fault) => console.error(fault));
  useEffect(() => (error ? route.watch(reset) : undefined), [error, reset]);
  if (!error) return <>{children}</>;
  return (
    <Page title="Something went wrong">
      <Notice tone="bad">{messageOf(error)}. Please report this bug, and use the CLI in the meantime.</Notice>
    </Page>
  );
}

function NotFound(): VNode {
  return (
    <Page title="Not found">
      <Empty
        icon="search"
        title="This page does not exist"
        actions={<Button href={link("secrets")}>Open secrets</Button>}
      >
        Check the URL.
      </Empty>
    </Page>
  );
}
