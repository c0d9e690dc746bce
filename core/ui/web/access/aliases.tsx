// The aliases of an entity or an external group: its names in the auth methods.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { visible } from "../lib/characters";
import { command } from "../lib/command";
import { useAction } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton, ConfirmDialog } from "../parts/dialog";
import { SelectField, TextField } from "../parts/form";
import { Badge, ErrorNotice, toast } from "../parts/notice";
import { Card, Command } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import {
  type Alias,
  aliasesOf,
  displayName,
  type Identity,
  isSameName,
  type Kind,
  listIfAllowed,
  loginName,
} from "./identity-api";

const TEXTS = {
  entity: {
    none: "No aliases. Add one to link a login to this entity.",
    help: "The username in the auth method. For AppRole, enter the role ID.",
    loss: "The next login with this name creates a new entity, without this entity's policies, groups and MFA keys.",
  },
  group: {
    none: "No alias. Add the name that the auth method reports for this group.",
    help: "The group name that the auth method reports.",
    loss: "The group loses all its members.",
  },
};

/** The accessors and paths of auth methods. */
type Methods = [string, string][];

interface AliasesProps {
  kind: Kind;
  owner: Identity;
  onChange(): void;
}

function describeMetadata({ metadata, custom_metadata }: Alias): VNode[] {
  return [...Object.entries(metadata ?? {}), ...Object.entries(custom_metadata ?? {})].map(([key, value]) => (
    <div key={`${key}=${value}`}>
      <Name>{key}</Name>: <Name>{value}</Name>
    </div>
  ));
}

export function Aliases({ kind, owner, onChange }: AliasesProps): VNode {
  // The dialog for a new alias is open while this state holds the loaded auth methods.
  const [methods, setMethods] = useState<Methods>();
  const start = useAction(async () => setMethods(await loadMethods()));
  const aliases = aliasesOf(owner);
  const create = `identity/${kind}-alias`;
  const pathOf = ({ id }: Alias): string => `${create}/id/${id}`;
  const can = useCan([create, ...aliases.map(pathOf)]);
  const remove = (alias: Alias): VNode | false =>
    can(pathOf(alias), "delete") && (
      <ConfirmButton
        verb="Delete"
        name={loginName(alias)}
        kind="quiet"
        label={`Delete the alias ${visible(loginName(alias))}`}
        title={`Delete the alias ${loginName(alias)}?`}
        onConfirm={() => api.remove(pathOf(alias)).then(onChange)}
      >
        {TEXTS[kind].loss}
      </ConfirmButton>
    );
  const columns: (Column<Alias> | false)[] = [
    {
      title: "Name",
      cell: (alias) => (
        <Name>{loginName(alias) === alias.name ? alias.name : `${loginName(alias)} (${alias.name})`}</Name>
      ),
    },
    {
      title: "Auth method",
      cell: ({ mount_path }) => (mount_path ? <Name>{mount_path}</Name> : <Badge>Disabled</Badge>),
    },
    aliases.some((alias) => describeMetadata(alias).length > 0) && {
      title: "Metadata",
      kind: "optional",
      cell: describeMetadata,
    },
    { title: "Actions", kind: "actions", cell: remove },
  ];
  const add = can(create, "update") && (kind === "entity" || aliases.length === 0) && (
    <Button icon="plus" busy={start.isBusy} onClick={start.run}>
      Add alias
    </Button>
  );
  return (
    <Card flush title={kind === "entity" ? "Aliases" : "Alias"} actions={add}>
      {aliases.length > 0 ? (
        <Table label="Aliases" rows={aliases} rowKey={({ id }) => id} columns={columns} />
      ) : (
        <p class="access-none">{TEXTS[kind].none}</p>
      )}
      <ErrorNotice error={start.error} />
      {methods && <AddAlias {...{ kind, owner, methods, onChange }} onClose={() => setMethods(undefined)} />}
    </Card>
  );
}

/** Returns the accessors and paths of the auth methods that the token can see. The method `token` is last. */
async function loadMethods(): Promise<Methods> {
  type Mounts = Record<string, { accessor: string }>;
  const mounts = await api
    .read<Mounts>("sys/auth")
    .catch(async () => (await api.read<{ auth?: Mounts }>("sys/internal/ui/mounts")).auth);
  const methods = Object.entries(mounts ?? {}).map(([path, { accessor }]): [string, string] => [
    accessor,
    visible(path),
  ]);
  return methods.sort(([, one], [, other]) => Number(one === "token/") - Number(other === "token/"));
}

function AddAlias(props: AliasesProps & { methods: Methods; onClose(): void }): VNode {
  const { kind, owner, methods, onChange, onClose } = props;
  const [name, setName] = useState("");
  const [chosen, setChosen] = useState<string>();
  const hasChoice = methods.some(([, path]) => path !== "token/");
  const accessor = chosen ?? (hasChoice ? methods[0]?.[0] : "") ?? "";
  const path = `identity/${kind}-alias`;
  const add = async (): Promise<void> => {
    // The server would take the alias from its owner without a warning.
    const isTaken = (alias: Alias): boolean => alias.mount_accessor === accessor && isSameName(alias.name, name);
    const holder = (await listIfAllowed(kind)).find((other) => aliasesOf(other).some(isTaken));
    if (holder)
      throw new Error(`This alias belongs to the ${kind} ${visible(displayName(holder))}. Delete it there first.`);
    await api.write(path, { name, mount_accessor: accessor, canonical_id: owner.id });
    toast(`Added the alias ${name}`);
    onChange();
  };
  const help = "Your token cannot see any auth methods. Enable one, or enter its accessor.";
  return (
    <ConfirmDialog harmless verb="Add alias" title="New alias" onConfirm={add} onClose={onClose}>
      <div class="stack">
        <TextField label="Name" required help={TEXTS[kind].help} value={name} onChange={setName} />
        {hasChoice ? (
          <SelectField label="Auth method" options={methods} value={accessor} onChange={setChosen} />
        ) : (
          <TextField label="Auth method accessor" required help={help} value={accessor} onChange={setChosen} />
        )}

        <Command
          text={command(
            "write",
            path,
            `name=${name || "NAME"}`,
            `mount_accessor=${accessor || "ACCESSOR"}`,
            `canonical_id=${owner.id}`,
          )}
        />
      </div>
    </ConfirmDialog>
  );
}
