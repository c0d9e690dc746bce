// The dialog that moves or copies a secret or a folder, after a preview.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Answer, api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { useAction } from "../lib/load";
import { go, link, route, useUnsaved } from "../lib/router";
import { reportWarnings } from "../lib/warnings";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { Badge, Notice, toast } from "../parts/notice";
import { Card, Command } from "../parts/page";
import { Table } from "../parts/table";
import { Name } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { apiPath, isFolder, type KvMount } from "./mount";

interface Transfer {
  verb: "move" | "copy";
  source: string;
  destination: string;
  overwrite: boolean;
  onlyNewest: boolean;
  inSteps: boolean;
}

/** The answer of `sys/kv/move` and `sys/kv/copy`. */
interface Outcome {
  secrets: { source: string; destination: string; replaced: boolean }[];
  atomic: boolean;
  next?: string;
}

const WORDS = { move: ["Move", "Moved"], copy: ["Copy", "Copied"] } as const;

function send(
  transfer: Transfer,
  rest: { dry_run?: boolean; after?: string },
  namespace = route.value.namespace,
): Promise<Answer<Outcome>> {
  const { verb, source, destination, overwrite, onlyNewest, inSteps } = transfer;
  const body = { source, destination, overwrite, newest: onlyNewest ? 1 : 0, in_steps: inSteps, ...rest };
  return api.write<Outcome>(`sys/kv/${verb}`, body, { namespace });
}

function commandOf({ verb, source, destination, overwrite, onlyNewest, inSteps }: Transfer): string {
  const flags = [overwrite && "-overwrite", onlyNewest && "-newest=1", inSteps && "-in-steps"];
  return command(`kv ${verb}`, ...flags, source, destination);
}

export function MoveDialog({ mount, path, onClose }: { mount: KvMount; path: string; onClose(): void }): VNode {
  const source = mount.path + path;
  const flags = { overwrite: false, onlyNewest: false, inSteps: false };
  const [wanted, setWanted] = useState<Transfer>({ verb: "move", source, destination: source, ...flags });
  const [previewed, setPreviewed] = useState<{ transfer: Transfer; answer: Answer<Outcome> }>();
  const deleted = apiPath(mount, "metadata", isFolder(path) ? `${path}*` : path);
  const can = useCan([deleted]);
  const mayMove = !can.isKnown || can(deleted, "delete");
  const transfer: Transfer = mayMove ? wanted : { ...wanted, verb: "copy" };
  const preview = useAction(async () => setPreviewed({ transfer, answer: await send(transfer, { dry_run: true }) }));
  const set = (change: Partial<Transfer>): void => setWanted({ ...wanted, ...change });
  if (previewed) {
    // The form can change while the preview loads. Only the transfer that was previewed may run.
    const { answer } = previewed;
    const planned = { ...previewed.transfer, inSteps: previewed.transfer.inSteps || !answer.data.atomic };
    return <PlanDialog transfer={planned} preview={answer} onBack={() => setPreviewed(undefined)} onClose={onClose} />;
  }
  const cancel = <Button onClick={onClose}>Cancel</Button>;
  return (
    <Dialog title={`${mayMove ? "Move or copy" : "Copy"} ${source}`} onClose={onClose}>
      <Form action={preview} submit="Preview" disabled={transfer.destination === source} actions={cancel}>
        <TextField
          label="Destination"
          help={`The new path, including the mount.${isFolder(path) ? "" : " With a trailing slash, the secret keeps its name."}`}
          value={transfer.destination}
          onChange={(destination) => set({ destination })}
          required
        />
        {mayMove && (
          <SelectField
            label="Action"
            value={transfer.verb}
            onChange={(verb) => set({ verb })}
            options={[
              ["move", "Move"],
              ["copy", "Copy"],
            ]}
          />
        )}
        <Options mount={mount} transfer={transfer} set={set} />
      </Form>
    </Dialog>
  );
}

