// The members of a group: entities and other groups.

import type { VNode } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { api } from "../lib/api";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, ConfirmDialog } from "../parts/dialog";
import { SearchField, SelectField } from "../parts/form";
import { toast } from "../parts/notice";
import { Card } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { visible } from "../parts/text";
import { NameField } from "./fields";
import {
  findByName,
  type Identity,
  identityLink,
  identityPath,
  KINDS,
  type Kind,
  listIfAllowed,
  readIdentity,
  type Summary,
} from "./identity-api";
import { Item } from "./list";

const PAGE_SIZE = 20;

/** Names by ID. */
export type Names = Map<string, string>;

/** Returns the names of all entities or groups. It has none if the token may not list them. */
export function useNames(kind: Kind, key?: unknown): Names {
  // The last names stay while a new key loads them again.
  const last = useRef<Summary[]>([]);
  last.current = useLoad(() => listIfAllowed(kind), [kind, key]).data ?? last.current;
  const all = last.current;
  return useMemo(() => new Map(all.map(({ id, name }) => [id, name])), [all]);
}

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
    entity: useNames("entity", group.last_update_time),
    group: useNames("group", group.last_update_time),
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
      {isAdding && <AddMember group={group} names={names} onChange={onChange} onClose={() => setAdding(false)} />}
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
      The {member.kind} loses the policies of this group with its next request.
    </ConfirmButton>
  );
}

function AddMember(props: Omit<MembersProps, "mayChange"> & { names: Record<Kind, Names>; onClose(): void }): VNode {
  const [kind, setKind] = useState<Kind>("entity");
  const [typed, setTyped] = useState("");
  const add = async (): Promise<void> => {
    const isId = /^[\da-f-]{36}$/.test(typed);
    const id = (await findByName(kind, typed))?.id ?? (isId && typed);
    if (!id) throw new Error(`No ${kind} that you may see has this name. Check the name, or enter the ID.`);
    await setMember(props.group.id, { kind, id }, true);
    toast(`Added ${typed}`);
    props.onChange();
  };
  const kinds = [
    ["entity", "Entity"],
    ["group", "Group"],
  ] as const;
  return (
    <ConfirmDialog harmless verb="Add member" title="New member" onConfirm={add} onClose={props.onClose}>
      <div class="stack">
        <NameField label="Name or ID" names={[...props.names[kind].values()]} value={typed} onChange={setTyped} />
        <SelectField<Kind> label="Type" options={kinds} value={kind} onChange={setKind} />
      </div>
    </ConfirmDialog>
  );
}
