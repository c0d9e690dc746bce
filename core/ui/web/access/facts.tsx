// Values that several pages show: identifiers, policies and metadata.

import type { VNode } from "preact";
import { useCan } from "../lib/capabilities";
import { link, route } from "../lib/router";
import { Entries } from "../parts/list";
import { Card, Facts } from "../parts/page";
import { Copyable, Value } from "../parts/text";
import { NameLink } from "./list";
import { policyPath } from "./policy-api";

export function Identifier(props: { value: string; what: string }): VNode {
  return (
    <span class="access-fit">
      <Copyable {...props} />
    </span>
  );
}

/** The names of policies, with links to those that the token may read. */
export function PolicyLinks({
  names,
  ns = route.value.namespace,
}: {
  names: string[] | null | undefined;
  ns?: string;
}): VNode {
  const all = names ?? [];
  const can = useCan(all.map(policyPath), ns);
  const item = (name: string): VNode => (
    <NameLink name={name} href={can(policyPath(name), "read") && link(`policies/acl/${name}`, { ns })} />
  );
  return <Entries entries={all.map(item)} />;
}

export function MetadataCard({ metadata }: { metadata: Record<string, string> | null }): VNode | null {
  const pairs = Object.entries(metadata ?? {});
  if (pairs.length === 0) return null;
  return (
    <Card title="Metadata">
      <Facts facts={pairs.map(([key, value]) => [key, <Value key={key}>{value}</Value>])} />
    </Card>
  );
}
