// The page of the backups: schedules with their state, a download, and the commands for a restore.

import type { VNode } from "preact";
import { downloadSnapshot, SNAPSHOT } from "../cluster/actions";
import type { Snapshots } from "../cluster/model";
import type { Property } from "../forms/openapi";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { rootCommand } from "../lib/command";
import { duration } from "../lib/format";
import type { JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { Badge, ErrorNotice } from "../parts/notice";
import { Card, Command, Page } from "../parts/page";
import { Name, Prose, Time } from "../parts/text";
import { type Entry, type RecordKind, Records } from "./records";

type Schedule = { interval: number; retain: number; storage_type: string; path_prefix: string };

const STATUS_MS = 5000;
/** The types of storage, with the beginning of the names of their fields. */
const PREFIXES: Record<string, string> = {
  local: "local_",
  "aws-s3": "aws_",
  "azure-blob": "azure_",
  "google-gcs": "google_",
};
const MAIN =
  /^(interval|retain|storage_type|path_prefix|aws_s3_region|azure_account_(name|key))$|_bucket$|_container_name$/;

/** Returns the fields of a schedule, without those of other types of storage. */
function fieldsOf(all: Property[], { storage_type }: JsonObject): Property[] {
  const foreign = Object.entries(PREFIXES).filter(([type]) => type !== storage_type);
  const isCloud = (name: string): number => Number(Object.values(PREFIXES).some((it) => name.startsWith(it)));
  return all
    .filter(({ name }) => !foreign.some(([, prefix]) => name.startsWith(prefix)))
    .sort(
      (a, b) =>
        isCloud(a.name) - isCloud(b.name) || Number(a.name === "path_prefix") - Number(b.name === "path_prefix"),
    )
    .map((it) => ({
      ...it,
      isMain: MAIN.test(it.name),
      schema: it.name === "storage_type" ? { ...it.schema, enum: Object.keys(PREFIXES) } : it.schema,
    }));
}

const SCHEDULES: Omit<RecordKind<Schedule>, "columns"> = {
  title: "Schedules",
  noun: "schedule",
  list: `${SNAPSHOT}-auto/config`,
  needs: ["sudo"],
  method: "merge",
  purpose: "The active node can save snapshots to a directory or bucket on a schedule.",
  loss: "The server will stop taking these snapshots.",
  defaults: { interval: "24h", retain: 7, storage_type: "local" },
  fields: fieldsOf,
};

function LastRun({ state }: { state?: Snapshots["schedules"][string] }): VNode {
  if (!state?.consecutive_errors) return <Time at={state?.last_snapshot_start} />;
  return (
    <>
      <Badge tone="bad">Failing</Badge> <Prose>{state.last_snapshot_error}</Prose>
    </>
  );
}

export function BackupsPage(): VNode {
  const statusPath = `${SNAPSHOT}-status`;
  const can = useCan([SNAPSHOT, statusPath]);
  const mayWatch = can(statusPath, "read", "sudo");
  const status = useLoad(async () => (mayWatch ? api.read<Snapshots>(statusPath) : undefined), [mayWatch], STATUS_MS);
  const save = useAction(downloadSnapshot);
  const columns: RecordKind<Schedule>["columns"] = [
    {
      title: "Schedule",
      kind: "optional",
      cell: ({ data }) => `Every ${duration(data.interval)}, keeps ${data.retain}`,
    },
    {
      title: "Destination",
      kind: "optional",
      cell: ({ data }) => <Name>{`${data.storage_type}: ${data.path_prefix}`}</Name>,
    },
    { title: "Last snapshot", cell: ({ name }: Entry<Schedule>) => <LastRun state={status.data?.schedules[name]} /> },
  ];
  const download = can(SNAPSHOT, "read") && (
    <Button kind="primary" icon="download" busy={save.isBusy} onClick={save.run}>
      Download snapshot
    </Button>
  );
  return (
    <Page
      title="Backups"
      intro="Snapshots are encrypted. To restore one, you also need the unseal keys or KMS key. Store them separately."
      actions={download}
    >
      <ErrorNotice error={save.error ?? status.error} />
      <Records kind={{ ...SCHEDULES, columns }} onChange={status.reload} />
      <Card title="Restore">
        <p class="muted">
          A restore replaces all data, including your current token. Inspect the snapshot, then restore it with the CLI.
        </p>
        <Command text={rootCommand("operator snapshot inspect", "backup.snap")} />
        <Command text={rootCommand("operator snapshot restore", "backup.snap")} />
        <p class="muted">
          To test another cluster's snapshot, restore it as a test copy, which changes no other systems.
        </p>
        <Command text={rootCommand("operator snapshot restore", "-force", "-test-copy", "backup.snap")} />
        <p class="muted">
          If that cluster is gone, this one can replace it. It then rotates passwords and revokes leases.
        </p>
        <Command text={rootCommand("operator snapshot restore", "-force", "-as-original", "backup.snap")} />
      </Card>
    </Page>
  );
}
