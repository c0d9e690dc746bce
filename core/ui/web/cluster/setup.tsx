// Names the storage backend, the HA lock and the seals of the cluster, and the form of each.

import type { VNode } from "preact";
import { Badge } from "../parts/notice";
import { Name } from "../parts/text";
import { formOf } from "./model";
import type { Cluster } from "./readings";

interface Part {
  name: string;
  /** Missing if the token may not read `sys/plugins/runtime`. */
  form?: string;
}

const SHAMIR: Part = { name: "shamir", form: formOf({ kind: "seal", loader: "bundled" }) };

/** Returns the providers of one kind that the active node uses. Two seals can have the same provider. */
function inUse({ plugins }: Cluster, kind: string): Part[] {
  const used = plugins.data?.plugins.filter((it) => it.kind === kind && it.in_use) ?? [];
  return used.map((it) => ({ name: it.name, form: formOf(it) }));
}

function storagesOf(cluster: Cluster): Part[] {
  const used = inUse(cluster, "storage");
  return used.length > 0 || !cluster.seal ? used : [{ name: cluster.seal.storage_type }];
}

/** Without an `ha_storage` stanza, the storage backend provides the lock. */
function locksOf(cluster: Cluster): Part[] {
  if (!cluster.leader.data?.ha_enabled) return [];

  const separate = inUse(cluster, "ha-lock");
  return separate.length > 0 ? separate : inUse(cluster, "storage");
}

/** The Shamir seal is part of the server, so the list of providers does not contain it. */
function sealsOf(cluster: Cluster): Part[] {
  const { seal, seals } = cluster;
  const used = inUse(cluster, "seal");
  const stored = Object.values(seals.data?.key_info ?? {}).map(({ type }) => type);
  const types = stored.length > 0 || !seal ? stored : [seal.type];

  const automatic = used.length > 0 ? used : types.filter((type) => type !== SHAMIR.name).map((name) => ({ name }));
  return types.includes(SHAMIR.name) ? [...automatic, SHAMIR] : automatic;
}

export function Setup({ cluster }: { cluster: Cluster }): VNode {
  const seals = sealsOf(cluster);
  const isSingle = cluster.leader.data?.ha_enabled === false;
  return (
    <dl class={`cluster-figures cluster-setup ${cluster.plugins.isOld ? "muted" : ""}`}>
      <Figure title="Storage backend" parts={storagesOf(cluster)} />
      <Figure title="HA lock" parts={locksOf(cluster)} otherwise={isSingle ? "None" : undefined} />
      <Figure title={seals.length > 1 ? "Seals" : "Seal"} parts={seals} />
    </dl>
  );
}

function Figure({ title, parts, otherwise = "Unknown" }: { title: string; parts: Part[]; otherwise?: string }): VNode {
  return (
    <div>
      <dt>{title}</dt>
      {parts.length === 0 && <dd class="muted">{otherwise}</dd>}
      {parts.map(({ name, form }, position) => (
        <dd key={position}>
          <Name>{name}</Name> {form && <Badge>{form}</Badge>}
        </dd>
      ))}
    </div>
  );
}
