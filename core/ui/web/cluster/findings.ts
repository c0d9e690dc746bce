// Turns the readings into problems with their remedies, and into one verdict.

import { count, roughDuration } from "../lib/format";
import { hasStatus, messageOf } from "../lib/http";
import type { Tone } from "../parts/notice";
import { rolesOf } from "./links";
import {
  type ClusterNode,
  type Condition,
  capitalized,
  isSilent,
  nameOf,
  type ReplicationRole,
  type Schedule,
} from "./model";
import type { Cluster } from "./readings";

export interface Finding {
  /** `info` is a note, which does not change the verdict. */
  tone: Tone;
  subject?: string;
  /** What is wrong, a semicolon, and the remedy. The server writes its sentences in this form. */
  text: string;
}

export interface Verdict {
  tone: Tone;
  title: string;
  text: string;
}

/** The threshold of the alert `StrongroomSnapshotOverdue`. */
const OVERDUE_INTERVALS = 1.5;

/** Returns the conditions, and those problems that do not repeat one of them. */
function merged(conditions: Condition[], problems: string[], tone: Tone, node?: string): Finding[] {
  const isRepeated = (text: string): boolean => conditions.some(({ message }) => text.endsWith(message));
  return [
    ...problems.filter((text) => !isRepeated(text)).map((text): Finding => ({ tone, subject: node, text })),
    ...conditions.map(
      ({ severity, subject, message }): Finding => ({
        tone: severity === "warning" ? "warning" : "bad",
        subject: [node, subject].filter(Boolean).join(", ") || undefined,
        text: message,
      }),
    ),
  ];
}

function ofReport({ report, leader }: Cluster): Finding[] {
  if (!report.data || !leader.data) return [];
  const { nodes, conditions = [], problems, notes } = report.data;
  // The report calls it a problem of the node that it has no HA lock. For a single server that is intended.
  const hasHa = leader.data.ha_enabled;
  const ofNode = (node: ClusterNode): Finding[] => {
    const name = hasHa ? nameOf(node, nodes) : undefined;
    return merged(node.conditions ?? [], hasHa ? node.problems : [], isSilent(node) ? "bad" : "warning", name);
  };
  return [
    ...merged(conditions, problems, "bad"),
    ...nodes.flatMap(ofNode),
    ...notes.map((text): Finding => ({ tone: "info", text })),
  ];
}

/** Returns what the endpoints without a token say, unless the report of the active node has it. */
function ofStatus({ report, seal, sealHealth, replication }: Cluster): Finding[] {
  if (report.data?.conditions && !report.data.isLocal && !report.isOld) return [];
  // An unsealed node has a warning for its seals.
  const failing = (sealHealth.data?.backends ?? []).filter(({ healthy }) => !healthy && seal?.sealed);
  const text = "the seal does not work; check the node's log for the cause";
  return [
    ...(seal?.warnings ?? []).map((text): Finding => ({ tone: "bad", text })),
    ...failing.map(({ name }): Finding => ({ tone: "bad", subject: `Seal ${name}`, text })),
    ...(replication.data ? rolesOf(replication.data) : []).flatMap(([kind, status]) => ofReplication(kind, status)),
  ];
}

function ofSeals({ sealHealth, seal }: Cluster): Finding[] {
  const text =
    "the seal has no copy of the root key yet; configure this seal on all nodes, and check the active node's log";
  const found = (sealHealth.data?.backends ?? [])
    .filter(({ healthy, configured }) => healthy && !configured)
    .map(({ name }): Finding => ({ tone: "warning", subject: `Seal ${name}`, text }));
  const migration = 'a seal migration is not complete; run "strongroom operator unseal -migrate" on each node';
  return seal?.migration ? [...found, { tone: "warning", text: migration }] : found;
}

function ofPlugins({ plugins, seal }: Cluster): Finding[] {
  const failed = (plugins.data?.plugins ?? []).filter(({ reload_error }) => reload_error);
  const found = failed.map(({ name, reload_error }): Finding => {
    const text = `the reload failed, so the old version still runs; ${reload_error}. Correct this, and send SIGHUP`;
    return { tone: "warning", subject: `Plugin ${name}`, text };
  });
  const inMemory =
    "the data is only in memory and is lost when the server stops; use the Raft storage backend in production";
  return seal?.storage_placement === "memory" ? [...found, { tone: "info", text: inMemory }] : found;
}

