// Turns the readings into problems with their remedies, and into one verdict.

import { count } from "../lib/format";
import { hasStatus, messageOf } from "../lib/http";
import type { Tone } from "../parts/notice";
import { rolesOf } from "./links";
import { capitalized, type Finding, type ReplicationRole, type Schedule } from "./model";
import type { Cluster } from "./readings";

export interface Verdict {
  tone: Tone;
  title: string;
  text: string;
}

/** The threshold of the alert `StrongroomSnapshotOverdue`. */
const OVERDUE_INTERVALS = 1.5;

export function toneOf({ severity }: Finding): Tone {
  if (severity === "note") return "info";
  return severity === "warning" ? "warning" : "bad";
}

/** Returns the findings in the connectivity report. */
function ofReport({ report, leader }: Cluster): Finding[] {
  if (!report.data || !leader.data) return [];
  const all = report.data.findings;
  if (leader.data.ha_enabled) return all;

  // A single server needs no HA lock and no name.
  return all.filter(({ code }) => code !== "no-ha-lock").map((finding) => ({ ...finding, nodes: [] }));
}

/** Returns the findings from the status endpoints. Returns none if a current report of the active node has them. */
function ofStatus({ report, seal, sealHealth, replication }: Cluster): Finding[] {
  if (report.data && !report.data.isLocal && !report.isOld) return [];
  // An unsealed node has a warning for its seals.
  const failing = (sealHealth.data?.backends ?? []).filter(({ healthy }) => !healthy && seal?.sealed);
  const message = "the seal does not work; check the node's log for the cause";
  return [
    ...(seal?.warnings ?? []).map((message): Finding => ({ severity: "problem", message })),
    ...failing.map(({ name }): Finding => ({ severity: "problem", subject: `Seal ${name}`, message })),
    ...(replication.data ? rolesOf(replication.data) : []).flatMap(([kind, status]) => ofReplication(kind, status)),
  ];
}

function ofSeals({ sealHealth, seal }: Cluster): Finding[] {
  const message =
    "the seal has no copy of the root key yet; configure this seal on all nodes, and check the active node's log";
  const found = (sealHealth.data?.backends ?? [])
    .filter(({ healthy, configured }) => healthy && !configured)
    .map(({ name }): Finding => ({ severity: "warning", subject: `Seal ${name}`, message }));
  const migration = 'a seal migration is not complete; run "strongroom operator unseal -migrate" on each node';
  return seal?.migration ? [...found, { severity: "warning", message: migration }] : found;
}

function ofPlugins({ plugins, seal }: Cluster): Finding[] {
  const failed = (plugins.data?.plugins ?? []).filter(({ reload_error }) => reload_error);
  const found = failed.map(({ name, reload_error }): Finding => {
    const message = `the reload failed, so the old version still runs; ${reload_error}. Correct this, and send SIGHUP`;
    return { severity: "warning", subject: `Plugin ${name}`, message };
  });
  const inMemory =
    "the data is only in memory and is lost when the server stops; use the Raft storage backend in production";
  return seal?.storage_placement === "memory" ? [...found, { severity: "note", message: inMemory }] : found;
}

/** Reports whether the last snapshot of a schedule has failed, or the next one is late. */
export function hasProblem({ consecutive_errors, last_snapshot_start, interval }: Schedule): boolean {
  const age = (Date.now() - Date.parse(last_snapshot_start ?? "")) / 1000;
  return consecutive_errors > 0 || age > interval * OVERDUE_INTERVALS;
}

function ofReplication(kind: string, status: ReplicationRole): Finding[] {
  // A broken link is reported twice: for the transfer, and then for the connection.
  const problems = new Map((status.problems ?? []).map((it) => [`${it.code} ${it.secondary_id}`, it]));
  const warnings = new Map((status.warnings ?? []).map((it) => [`${it.secondary_id} ${it.message}`, it]));
  return [...problems.values(), ...warnings.values()].map(
    ({ code, secondary_id, message }): Finding => ({
      severity: code !== "link" && problems.has(`${code} ${secondary_id}`) ? "problem" : "warning",
      subject: capitalized(secondary_id ? `${kind} secondary ${secondary_id}` : `${kind} replication`),
      message: message ?? "there is a problem; log in with a root namespace token for details",
    }),
  );
}

/** Returns the problems, the worst first, and then the notes. */
export function findingsOf(cluster: Cluster): Finding[] {
  const all = [ofReport, ofStatus, ofSeals, ofPlugins].flatMap((find) => find(cluster));
  return ["bad", "warning", "info"].flatMap((tone) => all.filter((finding) => toneOf(finding) === tone));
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
  const problems = findings.filter(({ severity }) => severity !== "note");
  const isSingle = leader.data?.ha_enabled === false;
  const role = leader.data?.is_self ? "This node is active." : "This node is a standby, and another node is active.";
  const single = "This is a single server without an HA lock, so no other node can take over.";
  const text = isSingle
    ? single
    : (!report.isOld && report.data?.survives) || (leader.data && !leader.isOld ? role : "");
  if (problems[0]) return { tone: toneOf(problems[0]), title: count(problems.length, "problem"), text };
  if (report.isDenied) return { tone: "info", title: "Unsealed", text };
  if (!report.data || !leader.data || report.isOld || leader.isOld)
    return { tone: "info", title: "Checking the nodes…", text };
  if (report.data.nodes.some(({ readiness }) => readiness?.state === "not-checked"))
    return { tone: "info", title: "Not all standbys have been checked", text };
  const isComplete = [sealHealth, plugins].every(({ data, isOld }) => data && !isOld);
  return { tone: "good", title: isComplete ? "Healthy" : "The nodes are healthy", text };
}
