// The answers of the endpoints that the cluster page reads, and names for what they describe.

import { type ExactNumber, toNumber } from "../lib/json";

/** A measured number. The server writes 43 as `43.0`, which the JSON parser keeps as digits. */
export type Figure = number | ExactNumber;

/** `sys/leader`. The addresses are empty while no node is active. */
export interface Leader {
  ha_enabled: boolean;
  is_self?: boolean;
  leader_address?: string;
  leader_cluster_address?: string;
}

/** What a check of the server has found. */
export interface Finding {
  code?: string;
  /** "note", "warning", "problem" or "outage". A note does not change the verdict. */
  severity: string;
  nodes?: string[];
  subject?: string;
  /** The cause, a semicolon, and the remedy. */
  message: string;
}

/** Whether a standby or a secondary would serve what the active node serves. Details need a token. */
export interface Readiness {
  state: "ready" | "differs" | "not-ready" | "not-checked";
  reason?: string;
  differences?: { message: string }[];
}

export interface ClusterNode {
  name: string;
  node_id: string | null;
  hostname: string;
  api_address: string;
  cluster_address: string;
  version: string;
  role: string;
  voter: boolean | null;
  round_trip_ms: Figure | null;
  clock_difference_ms: number | null;
  lag: number | null;
  connection_error: string | null;
  /** Sentences for the connections of the node, and for its conditions that are not warnings. */
  problems: string[];
  readiness?: Readiness | null;
}

/** `sys/ha-status/connectivity`. */
export interface Report {
  nodes: ClusterNode[];
  failure_tolerance: number;
  survives: string;
  problems: string[];
  notes: string[];
  /** Each cause once. */
  findings: Finding[];
  /** Whether the node that serves the page has made the report, because it reaches no active node. */
  isLocal?: boolean;
}

/** `sys/seal-backend-status`. */
export interface SealHealth {
  backends: { name: string; healthy: boolean; configured: boolean; unhealthy_since?: string }[];
}

/** `sys/seals`. */
export interface Seals {
  key_info: Record<
    string,
    { type: string; secret_shares?: number; secret_threshold?: number; key_id?: string; recovery_key_id?: string }
  >;
}

export interface Calls {
  count: number;
  errors: number;
  p50_microseconds: Figure;
  p99_microseconds: Figure;
}

/** An entry of `sys/plugins/runtime`. */
export interface Plugin {
  kind: string;
  name: string;
  loader: string;
  in_use: boolean;
  manifest?: { version: string };
  calls?: Record<string, Calls>;
  reload_error?: string | null;
  last_error?: { message: string; time: string } | null;
}

export interface Schedule {
  interval: number;
  consecutive_errors: number;
  last_snapshot_error: string;
  last_snapshot_start: string | null;
}

/** `sys/storage/raft/snapshot-status`. */
export interface Snapshots {
  last_download: string | null;
  schedules: Record<string, Schedule>;
}

export interface LinkProgress {
  state?: string;
  lag_commits?: number;
  lag_seconds?: Figure;
  copy?: { entries: number; bytes: number };
  readiness?: Readiness | null;
}

export interface Remote {
  api_address: string;
  connection_status: string;
  last_heartbeat?: string;
}

export interface ReplicationRole extends LinkProgress {
  mode: string;
  connection_state?: string;
  primary_cluster_addr?: string;
  primaries?: Remote[];
  secondaries?: (Remote & LinkProgress & { node_id: string; pending: boolean })[];
  problems?: { code: string; secondary_id?: string; message?: string }[];
  warnings?: ReplicationRole["problems"];
}

/** `sys/replication/status`. */
export type Replication = Record<"dr" | "performance", ReplicationRole>;

const FORMS: Record<string, string> = { bundled: "Bundled", native: "Native plugin", wasm: "WASM plugin" };

/** Returns how the server runs a provider or a plugin, such as "WASM plugin". */
export function formOf({ kind, loader }: Pick<Plugin, "kind" | "loader">): string {
  if (loader === "program") return kind === "seal" ? "OpenBao KMS plugin" : "Vault plugin";
  return FORMS[loader] ?? loader;
}

export function hostOf(address: string): string {
  return address.replace(/^https?:\/\//, "");
}

/** Reports whether a node does not answer at all. */
export function isSilent(node: ClusterNode): boolean {
  const mayBeSilent = node.role === "unknown" || node.role === "witness";
  return mayBeSilent && node.round_trip_ms === null && node.connection_error !== null;
}

/** Returns the role as `operator connectivity` names it, or "unreachable". */
export function roleOf(node: ClusterNode): string {
  if (isSilent(node)) return "unreachable";
  return node.role === "standby" && node.voter === false ? "non-voter" : node.role;
}

/** Returns the release in a version such as `1.21.4+strongroom.0.1.0`, whose first part is for Vault's clients. */
export function releaseOf(version: string): string {
  return version.replace(/^.*\+strongroom\./, "");
}

/** Returns a short time with about two digits, such as "43 µs" or "1.8 ms". */
export function latency(microseconds: Figure): string {
  const value = toNumber(microseconds);
  const [number, unit] = value < 1000 ? [value, "µs"] : value < 1e6 ? [value / 1000, "ms"] : [value / 1e6, "s"];
  return `${number < 10 ? number.toFixed(1) : Math.round(number)}\u00a0${unit}`;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
