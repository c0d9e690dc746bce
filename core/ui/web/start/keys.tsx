// Shows the keys of an initialization until the user has saved them. They stay in memory only.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { download } from "../lib/download";
import { useAction } from "../lib/load";
import { useUnsaved } from "../lib/router";
import { refreshStatus } from "../lib/status";
import { Store } from "../lib/store";
import { Button } from "../parts/button";
import { CheckField, Form } from "../parts/form";
import { Notice } from "../parts/notice";
import { Facts, Panel } from "../parts/page";
import { Masked } from "../parts/text";

export interface NewKeys {
  kind: "Unseal" | "Recovery";
  keys: string[];
  threshold: number;
  rootToken: string;
  /** The names of the files with the PGP keys, in the order of `keys`. It is empty without PGP. */
  holders: string[];
  isTokenEncrypted: boolean;
}

/** Keeps the first steps on the screen, although the node may already be unsealed. */
export const setupIsHeld = new Store(false);
export const newKeys = new Store<NewKeys | undefined>(undefined);

/** Returns the keys with the labels of `operator init`, which the unseal command also reads. */
function fileOf({ kind, keys, holders, rootToken }: NewKeys): string {
  const lines = keys.map(
    (key, index) => `${kind} Key ${index + 1}${holders[index] ? ` (${holders[index]})` : ""}: ${key}`,
  );
  return `${lines.join("\n")}\n\nInitial Root Token: ${rootToken}\n`;
}

function purposeOf({ kind, keys, threshold }: NewKeys): string {
  const needed =
    keys.length === 1 ? "this key" : `${threshold === keys.length ? "all" : threshold} of these ${keys.length} keys`;
  return kind === "Unseal"
    ? `You need ${needed} after each restart. If they are lost, nobody can decrypt the data.`
    : `The node unseals itself. You need ${needed} to create a new root token or to change the seal.`;
}

export function SaveKeys({ created }: { created: NewKeys }): VNode {
  const [isSaved, setSaved] = useState(false);
  useUnsaved(true);
  const leave = useAction(async () => {
    await refreshStatus();
    setupIsHeld.set(false);
    newKeys.set(undefined);
  });
  const { kind, keys, holders, rootToken, isTokenEncrypted } = created;
  const rows = keys.map((key, index): [string, VNode] => [
    holders[index] ? `Key ${index + 1}, ${holders[index]}` : `${kind} key ${index + 1}`,
    <Masked key={key} value={key} what={`key ${index + 1}`} />,
  ]);
  const isEncrypted = holders.length > 0 || isTokenEncrypted;
  return (
    <Panel
      title="Save the keys"
      intro={purposeOf(created)}
      command={isEncrypted ? "base64 -d | gpg -d" : "strongroom operator init"}
    >
      <Notice tone="warning" title="These keys are shown only once">
        {keys.length > 1 ? "Give each key to a different person." : "Store the key away from this server."}
        {isEncrypted && " Use the command below to decrypt the PGP-encrypted values."}
      </Notice>
      <Facts facts={[...rows, ["Root token", <Masked key="token" value={rootToken} what="root token" />]]} />
      <div class="row">
        <Button icon="download" onClick={() => download("strongroom-keys.txt", fileOf(created))}>
          Download all
        </Button>
      </div>
      <Form action={leave} submit="Continue" disabled={!isSaved}>
        <CheckField label="I have saved the keys and the root token" value={isSaved} onChange={setSaved} />
      </Form>
    </Panel>
  );
}
