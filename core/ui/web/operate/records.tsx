// A table of named records of the system, such as quotas, with the dialogs that create, change and delete them.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { requestCommand } from "../forms/commands";
import { useFields } from "../forms/fields";
import { endpointsOf, type OpenApi, type Property } from "../forms/openapi";
import { bodyOf, storedValues } from "../forms/save";
import { api } from "../lib/api";
import { type Capability, useCan } from "../lib/capabilities";
import type { JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, Dialog } from "../parts/dialog";
import { Form, TextField } from "../parts/form";
import { Await, Empty, toast } from "../parts/notice";
import { Card, Command } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import { checkUnused } from "../tasks/flow";
import { checkedName } from "../tasks/parts";

export interface Entry<T> {
  name: string;
  data: T;
}

export interface RecordKind<T> {
  title: string;
  noun: string;
  /** The API path of the list. */
  list: string;
  needs: Capability[];
  /** `resend` if a write replaces the whole record. */
  method: "merge" | "resend";
  /** What the first record would do, and what a deletion does. */
  purpose: string;
  loss: string;
  /** A warning in the form. */
  note?: string;
  /** The values with which the form for a new record starts. */
  defaults: JsonObject;
  /** Chooses and adjusts the fields for the current values. Those with `isRequired` or a value are not folded. */
  fields(all: Property[], values: JsonObject): Property[];
  columns: Column<Entry<T>>[];
}

const CONCURRENT_READS = 8;

async function loadEntries<T>(list: string): Promise<Entry<T>[]> {
  const { keys } = await api.list(list);
  const entries: Entry<T>[] = [];
  const read = async (name: string) => ({ name, data: await api.read<T>(`${list}/${name}`) });
  while (keys.length > 0) entries.push(...(await Promise.all(keys.splice(0, CONCURRENT_READS).map(read))));
  return entries;
}

export function Records<T>({ kind, onChange }: { kind: RecordKind<T>; onChange?: () => void }): VNode {
  const { title, noun, list, needs } = kind;
  const loaded = useLoad(() => loadEntries<T>(list), [list]);
  const can = useCan([`${list}/-`]);
  const [edited, setEdited] = useState<Entry<T> | "new">();
  const mayWrite = can(`${list}/-`, "update", ...needs);
  const changed = (message: string): void => {
    toast(message);
    loaded.reload();
    onChange?.();
  };
  const buttons = (entry: Entry<T>): ComponentChildren => {
    const { name } = entry;
    const remove = () => api.remove(`${list}/${name}`).then(() => changed(`Deleted the ${noun} ${name}`));
    return (
      <>
        {mayWrite && (
          <Button kind="quiet" label={`Edit ${name}`} onClick={() => setEdited(entry)}>
            Edit
          </Button>
        )}
        {can(`${list}/-`, "delete", ...needs) && (
          <ConfirmButton
            kind="quiet"
            verb="Delete"
            label={`Delete ${name}`}
            name={name}
            title={`Delete the ${noun} ${name}?`}
            onConfirm={remove}
          >
            {kind.loss}
          </ConfirmButton>
        )}
      </>
    );
  };
  const columns: Column<Entry<T>>[] = [
    { title: "Name", cell: ({ name }) => <Name>{name}</Name> },
    ...kind.columns,
    { title: "Actions", kind: "actions", cell: buttons },
  ];
  return (
    <Card
      flush
      title={title}
      actions={
        mayWrite && (
          <Button icon="plus" onClick={() => setEdited("new")}>
            New {noun}
          </Button>
        )
      }
    >
      <Await loaded={loaded}>
        {(rows) =>
          rows.length > 0 ? (
            <Table label={title} rows={rows} rowKey={(it) => it.name} columns={columns} />
          ) : (
            <Empty icon="layers" title={`No ${title.toLowerCase()} yet`}>
              {kind.purpose}
            </Empty>
          )
        }
      </Await>
      {edited && (
        <Editor
          kind={kind}
          entry={edited === "new" ? undefined : edited}
          onSaved={changed}
          onClose={() => setEdited(undefined)}
        />
      )}
    </Card>
  );
}

interface EditorProps<T> {
  kind: RecordKind<T>;
  entry?: Entry<T>;
  onSaved(message: string): void;
  onClose(): void;
}

function Editor<T>({ kind, entry, onSaved, onClose }: EditorProps<T>): VNode {
  const { noun, list, method } = kind;
  const [name, setName] = useState(entry?.name ?? "");
  const loaded = useLoad(async () => {
    const { openapi } = await api.call<{ openapi: OpenApi }>("GET", `${list}/name`, { query: { help: 1 } });
    return endpointsOf(openapi)[0]?.write?.input ?? [];
  }, [list]);
  const all = loaded.data ?? [];
  const base = entry ? storedValues(all, entry.data as JsonObject) : kind.defaults;
  const blank = Object.fromEntries(entry ? [] : all.map((it) => [it.name, null]));
  const fields = useFields((values) => kind.fields(all, { ...base, ...values }), { ...blank, ...base });
  const body = bodyOf(entry ? method : "resend", all, base, fields.changes);
  const save = useAction(async () => {
    fields.check();
    if (!entry) await checkUnused(noun, list, checkedName("name", name));
    // Somebody else may have changed other fields since the list was loaded.
    const latest = entry && storedValues(all, await api.read(`${list}/${name}`));
    await api.write(`${list}/${name}`, latest ? bodyOf(method, all, latest, fields.changes) : body);
    onSaved(`Saved the ${noun} ${name}`);
    onClose();
  });
  return (
    <Dialog wide title={entry ? `Edit the ${noun} ${name}` : `New ${noun}`} onClose={onClose}>
      <Form
        action={save}
        submit="Save"
        disabled={!loaded.data || (entry && !fields.isChanged)}
        actions={<Button onClick={onClose}>Cancel</Button>}
      >
        <fieldset class="stack" disabled={save.isBusy}>
          {!entry && <TextField label="Name" required value={name} onChange={setName} />}
          <Await loaded={loaded}>{() => fields.view}</Await>
        </fieldset>
        {kind.note && <p class="muted">{kind.note}</p>}
        <Command text={requestCommand("write", `${list}/${name || "NAME"}`, body, all)} />
      </Form>
    </Dialog>
  );
}