function Options(props: { mount: KvMount; transfer: Transfer; set(change: Partial<Transfer>): void }): VNode {
  const { mount, transfer, set } = props;
  return (
    <>
      <CheckField
        label="Replace existing secrets"
        value={transfer.overwrite}
        onChange={(overwrite) => set({ overwrite })}
      />
      {mount.version === 2 && (
        <CheckField
          label="Only the newest version"
          help="KV version 1 cannot store version history."
          value={transfer.onlyNewest}
          onChange={(onlyNewest) => set({ onlyNewest })}
        />
      )}
      {isFolder(transfer.source) && (
        <CheckField
          label="Use multiple transactions"
          help="For folders that are too large for one transaction."
          value={transfer.inSteps}
          onChange={(inSteps) => set({ inSteps })}
        />
      )}
    </>
  );
}

/** Returns the link to the secret or folder that a transfer creates. */
function linkToResult({ source, destination }: Transfer, plan: Outcome): string {
  const folder = `${destination.replace(/^\/+|\/$/g, "")}/`;
  return link(`secrets/${isFolder(source) ? folder : plan.secrets[0]?.destination}`);
}

/** Shows the preview of a transfer, and runs the transfer. A large folder takes several requests. */
function PlanDialog(props: { transfer: Transfer; preview: Answer<Outcome>; onBack(): void; onClose(): void }): VNode {
  const { transfer, preview, onBack, onClose } = props;
  const plan = preview.data;
  // After a failed step, the next attempt continues from here.
  const [progress, setProgress] = useState({ done: 0, after: "" });
  const [verb, past] = WORDS[transfer.verb];
  const all = count(plan.secrets.length, "secret");
  const action = useAction(async () => {
    // The user can leave the page, and its namespace, between two steps.
    const origin = route.value;
    let { done, after } = progress;
    const warnings = new Set<string>();
    do {
      const answer = await send(transfer, { after }, origin.namespace);
      for (const warning of answer.warnings ?? []) warnings.add(warning);
      // Each response replaces the page's warnings from the previous step.
      reportWarnings([origin.namespace, `sys/kv/${transfer.verb}`].filter(Boolean).join("/"), [...warnings]);
      done += answer.data.secrets.length;
      after = answer.data.next ?? "";
      setProgress({ done, after });
    } while (after !== "");
    toast(`${past} ${count(done, "secret")}.`);
    onClose();
    if (route.value === origin) go(linkToResult(transfer, plan));
  });
  useUnsaved(action.isBusy);
  const replaced = plan.secrets.filter((secret) => secret.replaced).length;
  const losesVersions = transfer.onlyNewest && transfer.verb === "move";
  const hasBegun = progress.done > 0;
  const back = !hasBegun && !action.isBusy && <Button onClick={onBack}>Back</Button>;
  return (
    <Dialog wide title={`${verb} ${all}?`} onClose={() => action.isBusy || onClose()}>
      <Form action={action} submit={hasBegun ? "Continue" : verb} danger={replaced > 0 || losesVersions} actions={back}>
        <PlanTable plan={plan} />
        <Warnings warnings={preview.warnings} />
        {replaced > 0 && <Notice tone="warning">This replaces {count(replaced, "secret")}, with all versions.</Notice>}
        {losesVersions && <Notice tone="warning">This destroys all versions but the newest.</Notice>}
        {transfer.inSteps && (
          <Notice>
            This takes multiple transactions, so clients may see an incomplete folder until it finishes. Keep this page
            open.
          </Notice>
        )}
        <Command text={commandOf(transfer)} />
        {hasBegun && <p role="status">{`${past} ${progress.done} of ${all}.`}</p>}
      </Form>
    </Dialog>
  );
}

function PlanTable({ plan }: { plan: Outcome }): VNode {
  return (
    <Card flush>
      <Table
        label="Planned changes"
        rows={plan.secrets}
        rowKey={({ source }) => source}
        pageSize={6}
        columns={[
          { title: "From", cell: ({ source }) => <Name>{source}</Name> },
          {
            title: "To",
            cell: ({ destination, replaced }) => (
              <>
                <Name>{destination}</Name> {replaced && <Badge tone="warning">Replaced</Badge>}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}
