// The picture of the nodes: the active one, and its connection to each of the others.

import type { VNode } from "preact";
import { count } from "../lib/format";
import { toNumber } from "../lib/json";
import { Badge } from "../parts/notice";
import { Name } from "../parts/text";
import { type ClusterNode, capitalized, hostOf, isSilent, releaseOf, roleOf } from "./model";
import { ReadinessBadge } from "./readiness";

interface PictureProps {
  nodes: ClusterNode[];
  isOld: boolean;
  /** Whether the server has no HA lock, which the report lists as its problem. */
  isSingle: boolean;
}

export function Picture({ nodes, isOld, isSingle }: PictureProps): VNode {
  const active = nodes.find(({ role }) => role === "active");
  const others = nodes.filter((node) => node !== active);
  const box = (node: ClusterNode): VNode => {
    const { name } = node;
    return <NodeBox key={name} node={node} name={name} isWell={isSingle || node.problems.length === 0} />;
  };
  if (!active || others.length === 0)
    return <div class={`cluster-picture ${isOld ? "old" : ""}`}>{nodes.map(box)}</div>;
  return (
    <div class={`cluster-picture linked ${isOld ? "old" : ""}`}>
      {box(active)}
      <ul>
        {others.map((node) => (
          <li key={node.name} class={node.connection_error ? "broken" : undefined}>
            <span class="cluster-wire">{roundTrip(node)}</span>
            {box(node)}
          </li>
        ))}
      </ul>
    </div>
  );
}

function roundTrip({ round_trip_ms }: ClusterNode): VNode | null {
  if (round_trip_ms === null) return null;
  const time = toNumber(round_trip_ms);
  return (
    <span title="Round trip">
      <span class="visually-hidden">Round trip </span>
      {time.toFixed(time < 10 ? 1 : 0)} ms
    </span>
  );
}

function factsOf(node: ClusterNode): string[] {
  const { voter, lag, clock_difference_ms: ahead, version } = node;
  const facts = [
    voter && (node.role === "witness" && isSilent(node) ? "witness" : "voter"),
    lag !== null && node.role !== "active" && (lag > 0 ? `${count(lag, "write")} behind` : !isSilent(node) && "no lag"),
    ahead !== null &&
      Math.abs(ahead) >= 1000 &&
      `clock ${ahead > 0 ? "+" : "−"}${Math.round(Math.abs(ahead) / 1000)} s`,
    version && `version ${releaseOf(version)}`,
  ];
  return facts.filter((fact) => typeof fact === "string").filter(Boolean);
}

function NodeBox({ node, name, isWell }: { node: ClusterNode; name: string; isWell: boolean }): VNode {
  const tone = isWell ? "good" : isSilent(node) ? "bad" : "warning";
  const isActive = node.role === "active";
  // The API address is often that of a load balancer.
  const address = hostOf(node.cluster_address || node.api_address);
  return (
    <article class={`cluster-node ${tone} ${isActive ? "active" : ""}`} aria-label={name}>
      <header>
        <span class="cluster-dot" role="img" aria-label={isWell ? "healthy" : "unhealthy"} />
        <strong>
          <Name>{name}</Name>
        </strong>
        <Badge tone={isActive || !isWell ? tone : undefined}>{capitalized(roleOf(node))}</Badge>
      </header>
      {address && address !== name && <code>{address}</code>}
      <span class="cluster-small">{capitalized(factsOf(node).join(" · "))}</span>
      <ReadinessBadge readiness={node.readiness} />
    </article>
  );
}
