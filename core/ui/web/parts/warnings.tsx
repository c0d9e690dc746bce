// Shows the warnings of the server: beside the result that they belong to, or else at the top of the page.

import type { VNode } from "preact";
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { useStore } from "../lib/store";
import { dismissWarnings, serverWarnings } from "../lib/warnings";
import { Button } from "./button";
import { Notice } from "./notice";
import { Name } from "./text";

/** The warnings of one result. They move here from the top of the page, and disappear with the result. */
export function Warnings({ warnings }: { warnings?: string[] | null }): VNode {
  useLayoutEffect(() => dismissWarnings(({ text }) => !!warnings?.includes(text)), [warnings]);
  const notice = (text: string): VNode => (
    <Notice key={text} tone="warning">
      <span class="message">{text}</span>
    </Notice>
  );
  return <>{warnings?.map(notice)}</>;
}

export function PageWarnings(): VNode | null {
  const warnings = useStore(serverWarnings);
  const element = useRef<HTMLElement>(null);
  useEffect(() => void element.current?.scrollIntoView({ block: "nearest" }), [warnings]);
  if (warnings.length === 0) return null;
  return (
    <section ref={element} aria-label="Server warnings" aria-live="polite">
      <Notice tone="warning" actions={<Button onClick={() => dismissWarnings()}>Dismiss</Button>}>
        {warnings.map(({ path, text }) => (
          <p key={text}>
            <strong>
              Warning from <Name>{path}</Name>
            </strong>
            <span class="message">{text}</span>
          </p>
        ))}
      </Notice>
    </section>
  );
}
