// Unseals the node with keys that several people may enter from different places.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { rootCommand } from "../lib/command";
import { count } from "../lib/format";
import { sendJson } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { refreshStatus, type SealStatus } from "../lib/status";
import { ConfirmButton } from "../parts/dialog";
import { Form, SelectField, TextField } from "../parts/form";
import { Notice } from "../parts/notice";
import { Panel } from "../parts/page";
import { Name, Time } from "../parts/text";
import { useFocus } from "./focus";
import { keysIn } from "./pasted";

interface Backend {
  name: string;
  healthy: boolean;
  unhealthy_since?: string;
}

/** Sends keys until the node has enough, and returns its last answer. An empty `name` is the main seal. */
async function sendKeys(keys: string[], name: string, migrate: boolean): Promise<SealStatus> {
  const [key, ...others] = keys;
  const answer = await sendJson<SealStatus>("POST", "sys/unseal", { body: { key, migrate, seal: name } });
  return answer.progress > 0 && others.length > 0 ? sendKeys(others, name, migrate) : answer;
}

function introOf(seal: SealStatus): string {
  if (seal.migration) return "The configuration has a new seal. Enter the current keys to migrate to it.";
  if (!seal.recovery_seal) return "Each key holder enters a key, here or on any other machine.";
  return `The ${seal.type} seal unseals this node automatically at startup. If an operator has sealed it, enter recovery keys.`;
}

export function Unseal({ seal }: { seal: SealStatus }): VNode {
  const [text, setText] = useState("");
  const [name, setName] = useState("");
  const [note, setNote] = useState<string>();
  // `sys/seal-status` describes only the main seal. The progress of another one comes with the answer to a key.
  const [named, setNamed] = useState<SealStatus>();
  const health = useLoad(() => sendJson<{ backends: Backend[] }>("GET", "sys/seal-backend-status"), [], 2000);
  const backends = health.data?.backends ?? [];
  const attempt = name ? named : seal;
  const migrates = seal.migration && !name;
  const action = useAction(async () => {
    setNote(undefined);
    setText("");
    // A wrong key can end the attempt.
    setNamed(undefined);
    const answer = await sendKeys(keysIn(text), name, migrates).finally(refreshStatus);
    if (name) setNamed(answer);
    if (answer.sealed && answer.progress === 0) setNote("The node has enough keys and is waiting for its cluster.");
    else if (answer.sealed && answer.progress === attempt?.progress) setNote("The node already has this key.");
  });
  const choose = (chosen: string): void => {
    setName(chosen);
    setNote(undefined);
    setNamed(undefined);
  };
  const reset = async (): Promise<void> => {
    await sendJson("POST", "sys/unseal", { body: { reset: true } });
    setNamed(undefined);
    setNote(undefined);
    await refreshStatus();
  };
  const startAgain = attempt && attempt.progress > 0 && (
    <ConfirmButton verb="Start over" title="Discard the entered keys?" onConfirm={reset}>
      All key holders must then enter their keys again.
    </ConfirmButton>
  );
  const keyLabel = name || !(seal.recovery_seal || migrates) ? "Unseal key" : migrates ? "Current key" : "Recovery key";
  const command = rootCommand("operator unseal", migrates && "-migrate", name && `-seal=${name}`);
  return (
    <Panel title="This node is sealed" intro={introOf(seal)} command={command}>
      {backends.map((backend) => !backend.healthy && <FailingSeal key={backend.name} backend={backend} />)}
      {attempt && attempt.t > 0 && <Progress attempt={attempt} />}
      <div ref={useFocus(seal.progress === 0)}>
        <Form action={action} submit={migrates ? "Unseal and migrate" : "Unseal"} actions={startAgain}>
          <TextField label={keyLabel} type="password" required value={text} onChange={setText} />
          {backends.length > 1 && (
            <SelectField
              label="Seal for this key"
              value={name}
              onChange={choose}
              options={[["", "The main seal"], ...backends.map((backend) => backend.name)]}
            />
          )}
          {note && <Notice>{note}</Notice>}
        </Form>
      </div>
    </Panel>
  );
}

function Progress({ attempt: { progress, t } }: { attempt: SealStatus }): VNode {
  return (
    <div class="start-progress">
      <div aria-hidden="true">
        {Array.from({ length: t }, (_, index) => (
          <span key={index} class={index < progress ? "entered" : undefined} />
        ))}
      </div>
      <p role="status">{`${progress} of ${count(t, "key")} entered`}</p>
    </div>
  );
}

function FailingSeal({ backend }: { backend: Backend }): VNode {
  const title = (
    <>
      Waiting for the <Name>{backend.name}</Name> seal
    </>
  );
  return (
    <Notice tone="warning" title={title}>
      The seal started failing <Time at={backend.unhealthy_since} />. Check this node's log for the cause. The node
      keeps retrying, and recovery keys cannot replace the seal.
    </Notice>
  );
}
