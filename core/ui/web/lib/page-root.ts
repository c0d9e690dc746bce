// The element that holds the pages of a session. When the session ends, a page with unsaved input leaves the
// document and waits in memory. It returns when the next token has loaded all its data again.

import { useLayoutEffect } from "preact/hooks";
import { session } from "./session";
import { Store } from "./store";

export const pageRoot: HTMLElement = document.body.appendChild(document.createElement("div"));
export const pageIsHidden = new Store(false);
const outdatedLoads = new Store(0);

function update(): void {
  const mustHide = session.value?.isExpired === true || (pageIsHidden.value && outdatedLoads.value > 0);

  if (mustHide) pageRoot.remove();
  else if (!pageRoot.isConnected) document.body.prepend(pageRoot);
  pageIsHidden.set(mustHide);
}

session.watch(update);
outdatedLoads.watch(update);

/** Keeps the page hidden while a component holds data of an ended session. */
export function useOutdated(isOutdated: boolean): void {
  useLayoutEffect(() => {
    if (!isOutdated) return;

    outdatedLoads.set(outdatedLoads.value + 1);
    return () => outdatedLoads.set(outdatedLoads.value - 1);
  }, [isOutdated]);
}
