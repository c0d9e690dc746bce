// The page that imports a `.env` file into a secret, after a preview.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { crumbsOf, openSecret, secretLink } from "../kv/link";
import { isFolder, type KvMount, nameOf, pathProblem } from "../kv/mount";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { useAction } from "../lib/load";
import { route, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { CheckField, Field, Form, SelectField, TextField } from "../parts/form";
import { Badge, Notice, toast } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Masked, Name } from "../parts/text";
import { parseDotenv, type Variables } from "./dotenv";
import { type Change, changesOf, readStored, type Target, writeVariables } from "./stored";
import { decodeText } from "./text";

/** The default limit of the server for a request. */
const FILE_BYTES_MAX = 32 << 20;
const WARNINGS_SHOWN_MAX = 10;
const TONES = { Added: "good", Changed: "warning", Removed: "bad", Unchanged: undefined } as const;

interface Plan extends Target {
  variables: Variables;
}

async function readVariables(source: File | string): Promise<Variables> {
  if (source instanceof File && source.size > FILE_BYTES_MAX) throw new Error("The file is larger than 32 MiB.");
  const text = source instanceof File ? decodeText(new Uint8Array(await source.arrayBuffer())) : source;
  if (text.trimStart().startsWith("{")) throw new Error("This is JSON. Paste it into the JSON editor of the secret.");
  const variables = parseDotenv(text);
  if (variables.data.size === 0)
    throw new Error("There are no variables. Choose a file, or paste lines such as NAME=value.");
  return variables;
}

/** Imports into the secret at `path`, or into a secret that the user names if `path` is a folder. */
export function ImportPage({ mount, path }: { mount: KvMount; path: string }): VNode {
  const [name, setName] = useState("");
  const [file, setFile] = useState<File>();
  const [text, setText] = useState("");
  const [replaces, setReplaces] = useState(false);
  const [plan, setPlan] = useState<Plan>();
  useUnsaved(text !== "");
  const target = plan?.path ?? path + name;
  const preview = useAction(async () => {
    const problem = pathProblem(isFolder(path) ? name : path);
    if (problem) throw new Error(problem);
    const { namespace } = route.value;
    const variables = await readVariables(file ?? text);
    setReplaces(false);
    setPlan({ mount, path: target, namespace, variables, stored: await readStored(mount, target, namespace) });
  });
  const flag = replaces ? "-overwrite" : plan?.stored.data && "-merge";
  const shown = mount.path + (isFolder(target) ? `${target}NAME` : target);
  return (
    <Page
      title="Import a .env file"
      trail={[...crumbsOf(mount, path), { label: nameOf(mount.path + path), href: secretLink(mount, path) }]}
      command={command("kv import", "-type=env", flag, shown, file?.name ?? ".env")}
    >
      {plan ? (
        <Preview plan={plan} setPlan={setPlan} replaces={replaces} setReplaces={setReplaces} />
      ) : (
        <Card>
          <Form action={preview} submit="Preview" actions={<Button href={secretLink(mount, path)}>Cancel</Button>}>
            {isFolder(path) && (
              <TextField
                label="Secret name"
                help="A new or an existing secret."
                value={name}
                onChange={setName}
                required
              />
            )}
            <FileField file={file} onChange={setFile} />
            {!file && (
              <TextField
                label="Or paste the contents"
                rows={8}
                placeholder="NAME=value"
                value={text}
                onChange={setText}
              />
            )}
          </Form>
        </Card>
      )}
    </Page>
  );
}

function FileField({ file, onChange }: { file: File | undefined; onChange(file?: File): void }): VNode {
  return (
    <Field label="File">
      {(control) =>
        file ? (
          <div class="row">
            <Name>{file.name}</Name>
            <Button onClick={() => onChange()}>Choose another</Button>
          </div>
        ) : (
          <input {...control} type="file" onChange={(event) => onChange(event.currentTarget.files?.[0])} />
        )
      }
    </Field>
  );
}

interface PreviewProps {
  plan: Plan;
  setPlan(plan?: Plan): void;
  replaces: boolean;
  setReplaces(replaces: boolean): void;
}

function Preview({ plan, setPlan, replaces, setReplaces }: PreviewProps): VNode {
  const { mount, path, stored, variables } = plan;
  const changes = changesOf(stored, variables.data, replaces);
  const action = useAction(async () => {
    const origin = route.value;
    const newer = await writeVariables(plan, variables.data, replaces);
    if (newer) {
      setPlan({ ...plan, stored: newer });
      throw new Error(
        "The secret has changed since you opened it, so nothing was written. Check the new preview, and import again.",
      );
    }
    toast(`Imported ${count(variables.data.size, "variable")}`);
    if (route.value === origin) openSecret(mount, path);
  });
  useUnsaved(action.isBusy);
  const isNeeded = changes.some(({ kind }) => kind !== "Unchanged");
  // Without check-and-set and without a read, nothing can protect an existing secret.
  const needsConsent = !stored.isReadable && mount.version === 1 && !replaces;
  const back = <Button onClick={() => setPlan()}>Back</Button>;
  return (
    <Form action={action} submit="Import" disabled={!isNeeded || needsConsent} actions={back}>
      <Warnings warnings={variables.warnings} />
      {stored.data && (
        <SelectField
          label="The secret exists"
          help={
            mount.version === 2
              ? "The current data is kept as an older version."
              : "This mount does not keep older versions."
          }
          value={replaces ? "replace" : "merge"}
          onChange={(mode) => setReplaces(mode === "replace")}
          options={[
            ["merge", "Keep keys that are not in the file"],
            ["replace", "Remove keys that are not in the file"],
          ]}
        />
      )}
      {!stored.isReadable && (
        <CheckField
          label="Replace the secret if it exists"
          help="You cannot read it, so the preview shows only the file."
          value={replaces}
          onChange={setReplaces}
        />
      )}
      <Card flush title={<Name>{mount.path + path}</Name>}>
        <ChangeTable changes={changes} />
      </Card>
      {!isNeeded && <Notice>The secret already has these values.</Notice>}
    </Form>
  );
}

function Warnings({ warnings }: { warnings: string[] }): VNode | null {
  if (warnings.length === 0) return null;
  return (
    <Notice tone="warning" title={count(warnings.length, "warning")}>
      {warnings.slice(0, WARNINGS_SHOWN_MAX).map((warning) => (
        <p key={warning}>{warning}</p>
      ))}
    </Notice>
  );
}

function ChangeTable({ changes }: { changes: Change[] }): VNode {
  return (
    <div class="import-changes">
      <Table
        label="Changes"
        rows={changes}
        rowKey={({ key }) => key}
        columns={[
          { title: "Key", cell: ({ key }) => <Name>{key}</Name> },
          { title: "Change", cell: ({ kind }) => <Badge tone={TONES[kind]}>{kind}</Badge> },
          { title: "Value", cell: ({ key, value }) => <Masked value={value} what={key} /> },
        ]}
      />
    </div>
  );
}
