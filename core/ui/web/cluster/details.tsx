// The cards for seals, snapshots and replication.

import type { ComponentChildren, VNode } from "preact";
import { rootCommand } from "../lib/command";
import { count, duration, roughDuration, size } from "../lib/format";
import { Badge } from "../parts/notice";
import { Command } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name, Prose, Time } from "../parts/text";
import { hasProblem } from "./findings";
import { linksOf, type ReplicationLink, rolesOf } from "./links";
import { capitalized, type SealHealth } from "./model";
import { ReadinessBadge } from "./readiness";
import type { Cluster } from "./readings";
import { Failure, Section } from "./section";

function Item({ name, detail, children }: { name: string; detail: string; children: ComponentChildren }): VNode {
  return (
    <li>
      <span>
        <Name>{name}</Name>
        <span class="cluster-small">
          <Prose>{detail}</Prose>
        </span>
      </span>
      <span class="row">{children}</span>
    </li>
  );
}

function SealState({ health }: { health?: SealHealth["backends"][number] }): VNode {
  if (!health) return <Badge>Not tested</Badge>;
  if (health.healthy)
    return health.configured ? <Badge tone="good">Healthy</Badge> : <Badge tone="warning">Not ready</Badge>;
  return (
    <Badge tone="bad">
      Failed <Time at={health.unhealthy_since} />
    </Badge>
  );
}

export function SealsCard({ cluster: { sealHealth, seals } }: { cluster: Cluster }): VNode {
  const stored = new Map(Object.entries(seals.data?.key_info ?? {}));
  const describe = (name: string): string => {
    const { type, secret_threshold, secret_shares, key_id, recovery_key_id } = stored.get(name) ?? {};
    if (type === "shamir") return `Needs ${secret_threshold} of ${count(secret_shares ?? 0, "unseal key")}`;

    const key = key_id ? `, KMS key ${key_id}` : "";
    const recovery = recovery_key_id && recovery_key_id !== key_id ? ` (recovery key: ${recovery_key_id})` : "";
    return type ? `Auto-unseal with ${type}${key}${recovery}` : "";
  };
  return (
    <Section title="Seals" what="the seals" hint="Reported by this node" reading={sealHealth}>
      {({ backends }) => (
        <>
          <ul class="cluster-items" aria-label="Seals">
            {[...new Set([...backends.map(({ name }) => name), ...stored.keys()])].map((name) => (
              <Item key={name} name={name} detail={describe(name)}>
                <SealState health={backends.find((backend) => backend.name === name)} />
              </Item>
            ))}
          </ul>
          {seals.isDenied && <Failure what="the seal types" reading={seals} sudo />}
        </>
      )}
    </Section>
  );
}

const NEW_SCHEDULE = rootCommand(
  "write sys/storage/raft/snapshot-auto/config/daily interval=24h retain=7 path_prefix=DIRECTORY",
);

export function SnapshotsCard({ cluster: { snapshots } }: { cluster: Cluster }): VNode {
  return (
    <Section title="Snapshots" what="the snapshots" sudo reading={snapshots}>
      {({ schedules, last_download }) => (
        <>
          <ul class="cluster-items" aria-label="Snapshots">
            {Object.entries(schedules).map(([name, schedule]) => (
              <Item key={name} name={name} detail={`Automatic, every ${duration(schedule.interval)}`}>
                {!snapshots.isOld && hasProblem(schedule) && (
                  <Badge tone="warning">{schedule.consecutive_errors > 0 ? "Failing" : "Overdue"}</Badge>
                )}
                {schedule.last_snapshot_start ? <Time at={schedule.last_snapshot_start} /> : "None yet"}
              </Item>
            ))}
            <Item name="Last download" detail="Since the last failover or restart">
              {last_download ? <Time at={last_download} /> : <span class="muted">None</span>}
            </Item>
          </ul>
          {Object.keys(schedules).length === 0 && (
            <Advice command={NEW_SCHEDULE}>Automatic snapshots are not configured. Create a schedule:</Advice>
          )}
        </>
      )}
    </Section>
  );
}

function Advice({ command, children }: { command: string; children: string }): VNode {
  return (
    <div class="cluster-advice">
      <p class="muted">{children}</p>
      <Command text={command} />
    </div>
  );
}

const LINK_TONES = {
  streaming: "good",
  "catching up": "info",
  copying: "info",
  disconnected: "bad",
  "has not joined": "warning",
} as const;

function lagText({ state, copy, lagCommits, lagSeconds }: ReplicationLink): string {
  if (copy) return `${count(copy.entries, "entry", "entries")} copied, ${size(copy.bytes)}`;
  if (lagCommits > 0) return `${count(lagCommits, "commit")}, ${roughDuration(lagSeconds)}`;
  // Without a connection, a lag of zero can also mean that this cluster does not know it.
  return state === "streaming" ? "None" : "Unknown";
}

const LINK_COLUMNS: Column<ReplicationLink>[] = [
  {
    title: "Cluster",
    cell: ({ name, role }) => (
      <>
        <Name>{name}</Name> <span class="cluster-small">{capitalized(role)}</span>
      </>
    ),
  },
  { title: "Status", cell: ({ state }) => <Badge tone={LINK_TONES[state]}>{capitalized(state)}</Badge> },
  { title: "Readiness", kind: "optional", cell: ({ readiness }) => <ReadinessBadge readiness={readiness} /> },
  { title: "Lag", cell: lagText },
  { title: "Last contact", kind: "optional", cell: ({ lastContact }) => <Time at={lastContact} /> },
];

export function ReplicationCard({ cluster: { replication } }: { cluster: Cluster }): VNode {
  const roles = replication.data ? rolesOf(replication.data) : [];
  const links = roles.flatMap(([kind, status]) => linksOf(kind, status));
  const own = roles.map(([kind, { mode }]) => `a ${kind} ${mode}`).join(" and ");
  return (
    <Section
      title="Replication"
      what="the replication status"
      hint={own && `This cluster is ${own}`}
      reading={replication}
    >
      {() =>
        links.length > 0 ? (
          <Table label="Replication" columns={LINK_COLUMNS} rows={links} rowKey={({ role, name }) => role + name} />
        ) : (
          <Advice command={rootCommand("operator replication add NAME")}>
            This cluster is not replicated. Add a disaster recovery (DR) secondary:
          </Advice>
        )
      }
    </Section>
  );
}
