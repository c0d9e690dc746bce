// The warnings of the server. `api.ts` collects them and every page shows them, so no caller can lose one.

import { route } from "./router";
import { session } from "./session";
import { Store } from "./store";

export interface Warning {
  /** The API path of the request, with its namespace. */
  path: string;
  text: string;
  /** Only the warnings in the body of a successful answer have a code. */
  code?: string;
}

export const serverWarnings = new Store<Warning[]>([]);

export function dismissWarnings(matches: (warning: Warning) => boolean = () => true): void {
  if (serverWarnings.value.some(matches)) serverWarnings.set(serverWarnings.value.filter((it) => !matches(it)));
}

export function reportWarnings(path: string, texts: string[], codes: string[] = []): void {
  const added = [...new Set(texts)].filter((text) => !serverWarnings.value.some((it) => it.text === text));
  const warnings = added.map((text) => ({ path, text, code: codes[texts.indexOf(text)] }));
  if (added.length > 0) serverWarnings.set([...serverWarnings.value, ...warnings]);
}

// `go` does not send this event, so the page that opens after a save still shows the warnings of the save.
addEventListener("hashchange", ({ newURL }) => newURL === location.href && dismissWarnings());
session.watch(() => (!session.value || session.value.isExpired) && dismissWarnings());

let { namespace } = route.value;
route.watch(() => {
  if (route.value.namespace !== namespace) dismissWarnings(({ path }) => !path.startsWith(`${route.value.namespace}/`));
  namespace = route.value.namespace;
});
