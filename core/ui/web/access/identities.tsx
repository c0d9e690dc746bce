// The sections of entities and groups: their addresses and their lists.

import type { VNode } from "preact";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Await, Empty } from "../parts/notice";
import { Page } from "../parts/page";
import type { Column } from "../parts/table";
import { Name } from "../parts/text";
import { IdentityPage } from "./identity";
import {
  aliasesOf,
  displayName,
  identityLink,
  KINDS,
  type Kind,
  listIdentities,
  loginLabel,
  loginName,
  type Summary,
} from "./identity-api";
import { EditIdentity, IdentityForm } from "./identity-form";
import { Item, List } from "./list";

const TEXTS = {
  entity: {
    intro: "People and applications, and the logins (aliases) that belong to them.",
    empty: "A user's first login creates an entity. You can also create one in advance and assign policies to it.",
  },
  group: {
    intro: "Members inherit the policies of their groups.",
    empty: "Create a group to give the same policies to several entities.",
  },
};

export const EntitiesPage = (): VNode => <Section kind="entity" />;
export const GroupsPage = (): VNode => <Section kind="group" />;

function Section({ kind }: { kind: Kind }): VNode {
  const [view, id] = useRoute().path.split("/");
  if (view === "new") return <IdentityForm kind={kind} />;
  if (view === "id" && id) return <IdentityPage key={id} kind={kind} id={id} />;
  if (view === "edit" && id) return <EditIdentity key={id} kind={kind} id={id} />;
  return <IdentityList kind={kind} />;
}

const searchText = (row: Summary): string =>
  [row.name, row.id, ...aliasesOf(row).flatMap((alias) => [alias.name, loginLabel(alias)])].join("\n");

function aliases(row: Summary): VNode[] {
  return aliasesOf(row).map((alias) => (
    <div key={alias.id}>
      <Name>{loginName(alias)}</Name>{" "}
      <span class="muted">
        in <Name>{alias.mount_path || "a disabled auth method"}</Name>
      </span>
    </div>
  ));
}

function IdentityList({ kind }: { kind: Kind }): VNode {
  const { section, title, icon } = KINDS[kind];
  const loaded = useLoad(() => listIdentities(kind), [kind]);
  const create = useCan([`identity/${kind}`])(`identity/${kind}`, "update") && (
    <Button kind="primary" icon="plus" href={link(`${section}/new`)}>
      New {kind}
    </Button>
  );
  const columns: (Column<Summary> | false)[] = [
    { title: "Name", cell: (row) => <Item icon={icon} name={displayName(row)} href={identityLink(kind, row.id)} /> },
    kind === "group" && { title: "Entities", cell: (row) => (row.num_member_entities ?? 0).toLocaleString("en") },
    { title: kind === "group" ? "Alias" : "Aliases", kind: kind === "group" ? "optional" : undefined, cell: aliases },
  ];
  const empty = (
    <Empty icon={icon} title={`No ${section} yet`}>
      {TEXTS[kind].empty}
    </Empty>
  );
  return (
    <Page title={title} intro={TEXTS[kind].intro} actions={create} command={command("list", `identity/${kind}/name`)}>
      <Await loaded={loaded}>
        {(rows) => (
          <List what={section} rows={rows} rowKey={({ id }) => id} text={searchText} columns={columns} empty={empty} />
        )}
      </Await>
    </Page>
  );
}
