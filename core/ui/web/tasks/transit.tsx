// The daily work with a transit mount: create and rotate a key, encrypt, decrypt, sign and verify.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { decodedText, valueOfDraft } from "../forms/draft";
import { type Place, pageLink } from "../forms/place";
import type { Uses } from "../forms/usable";
import { type Answer, api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useAction, useLoad, useResult } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, ConfirmDialog } from "../parts/dialog";
import { Form, SelectField, TextField } from "../parts/form";
import { Notice, toast } from "../parts/notice";
import { Card, Command, Facts } from "../parts/page";
import { Copyable, Masked } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { checkUnused } from "./flow";
import { ChoiceField, checkedName, NoChoice, useChoice, useValues } from "./parts";

const TYPES = [
  ["aes256-gcm96", "Encrypt (AES-256-GCM)"],
  ["ecdsa-p256", "Sign (ECDSA P-256)"],
  ["ed25519", "Sign (Ed25519)"],
  ["rsa-3072", "Encrypt and sign (RSA 3072)"],
] as const;

/** The operations, each with what a key must support, its button, and the parameter for the typed text. */
const OPERATIONS = {
  encrypt: ["supports_encryption", "Encrypt", "plaintext"],
  decrypt: ["supports_decryption", "Decrypt", "ciphertext"],
  sign: ["supports_signing", "Sign", "input"],
  verify: ["supports_signing", "Verify", "input"],
} as const;
type Operation = keyof typeof OPERATIONS;

const ALL = Object.keys(OPERATIONS) as Operation[];
const USES: Uses = Object.fromEntries(
  [...ALL.map((it) => `${it}/{name}`), "keys/{name}/rotate"].map((it) => [it, ["write"]]),
);

type Key = Record<(typeof OPERATIONS)[Operation][0] | "derived", boolean> & { type: string; latest_version: number };
type Output = { ciphertext?: string; plaintext?: string; signature?: string; valid?: boolean };

const base64 = (text: string) => valueOfDraft("data", {}, text);

export function TransitView({ place }: { place: Place }): VNode {
  const list = `${place.path}keys`;
  const choice = useChoice(place, "keys", USES);
  const path = `${list}/${choice.name}`;
  const isKnown = choice.names?.includes(choice.name);
  const loaded = useLoad(async () => (isKnown ? api.read<Key>(path) : undefined), [path, isKnown]);
  const can = useCan([`${list}/-`, `${path}/rotate`]);
  const [isCreating, setCreating] = useState(false);
  const create = can(`${list}/-`, "update") && (
    <Button kind={choice.name ? undefined : "primary"} icon="plus" onClick={() => setCreating(true)}>
      New key
    </Button>
  );
  const rotate = async (): Promise<void> => {
    await api.write(`${path}/rotate`);
    toast(`Rotated ${choice.name}`);
    loaded.reload();
  };
  const key = loaded.data;
  const created = (name: string): void => {
    choice.choose(name);
    choice.reload();
  };
  return (
    <>
      {!choice.isOffered ? (
        <NoChoice choice={choice} what="keys" actions={create}>
          A key encrypts or signs your data and never leaves the server.
        </NoChoice>
      ) : (
        <div class="flow">
          <Use mount={place.path} name={choice.name} facts={key} field={<ChoiceField label="Key" choice={choice} />} />
          {isKnown && (key || create || can(`${path}/rotate`, "update")) && (
            <Card title="Selected key" actions={create}>
              {key && (
                <Facts
                  facts={[
                    ["Type", key.type],
                    ["Version", key.latest_version],
                  ]}
                />
              )}
              <div class="row">
                {can(`${path}/rotate`, "update") && (
                  <ConfirmButton harmless verb="Rotate" title={`Rotate ${choice.name}?`} onConfirm={rotate}>
                    This creates a new key version for encrypting and signing. Older versions can still decrypt and
                    verify.
                  </ConfirmButton>
                )}
                {key && <Button href={pageLink(path)}>Details</Button>}
              </div>
            </Card>
          )}
        </div>
      )}
      {isCreating && <NewKey list={list} onCreated={created} onClose={() => setCreating(false)} />}
    </>
  );
}

