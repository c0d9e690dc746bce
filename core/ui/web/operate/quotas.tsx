// The page of the quotas for requests and leases.

import type { VNode } from "preact";
import { AUTH_METHODS, ENGINES, loadMounts } from "../engines/mounts";
import type { Property } from "../forms/openapi";
import { command } from "../lib/command";
import { count, duration } from "../lib/format";
import { toNumber } from "../lib/json";
import { Badge } from "../parts/notice";
import { Page } from "../parts/page";
import { Name } from "../parts/text";
import { type Entry, type RecordKind, Records } from "./records";

interface Quota {
  path: string;
  role: string;
  rate: number;
  interval: number;
  group_by: string;
  counter: number;
  max_leases: number;
}

const MAIN = ["rate", "interval", "max_leases", "path"];

async function loadMountPaths(): Promise<string[]> {
  const [engines, methods] = await Promise.all([loadMounts(ENGINES), loadMounts(AUTH_METHODS)]);
  return [...engines.map(({ name }) => name), ...methods.map(({ name }) => AUTH_METHODS.prefix + name)];
}

const COMMON = {
  needs: [],
  method: "resend" as const,
  fields: (all: Property[]): Property[] =>
    all
      .filter(({ name }) => !/^(type|name|secondary_rate)$/.test(name))
      .sort((a, b) => MAIN.indexOf(a.name) - MAIN.indexOf(b.name))
      .map((it) => ({
        ...it,
        isMain: MAIN.includes(it.name),
        loadNames: it.name === "path" ? loadMountPaths : undefined,
      })),
};

const SCOPE = {
  title: "Applies to",
  kind: "optional" as const,
  cell: ({ data: { path, role } }: Entry<Quota>) => (
    <Name>{`${path || "All requests"}${role && `, role ${role}`}`}</Name>
  ),
};

const RATES: RecordKind<Quota> = {
  ...COMMON,
  title: "Rate limits",
  noun: "rate limit",
  list: "sys/quotas/rate-limit",
  purpose: "A rate limit keeps one client from overloading the server.",
  loss: "Matching requests fall back to a broader quota, if there is one.",
  note: "A rate limit without a path also applies to you, and stops standbys from serving reads.",
  defaults: { rate: 1000, interval: "1s" },
  columns: [
    SCOPE,
    {
      title: "Limit",
      cell: ({ data: { rate, interval, group_by } }) =>
        `${count(toNumber(rate), "request")} in ${duration(toNumber(interval))}, ${group_by === "none" ? "across all clients" : "per IP address"}`,
    },
  ],
};

const LEASES: RecordKind<Quota> = {
  ...COMMON,
  title: "Lease count quotas",
  noun: "lease count quota",
  list: "sys/quotas/lease-count",
  purpose: "A lease count quota keeps a faulty client from filling the storage backend with tokens and leases.",
  loss: "Matching leases fall back to a broader quota, if there is one.",
  note: "At the limit, the server rejects new leases and logins.",
  defaults: { max_leases: 100_000 },
  columns: [
    SCOPE,
    {
      title: "Leases",
      cell: ({ data: { counter, max_leases } }) => (
        <>
          {counter.toLocaleString("en")} of {toNumber(max_leases).toLocaleString("en")}{" "}
          {counter >= max_leases && <Badge tone="bad">Full</Badge>}
        </>
      ),
    },
  ],
};

export function QuotasPage(): VNode {
  return (
    <Page
      title="Quotas"
      intro="Requests that exceed a quota are rejected with status 429."
      command={command("list", RATES.list)}
    >
      <Records kind={RATES} />
      <Records kind={LEASES} />
    </Page>
  );
}
