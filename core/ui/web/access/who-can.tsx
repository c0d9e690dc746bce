// The policies that reach a path, with the entities, groups, users and roles that have them.

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { command } from "../lib/command";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Form, TextField } from "../parts/form";
import { Await, Badge, Empty, ErrorNotice, Notice } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Name } from "../parts/text";
import { PATH_HELP } from "./explain";
import { Hints, RuleLink } from "./explanation";
import { Item } from "./list";
import { LOGINS_MAX, type Login, loadLogins } from "./logins";
import { type Names, useNames } from "./names";
import { operand } from "./policy-api";
import { ask, type Found, type Reach } from "./who-can-api";

const HOLDERS_SHOWN = 8;

export function WhoCan({ tabs }: { tabs: VNode }): VNode {
  const path = useRoute().query.get("path") ?? "";
  const [typed, setTyped] = useState(path);
  useLayoutEffect(() => setTyped(path), [path]);
  const loaded = useLoad(async () => (path ? ask(path) : null), [path]);
  const shownPath = loaded.data?.suggested_path ?? path;
  const submit = useAction(async () =>
    typed.trim() === path ? loaded.reload() : go(link("policies/who", { path: typed.trim() })),
  );
  return (
    <Page title="Policies" command={command("policy explain", "-who", ...operand(shownPath || "PATH"))}>
      {tabs}
      <Card>
        <Form action={submit} submit="Show access">
          <TextField
            label="Path"
            required
            placeholder="secret/data/app"
            help={PATH_HELP}
            value={typed}
            onChange={setTyped}
          />
        </Form>
      </Card>
      {typed.trim() === path && (
        <Await loaded={loaded}>{(found) => found && <Result found={found} loadedAt={loaded.loadedAt} />}</Await>
      )}
    </Page>
  );
}

function Result({ found, loadedAt }: { found: Found; loadedAt?: number }): VNode {
  const names = useNames(
    "entity",
    [...found.policies, ...(found.destroyers ?? [])].flatMap(({ entities }) => entities.map(({ id }) => id)),
  );
  const { data, error } = useLoad(loadLogins, [loadedAt]);
  const columns = [
    { title: "Rules", cell: rules },
    { title: "Access", cell: access },
    { title: "Attached to", cell: (reach: Reach) => holders(reach, names, error ? [] : data?.logins) },
  ];
  return (
    <>
      {found.suggested_path && (
        <Notice
          tone="warning"
          title={
            <>
              Showing access to <Name>{found.suggested_path}</Name>
            </>
          }
        >
          The mount has KV version 2, where requests and policies use this API path instead of the one that you entered.
        </Notice>
      )}
      <Card flush>
        {found.policies.length > 0 ? (
          <Table label="Access" rows={found.policies} rowKey={({ name }) => name} columns={columns} />
        ) : (
          <Empty icon="search" title="No policy has a rule for this path">
            Root tokens can always reach it. For a secret in KV version 2, check that the path has data/ after the
            mount.
          </Empty>
        )}
      </Card>
      {found.destroyers && (
        <Card title="Who can destroy the secret" flush>
          {found.destroyers.length > 0 ? (
            <Table label="Destruction" rows={found.destroyers} rowKey={({ name }) => name} columns={columns} />
          ) : (
            <Empty icon="search" title="No policy has a rule for destroying this secret">
              Root tokens can always destroy it.
            </Empty>
          )}
        </Card>
      )}
      <ErrorNotice error={error} />
      {!!data?.gaps.length && (
        <Notice title="This list may be incomplete">
          Some users or roles in {data.gaps.join(", ")} were not checked. This page reads up to {LOGINS_MAX}, from the
          auth methods that it supports and your token may read.
        </Notice>
      )}
      <Hints notes={found} />
      <p class="muted">
        Each policy is evaluated separately. Group members inherit the group's policies. The list omits individual
        tokens, other namespaces, auth methods that you cannot see, and policies that an auth method gives to everyone.
      </p>
    </>
  );
}

function rules(reach: Reach): VNode[] {
  return reach.rules.map((rule) => (
    <div key={`${rule.line} ${rule.pattern}`}>
      <RuleLink rule={rule} />
    </div>
  ));
}

function access({ allows, may_allow, denies }: Reach): VNode {
  return (
    <>
      {[...allows, ...may_allow.map((operation) => `${operation} (with conditions)`)].join(", ")}{" "}
      {denies && <Badge tone="bad">Denies</Badge>}
    </>
  );
}

function holders({ name: policy, groups, entities, truncated }: Reach, names: Names, logins?: Login[]): VNode {
  const all = [
    ...groups.map(({ id, name }) => <Item key={id} icon="group" name={name} href={link(`groups/id/${id}`)} />),
    ...entities.map(({ id, name }) => (
      <Item key={id} icon="user" name={names.get(id) ?? name} href={link(`entities/id/${id}`)} />
    )),
    ...(logins ?? [])
      .filter(({ policies }) => policies.includes(policy))
      .map(({ path, icon, label }) => <Item key={path} icon={icon} name={label} href={link(path)} />),
  ];
  if (all.length === 0) return <span class="muted">{logins ? "None found" : "…"}</span>;
  return (
    <>
      {all.slice(0, HOLDERS_SHOWN)}
      {all.length > HOLDERS_SHOWN && (
        <details>
          <summary>{all.length - HOLDERS_SHOWN} more</summary>
          {all.slice(HOLDERS_SHOWN)}
          {truncated && <span class="muted">The list is truncated.</span>}
        </details>
      )}
    </>
  );
}
