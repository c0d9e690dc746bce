// The element that holds the pages of a session. When the session ends, a page with unsaved input leaves the
// document and waits in memory. It returns if the same user logs in again.

import { session } from "./session";
import { Store } from "./store";

export const pageRoot: HTMLElement = document.body.appendChild(document.createElement("div"));
export const pageIsHidden = new Store(false);

session.watch(() => {
  const mustHide = session.value?.isExpired === true;

  if (mustHide) pageRoot.remove();
  else if (!pageRoot.isConnected) document.body.prepend(pageRoot);
  pageIsHidden.set(mustHide);
});
