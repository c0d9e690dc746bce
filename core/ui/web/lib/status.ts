// The state of the node that serves this page: initialized, sealed, or not reachable.

import { sendJson } from "./http";
import { Store } from "./store";

/** The answer of `sys/seal-status`. */
export interface SealStatus {
  type: string;
  initialized: boolean;
  sealed: boolean;
  t: number;
  n: number;
  progress: number;
  nonce: string;
  recovery_seal: boolean;
  migration: boolean;
  version: string;
  cluster_name?: string;
  storage_type: string;
  storage_placement?: "shared" | "local" | "clustered" | "memory";
  removed_from_cluster?: boolean;
  witness?: boolean;
}

export interface NodeStatus {
  /** The last answer, which is missing before the first one. */
  seal?: SealStatus;
  isReachable: boolean;
}

const POLL_MS = 5000;
/** The interval while the user waits for a change. */
const WAITING_POLL_MS = 1000;

export const nodeStatus = new Store<NodeStatus>({ isReachable: true });
/** The number of the newest request. The answer to an older one is ignored. */
let latest = 0;

export async function refreshStatus(): Promise<void> {
  const number = ++latest;
  const next = await sendJson<SealStatus>("GET", "sys/seal-status", { signal: AbortSignal.timeout(10_000) }).then(
    (seal): NodeStatus => ({ seal, isReachable: true }),
    (): NodeStatus => ({ seal: nodeStatus.value.seal, isReachable: false }),
  );
  if (number === latest && JSON.stringify(next) !== JSON.stringify(nodeStatus.value)) nodeStatus.set(next);
}

export async function watchStatus(): Promise<never> {
  for (;;) {
    if (!document.hidden || !nodeStatus.value.seal) await refreshStatus();
    const { seal, isReachable } = nodeStatus.value;
    await new Promise((resolve) => setTimeout(resolve, isReachable && !seal?.sealed ? POLL_MS : WAITING_POLL_MS));
  }
}
