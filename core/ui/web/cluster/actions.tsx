// The buttons of the cluster page: step-down, seal, join token and snapshot.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { rootCommand } from "../lib/command";
import { download } from "../lib/download";
import { size } from "../lib/format";
import type { Action } from "../lib/load";
import { session } from "../lib/session";
import { refreshStatus } from "../lib/status";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { Notice, toast } from "../parts/notice";
import { Command } from "../parts/page";
import { CREDENTIALS, PeerDialog } from "./peer";
import { type Cluster, ROOT } from "./readings";

export const SNAPSHOT = "sys/storage/raft/snapshot";
const ANY_CREDENTIAL = `${CREDENTIALS}/id`;

export async function downloadSnapshot(): Promise<void> {
  // A snapshot can take any time, so this signal replaces the usual timeout.
  const response = await api.raw("GET", SNAPSHOT, { ...ROOT, signal: new AbortController().signal });
  const broken = new Error("The snapshot download was interrupted, and nothing was saved. Try again.");
  const file = await response.blob().catch(() => Promise.reject(broken));
  download(`strongroom-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.snap`, file);
  toast(`Downloaded a snapshot (${size(file.size)})`);
}

export async function saveSnapshot({ snapshots }: Cluster): Promise<void> {
  await downloadSnapshot();
  if (!snapshots.isDenied) snapshots.reload();
}

export function Actions({ cluster, snapshot }: { cluster: Cluster; snapshot: Action<[]> }): VNode {
  const can = useCan(["sys/step-down", "sys/seal", CREDENTIALS, ANY_CREDENTIAL, SNAPSHOT], "");
  const [dialog, setDialog] = useState<"step-down" | "seal" | "peer">();
  const close = (): void => setDialog(undefined);
  const leader = cluster.leader.data;
  // A token of another namespace cannot ask for its capabilities in the root namespace, and has none there.
  const isForeign = Boolean(session.value?.namespace) && !cluster.report.data;
  const may = (path: string): boolean => !isForeign && can(path, "update", "sudo");
  // A standby refuses to seal, because the request would reach another node.
  const isActive = leader?.is_self || leader?.ha_enabled === false;
  return (
    <>
      {!isForeign && can(SNAPSHOT, "read") && (
        <Button kind="primary" icon="download" busy={snapshot.isBusy} onClick={snapshot.run}>
          Download snapshot
        </Button>
      )}
      {leader?.ha_enabled && may(CREDENTIALS) && (
        <Button icon="plus" onClick={() => setDialog("peer")}>
          Add a node
        </Button>
      )}
      {leader?.ha_enabled && may("sys/step-down") && <Button onClick={() => setDialog("step-down")}>Step down</Button>}
      {isActive && may("sys/seal") && <Button onClick={() => setDialog("seal")}>Seal</Button>}
      {dialog === "step-down" && <StepDownDialog cluster={cluster} onClose={close} />}
      {dialog === "seal" && <SealDialog cluster={cluster} onClose={close} />}
      {dialog === "peer" && <PeerDialog mayRevoke={can(ANY_CREDENTIAL, "delete", "sudo")} onClose={close} />}
    </>
  );
}

interface DialogProps {
  cluster: Cluster;
  onClose(): void;
}

/** Warns if the cluster is known to have no node that can take over. */
function NoSuccessor({ cluster: { report, leader } }: { cluster: Cluster }): VNode | null {
  const hasStandby = report.data?.nodes.some(
    (it) => it.role === "standby" && it.voter !== false && !it.connection_error,
  );
  if (hasStandby !== false && leader.data?.ha_enabled) return null;
  return (
    <Notice tone="warning">No standby can take over. No requests are served until this node is active again.</Notice>
  );
}

/** Shows what changes for clients if a standby takes over. */
function Differences({ cluster: { report } }: { cluster: Cluster }): VNode {
  const nodes = report.data?.nodes ?? [];
  const lines = nodes.flatMap((node) =>
    (node.readiness?.differences ?? []).map(({ message }) => `${node.name}: ${message}`),
  );
  return (
    <>
      {lines.map((line) => (
        <Notice key={line} tone="warning">
          {line}
        </Notice>
      ))}
    </>
  );
}

function StepDownDialog({ cluster, onClose }: DialogProps): VNode {
  const stepDown = async (): Promise<void> => {
    await api.write("sys/step-down", {}, ROOT);
    toast("The active node is stepping down");
    cluster.leader.reload();
  };
  return (
    <ConfirmDialog verb="Step down" title="Step down the active node?" harmless onConfirm={stepDown} onClose={onClose}>
      <div class="stack">
        <p>The active node becomes a standby, and does not try to become active for 10 seconds.</p>
        <NoSuccessor cluster={cluster} />
        <Differences cluster={cluster} />
        <Command text={rootCommand("operator step-down")} />
      </div>
    </ConfirmDialog>
  );
}

function SealDialog({ cluster, onClose }: DialogProps): VNode {
  const seal = async (): Promise<void> => {
    await api.write("sys/seal", {}, ROOT);
    void refreshStatus();
  };
  const remedy = cluster.seal?.recovery_seal ? "restart it, or enter the recovery keys" : "enter the unseal keys";
  return (
    <ConfirmDialog verb="Seal" title="Seal this node?" onConfirm={seal} onClose={onClose}>
      <div class="stack">
        <p>
          The node removes its keys from memory and rejects requests until you {remedy}.
          {cluster.leader.data?.ha_enabled && " The other nodes stay unsealed."}
        </p>
        <NoSuccessor cluster={cluster} />
        <Differences cluster={cluster} />
        <Command text={rootCommand("operator seal")} />
      </div>
    </ConfirmDialog>
  );
}
