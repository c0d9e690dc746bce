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
import { aliasesOf, identityLink, KINDS, type Kind, listIdentities, type Summary } from "./identity-api";
import { EditIdentity, IdentityForm } from "./identity-form";
import { Item, List } from "./list";

const TEXTS = {
  entity: {
    intro: "People and applications, with their names in the auth methods.",
    empty: "The first login of a user creates an entity. Create one earlier to give it policies in advance.",
  },
  group: {
    intro: "Members get the policies of their groups.",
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

const searchText = (row: Summary): string => [row.name, row.id, ...aliasesOf(row).map(({ name }) => name)].join("\n");

function aliases(row: Summary): VNode[] {
  return aliasesOf(row).map(({ id, name, mount_path }) => (
    <div key={id}>
      <Name>{name}</Name>{" "}
      <span class="muted">
        in <Name>{mount_path || "a disabled method"}</Name>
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
    { title: "Name", cell: ({ id, name }) => <Item icon={icon} name={name} href={identityLink(kind, id)} /> },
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
