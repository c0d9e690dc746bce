// Reads the state of the cluster again and again, and knows how old each part is.

import { useEffect, useRef, useState } from "preact/hooks";
import { api } from "../lib/api";
import { hasStatus, sendJson } from "../lib/http";
import { isObject } from "../lib/json";
import { type Loaded, useLoad } from "../lib/load";
import { nodeStatus, type SealStatus } from "../lib/status";
import { useStore } from "../lib/store";
import type { Leader, Plugin, Replication, Report, SealHealth, Seals, Snapshots } from "./model";

/** The endpoints of the cluster exist only in the root namespace. */
export const ROOT = { namespace: "" };

/** `sys/leader` is not audited, so it is cheap enough to announce a failover. */
const LEADER_MS = 1000;
const REPORT_MS = 2000;
const DETAILS_MS = 5000;
const RARE_MS = 30_000;
/** The time by which an answer may be late before the last one counts as old. */
const GRACE_MS = 8000;
/** A standby holds a request for up to 65 s while no node is active. */
const TIMEOUT_MS = 70_000;
/** A Raft node knows after 5 s of silence that it has no majority. */
const SECOND_ASK_MS = 5500;

/** The latest answer of one endpoint that the page polls. */
export interface Reading<T> extends Loaded<T> {
  path: string;
  isDenied: boolean;
  /** Whether `data` may no longer be true, because the next answer is late or an error. */
  isOld: boolean;
}

export interface Cluster {
  seal?: SealStatus & { warnings?: string[] };
  isReachable: boolean;
  /** Whether the report names another active node than the node that serves the page does. */
  isFailingOver: boolean;
  leader: Reading<Leader>;
  report: Reading<Report>;
  sealHealth: Reading<SealHealth>;
  seals: Reading<Seals>;
  plugins: Reading<{ plugins: Plugin[] }>;
  snapshots: Reading<Snapshots>;
  replication: Reading<Replication>;
}

type Read<T> = (path: string, signal: AbortSignal) => Promise<T>;

const withToken = <T>(path: string, signal: AbortSignal): Promise<T> => api.read<T>(path, { ...ROOT, signal });
const withoutToken = <T>(path: string, signal: AbortSignal): Promise<T> => sendJson<T>("GET", path, { signal });

/** Without an active node, the status is 503, and the body has the report of the node that was asked. */
async function readReport(path: string, signal: AbortSignal): Promise<Report> {
  try {
    return await withToken<Report>(path, signal);
  } catch (error) {
    if (!hasStatus(error, 503) || !isObject(error.body) || !isObject(error.body.data)) throw error;
    return { ...(error.body.data as unknown as Report), isLocal: true };
  }
}

/** Asks again if the answer is late: a Raft node holds an early request, but answers a later one with its own report. */
function readReportSoon(path: string, signal: AbortSignal): Promise<Report> {
  if (nodeStatus.value.seal?.storage_placement !== "clustered") return readReport(path, signal);
  const done = new AbortController();
  const ask = (): Promise<Report> => readReport(path, AbortSignal.any([signal, done.signal]));
  let timer: number | undefined;
  const second = new Promise((resolve) => {
    timer = setTimeout(resolve, SECOND_ASK_MS);
  }).then(ask);
  return Promise.race([ask(), second]).finally(() => {
    clearTimeout(timer);
    done.abort();
  });
}

/** Repeats a request, but not one that is denied: each attempt would be an entry in the audit log. */
function useReading<T>(path: string, everyMs: number, read: Read<T>): Reading<T> {
  const [wasDenied, setDenied] = useState(false);
  const load = (signal: AbortSignal): Promise<T> =>
    read(path, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]));
  const loaded = useLoad(load, [path], wasDenied ? undefined : everyMs);
  const isDenied = hasStatus(loaded.error, 403);
  useEffect(() => setDenied(isDenied), [isDenied]);
  const { isReachable } = useStore(nodeStatus);
  const data = isDenied ? undefined : loaded.data;
  const isLate = Date.now() - (loaded.loadedAt ?? 0) > everyMs + GRACE_MS;
  const isOld = data !== undefined && (isLate || !isReachable || loaded.error !== undefined);
  return { ...loaded, path, data, isDenied, isOld };
}

/** Renders the component once per second, so that ages advance while no answer arrives. */
function useClock(): void {
  const [, setNow] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
}

/** Reports whether `sys/leader` and the report name different active nodes, as during a failover. */
function disagree(leader?: Leader, report?: Report): boolean {
  if (!leader?.ha_enabled || !report || report.isLocal) return false;
  const { leader_address = "", leader_cluster_address } = leader;
  const active = report.nodes.find(({ role }) => role === "active");
  // Several nodes can have the same API address: that of their load balancer.
  return leader_cluster_address
    ? active?.cluster_address !== leader_cluster_address
    : active?.api_address !== leader_address;
}

export function useCluster(): Cluster {
  useClock();
  const { seal, isReachable } = useStore(nodeStatus);
  const leader = useReading<Leader>("sys/leader", LEADER_MS, withoutToken);
  const report = useReading("sys/ha-status/connectivity", REPORT_MS, readReportSoon);
  const sealHealth = useReading<SealHealth>("sys/seal-backend-status", DETAILS_MS, withoutToken);
  const details = {
    seals: useReading<Seals>("sys/seals", RARE_MS, withToken),
    plugins: useReading<{ plugins: Plugin[] }>("sys/plugins/runtime", DETAILS_MS, withToken),
    snapshots: useReading<Snapshots>("sys/storage/raft/snapshot-status", DETAILS_MS, withToken),
    replication: useReading<Replication>("sys/replication/status", REPORT_MS, withToken),
  };
  // Everything is read again when another node becomes active.
  const active = leader.data && `${leader.data.leader_address} ${leader.data.leader_cluster_address}`;
  const lastActive = useRef(active);
  useEffect(() => {
    if (lastActive.current) for (const it of [report, ...Object.values(details)]) if (!it.isDenied) it.reload();
    lastActive.current = active;
  }, [active]);
  const isFailingOver = disagree(leader.data, report.data);
  report.isOld ||= isFailingOver;
  if (report.data?.isLocal) for (const it of Object.values(details)) it.isOld = it.data !== undefined;
  return { seal, isReachable, isFailingOver, leader, report, sealHealth, ...details };
}