/** Returns what is wrong with a schedule, and the remedy. */
export function problemOf({
  consecutive_errors,
  last_snapshot_error,
  last_snapshot_start,
  interval,
}: Schedule): string {
  const remedy = "Check the destination, its free space and its credentials";
  if (consecutive_errors > 0) {
    return `${count(consecutive_errors, "attempt has", "attempts have")} failed; ${last_snapshot_error}`;
  }
  const age = (Date.now() - Date.parse(last_snapshot_start ?? "")) / 1000;
  return age > interval * OVERDUE_INTERVALS ? `the last snapshot is ${roughDuration(age)} old; ${remedy}` : "";
}

function ofReplication(kind: string, status: ReplicationRole): Finding[] {
  // A broken link is reported twice: for the transfer, and then for the connection.
  const problems = new Map((status.problems ?? []).map((it) => [`${it.code} ${it.secondary_id}`, it]));
  const warnings = new Map((status.warnings ?? []).map((it) => [`${it.secondary_id} ${it.message}`, it]));
  return [...problems.values(), ...warnings.values()].map(
    ({ code, secondary_id, message }): Finding => ({
      tone: code !== "link" && problems.has(`${code} ${secondary_id}`) ? "bad" : "warning",
      subject: capitalized(secondary_id ? `${kind} secondary ${secondary_id}` : `${kind} replication`),
      text: message ?? "there is a problem; log in with a root namespace token for details",
    }),
  );
}

/** Returns the problems, the worst first, and then the notes. */
export function findingsOf(cluster: Cluster): Finding[] {
  const all = [ofReport, ofStatus, ofSeals, ofPlugins].flatMap((find) => find(cluster));
  return ["bad", "warning", "info"].flatMap((tone) => all.filter((finding) => finding.tone === tone));
}

/** Returns the verdict while there is no current report of an active node. */
function withoutReport({ isReachable, isFailingOver, leader, report }: Cluster): Verdict | undefined {
  const unknown = (text: string): Verdict => ({ tone: "warning", title: "State unknown", text });
  if (!isReachable || hasStatus(leader.error, 0)) {
    return unknown(
      "The node that serves this page is not responding. Open the page on another node, or start this one.",
    );
  }
  if (report.data?.isLocal && !report.isOld) {
    const seesActive = report.data.nodes.some(({ role }) => role === "active");
    const title = seesActive ? "This node cannot use the active node" : "No node is active";
    return { tone: "bad", title, text: "Requests to this node fail. The diagram shows its own view of the cluster." };
  }
  if (leader.data?.ha_enabled && !leader.data.leader_address) {
    return {
      tone: "warning",
      title: "Waiting for an active node",
      text: "Requests are held until this node finds an active node.",
    };
  }
  if (isFailingOver) {
    return { tone: "warning", title: "Failover", text: "Another node is active now. Waiting for its first report." };
  }
  if (report.error !== undefined && !report.isDenied) return unknown(capitalized(messageOf(report.error)));
  return undefined;
}

/** Says only what the readings show: a part that the token may not read is not called healthy. */
export function verdictOf(cluster: Cluster, findings: Finding[]): Verdict {
  const { leader, report, sealHealth, plugins } = cluster;
  const outage = withoutReport(cluster);
  if (outage) return outage;
  const problems = findings.filter(({ tone }) => tone !== "info");
  const isSingle = leader.data?.ha_enabled === false;
  const role = leader.data?.is_self ? "This node is active." : "This node is a standby, and another node is active.";
  const single = "This is a single server without an HA lock, so no other node can take over.";
  const text = isSingle
    ? single
    : (!report.isOld && report.data?.survives) || (leader.data && !leader.isOld ? role : "");
  if (problems[0]) return { tone: problems[0].tone, title: count(problems.length, "problem"), text };
  if (report.isDenied) return { tone: "info", title: "Unsealed", text };
  if (!report.data || !leader.data || report.isOld || leader.isOld)
    return { tone: "info", title: "Checking the nodes…", text };
  if (report.data.nodes.some(({ readiness }) => readiness?.state === "not-checked"))
    return { tone: "info", title: "Not all standbys have been checked", text };
  const isComplete = report.data.conditions && [sealHealth, plugins].every(({ data, isOld }) => data && !isOld);
  return { tone: "good", title: isComplete ? "Healthy" : "The nodes are healthy", text };
}
