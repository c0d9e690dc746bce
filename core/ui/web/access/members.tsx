// The members of a group: entities and other groups.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { api } from "../lib/api";
import { visible } from "../lib/characters";
import { Button } from "../parts/button";
import { ConfirmButton, ConfirmDialog } from "../parts/dialog";
import { SearchField, SelectField } from "../parts/form";
import { toast } from "../parts/notice";
import { Card } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { displayName, type Identity, identityLink, identityPath, KINDS, type Kind, readIdentity } from "./identity-api";
import { Item } from "./list";
import { IdentityField, type Names, resolveIdentity, useNames } from "./names";

const PAGE_SIZE = 20;

interface Member {
  kind: Kind;
  id: string;
  name: string;
}

/** Adds or removes a member. A write replaces the whole list, so this reads the list again right before it. */
async function setMember(groupId: string, { kind, id }: Omit<Member, "name">, isMember: boolean): Promise<void> {
  const field = `member_${kind}_ids` as const;
  const others = ((await readIdentity("group", groupId))[field] ?? []).filter((other) => other !== id);
  await api.write(identityPath("group", groupId), { [field]: isMember ? [...others, id] : others });
}

function membersOf(group: Identity, kind: Kind, names: Names): Member[] {
  const members = (group[`member_${kind}_ids`] ?? []).map((id) => ({ kind, id, name: names.get(id) ?? id }));
  const { compare } = new Intl.Collator("en", { numeric: true });
  return members.sort((one, other) => compare(one.name, other.name));
}

interface MembersProps {
  group: Identity;
  mayChange: boolean;
  onChange(): void;
}

export function Members({ group, mayChange, onChange }: MembersProps): VNode {
  const names = {
    entity: useNames("entity", group.member_entity_ids),
    group: useNames("group", group.member_group_ids),
  };
  const [isAdding, setAdding] = useState(false);
  const [wanted, setWanted] = useState("");
  const all = useMemo(
    () => [...membersOf(group, "group", names.group), ...membersOf(group, "entity", names.entity)],
    [group, names.group, names.entity],
  );
  const found = all.filter(({ name }) => name.toLowerCase().includes(wanted.toLowerCase()));
  const isEditable = mayChange && group.type === "internal";
  const item = ({ kind, id, name }: Member): VNode => (
    <Item icon={KINDS[kind].icon} name={name} href={identityLink(kind, id)} />
  );
  const columns: (Column<Member> | false)[] = [
    { title: "Name", cell: item },
    { title: "Type", kind: "optional", cell: ({ kind }) => (kind === "group" ? "Group" : "Entity") },
    isEditable && { title: "Actions", kind: "actions", cell: (member) => <Remove {...{ group, member, onChange }} /> },
  ];
  const actions = (
    <>
      {(all.length > PAGE_SIZE || wanted) && (
        <span>
          <SearchField label="Filter members" value={wanted} onChange={setWanted} />
        </span>
      )}
      {isEditable && (
        <Button icon="plus" onClick={() => setAdding(true)}>
          Add member
        </Button>
      )}
    </>
  );
  const none =
    group.type === "external"
      ? "No members. Users join when they log in and the auth method reports the alias."
      : "No members. Add entities or other groups.";
  return (
    <Card flush title="Members" actions={actions}>
      {found.length > 0 ? (
        <Table label="Members" rows={found} rowKey={({ id }) => id} columns={columns} pageSize={PAGE_SIZE} />
      ) : (
        <p class="access-none">{all.length > 0 ? "No members match. Change the filter." : none}</p>
      )}
      {isAdding && <AddMember group={group} onChange={onChange} onClose={() => setAdding(false)} />}
    </Card>
  );
}

function Remove({ group, member, onChange }: Omit<MembersProps, "mayChange"> & { member: Member }): VNode {
  return (
    <ConfirmButton
      verb="Remove"
      kind="quiet"
      label={`Remove ${visible(member.name)}`}
      title={`Remove ${member.name} from the group?`}
      onConfirm={() => setMember(group.id, member, false).then(onChange)}
    >
      The {member.kind} immediately loses this group's policies, including deny rules.
    </ConfirmButton>
  );
}

function AddMember(props: Omit<MembersProps, "mayChange"> & { onClose(): void }): VNode {
  const [kind, setKind] = useState<Kind>("entity");
  const [typed, setTyped] = useState("");
  const add = async (): Promise<void> => {
    const member = await resolveIdentity(kind, typed);
    await setMember(props.group.id, { kind, id: member.id }, true);
    toast(`Added ${displayName(member)}`);
    props.onChange();
  };
  const kinds = [
    ["entity", "Entity"],
    ["group", "Group"],
  ] as const;
  return (
    <ConfirmDialog harmless verb="Add member" title="New member" onConfirm={add} onClose={props.onClose}>
      <div class="stack">
        <IdentityField label="Name or ID" kind={kind} value={typed} onChange={setTyped} />
        <SelectField<Kind> label="Type" options={kinds} value={kind} onChange={setKind} />
      </div>
    </ConfirmDialog>
  );
}
