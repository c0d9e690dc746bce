// The page that creates a secret.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { crumbsOf, secretLink } from "../kv/link";
import { type KvMount, pathProblem } from "../kv/mount";
import { command } from "../lib/command";
import { useAction, useResult } from "../lib/load";
import { useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { useFinish } from "../parts/finish";
import { Form, TextField } from "../parts/form";
import { Card, Page } from "../parts/page";
import { isSame } from "./compare";
import { rowsOf } from "./draft";
import { Editor, useDraft } from "./editor";
import type { Snapshot } from "./read";
import { save } from "./save";

export function NewSecretPage({ mount, folder }: { mount: KvMount; folder: string }): VNode {
  const [name, setName] = useState("");
  const [problem, setProblem] = useResult<string>([name]);
  const [isAsking, setAsking] = useState(false);
  const state = useDraft(() => ({ rows: rowsOf({}) }));
  const path = folder + name;
  const [created, setCreated] = useState<{ path: string; base: Snapshot }>();
  const own = created?.path === path ? created.base : undefined;
  const finish = useFinish([name, state.draft]);
  useUnsaved(name !== "" || !isSame(state.checked.data, {}));

  const create = async (base: Snapshot): Promise<void> => {
    const data = state.validate();
    setProblem(pathProblem(name));
    if (!data || pathProblem(name)) return;
    if (isSame(data, {})) throw new Error("Enter at least one key.");
    const outcome = await save({ mount, path }, { base, data });
    if ("saved" in outcome) {
      if (finish(outcome.saved, secretLink(mount, path))) return;
      setCreated({ path, base: { state: "live", data, version: outcome.version } });
    } else if (mount.version === 1 && outcome.theirs.state === "unreadable") setAsking(true);
    else setProblem("A secret with this name already exists. Choose another name.");
  };
  const action = useAction(() => create(own ?? { state: "missing", version: 0 }));
  const line = command("kv put", mount.version === 2 && "-cas=0", mount.path + folder + (name || "NAME"), "@data.json");
  return (
    <Page title="New secret" trail={crumbsOf(mount, `${folder}new`)} command={line}>
      <Form
        action={action}
        submit={own ? "Save secret" : "Create secret"}
        actions={<Button href={secretLink(mount, folder)}>Cancel</Button>}
      >
        <Card>
          <TextField
            label="Name"
            help="A slash creates a folder, as in team/database."
            error={problem}
            value={name}
            onChange={setName}
          />
        </Card>
        <Editor state={state} />
      </Form>
      {isAsking && (
        <ConfirmDialog
          title="Write without checking?"
          verb="Write"
          onConfirm={() => create({ state: "unreadable" })}
          onClose={() => setAsking(false)}
        >
          Your token cannot read this path. If a secret exists there, your values replace it permanently.
        </ConfirmDialog>
      )}
    </Page>
  );
}
