// The settings and the custom metadata of a secret in KV version 2: their view and their form.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { secretLink } from "../kv/link";
import { apiPath } from "../kv/mount";
import { api } from "../lib/api";
import { command } from "../lib/command";
import type { JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { Diff } from "../parts/diff";
import { useFinish } from "../parts/finish";
import { CheckField, Form, TextField } from "../parts/form";
import { Await, Notice } from "../parts/notice";
import { Card, Facts } from "../parts/page";
import { Time, Value } from "../parts/text";
import type { Context } from "./actions";
import { useAuthors } from "./author";
import { combine, isSame } from "./compare";
import { rowsOf } from "./draft";
import { useDraft } from "./editor";
import { fullPath, Layout } from "./layout";
import { type Metadata, readMetadata, type Secret } from "./read";
import { Rows } from "./rows";
import { isCasMismatch } from "./save";

const AS_MOUNT = "Mount default";

type Settings = {
  max_versions: string;
  delete_version_after: string;
  cas_required: boolean;
  metadata_cas_required: boolean;
};

/** Returns the settings as the form shows them. An empty text means the setting of the mount. */
function settingsOf(metadata: Metadata): Settings {
  const { max_versions, delete_version_after, cas_required, metadata_cas_required } = metadata;
  return {
    max_versions: max_versions === 0 ? "" : String(max_versions),
    delete_version_after: delete_version_after === "0s" ? "" : delete_version_after,
    cas_required,
    metadata_cas_required,
  };
}

const customOf = (metadata: Metadata): Record<string, string> => metadata.custom_metadata ?? {};

export function MetadataView({ context, metadata }: { context: Context; metadata: Metadata }): VNode {
  const { mount, path } = context.secret;
  const settings = settingsOf(metadata);
  const custom = Object.entries(customOf(metadata));
  const author = useAuthors([metadata.last_updated_by]);
  const edit = context.rights.may("update", "metadata") && (
    <Button href={secretLink(mount, path, { tab: "metadata", edit: 1 })}>Edit metadata</Button>
  );
  return (
    <>
      <Card title="Custom metadata" actions={edit}>
        {custom.length === 0 ? (
          <p class="muted">None. Custom metadata holds notes that are not secret, such as the owner.</p>
        ) : (
          <Facts facts={custom.map(([key, value]) => [key, <Value key={key}>{value}</Value>])} />
        )}
      </Card>
      <Card title="Settings">
        <Facts
          facts={[
            ["Versions to keep", settings.max_versions || AS_MOUNT],
            ["Delete versions after", settings.delete_version_after || AS_MOUNT],
            ["Check-and-set for values", settings.cas_required ? "Required" : AS_MOUNT],
            ["Check-and-set for metadata", settings.metadata_cas_required ? "Required" : AS_MOUNT],
            ["Created", <Time key="created" at={metadata.created_time} />],
            ["Updated", <Time key="updated" at={metadata.updated_time} />],
            ["Updated by", author(metadata.last_updated_by)],
          ]}
        />
      </Card>
    </>
  );
}

export function MetadataEditPage({ secret }: { secret: Secret }): VNode {
  const loaded = useLoad(() => readMetadata(secret), [fullPath(secret)]);
  const line = command("kv metadata patch", "-custom-metadata=KEY=VALUE", fullPath(secret));
  return (
    <Layout secret={secret} intro="Edit the metadata. It applies to all versions." command={line}>
      <Await loaded={loaded}>{(first) => <MetadataForm secret={secret} first={first} />}</Await>
    </Layout>
  );
}

/** Writes the metadata. If another writer was faster, it returns the current metadata instead. */
async function write(
  secret: Secret,
  base: Metadata,
  form: Settings,
  custom: JsonObject,
): Promise<Metadata | undefined> {
  if (!/^\d{0,9}$/.test(form.max_versions)) throw new Error("The number of versions must be a non-negative integer.");
  try {
    await api.write(apiPath(secret.mount, "metadata", secret.path), {
      ...form,
      max_versions: Number(form.max_versions),
      delete_version_after: form.delete_version_after.trim() || "0s",
      custom_metadata: custom,
      metadata_cas: base.current_metadata_version,
    });
    return undefined;
  } catch (error) {
    if (isCasMismatch(error)) return readMetadata(secret);
    throw error;
  }
}

function MetadataForm({ secret, first }: { secret: Secret; first: Metadata }): VNode {
  const [{ base, replaced }, setBase] = useState<{ base: Metadata; replaced?: Metadata }>({ base: first });
  const [settings, setSettings] = useState(settingsOf(first));
  const state = useDraft(() => ({ rows: rowsOf(customOf(first), false) }));
  const isChanged = !isSame(settings, settingsOf(base)) || !isSame(state.checked.data, customOf(base));
  useUnsaved(isChanged);
  const finish = useFinish([settings, state.draft]);
  const action = useAction(async () => {
    const custom = state.validate();
    if (!custom) return;
    const theirs = await write(secret, base, settings, custom);
    if (!theirs) {
      if (finish("Saved the metadata", secretLink(secret.mount, secret.path, { tab: "metadata" }))) return;
      const saved = await readMetadata(secret);
      // Only the next version is the one that this form has written. A later one must cause a conflict.
      if (saved?.current_metadata_version === base.current_metadata_version + 1) setBase({ base: saved });
      return;
    }
    setSettings(combine(settingsOf(base), settingsOf(theirs), settings) as Settings);
    state.set({ rows: rowsOf(combine(customOf(base), customOf(theirs), custom), false) });
    setBase({ base: theirs, replaced: base });
  });
  const cancel = <Button href={secretLink(secret.mount, secret.path, { tab: "metadata" })}>Cancel</Button>;
  return (
    <Form action={action} submit="Save metadata" disabled={!isChanged} actions={cancel}>
      <Card title="Custom metadata">
        <p class="muted">These values are not secret. Everyone who may read the secret or its metadata sees them.</p>
        <div ref={state.element}>
          <Rows
            isPlain
            rows={"rows" in state.draft ? state.draft.rows : []}
            problems={state.showsProblems ? state.checked.problems : undefined}
            onChange={(rows) => state.set({ rows })}
          />
        </div>
      </Card>
      <SettingsFields settings={settings} onChange={(change) => setSettings({ ...settings, ...change })} />
      {replaced && <MetadataConflict before={replaced} after={base} />}
    </Form>
  );
}

function MetadataConflict({ before, after }: { before: Metadata; after: Metadata }): VNode {
  const text = (metadata: Metadata): string =>
    [...Object.entries(customOf(metadata)), ...Object.entries(settingsOf(metadata))]
      .map(([key, value]) => `${key}: ${value === "" ? AS_MOUNT : value}`)
      .join("\n");
  return (
    <>
      <Notice tone="bad" title="The metadata has changed since you opened it">
        The changes below were merged into the form. Where they conflict, your values were kept. Review the form and
        save again.
      </Notice>
      <Diff before={text(before)} after={text(after)} />
    </>
  );
}

function SettingsFields(props: { settings: Settings; onChange(change: Partial<Settings>): void }): VNode {
  const bind = <Key extends keyof Settings>(key: Key) => ({
    value: props.settings[key],
    onChange: (value: Settings[Key]) => props.onChange({ [key]: value }),
  });
  return (
    <Card title="Settings">
      <div class="columns">
        <TextField
          {...bind("max_versions")}
          label="Versions to keep"
          placeholder={AS_MOUNT}
          help="The next write removes older versions permanently. If the mount has a higher limit, that limit applies."
        />
        <TextField
          {...bind("delete_version_after")}
          label="Delete versions after"
          placeholder={AS_MOUNT}
          help="A duration such as 720h. It applies to new versions."
        />
      </div>
      <CheckField {...bind("cas_required")} label="Require check-and-set for values" />
      <CheckField {...bind("metadata_cas_required")} label="Require check-and-set for metadata" />
    </Card>
  );
}
