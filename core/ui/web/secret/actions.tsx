// Buttons that delete a secret, and that delete, restore, destroy or roll back one of its versions.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { openSecret } from "../kv/link";
import { apiPath, folderOf, nameOf } from "../kv/mount";
import { api } from "../lib/api";
import { command } from "../lib/command";
import { useAction, useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, Dialog } from "../parts/dialog";
import { CheckField, Form } from "../parts/form";
import { Await, toast } from "../parts/notice";
import { Command } from "../parts/page";
import { Changes } from "./changes";
import { changesOf } from "./compare";
import { fullPath } from "./layout";
import { readSecret, type Secret, type Snapshot, type Version } from "./read";
import type { Rights } from "./rights";
import { save } from "./save";

/** What the views of an existing secret share. */
export interface Context {
  secret: Secret;
  rights: Rights;
  current: Snapshot;
  /** The versions, if the token may read the metadata. */
  history?: Version[];
  reload(): void;
}

const ACTIONS = {
  delete: { verb: "Delete", done: "Deleted", effect: "Nobody can read this version until it is undeleted." },
  undelete: { verb: "Undelete", done: "Undeleted", effect: "Clients can read this version again." },
  destroy: { verb: "Destroy", done: "Destroyed", effect: "This version's data will be removed permanently." },
};
type VersionAction = keyof typeof ACTIONS;

async function changeVersion({ secret, reload }: Context, action: VersionAction, version: number): Promise<void> {
  await api.write(apiPath(secret.mount, action, secret.path), { versions: [version] });
  toast(`${ACTIONS[action].done} version ${version}`);
  reload();
}

interface VersionProps {
  context: Context;
  version: number;
  kind?: "quiet";
}

export function VersionButton(props: VersionProps & { action: VersionAction }): VNode | null {
  const { context, action, version, kind } = props;
  const { verb, effect } = ACTIONS[action];
  if (!context.rights.may("update", action)) return null;
  return (
    <ConfirmButton
      {...{ verb, kind, label: `${verb} version ${version}`, title: `${verb} version ${version}?` }}
      harmless={action === "undelete"}
      name={action === "destroy" ? nameOf(context.secret.path) : undefined}
      onConfirm={() => changeVersion(context, action, version)}
    >
      <div class="stack">
        <p>{effect}</p>
        <Command text={command(`kv ${action}`, `-versions=${version}`, fullPath(context.secret))} />
      </div>
    </ConfirmButton>
  );
}

/** Deletes the current version, or the secret with its history. */
export function DeleteButton({ context }: { context: Context }): VNode | null {
  const { secret, rights, current } = context;
  const { mount, path } = secret;
  const [wantsAll, setWantsAll] = useState(false);
  // A request that names the version cannot hit a newer one that the user has not seen.
  const version = rights.may("update", "delete") ? current.version : undefined;
  const mayDeleteOne = ["live", "unreadable"].includes(current.state) && (Boolean(version) || rights.may("delete"));
  const mayDeleteAll = rights.may("delete", "metadata");
  if (!mayDeleteOne && !mayDeleteAll) return null;
  const isPermanent = mount.version === 1 || !mayDeleteOne || wantsAll;
  const remove = async (): Promise<void> => {
    if (!isPermanent && version) return changeVersion(context, "delete", version);
    await api.remove(apiPath(mount, isPermanent ? "metadata" : "data", path));
    toast(isPermanent ? "Deleted the secret" : "Deleted the current version");
    if (isPermanent) openSecret(mount, folderOf(path));
    else context.reload();
  };
  const everything = mount.version === 1 ? "The secret will be" : "All versions and the metadata will be";
  return (
    <ConfirmButton
      verb="Delete"
      name={isPermanent ? nameOf(path) : undefined}
      title={`Delete ${fullPath(secret)}?`}
      onConfirm={remove}
    >
      <div class="stack">
        <p>
          {isPermanent
            ? `${everything} removed permanently.`
            : `This soft-deletes the current version${version ? ` (${version})` : ""}. You can undelete it later.`}
        </p>
        {mayDeleteOne && mayDeleteAll && (
          <CheckField label="Destroy all versions and the metadata" value={wantsAll} onChange={setWantsAll} />
        )}
        <Command
          text={command(isPermanent && mount.version === 2 ? "kv metadata delete" : "kv delete", fullPath(secret))}
        />
      </div>
    </ConfirmButton>
  );
}

export function RollbackButton({ context, version, kind }: VersionProps): VNode | null {
  const [isOpen, setOpen] = useState(false);
  const { rights, current } = context;
  if (version === current.version || !rights.may("read") || !rights.may("update")) return null;
  return (
    <>
      <Button kind={kind} label={`Roll back to version ${version}`} onClick={() => setOpen(true)}>
        Roll back
      </Button>
      {isOpen && <RollbackDialog context={context} version={version} onClose={() => setOpen(false)} />}
    </>
  );
}

function RollbackDialog({ context, version, onClose }: VersionProps & { onClose(): void }): VNode {
  const { secret } = context;
  const loaded = useLoad(async () => {
    const [base, { data }] = await Promise.all([readSecret(secret), readSecret(secret, version)]);
    if (!data) throw new Error(`Version ${version} can no longer be read. Choose another version.`);
    return { base, data };
  }, [version]);
  const action = useAction(async () => {
    if (!loaded.data) return;
    const outcome = await save(secret, loaded.data);
    if ("theirs" in outcome) {
      loaded.reload();
      throw new Error("The secret has changed since you opened it. Check the differences again, and then roll back.");
    }
    toast(outcome.saved);
    onClose();
    context.reload();
    openSecret(secret.mount, secret.path);
  });
  const cancel = <Button onClick={onClose}>Cancel</Button>;
  return (
    <Dialog title={`Roll back to version ${version}?`} wide onClose={onClose}>
      <Form action={action} submit="Roll back" disabled={!loaded.data} actions={cancel}>
        <p>The values of version {version} become a new version, with these changes.</p>
        <Await loaded={loaded}>
          {({ base, data }) => <Changes label="Changes" changes={changesOf(base.data ?? {}, data)} />}
        </Await>
        <Command text={command("kv rollback", `-version=${version}`, fullPath(secret))} />
      </Form>
    </Dialog>
  );
}
