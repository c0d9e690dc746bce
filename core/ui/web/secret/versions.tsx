// The versions of a secret, and the comparison of two of them.

import type { VNode } from "preact";
import { secretLink } from "../kv/link";
import { useLoad } from "../lib/load";
import { go } from "../lib/router";
import { Button } from "../parts/button";
import { SelectField } from "../parts/form";
import { Await, Badge, Empty } from "../parts/notice";
import { Card } from "../parts/page";
import { Table } from "../parts/table";
import { Time } from "../parts/text";
import { type Context, RollbackButton, VersionButton } from "./actions";
import { useAuthors } from "./author";
import { Changes } from "./changes";
import { changesOf } from "./compare";
import { readSecret, type Snapshot, type Version } from "./read";

export function StateBadges({ shown, current }: { shown: Snapshot; current?: number }): VNode {
  return (
    <span class="row">
      {shown.version === current && <Badge tone={shown.state === "live" ? "good" : undefined}>current</Badge>}
      {shown.state === "deleted" && <Badge tone="warning">deleted</Badge>}
      {shown.state === "destroyed" && <Badge tone="bad">destroyed</Badge>}
      {shown.state === "live" && shown.deletion_time && (
        <Badge tone="warning">
          expires <Time at={shown.deletion_time} />
        </Badge>
      )}
    </span>
  );
}

function RowActions({ context, row: { version, state } }: { context: Context; row: Version }): VNode {
  const common = { context, version, kind: "quiet" } as const;
  return (
    <div class="version-actions">
      {state === "live" && <RollbackButton {...common} />}
      {state !== "destroyed" && <VersionButton {...common} action={state === "live" ? "delete" : "undelete"} />}
      {state !== "destroyed" && <VersionButton {...common} action="destroy" />}
    </div>
  );
}

export function Versions({ context, history }: { context: Context; history: Version[] }): VNode {
  const { mount, path } = context.secret;
  const author = useAuthors(history.flatMap((row) => [row.created_by, row.deleted_by]));
  const authors = ({ created_by, deleted_by }: Version): VNode => (
    <>
      {author(created_by)}
      {deleted_by && <div class="muted">deleted by {author(deleted_by)}</div>}
    </>
  );
  if (history.length === 0) {
    return (
      <Empty icon="clock" title="No versions yet">
        This secret has only metadata. Each write adds a version.
      </Empty>
    );
  }
  const number = (row: Version): VNode => (
    <span class="row">
      <a href={secretLink(mount, path, { version: row.version })}>Version {row.version}</a>
      <StateBadges shown={row} current={history[0]?.version} />
    </span>
  );
  return (
    <Card flush>
      <Table
        label="Versions"
        rows={history}
        rowKey={({ version }) => String(version)}
        columns={[
          { title: "Version", cell: number },
          { title: "Written", kind: "optional", cell: (row) => <Time at={row.created_time} /> },
          { title: "Author", kind: "optional", cell: authors },
          { title: "Actions", kind: "actions", cell: (row) => <RowActions context={context} row={row} /> },
        ]}
      />
    </Card>
  );
}

export interface Pair {
  from: number;
  to: number;
}

/** Returns the numbers to choose from. Without the metadata, they are the hundred newest. */
function choicesOf({ current }: Context, pair: Pair, history?: Version[]): [string, string][] {
  const newest = current.version ?? 0;
  const known = history?.map(({ version }) => version) ?? Array.from({ length: 100 }, (_, age) => newest - age);
  const numbers = [...new Set([...known, pair.from, pair.to])].filter((number) => number > 0);
  return numbers.sort((a, b) => b - a).map((number) => [String(number), `Version ${number}`]);
}

export function Comparison({ context, pair, history }: { context: Context; pair: Pair; history?: Version[] }): VNode {
  const { secret } = context;
  const loaded = useLoad(() => Promise.all([readSecret(secret, pair.from), readSecret(secret, pair.to)]), [pair]);
  const options = choicesOf(context, pair, history);
  const choose = (change: Partial<Pair>): void =>
    go(secretLink(secret.mount, secret.path, { tab: "compare", ...pair, ...change }), { replace: true });
  const result = ([from, to]: [Snapshot, Snapshot]): VNode => {
    if (from.data && to.data) return <Changes label="Differences" changes={changesOf(from.data, to.data)} />;
    const { version, state } = from.data ? to : from;
    return <p class="muted">{`Version ${version} is ${state}. Choose another version.`}</p>;
  };
  return (
    <Card>
      <div class="version-pair">
        <SelectField label="From" options={options} value={`${pair.from}`} onChange={(n) => choose({ from: +n })} />
        <Button kind="quiet" icon="move" label="Swap" onClick={() => choose({ from: pair.to, to: pair.from })} />
        <SelectField label="To" options={options} value={`${pair.to}`} onChange={(n) => choose({ to: +n })} />
      </div>
      <Await loaded={loaded}>{result}</Await>
    </Card>
  );
}
