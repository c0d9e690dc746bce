// The page of a one-time link. It needs no login, and uses up the link only after a click.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Answer } from "../lib/api";
import { command } from "../lib/command";
import { hasStatus, sendJson } from "../lib/http";
import type { JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { go, link, route } from "../lib/router";
import { Store, useStore } from "../lib/store";
import { Form } from "../parts/form";
import { ErrorNotice, Loading } from "../parts/notice";
import { Card, Panel } from "../parts/page";
import { Time } from "../parts/text";
import { SecretValues } from "../secret/values";

interface Wrapping {
  token: string;
  namespace: string;
}

const received = new Store<Wrapping | undefined>(undefined);

/** Moves the wrapping token from the address into memory, before the first request or rendering. */
function takeToken(): void {
  const { section, path, namespace } = route.value;
  if (section !== "unwrap" || path === "") return;
  received.set({ token: path, namespace });
  go(link("unwrap"), { replace: true });
}

takeToken();
route.watch(takeToken);

export function UnwrapPage(): VNode {
  const wrapping = useStore(received);
  if (wrapping) return <SharedSecret key={wrapping.token} {...wrapping} />;
  return (
    <Panel title="Open the link again" command={command("unwrap", "TOKEN")}>
      <p>Reloading this page clears the link. If you have not opened the secret yet, the link still works.</p>
    </Panel>
  );
}

/** Returns the expiry in seconds since 1970, without using up the token. */
async function lookUp({ token, namespace }: Wrapping): Promise<number> {
  type Details = Answer<{ creation_time: string; creation_ttl: number }>;
  const { data } = await sendJson<Details>("POST", "sys/wrapping/lookup", { namespace, body: { token } });
  return Date.parse(data.creation_time) / 1000 + data.creation_ttl;
}

function SharedSecret(wrapping: Wrapping): VNode {
  const [values, setValues] = useState<JsonObject>();
  const expiry = useLoad(() => lookUp(wrapping), []);
  const action = useAction(async () => {
    const answer = await sendJson<Answer<JsonObject | null>>("POST", "sys/wrapping/unwrap", wrapping);
    setValues(answer.data ?? answer.auth ?? {});
  });
  if (values) return <Values values={values} />;
  const refusal = [expiry.error, action.error].find((error) => hasStatus(error, 400, 403));
  if (refusal) {
    return (
      <Panel title="This link no longer works">
        <ErrorNotice error={refusal.message} />
        <p>A link fails if it was opened before, has expired, or is incomplete. Ask the sender for a new link.</p>
        <p class="muted">If you have not opened it, tell the sender: somebody else may have seen the secret.</p>
      </Panel>
    );
  }
  return (
    <Panel title="A secret for you" command={command("unwrap", "TOKEN")}>
      <ErrorNotice error={expiry.error} retry={expiry.reload} />
      {expiry.data === undefined && expiry.error === undefined && <Loading />}
      {expiry.data !== undefined && (
        <Form action={action} submit="Open the secret">
          <p>
            You can open it only once. The link expires <Time at={expiry.data} />.
          </p>
        </Form>
      )}
    </Panel>
  );
}

function Values({ values }: { values: JsonObject }): VNode {
  return (
    <Panel
      title="A secret for you"
      intro="This link cannot be used again. Copy what you need before you leave this page."
    >
      <Card flush>
        <SecretValues data={values} />
      </Card>
    </Panel>
  );
}
