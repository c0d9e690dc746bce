// The dialog that shares values by a link that works once.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { visible } from "../lib/characters";
import { command } from "../lib/command";
import { uiUrl } from "../lib/http";
import type { JsonObject } from "../lib/json";
import { useAction, useResult } from "../lib/load";
import { link } from "../lib/router";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { CheckField, Form, SelectField } from "../parts/form";
import { Command } from "../parts/page";
import { Copyable, Time } from "../parts/text";
import "./share.css";

const LIFETIMES = [
  ["10m", "10 minutes"],
  ["1h", "1 hour"],
  ["24h", "1 day"],
  ["168h", "7 days"],
] as const;
/** A secret with more keys is shared as a whole. */
const CHOICES_MAX = 30;

interface Shared {
  url: string;
  /** The expiry in seconds since 1970. The server may have shortened the lifetime. */
  expires: number;
}

async function wrap(data: JsonObject, lifetime: string): Promise<Shared> {
  const { wrap_info } = await api.write("sys/wrapping/wrap", data, { headers: { "X-Vault-Wrap-TTL": lifetime } });
  if (!wrap_info) throw new Error("The server returned no wrapping token. Check that the proxy passes all headers.");
  // Browsers send the fragment to no server.
  const url = uiUrl.href + link(`unwrap/${wrap_info.token}`);
  return { url, expires: Date.parse(wrap_info.creation_time) / 1000 + wrap_info.ttl };
}

export function ShareDialog({ data, onClose }: { data: JsonObject; onClose(): void }): VNode {
  const [lifetime, setLifetime] = useState<string>("1h");
  const [omitted, setOmitted] = useState<string[]>([]);
  const [shared, setShared] = useResult<Shared>([]);
  const keys = Object.keys(data);
  const chosen = Object.entries(data).filter(([key]) => !omitted.includes(key));
  const action = useAction(async () => setShared(await wrap(Object.fromEntries(chosen), lifetime)));
  const choose = (key: string) => (isChosen: boolean) =>
    setOmitted(isChosen ? omitted.filter((other) => other !== key) : [...omitted, key]);
  const cancel = <Button onClick={onClose}>Cancel</Button>;
  return (
    <Dialog key={shared?.url} title={shared ? "The link is ready" : "Share with a one-time link"} onClose={onClose}>
      {shared ? (
        <SharedLink {...shared} onClose={onClose} />
      ) : (
        <Form action={action} submit="Create link" disabled={chosen.length === 0} actions={cancel}>
          <p class="muted">Anyone with the link can view a copy of the values once, without logging in.</p>
          {keys.length > 1 && keys.length <= CHOICES_MAX && (
            <fieldset class="share-keys">
              <legend>Values to share</legend>
              {keys.map((key) => (
                <CheckField
                  key={key}
                  label={visible(key) || '""'}
                  value={!omitted.includes(key)}
                  onChange={choose(key)}
                />
              ))}
            </fieldset>
          )}
          <SelectField label="Expires after" value={lifetime} onChange={setLifetime} options={LIFETIMES} />
          <Command text={command("write", `-wrap-ttl=${lifetime}`, "sys/wrapping/wrap", "@values.json")} />
        </Form>
      )}
    </Dialog>
  );
}

function SharedLink({ url, expires, onClose }: Shared & { onClose(): void }): VNode {
  return (
    <>
      <div class="share-link">
        <Copyable value={url} what="link" />
      </div>
      <p class="muted">
        Copy it now, because it is not shown again. It works once, and expires <Time at={expires} />.
      </p>
      <div class="row">
        <Button onClick={onClose}>Done</Button>
      </div>
    </>
  );
}
