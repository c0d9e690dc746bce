// The form that initializes a new server.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { rootCommand } from "../lib/command";
import { count } from "../lib/format";
import { hasStatus, sendJson } from "../lib/http";
import { useAction } from "../lib/load";
import { useUnsaved } from "../lib/router";
import type { SealStatus } from "../lib/status";
import { Field, Form, TextField } from "../parts/form";
import { Panel } from "../parts/page";
import { useFocus } from "./focus";
import { newKeys, setupIsHeld } from "./keys";
import { readPgpKey } from "./pgp";

interface Plan {
  shares: string;
  threshold: string;
  keyFiles: File[];
  tokenFiles: File[];
}

interface InitAnswer {
  keys_base64: string[];
  recovery_keys_base64?: string[];
  root_token: string;
}

const NO_ANSWER =
  "The server did not respond. Try again. If the server is initialized by then, its keys are lost: " +
  "stop it, delete its new storage, and start again.";

async function requestOf(plan: Plan, isAuto: boolean): Promise<object> {
  const [shares, threshold] = [Number(plan.shares), Number(plan.threshold)];
  if (!(shares >= 1 && threshold >= 1 && threshold <= shares)) {
    throw new Error("The key threshold must be between 1 and the number of keys.");
  }
  if (plan.keyFiles.length > 0 && plan.keyFiles.length !== shares) {
    throw new Error(`Choose ${count(shares, "PGP file")}, one for each key. You have chosen ${plan.keyFiles.length}.`);
  }
  const pgpKeys = await Promise.all(plan.keyFiles.map(readPgpKey));
  const [root_token_pgp_key] = await Promise.all(plan.tokenFiles.map(readPgpKey));
  return isAuto
    ? { recovery_shares: shares, recovery_threshold: threshold, recovery_pgp_keys: pgpKeys, root_token_pgp_key }
    : { secret_shares: shares, secret_threshold: threshold, pgp_keys: pgpKeys, root_token_pgp_key };
}

async function initialize(plan: Plan, isAuto: boolean): Promise<void> {
  const body = await requestOf(plan, isAuto);
  setupIsHeld.set(true);
  // The request has no timeout, because its answer has the only copy of the keys.
  const { signal } = new AbortController();
  const answer = await sendJson<InitAnswer>("POST", "sys/init", { body, signal }).catch((error: unknown) => {
    if (hasStatus(error, 0, 504)) throw new Error(NO_ANSWER);
    setupIsHeld.set(false);
    throw error;
  });
  newKeys.set({
    kind: isAuto ? "Recovery" : "Unseal",
    keys: answer.recovery_keys_base64 ?? answer.keys_base64,
    threshold: Number(plan.threshold),
    rootToken: answer.root_token,
    holders: plan.keyFiles.map(({ name }) => name),
    isTokenEncrypted: plan.tokenFiles.length > 0,
  });
}

function commandOf({ shares, threshold, keyFiles, tokenFiles }: Plan, isAuto: boolean): string {
  const prefix = isAuto ? "-recovery" : "-key";
  const files = (flag: string, chosen: File[]): string | false =>
    chosen.length > 0 && `${flag}=${chosen.map(({ name }) => name).join(",")}`;
  return rootCommand(
    "operator init",
    `${prefix}-shares=${shares}`,
    `${prefix}-threshold=${threshold}`,
    files(isAuto ? "-recovery-pgp-keys" : "-pgp-keys", keyFiles),
    files("-root-token-pgp-key", tokenFiles),
  );
}

export function Initialize({ seal, children }: { seal: SealStatus; children: ComponentChildren }): VNode {
  const [plan, setPlan] = useState<Plan>({ shares: "5", threshold: "3", keyFiles: [], tokenFiles: [] });
  const change = (changed: Partial<Plan>): void => setPlan((last) => ({ ...last, ...changed }));
  const isAuto = seal.recovery_seal;
  const action = useAction(() => initialize(plan, isAuto));
  useUnsaved(action.isBusy);
  const intro = isAuto
    ? `The ${seal.type} seal unseals this server automatically. Recovery keys authorize operations such as generating a root token.`
    : "The unseal key is split into shares. The threshold is the number of shares required to unseal the server.";
  return (
    <Panel title="Set up this server" intro={intro} command={commandOf(plan, isAuto)}>
      {children}
      <Form action={action} submit="Initialize">
        <div class="start-pair" ref={useFocus()}>
          <TextField
            label={isAuto ? "Recovery keys" : "Unseal keys"}
            type="number"
            required
            value={plan.shares}
            onChange={(shares) => change({ shares })}
          />
          <TextField
            label="Key threshold"
            type="number"
            required
            value={plan.threshold}
            onChange={(threshold) => change({ threshold })}
          />
        </div>
        <details>
          <summary>Encrypt with PGP</summary>
          <div class="stack">
            <FileField label="Key holders' public keys" multiple onChange={(keyFiles) => change({ keyFiles })} />
            <FileField label="Public key for the root token" onChange={(tokenFiles) => change({ tokenFiles })} />
          </div>
        </details>
      </Form>
    </Panel>
  );
}

function FileField(props: { label: string; multiple?: boolean; onChange(files: File[]): void }): VNode {
  const change = (event: Event): void => props.onChange([...((event.currentTarget as HTMLInputElement).files ?? [])]);
  return (
    <Field label={props.label} help={props.multiple && "One file for each key."}>
      {(control) => <input {...control} type="file" multiple={props.multiple} onChange={change} />}
    </Field>
  );
}
