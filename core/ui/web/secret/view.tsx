// The page of an existing secret, with its tabs and the actions on the whole secret.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { secretLink } from "../kv/link";
import { MoveDialog } from "../kv/move";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Await, Empty } from "../parts/notice";
import { Tabs } from "../parts/page";
import { type Context, DeleteButton } from "./actions";
import { fullPath, Layout } from "./layout";
import { MetadataView } from "./metadata";
import { findMetadata, type Metadata, readSecret, type Secret } from "./read";
import { useRights, waysToWrite } from "./rights";
import { VersionView } from "./version";
import { Comparison, type Pair, Versions } from "./versions";

const TABS = ["Values", "Versions", "Compare", "Metadata"] as const;

/** What the URL asks for. */
interface View {
  tab: (typeof TABS)[number];
  version?: number;
  pair: Pair;
}

function viewOf({ mount }: Secret, query: URLSearchParams, newest = 1): View {
  const text = (name: string): string => (mount.version === 2 && query.get(name)) || "";
  const number = (name: string): number | undefined => (/^[1-9]\d{0,14}$/.test(text(name)) ? +text(name) : undefined);
  const to = number("to") ?? Math.max(newest, 1);
  return {
    tab: TABS.find((tab) => tab.toLowerCase() === text("tab")) ?? "Values",
    version: number("version"),
    pair: { from: number("from") ?? Math.max(to - 1, 1), to },
  };
}

function commandOf(secret: Secret, { tab, version, pair }: View): string {
  const get = (number?: number): string =>
    command("kv get", number !== undefined && `-version=${number}`, fullPath(secret));
  if (tab === "Compare") return `diff <(${get(pair.from)}) <(${get(pair.to)})`;
  return tab === "Values" ? get(version) : command("kv metadata get", fullPath(secret));
}

export function ViewPage({ secret }: { secret: Secret }): VNode {
  const rights = useRights(secret);
  const loaded = useLoad(() => Promise.all([readSecret(secret), findMetadata(secret)]), [fullPath(secret)]);
  const [current, metadata] = loaded.data ?? [];
  const view = viewOf(secret, useRoute().query, current?.version);
  const context = current && { secret, rights, current, history: metadata?.history, reload: loaded.reload };
  const actions = context && <SecretActions context={context} hasMetadata={metadata !== undefined} />;
  return (
    <Layout secret={secret} actions={actions} command={commandOf(secret, view)}>
      <Await loaded={loaded}>{() => context && <Content context={context} metadata={metadata} view={view} />}</Await>
    </Layout>
  );
}

function Content({ context, metadata, view }: { context: Context; metadata?: Metadata; view: View }): VNode {
  const { secret, current } = context;
  const mayCompare = current.state !== "unreadable" && (current.version ?? 0) > 1;
  const tabs = TABS.filter((tab) => tab === "Values" || (tab === "Compare" ? mayCompare : metadata)).map((label) => ({
    label,
    href: secretLink(secret.mount, secret.path, { tab: label === "Values" ? undefined : label.toLowerCase() }),
  }));
  return (
    <>
      {(tabs.length > 1 || view.tab !== "Values") && <Tabs tabs={tabs} current={view.tab} />}
      {view.tab === "Values" && <VersionView context={context} version={view.version} />}
      {view.tab === "Compare" && <Comparison context={context} pair={view.pair} history={metadata?.history} />}
      {view.tab === "Versions" && metadata && <Versions context={context} history={metadata.history} />}
      {view.tab === "Metadata" && metadata && <MetadataView context={context} metadata={metadata} />}
      {(view.tab === "Versions" || view.tab === "Metadata") && !metadata && (
        <Empty icon="lock" title="No metadata to show">
          The secret does not exist, or your token cannot read its metadata.
        </Empty>
      )}
    </>
  );
}

function SecretActions({ context, hasMetadata }: { context: Context; hasMetadata: boolean }): VNode {
  const [isMoving, setMoving] = useState(false);
  const { secret, rights, current } = context;
  const { mount, path } = secret;
  const { put, patch } = waysToWrite(secret, rights, current);
  const isReadable = current.state !== "unreadable";
  const mayCopy = !mount.isCubbyhole && isReadable && (mount.version === 2 ? hasMetadata : current.state === "live");
  const mayMove = rights.may("delete", mount.version === 2 ? "metadata" : "data");
  return (
    <>
      {(put || patch) && (
        <Button kind="primary" icon="edit" href={secretLink(mount, path, { edit: 1 })}>
          {current.data ? "Edit" : "Write values"}
        </Button>
      )}
      {put && isReadable && <Button href={secretLink(mount, path, { import: 1 })}>Import</Button>}
      {mayCopy && <Button onClick={() => setMoving(true)}>{mayMove ? "Move or copy" : "Copy to…"}</Button>}
      {(current.state !== "missing" || hasMetadata) && <DeleteButton key={current.state} context={context} />}
      {isMoving && <MoveDialog mount={mount} path={path} onClose={() => setMoving(false)} />}
    </>
  );
}
