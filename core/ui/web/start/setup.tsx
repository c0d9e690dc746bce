// Chooses the next step for a node that is not initialized or is sealed.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { nodeStatus, type SealStatus } from "../lib/status";
import { useStore } from "../lib/store";
import { Notice } from "../parts/notice";
import { Panel } from "../parts/page";
import { Choice } from "./choice";
import { Initialize } from "./initialize";
import { Join } from "./join";
import { newKeys, SaveKeys, setupIsHeld } from "./keys";
import { Unseal } from "./unseal";

export function Setup(): VNode | null {
  const { seal, isReachable } = useStore(nodeStatus);
  const created = useStore(newKeys);
  const isHeld = useStore(setupIsHeld);
  if (created) return <SaveKeys created={created} />;
  if (!seal) return null;
  if (seal.removed_from_cluster) return <Removed />;
  if (seal.witness) return <Witness />;
  return (
    <>
      {seal.initialized && !isHeld ? <Unseal seal={seal} /> : <NewServer seal={seal} />}
      {!isReachable && (
        <div class="start-below">
          <Notice tone="warning">This node is not responding. The page updates when the node is back.</Notice>
        </div>
      )}
    </>
  );
}

function NewServer({ seal }: { seal: SealStatus }): VNode {
  const [way, setWay] = useState("new");
  const options: [string, string][] = [
    ["new", "New cluster"],
    ["join", "Join a cluster"],
  ];
  const choice = seal.storage_placement === "clustered" && (
    <Choice label="Cluster" options={options} value={way} onChange={setWay} />
  );
  return way === "join" ? <Join>{choice}</Join> : <Initialize seal={seal}>{choice}</Initialize>;
}

function Witness(): VNode {
  return (
    <Panel title="This node is a witness" command="strongroom status">
      <p>It votes in elections, but has no keys and always stays sealed. Open the address of another node.</p>
    </Panel>
  );
}

function Removed(): VNode {
  return (
    <Panel title="This node was removed" command="strongroom status">
      <p>It no longer belongs to its cluster, and its data is stale. Open the address of another node.</p>
      <p>To rejoin the cluster, stop the node, delete its data directory, and start it again.</p>
    </Panel>
  );
}
