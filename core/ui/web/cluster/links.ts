// The replication links of a cluster, in one form for primaries and secondaries.

import { toNumber } from "../lib/json";
import { hostOf, type LinkProgress, type Replication, type ReplicationRole } from "./model";

export type LinkState = "streaming" | "catching up" | "copying" | "disconnected" | "has not joined";

export interface ReplicationLink {
  /** The secondary's ID, or the primary's address. */
  name: string;
  /** The role of the other cluster, such as "DR secondary". */
  role: string;
  state: LinkState;
  lagCommits: number;
  lagSeconds: number;
  copy?: LinkProgress["copy"];
  /** Whether the secondary of this link could replace its primary. */
  readiness?: LinkProgress["readiness"];
  lastContact?: string;
  /** The ID under which the server reports the problems of this link. */
  secondaryId?: string;
}

/** Returns the word for each kind of replication in which the cluster has a role, with its status. */
export function rolesOf({ dr, performance }: Replication): [string, ReplicationRole][] {
  const all: [string, ReplicationRole][] = [["DR", dr]];
  // The performance role in the data of a DR secondary has no effect before a promotion.
  if (dr.mode !== "secondary") all.push(["performance", performance]);
  return all.filter(([, { mode }]) => mode !== "disabled");
}

function stateOf({ state, copy }: LinkProgress, isConnected: boolean): LinkState {
  if (!isConnected) return "disconnected";
  if (copy) return "copying";
  return state === "stream-wals" ? "streaming" : "catching up";
}

function progressOf(progress: LinkProgress): Pick<ReplicationLink, "lagCommits" | "lagSeconds" | "copy" | "readiness"> {
  return {
    lagCommits: progress.lag_commits ?? 0,
    lagSeconds: toNumber(progress.lag_seconds ?? 0),
    copy: progress.copy,
    readiness: progress.readiness,
  };
}

export function linksOf(kind: string, status: ReplicationRole): ReplicationLink[] {
  if (status.mode === "secondary") {
    const primary = status.primaries?.[0];
    const name = hostOf(primary?.api_address || status.primary_cluster_addr || "unknown");
    const state = stateOf(status, status.connection_state === "ready");
    return [{ name, role: `${kind} primary`, state, lastContact: primary?.last_heartbeat, ...progressOf(status) }];
  }
  return (status.secondaries ?? []).map((secondary) => ({
    name: secondary.node_id,
    secondaryId: secondary.node_id,
    role: `${kind} secondary`,
    state: secondary.pending ? "has not joined" : stateOf(secondary, secondary.connection_status === "connected"),
    lastContact: secondary.last_heartbeat,
    ...progressOf(secondary),
  }));
}
