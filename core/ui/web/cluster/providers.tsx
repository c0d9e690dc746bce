// The table of the storage, the HA lock, the seals and other plugins, with their latencies.

import type { VNode } from "preact";
import { type Column, Table } from "../parts/table";
import { Name, Prose, Time } from "../parts/text";
import { type Calls, formOf, latency, type Plugin, releaseOf } from "./model";
import type { Cluster } from "./readings";
import { Section } from "./section";

const KINDS: Record<string, string> = { storage: "Storage", "ha-lock": "HA lock", seal: "Seal" };
/** The calls that requests wait for, with their names in the table. The first one that was used stands for its name. */
const MAIN_CALLS: Record<string, Record<string, string[]>> = {
  storage: { Read: ["get"], Write: ["apply", "put"] },
  "ha-lock": { Renew: ["lock-renew"] },
  seal: { Unwrap: ["unwrap"] },
};

/** Gives the lock of a storage its own row. */
function rowsOf(plugin: Plugin): Plugin[] {
  const calls = Object.entries(plugin.calls ?? {});
  const ofLock = calls.filter(([name]) => name.startsWith("lock-"));
  if (plugin.kind !== "storage" || ofLock.length === 0) return [plugin];
  return [
    { ...plugin, calls: Object.fromEntries(calls.filter((call) => !ofLock.includes(call))) },
    { ...plugin, kind: "ha-lock", calls: Object.fromEntries(ofLock), last_error: null },
  ];
}

function Latencies({ plugin }: { plugin: Plugin }): VNode {
  const measured = Object.entries(MAIN_CALLS[plugin.kind] ?? {}).flatMap(([name, operations]): [string, Calls][] => {
    const calls = operations.map((operation) => plugin.calls?.[operation]).find(Boolean);
    return calls ? [[name, calls]] : [];
  });
  const idle = plugin.kind in MAIN_CALLS ? "No calls yet" : "Not measured";
  if (measured.length === 0) return <span class="muted">{plugin.in_use ? idle : "Not in use"}</span>;
  return (
    <div class="cluster-latencies">
      {measured.map(([name, calls]) => (
        <span key={name}>
          <span class="muted">{name}</span> {latency(calls.p50_microseconds)}
          <span class="muted"> / {latency(calls.p99_microseconds)}</span>
        </span>
      ))}
    </div>
  );
}

function Errors({ plugin: { calls = {}, last_error } }: { plugin: Plugin }): VNode {
  const errors = Object.values(calls).reduce((sum, { errors }) => sum + errors, 0);
  if (errors === 0) return <span class="muted">None</span>;
  return (
    <>
      {errors.toLocaleString("en")}
      {last_error && (
        <span class="cluster-small cluster-error">
          Last <Time at={last_error.time} />: <Prose>{last_error.message}</Prose>
        </span>
      )}
    </>
  );
}

export function ProvidersCard({ cluster: { plugins, report, seal } }: { cluster: Cluster }): VNode {
  // A provider that is bundled has the version of its server.
  const server = report.data?.nodes.find(({ role }) => role === "active")?.version || seal?.version || "";
  const columns: Column<Plugin>[] = [
    {
      title: "Provider",
      cell: ({ name, kind }) => (
        <>
          <Name>{name}</Name> <span class="cluster-small">{KINDS[kind] ?? kind}</span>
        </>
      ),
    },
    { title: "Form", cell: formOf },
    {
      title: "Version",
      kind: "optional",
      cell: ({ manifest }) => <Name>{manifest?.version ?? releaseOf(server)}</Name>,
    },
    { title: "Latency (median / p99)", cell: (plugin) => <Latencies plugin={plugin} /> },
    { title: "Errors", kind: "optional", cell: (plugin) => <Errors plugin={plugin} /> },
  ];
  return (
    <Section
      title="Storage backend, HA lock and plugins"
      what="the plugins"
      sudo
      hint="On the active node"
      reading={plugins}
    >
      {(data) => {
        // Two seals can have the same provider, so only its position identifies a row.
        const rows = data.plugins.flatMap(rowsOf);
        return <Table label="Providers" columns={columns} rows={rows} rowKey={(it) => String(rows.indexOf(it))} />;
      }}
    </Section>
  );
}
