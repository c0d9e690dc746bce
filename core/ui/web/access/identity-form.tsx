// Creates and edits an entity or a group.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { command } from "../lib/command";
import { useAction, useLoad } from "../lib/load";
import { link, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { useFinish } from "../parts/finish";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { Await } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { MetadataField, type Pairs, PoliciesField, toMetadata } from "./fields";
import {
  displayName,
  findByName,
  type Identity,
  identityLink,
  identityPath,
  identityTrail,
  KINDS,
  type Kind,
  readIdentity,
} from "./identity-api";

const TYPES = [
  ["internal", "Internal: you choose the members"],
  ["external", "External: an auth method reports the members"],
] as const;

interface Values {
  name: string;
  policies: string[];
  metadata: Pairs;
  disabled: boolean;
  type: string;
}

function valuesOf(stored?: Identity): Values {
  return {
    name: stored?.name ?? "",
    policies: stored?.policies ?? [],
    metadata: Object.entries(stored?.metadata ?? {}),
    disabled: stored?.disabled ?? false,
    type: stored?.type ?? "internal",
  };
}

/** Returns the changed fields. Identities have no check-and-set, so a write leaves the other fields alone. */
function changes(before: Values, after: Values): Partial<Values> {
  const keys = Object.keys(after) as (keyof Values)[];
  return Object.fromEntries(
    keys.filter((key) => JSON.stringify(before[key]) !== JSON.stringify(after[key])).map((key) => [key, after[key]]),
  );
}

function toCommand(path: string, { policies, metadata, ...plain }: Partial<Values>): string {
  const words = [
    ...Object.entries(plain).map(([key, value]) => `${key}=${value}`),
    ...(policies?.length === 0 ? [""] : (policies ?? [])).map((policy) => `policies=${policy}`),
    ...(metadata ?? []).map(([key, value]) => key && `metadata=${key}=${value}`),
  ].filter(Boolean);
  return command("write", path, ...(words.length > 0 ? words : ["name=NAME"]));
}

/** Saves the changes, and returns the ID. */
async function save(kind: Kind, changed: Partial<Values>, id?: string): Promise<string> {
  const body = { ...changed, metadata: changed.metadata && toMetadata(changed.metadata) };
  if (id) return api.write(identityPath(kind, id), body).then(() => id);
  // The server would change an existing entity or group with this name.
  if (await findByName(kind, changed.name ?? ""))
    throw new Error(`This name belongs to another ${kind}. Choose another name.`);
  const { data } = await api.write<{ id: string } | undefined>(`identity/${kind}`, body);
  if (!data) throw new Error(`This name belongs to an existing ${kind}. The server has saved your values there.`);
  return data.id;
}

export function EditIdentity({ kind, id }: { kind: Kind; id: string }): VNode {
  const loaded = useLoad(() => readIdentity(kind, id), [kind, id]);
  if (loaded.data) return <IdentityForm kind={kind} stored={loaded.data} />;
  return (
    <Page title={`Edit ${kind}`} trail={identityTrail(kind)}>
      <Await loaded={loaded}>{() => null}</Await>
    </Page>
  );
}

export function IdentityForm({ kind, stored }: { kind: Kind; stored?: Identity }): VNode {
  const [before, setBefore] = useState(valuesOf(stored));
  const [id, setId] = useState(stored?.id);
  const [values, setValues] = useState(before);
  const changed = changes(before, values);
  const isChanged = Object.keys(changed).length > 0;
  useUnsaved(isChanged);
  const finish = useFinish(values);
  const action = useAction(async () => {
    const saved = await save(kind, changed, id);
    const name = displayName({ ...stored, id: saved, name: values.name });
    if (finish(`${id ? "Saved" : "Created"} the ${kind} ${name}`, identityLink(kind, saved))) return;
    setId(saved);
    setBefore(values);
  });
  const bind = <Key extends keyof Values>(key: Key) => ({
    value: values[key],
    onChange: (value: Values[Key]) => setValues({ ...values, [key]: value }),
  });
  const back = stored ? identityLink(kind, stored.id) : link(KINDS[kind].section);
  const trail = [...identityTrail(kind), ...(stored ? [{ label: displayName(stored), href: back }] : [])];
  const path = id ? identityPath(kind, id) : `identity/${kind}`;
  const help = `${kind === "entity" ? "The entity's tokens" : "All members"} get these policies immediately.`;
  return (
    <Page title={`${stored ? "Edit" : "New"} ${kind}`} trail={trail} command={toCommand(path, changed)}>
      <div class="access-form">
        <Card>
          <Form
            action={action}
            submit={`${id ? "Save" : "Create"} ${kind}`}
            disabled={stored && !isChanged}
            actions={<Button href={back}>Cancel</Button>}
          >
            <TextField label="Name" required {...bind("name")} />
            {kind === "group" && !id && (
              <SelectField<string>
                label="Type"
                options={TYPES}
                help="You cannot change the type later."
                {...bind("type")}
              />
            )}
            <PoliciesField help={help} {...bind("policies")} />
            <MetadataField {...bind("metadata")} />
            {kind === "entity" && (
              <CheckField
                label="Disabled"
                help="The entity's tokens and logins are rejected until you enable it again."
                {...bind("disabled")}
              />
            )}
          </Form>
        </Card>
      </div>
    </Page>
  );
}
