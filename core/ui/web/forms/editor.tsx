// The page that creates or changes an item or a setting.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Answer } from "../lib/api";
import type { JsonObject } from "../lib/json";
import { useAction, useResult } from "../lib/load";
import { useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { useFinish } from "../parts/finish";
import { Form, TextField } from "../parts/form";
import { Card, type Link, Page } from "../parts/page";
import { requestCommand } from "./commands";
import { isDefault } from "./draft";
import { useFields } from "./fields";
import { Description } from "./inputs";
import type { Collection } from "./model";
import { type Endpoint, fill } from "./openapi";
import { type Place, pageLink } from "./place";
import { bodyOf, exists, isReplacedWhole, type Method, readRecord, sendRecord, storedValues, unreadable } from "./save";
import { Result } from "./values";
import { lowered, titleOf } from "./words";

/**
 * Returns a function that ends a form, and the view of an answer that the user must see first.
 * The function returns false if the form stays, because `typed` has changed during the save.
 */
function useEnding(endpoint: Endpoint, message: string, typed: unknown) {
  const finish = useFinish(typed);
  const [ending, setEnding] = useResult<{ answer: Partial<Answer>; next: string; isOver: boolean }>([]);
  const end = (answer: Partial<Answer>, next: string): boolean => {
    // Only what no later read returns, such as a generated key, needs a page of its own.
    const later = endpoint.read?.output ?? endpoint.write?.output ?? [];
    const once = Object.entries(answer.data ?? {}).filter(([name]) => !later.some((it) => it.name === name));
    const mustBeSeen = once.length > 0 || Boolean(answer.warnings?.length);
    const isOver = finish(message, mustBeSeen ? undefined : next);
    setEnding(mustBeSeen ? { answer: { ...answer, data: Object.fromEntries(once) }, next, isOver } : undefined);
    return isOver;
  };
  const view = ending && (
    <>
      <Result answer={ending.answer} properties={endpoint.write?.output} />
      {ending.isOver && (
        <div class="row">
          <Button kind="primary" href={ending.next}>
            Continue
          </Button>
        </div>
      )}
    </>
  );
  return { end, view, isOver: ending?.isOver };
}

export function CreatePage({ place, collection }: { place: Place; collection: Collection }): VNode {
  const { item, noun, list } = collection;
  const input = item.write?.input ?? [];
  const [name, setName] = useState("");
  const fields = useFields(input);
  const ending = useEnding(item, `Created the ${noun} ${name}`, [name, fields.typed]);
  const [created, setCreated] = useState<string>();
  useUnsaved(!ending.isOver && (fields.isChanged || name !== ""));
  const path = place.path + fill(item.template, () => name || "NAME");
  const [isAsking, setAsking] = useState(false);
  const write = async (): Promise<void> => {
    if (!ending.end(await sendRecord("merge", path, fields.changes), pageLink(path))) setCreated(name);
  };
  const create = useAction(async () => {
    fields.check();
    if (name.includes("/")) throw new Error("The name cannot contain a slash.");
    const found = created !== name && (await exists(path, place.path + list.template, name));
    if (found) throw new Error(`This ${noun} already exists. Choose another name, or edit it.`);
    if (found === undefined) setAsking(true);
    else await write();
  });
  const back = pageLink(place.path + list.template);
  const help = <Description text={item.parameters[0]?.schema.description} />;
  return (
    <Page
      title={`New ${noun}`}
      trail={[...place.trail, { label: collection.title, href: back }]}
      command={requestCommand("write", path, fields.changes, input)}
    >
      {ending.view}
      {!ending.isOver && (
        <div class="generated">
          <Card>
            <Form
              action={create}
              submit={created === name ? "Save" : "Create"}
              actions={<Button href={back}>Cancel</Button>}
            >
              <TextField label="Name" required value={name} onChange={setName} help={help} />
              {fields.view}
            </Form>
          </Card>
        </div>
      )}
      {isAsking && (
        <ConfirmDialog title="Create anyway?" verb="Create anyway" onConfirm={write} onClose={() => setAsking(false)}>
          Your token cannot check whether this {noun} exists. If it does, this can overwrite it.
        </ConfirmDialog>
      )}
    </Page>
  );
}

interface EditProps {
  title: string;
  trail: Link[];
  editor: Endpoint;
  method: Method;
  /** The paths from which the record is read, and to which it is written. */
  path: string;
  target: string;
  /** `null` for a setting that has never been written. */
  record: JsonObject | null;
}

export function EditPage({ title, trail, editor, method, path, target, ...props }: EditProps): VNode {
  // Changes are relative to what the user has seen, also after the page has loaded the record again.
  const [record, setRecord] = useState(props.record);
  const input = editor.write?.input ?? [];
  const replaces = isReplacedWhole(editor);
  const stored = record && !replaces ? storedValues(input, record) : undefined;
  const fields = useFields(input, stored);
  const ending = useEnding(editor, "Saved", fields.typed);
  const [isAsking, setAsking] = useState(false);
  useUnsaved(!ending.isOver && fields.isChanged);
  const atRisk = method === "resend" ? unreadable(editor).filter((it) => !(it.name in fields.changes)) : [];
  const save = async (isConfirmed: boolean): Promise<void> => {
    // Somebody else may have written or deleted the record since this page was opened.
    const latest = await readRecord(path, { isQuiet: true });
    if (record && !latest) throw new Error("This entry was deleted while you edited it. Nothing was saved.");
    if (latest && !isConfirmed && (replaces || atRisk.length > 0)) return setAsking(true);
    const base = method === "resend" && latest && !replaces ? storedValues(input, latest) : (stored ?? {});
    const answer = await sendRecord(method, target, bodyOf(method, input, base, fields.changes));
    if (!ending.end(answer, pageLink(path))) setRecord({ ...record, ...fields.changes });
  };
  const submit = useAction(async () => {
    fields.check();
    await save(false);
  });
  const needed = Object.entries(bodyOf(method, input, stored ?? {}, fields.changes)).filter(
    ([name, value]) => name in fields.changes || !isDefault(input.find((it) => it.name === name)?.schema, value),
  );
  const command = requestCommand(method === "patch" ? "patch" : "write", target, Object.fromEntries(needed), input);
  const cancel = <Button href={pageLink(path)}>Cancel</Button>;
  return (
    <Page title={title} trail={trail} command={command}>
      {ending.view}
      {!ending.isOver && (
        <div class="generated">
          <Card>
            <Form action={submit} submit="Save" disabled={stored && !fields.isChanged} actions={cancel}>
              {fields.view}
            </Form>
          </Card>
        </div>
      )}
      {isAsking && (
        <ConfirmDialog
          title="Save anyway?"
          verb="Save anyway"
          name={replaces ? path.split("/").pop() : undefined}
          onConfirm={() => save(true)}
          onClose={() => setAsking(false)}
        >
          {replaces
            ? "This replaces everything stored here. This cannot be undone."
            : `The server never returns these fields, so saving can erase them: ${atRisk
                .map((it) => lowered(titleOf(it.name)))
                .join(", ")}. If you use one, cancel and enter it again.`}
        </ConfirmDialog>
      )}
    </Page>
  );
}
