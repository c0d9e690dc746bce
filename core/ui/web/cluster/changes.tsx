// The changes of roles that the page has seen, so that a quick failover is not missed.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Card } from "../parts/page";
import { Name } from "../parts/text";
import { type Report, roleOf } from "./model";

const CHANGES_MAX = 8;
const TEXTS = new Map([
  ["unreachable", "is unreachable"],
  ["standby", "is a standby"],
  ["non-voter", "is a non-voting standby"],
  ["witness", "is a witness"],
  ["outside", "is not a member"],
  ["unknown", "has an unknown role"],
  ["removed", "has left the cluster"],
]);

interface Change {
  at: Date;
  name: string;
  role: string;
}

/** Compares each report with the previous one, and returns the changes of roles, the newest first. */
function useChanges(report?: Report): Change[] {
  const [changes, setChanges] = useState<Change[]>([]);
  const known = useRef<Map<string, string> | undefined>(undefined);
  useEffect(() => {
    // Without an active node, a node of a shared storage knows only itself, and not its name.
    if (!report || (report.isLocal && !report.nodes[0]?.node_id)) return;
    const roles = new Map(report.nodes.map((node) => [node.name, roleOf(node)]));
    const before = known.current ?? roles;
    known.current = roles;
    const names = [...new Set([...before.keys(), ...roles.keys()])];
    const fresh = names
      .filter((name) => before.get(name) !== roles.get(name))
      .map((name) => ({ at: new Date(), name, role: roles.get(name) ?? "removed" }));
    if (fresh.length > 0) setChanges((last) => [...fresh, ...last].slice(0, CHANGES_MAX));
  }, [report]);
  return changes;
}

export function Changes({ report }: { report?: Report }): VNode | null {
  const changes = useChanges(report);
  if (changes.length === 0) return null;
  return (
    <Card title="Changes" actions={<span class="cluster-small">Since you opened this page</span>}>
      <ul class="cluster-changes" aria-label="Changes">
        {changes.map(({ at, name, role }) => (
          <li key={`${at.getTime()} ${name}`}>
            <time class="muted" dateTime={at.toISOString()}>
              {at.toLocaleTimeString()}
            </time>{" "}
            <Name>{name}</Name> {TEXTS.get(role) ?? `is ${role}`}
          </li>
        ))}
      </ul>
    </Card>
  );
}