function NewKey({ list, onCreated, onClose }: { list: string; onCreated(name: string): void; onClose(): void }): VNode {
  const {
    values: { name, type },
    bind,
  } = useValues({ name: "", type: TYPES[0][0] as string });
  const create = async (): Promise<void> => {
    await checkUnused("key", list, checkedName("name", name));
    await api.write(`${list}/${name}`, { type });
    toast(`Created the key ${name}`);
    onCreated(name);
  };
  return (
    <ConfirmDialog harmless title="New key" verb="Create" onConfirm={create} onClose={onClose}>
      <div class="stack">
        <TextField label="Name" required {...bind("name")} />
        <SelectField<string> label="Purpose" options={TYPES} {...bind("type")} />
      </div>
    </ConfirmDialog>
  );
}

/** `facts` is missing if the token may not read the key. Then only its policies limit the operations. */
function Use({ mount, name, facts, field }: { mount: string; name: string; facts?: Key; field: VNode }): VNode {
  const { values, bind } = useValues({
    operation: "encrypt" as Operation,
    text: "",
    ciphertext: "",
    signature: "",
    context: "",
  });
  const can = useCan(ALL.map((it) => `${mount}${it}/${name}`));
  const supported = ALL.filter((it) => facts?.[OPERATIONS[it][0]] ?? true);
  const allowed = supported.filter((it) => can(`${mount}${it}/${name}`, "update"));
  const offered = allowed.length > 0 ? allowed : supported;
  const hasContext = facts?.derived ?? true;
  const operation = offered.includes(values.operation) ? values.operation : (offered[0] ?? "encrypt");
  const [, verb, parameter] = OPERATIONS[operation];
  const path = `${mount}${operation}/${name || "KEY"}`;
  const body = {
    [parameter]: operation === "decrypt" ? values.ciphertext.trim() : base64(values.text),
    signature: operation === "verify" ? values.signature.trim() : undefined,
    context: hasContext && values.context ? base64(values.context) : undefined,
  };
  const [result, setResult] = useResult<Answer<Output>>([path, body]);
  const run = useAction(async () => {
    setResult(undefined);
    setResult(await api.write<Output>(path, body));
  }, [path, body]);
  const files = Object.keys(body)
    .filter((it) => body[it] !== undefined)
    .map((it) => `${it}=@${it}.${/^(ciphertext|signature)$/.test(it) ? "txt" : "base64"}`);
  return (
    <Card>
      <Form action={run} submit={verb}>
        <div class="field-pair">
          {field}
          <SelectField<Operation>
            label="Operation"
            {...bind("operation")}
            value={operation}
            options={offered.map((it) => [it, OPERATIONS[it][1]] as const)}
          />
        </div>
        {operation === "decrypt" ? (
          <TextField label="Ciphertext" required rows={4} {...bind("ciphertext")} />
        ) : (
          <TextField label="Text" required rows={4} {...bind("text")} />
        )}
        {operation === "verify" && <TextField label="Signature" required {...bind("signature")} />}
        {hasContext && (
          <TextField
            label="Context"
            required={facts?.derived}
            help="Required if the key uses key derivation."
            {...bind("context")}
          />
        )}
      </Form>
      <Warnings warnings={result?.warnings} />
      {result && <Shown {...result.data} />}
      <Command text={command("write", path, ...files)} />
    </Card>
  );
}

function Shown({ ciphertext, plaintext, signature, valid }: Output): VNode {
  const text = plaintext === undefined ? undefined : decodedText(plaintext);
  return (
    <section aria-label="Result" aria-live="polite">
      {valid !== undefined && (
        <Notice tone={valid ? "good" : "bad"}>
          {valid ? "The signature is valid." : "The signature does not match this text and key."}
        </Notice>
      )}
      <Facts
        facts={[
          !!ciphertext && ["Ciphertext", <Copyable key="ciphertext" value={ciphertext} what="ciphertext" />],
          !!signature && ["Signature", <Copyable key="signature" value={signature} what="signature" />],
          plaintext !== undefined && [
            text === undefined ? "Binary data (base64)" : "Text",
            <Masked key="text" value={text ?? plaintext} what="text" />,
          ],
        ]}
      />
    </section>
  );
}
