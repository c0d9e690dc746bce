// The section of policies: its addresses, its tabs, and the list.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { isForbidden } from "../lib/http";
import { useLoad } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Await, Empty, Notice } from "../parts/notice";
import { Page, Tabs } from "../parts/page";
import { Explain } from "./explain";
import { Item, List } from "./list";
import { PolicyPage } from "./policy";
import { mayWriteSomePolicy, policyPath } from "./policy-api";
import { EditPolicy, NewPolicy } from "./policy-editor";
import { readOwnToken } from "./token-api";
import { WhoCan } from "./who-can";

const NOTES = new Map([
  ["default", "Most tokens get this policy"],
  ["root", "Allows everything"],
]);

export function PoliciesPage(): VNode {
  const { path, query } = useRoute();
  const [view, ...rest] = path.split("/");
  const name = rest.join("/");
  const can = useCan([policyPath("")]);
  const tabs = (current: string): VNode => {
    const kept = { path: query.get("path") ?? undefined };
    const views = [
      { label: "Policies", href: link("policies") },
      { label: "Explain a request", href: link("policies/explain", kept) },
      can(policyPath(""), "list") && { label: "Who has access", href: link("policies/who", kept) },
    ];
    return <Tabs current={current} tabs={views} />;
  };
  if (view === "new") return <NewPolicy />;
  if (view === "acl" && name) return <PolicyPage key={name} name={name} />;
  if (view === "edit" && name) return <EditPolicy key={name} name={name} />;
  if (view === "explain") return <Explain tabs={tabs("Explain a request")} />;
  if (view === "who") return <WhoCan tabs={tabs("Who has access")} />;
  return <PolicyList tabs={tabs("Policies")} />;
}

/** Returns all policies, or those of the user's token if it may not list them. */
async function loadNames(): Promise<{ names: string[]; isOwn: boolean }> {
  try {
    return { names: (await api.list(policyPath(""))).keys, isOwn: false };
  } catch (error) {
    if (!isForbidden(error)) throw error;
    const token = await readOwnToken();
    return { names: [...new Set([...(token.policies ?? []), ...(token.identity_policies ?? [])])].sort(), isOwn: true };
  }
}

function PolicyList({ tabs }: { tabs: VNode }): VNode {
  const loaded = useLoad(loadNames, []);
  const own = loaded.data?.isOwn ? loaded.data.names : [];
  const anyName = policyPath("new");
  const can = useCan([anyName, ...own.map(policyPath)]);
  const mayCreate = useLoad(mayWriteSomePolicy, []).data || can(anyName, "update");
  const create = (
    <Button kind="primary" icon="plus" href={link("policies/new")}>
      New policy
    </Button>
  );
  const item = (name: string): VNode => {
    const mayRead = !loaded.data?.isOwn || can(policyPath(name), "read");
    return <Item icon="policy" name={name} href={mayRead && link(`policies/acl/${name}`)} />;
  };
  const columns = [
    { title: "Name", cell: item },
    { title: "Note", kind: "optional" as const, cell: (name: string) => <span class="muted">{NOTES.get(name)}</span> },
  ];
  const empty = (
    <Empty icon="policy" title="No policies">
      A policy lists the paths that a token may use. Everything else is denied.
    </Empty>
  );
  return (
    <Page title="Policies" actions={mayCreate && create} command={command(own.length ? "token lookup" : "policy list")}>
      {tabs}
      {loaded.data?.isOwn && (
        <Notice>Your token cannot list all policies. Only the policies attached to it are shown.</Notice>
      )}
      <Await loaded={loaded}>
        {({ names }) => <List what="policies" rows={names} rowKey={String} columns={columns} empty={empty} />}
      </Await>
    </Page>
  );
}
