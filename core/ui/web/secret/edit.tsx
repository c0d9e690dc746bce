// The page that changes a secret: edit, review the differences, save, and resolve a conflict.

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { openSecret, secretLink } from "../kv/link";
import { command } from "../lib/command";
import type { Json, JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { route, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { CheckField, Form, TextField } from "../parts/form";
import { Await, Notice, toast } from "../parts/notice";
import { Changes } from "./changes";
import { changesOf, isSame } from "./compare";
import { ConflictDialog } from "./conflict";
import { jsonOf, rowsOf } from "./draft";
import { Editor, useDraft } from "./editor";
import { fullPath, Layout } from "./layout";
import { readSecret, type Secret, type Snapshot } from "./read";
import { useRights, waysToWrite } from "./rights";
import { save, type Write } from "./save";

export function EditPage({ secret }: { secret: Secret }): VNode {
  const loaded = useLoad(() => readSecret(secret), [fullPath(secret)]);
  const version = secret.mount.version === 2 ? loaded.data?.version : undefined;
  const line = command("kv put", version !== undefined && `-cas=${version}`, fullPath(secret), "@data.json");
  return (
    <Layout secret={secret} intro="Edit the values. You can review your changes before saving." command={line}>
      <Await loaded={loaded}>{(first) => <EditForm secret={secret} first={first} onRebase={loaded.reload} />}</Await>
    </Layout>
  );
}

/** Only the first snapshot fills the form, so a later load cannot replace what the user has typed. */
function EditForm({ secret, first, onRebase }: { secret: Secret; first: Snapshot; onRebase(): void }): VNode {
  const [base, setBase] = useState(first);
  const [step, setStep] = useState<{ data: JsonObject; theirs?: Snapshot }>();
  const [keepsOthers, setKeepsOthers] = useState(true);
  const state = useDraft(() => ({ rows: rowsOf(first.data ?? {}) }));
  const rights = useRights(secret);
  const { put, patch } = waysToWrite(secret, rights, base);
  // An edit is blind if the token may write the secret, but cannot read its values.
  const isBlind = base.state === "unreadable";
  const isPatch = patch && (!put || (isBlind && keepsOthers));
  useUnsaved(!isSame(state.checked.data, base.data ?? {}));
  // After a login with a token that may not read the secret, the form keeps only what was typed.
  useLayoutEffect(() => {
    const stored = base.data;
    if (first.state !== "unreadable" || !stored) return;

    // A renamed key still has a stored value. An invalid draft cannot be checked, so all of it is dropped.
    const isStored = (value: Json): boolean => Object.values(stored).some((it) => isSame(it, value));
    const typed = Object.entries(state.checked.data ?? {}).filter(([, value]) => !isStored(value));
    state.set({ rows: rowsOf(Object.fromEntries(typed)) });
    setBase(first);
    setStep(undefined);
  }, [first]);
  const review = useAction(async () => {
    const data = state.validate();
    if (data) setStep({ data });
  });
  const resolve = (theirs: Snapshot, data: JsonObject): void => {
    state.set("rows" in state.draft ? { rows: rowsOf(data) } : jsonOf(data));
    setBase(theirs);
    setStep({ data });
    onRebase();
  };
  const close = (): void => setStep(undefined);
  const theirs = step?.theirs;
  const cancel = <Button href={secretLink(secret.mount, secret.path)}>Cancel</Button>;
  return (
    <>
      {rights.isKnown && !put && !patch && <Notice tone="warning">Your token cannot write this secret.</Notice>}
      {isBlind && <BlindNotice isPatch={isPatch} />}
      <Form action={review} submit="Review changes" disabled={!put && !patch} actions={cancel}>
        <Editor state={state} />
        {isBlind && put && patch && (
          <CheckField label="Keep the other keys" value={keepsOthers} onChange={setKeepsOthers} />
        )}
      </Form>
      {step && !theirs && (
        <ReviewDialog
          secret={secret}
          write={{ base, data: step.data, isPatch }}
          onConflict={(found) => setStep({ ...step, theirs: found })}
          onClose={close}
        />
      )}
      {step && theirs && (
        <ConflictDialog
          {...{ base: base.data ?? {}, theirs, mine: step.data }}
          onResolve={(data) => resolve(theirs, data)}
          onClose={close}
        />
      )}
    </>
  );
}

function BlindNotice({ isPatch }: { isPatch: boolean }): VNode {
  return (
    <Notice tone="warning" title="Your token cannot read this secret">
      {isPatch ? "Saving sets the keys below, and keeps the others." : "Saving replaces all its keys with those below."}
    </Notice>
  );
}

/** Returns a sentence that says what protects the write from another writer. */
function protection({ mount }: Secret, { base, isPatch }: Write): string {
  if (base.state === "unreadable") {
    return isPatch ? "Existing keys with these names get the new values." : "All other keys of the secret are removed.";
  }
  if (mount.version === 2) return "The write succeeds only if nobody else has changed the secret.";
  return (
    "This mount has no versions and no check-and-set. The UI checks for changes just before saving, " +
    "but can miss a concurrent write."
  );
}

interface ReviewProps {
  secret: Secret;
  write: Write;
  onConflict(theirs: Snapshot): void;
  onClose(): void;
}

function ReviewDialog({ secret, write, onConflict, onClose }: ReviewProps): VNode {
  const [expected, setExpected] = useState("");
  const [isAgreed, setAgreed] = useState(false);
  const replacesUnseen = write.base.state === "unreadable" && !write.isPatch;
  const changes = changesOf(write.base.data ?? {}, write.data);
  const asksVersion = secret.mount.version === 2 && write.base.version === undefined;
  const isReady = changes.length > 0 && (isAgreed || !replacesUnseen);
  const action = useAction(async () => {
    if (!isReady) return;
    const base = expected === "" ? write.base : { ...write.base, version: Number(expected) };
    const page = route.value;
    const outcome = await save(secret, { ...write, base });
    if ("theirs" in outcome) return onConflict(outcome.theirs);
    toast(outcome.saved);
    if (route.value === page) openSecret(secret.mount, secret.path);
  });
  // The answer opens the saved secret, so text that is typed until then would be lost.
  const close = (): void => (action.isBusy ? undefined : onClose());
  const back = <Button onClick={close}>Back to editing</Button>;
  return (
    <Dialog title="Review changes" wide onClose={close}>
      <Form action={action} submit="Save" disabled={!isReady} actions={back}>
        <Changes label="Your changes" changes={changes} />
        <p class="muted">{protection(secret, write)}</p>
        {replacesUnseen && (
          <CheckField label="Remove the keys that I cannot see" value={isAgreed} onChange={setAgreed} />
        )}
        {asksVersion && (
          <TextField
            label="Current version"
            type="number"
            help="Optional, unless the secret requires check-and-set. The write fails if the secret has another version."
            value={expected}
            onChange={setExpected}
          />
        )}
      </Form>
    </Dialog>
  );
}
