// The cluster page: nodes, seals, storage, snapshots and replication, with each problem and its remedy.

import type { VNode } from "preact";
import { rootCommand } from "../lib/command";
import { useAction } from "../lib/load";
import { ErrorNotice } from "../parts/notice";
import { Page } from "../parts/page";
import { Name } from "../parts/text";
import { Actions, saveSnapshot } from "./actions";
import { Changes } from "./changes";
import { ReplicationCard, SealsCard, SnapshotsCard } from "./details";
import { Overview } from "./overview";
import { ProvidersCard } from "./providers";
import { useCluster } from "./readings";
import "./cluster.css";

export function ClusterPage(): VNode {
  const cluster = useCluster();
  const snapshot = useAction(() => saveSnapshot(cluster));
  const hasReport = cluster.leader.data?.ha_enabled !== false && !cluster.report.isDenied;
  return (
    <Page
      title="Cluster"
      intro={<Name>{cluster.seal?.cluster_name ?? ""}</Name>}
      actions={<Actions cluster={cluster} snapshot={snapshot} />}
      command={rootCommand(hasReport ? "operator connectivity" : "status")}
    >
      <ErrorNotice error={snapshot.error} />
      <Overview cluster={cluster} />
      <Changes report={cluster.report.data} />
      <div class="columns">
        <SealsCard cluster={cluster} />
        <SnapshotsCard cluster={cluster} />
      </div>
      <ProvidersCard cluster={cluster} />
      <ReplicationCard cluster={cluster} />
    </Page>
  );
}
