// Creates and edits a policy. An edit shows its differences first, and never overwrites a version unseen.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { ENGINES, loadMounts, typeText } from "../engines/mounts";
import { command } from "../lib/command";
import { hasStatus } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { go, link, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Diff } from "../parts/diff";
import { useFinish } from "../parts/finish";
import { Form, TextField } from "../parts/form";
import { Await, Notice, toast } from "../parts/notice";
import { Page } from "../parts/page";
import { MissingPolicy, policiesTrail } from "./policy";
import { type Fault, isConflict, locateFault, operand, type Policy, readPolicy, writePolicy } from "./policy-api";
import { findFault } from "./policy-check";
import { checkKvRules } from "./policy-kv";
import { PolicyInput } from "./policy-text";

const EXAMPLE = `# Read the secrets below app/ in the KV mount secret/.
path "secret/data/app/*" {
  capabilities = ["read"]
}

path "secret/metadata/app/*" {
  capabilities = ["list"]
}
`;

const writeCommand = (name: string): string => command("policy write", ...operand(name), "policy.hcl");

/**
 * Holds a policy's text, and the error that a check or the server has found in it. The next edit removes the mark from
 * the faulty line.
 */
function useDraft(initial: string) {
  const [text, setText] = useState(initial);
  const [refusal, setRefusal] = useState<{ error?: unknown; text: string; fault?: Fault }>();
  const fault = refusal?.text === text ? refusal.fault : undefined;
  return {
    text,
    input: (
      <>
        <PolicyInput value={text} onChange={setText} fault={fault} />
        <KvFindings text={text} onChange={setText} />
      </>
    ),
    /** The error for the end of the form, if it is not shown at its line. */
    error: fault ? undefined : refusal?.error,
    /** Marks the first mistake, and reports whether there is none. */
    check: (): boolean => {
      const found = findFault(text);
      setRefusal({ text, fault: found });
      return !found;
    },
    refuse: (error: unknown): void => setRefusal({ error, text, fault: locateFault(error, text) }),
  };
}

/** Warns of rules that miss the API paths of KV version 2, and offers to correct them. */
function KvFindings({ text, onChange }: { text: string; onChange(text: string): void }): VNode {
  const mounts = useLoad(() => loadMounts(ENGINES), []).data ?? [];
  const versioned = mounts.filter((it) => typeText(it) === "kv 2").map(({ name }) => name);
  const notices = checkKvRules(text, versioned).map(({ line, title, explanation, remedy, corrected }, at) => {
    const action = (
      <Button label={`${remedy} in line ${line}`} onClick={() => onChange(corrected)}>
        {remedy}
      </Button>
    );
    return (
      <Notice key={at} tone="warning" title={title} actions={action}>
        {explanation}
      </Notice>
    );
  });
  return <>{notices}</>;
}

export function NewPolicy(): VNode {
  const [typed, setTyped] = useState("");
  const [created, setCreated] = useState<Policy>();
  const draft = useDraft(EXAMPLE);
  const name = typed.trim().toLowerCase();
  const base = created?.name === name ? created : null;
  const finish = useFinish([name, draft.text]);
  useUnsaved(typed !== "" || draft.text !== EXAMPLE);
  const create = useAction(async () => {
    try {
      await writePolicy(name, draft.text, base);
    } catch (error) {
      const reason = base ? "Someone else has changed the policy." : "A policy with this name already exists.";
      return draft.refuse(isConflict(error) ? new Error(`${reason} Choose another name.`) : error);
    }
    if (finish(`Created the policy ${name}`, link(`policies/acl/${name}`))) return;
    setCreated({ name, version: (base?.version ?? 0) + 1 } as Policy);
  });
  const cancel = <Button href={link("policies")}>Cancel</Button>;
  return (
    <Page title="New policy" trail={policiesTrail()} command={writeCommand(name || "NAME")}>
      <Form action={{ ...create, error: draft.error }} submit={base ? "Save policy" : "Create policy"} actions={cancel}>
        <div class="access-filter">
          <TextField
            label="Name"
            required
            value={typed}
            onChange={setTyped}
            help="Policy names are converted to lowercase."
          />
        </div>
        {draft.input}
      </Form>
    </Page>
  );
}

export function EditPolicy({ name }: { name: string }): VNode {
  const loaded = useLoad(() => readPolicy(name), [name]);
  // The editor keeps the first version, also if a later load finds that the policy has changed or is gone.
  const [first, setFirst] = useState<Policy>();
  if (loaded.data && !first) setFirst(loaded.data);
  const trail = [...policiesTrail(), { label: name, href: link(`policies/acl/${name}`) }];
  return (
    <Page title="Edit policy" trail={trail} command={writeCommand(name)}>
      {first ? <Editor first={first} /> : <Await loaded={loaded}>{(policy) => !policy && <MissingPolicy />}</Await>}
    </Page>
  );
}

function Editor({ first }: { first: Policy }): VNode {
  const { name } = first;
  const [base, setBase] = useState<Policy | null>(first);
  const [isReviewed, setReviewed] = useState(false);
  // A text area has only line feeds.
  const initial = first.policy.replace(/\r\n?/g, "\n");
  const draft = useDraft(initial);
  useUnsaved(draft.text !== initial);
  const save = async (): Promise<void> => {
    try {
      await writePolicy(name, draft.text, base);
    } catch (error) {
      if (isConflict(error)) return setBase(await readPolicy(name));
      if (!hasStatus(error, 400)) throw error;
      setReviewed(false);
      return draft.refuse(error);
    }
    toast(`Saved the policy ${name}`);
    go(link(`policies/acl/${name}`));
  };
  const before = base?.policy.replaceAll("\r\n", "\n") ?? "";
  const review = useAction(async () => setReviewed(draft.check()));
  const cancel = <Button href={link(`policies/acl/${name}`)}>Cancel</Button>;
  const conflict = base !== first && <Conflict current={base} />;
  return (
    <>
      <Form
        action={{ ...review, error: draft.error }}
        submit="Review changes"
        disabled={draft.text === before}
        actions={cancel}
      >
        {draft.input}
      </Form>
      {isReviewed && (
        <Review save={save} onClose={() => setReviewed(false)}>
          {conflict}
          <Diff before={before} after={draft.text} />
        </Review>
      )}
    </>
  );
}

function Conflict({ current }: { current: Policy | null }): VNode {
  return (
    <div role="alert">
      <Notice
        tone="warning"
        title={`Not saved: the policy was ${current ? "changed" : "deleted"} while you were editing`}
      >
        {current
          ? `The diff now compares your text with version ${current.version}. Save again to replace that version.`
          : "Save again to create it with your text."}
      </Notice>
    </div>
  );
}

function Review(props: { save(): Promise<void>; onClose(): void; children: (VNode | false)[] }): VNode {
  const action = useAction(props.save);
  // The answer opens the saved policy, so text that is typed until then would be lost.
  const close = (): void => (action.isBusy ? undefined : props.onClose());
  return (
    <Dialog wide title="Review changes" onClose={close}>
      <Form action={action} submit="Save policy" actions={<Button onClick={close}>Keep editing</Button>}>
        {props.children}
        <p class="muted">Changes take effect immediately, even for existing tokens.</p>
      </Form>
    </Dialog>
  );
}
