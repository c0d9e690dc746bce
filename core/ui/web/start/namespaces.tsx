// The page on which the user chooses, creates and deletes namespaces.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { isForbidden } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { session } from "../lib/session";
import { Button } from "../parts/button";
import { ConfirmButton, Dialog } from "../parts/dialog";
import { Form, SearchField, TextField } from "../parts/form";
import { Await, Badge, Empty, toast } from "../parts/notice";
import { Card, type Link, Page } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import { trimSlashes } from "./methods";

interface Child {
  name: string;
  /** The path from the root namespace. */
  path: string;
  isLocked: boolean;
  /** The number of descendants that the token can use. */
  inside: number;
}

/** The number of namespaces from which the page has a search field. */
const SEARCH_FROM = 10;

/** Returns the children that the token may list, and those in which it has any permission. */
async function loadChildren(parent: string, signal: AbortSignal): Promise<Child[]> {
  const [usable, listed] = await Promise.all([
    api.read<{ keys?: string[] }>("sys/internal/ui/namespaces", { signal }),
    api.list<{ locked: boolean }>("sys/namespaces", { signal }).catch((error: unknown) => {
      if (isForbidden(error)) return undefined;
      throw error;
    }),
  ]);
  const children = new Map<string, Child>();
  for (const key of [...(usable.keys ?? []), ...(listed?.keys ?? [])]) {
    const [name = "", below] = key.split("/");
    const isLocked = listed?.key_info?.[`${name}/`]?.locked ?? false;
    const child = children.get(name) ?? { name, path: parent ? `${parent}/${name}` : name, isLocked, inside: 0 };
    children.set(name, { ...child, inside: child.inside + (below ? 1 : 0) });
  }
  return [...children.values()].sort((a, b) => a.name.localeCompare(b.name));
}

/** Returns the ancestors of a namespace in which the token is valid. */
function ancestorsOf(namespace: string): Link[] {
  const parts = namespace ? namespace.split("/") : [];
  return parts
    .map((_, depth) => ({ label: parts[depth - 1] ?? "root", ns: parts.slice(0, depth).join("/") }))
    .filter(({ ns }) => ns.length >= (session.value?.namespace.length ?? 0))
    .map(({ label, ns }) => ({ label, href: link("namespaces", { ns }) }));
}

export function Namespaces(): VNode {
  const { namespace } = useRoute();
  const loaded = useLoad((signal) => loadChildren(namespace, signal), [namespace]);
  const [isCreating, setCreating] = useState(false);
  // The name is not known yet, so any name stands for it.
  const mayCreate = useCan(["sys/namespaces/new"], namespace)("sys/namespaces/new", "update");
  const trail = ancestorsOf(namespace);
  const parent = trail.at(-1);
  const actions = (
    <>
      {parent && (
        <Button icon="back" href={parent.href}>
          Up to <Name>{parent.label}</Name>
        </Button>
      )}
      {mayCreate && (
        <Button kind="primary" icon="plus" onClick={() => setCreating(true)}>
          New namespace
        </Button>
      )}
    </>
  );
  return (
    <Page
      title={namespace ? `Namespaces in ${namespace.split("/").at(-1)}` : "Namespaces"}
      trail={trail}
      intro="Each namespace has its own secrets, policies and auth methods."
      actions={actions}
      command={command("namespace list")}
    >
      <Await loaded={loaded}>
        {(rows) =>
          rows.length > 0 ? (
            <Children rows={rows} onChange={loaded.reload} />
          ) : (
            <Empty icon="layers" title="No namespaces here">
              {mayCreate
                ? "Create one for each team that manages its own secrets."
                : "Ask an administrator if you need one."}
            </Empty>
          )
        }
      </Await>
      {isCreating && (
        <Create existing={loaded.data ?? []} onCreated={loaded.reload} onClose={() => setCreating(false)} />
      )}
    </Page>
  );
}

function Children({ rows, onChange }: { rows: Child[]; onChange(): void }): VNode {
  const search = useRoute().query.get("q") ?? "";
  const found = rows.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
  const columns: Column<Child>[] = [
    {
      title: "Name",
      cell: ({ name, path, isLocked }) => (
        <span class="row">
          <a href={link("secrets", { ns: path })}>
            <Name>{name}</Name>
          </a>
          {isLocked && <Badge tone="warning">Locked</Badge>}
        </span>
      ),
    },
    {
      title: "Contains",
      cell: ({ path, inside }) =>
        inside > 0 ? (
          <a href={link("namespaces", { ns: path })}>{count(inside, "namespace")}</a>
        ) : (
          <span class="muted">–</span>
        ),
    },
    {
      title: "Actions",
      kind: "actions",
      cell: (child) => child.inside === 0 && <Delete child={child} onDeleted={onChange} />,
    },
  ];
  const filter = (q: string): void => go(link("namespaces", { q }), { replace: true });
  return (
    <>
      {(rows.length >= SEARCH_FROM || search) && (
        <SearchField label="Find a namespace" value={search} onChange={filter} />
      )}
      {found.length > 0 ? (
        <Card flush>
          <Table label="Namespaces" columns={columns} rows={found} rowKey={({ name }) => name} />
        </Card>
      ) : (
        <Empty icon="search" title="No namespace matches">
          Try a shorter part of the name.
        </Empty>
      )}
    </>
  );
}

function Delete({ child: { name }, onDeleted }: { child: Child; onDeleted(): void }): VNode | null {
  const path = `sys/namespaces/${name}`;
  const can = useCan([path]);
  const remove = async (): Promise<void> => {
    await api.remove(path);
    toast(`Deleted the namespace ${name}`);
    onDeleted();
  };
  if (!can(path, "delete")) return null;
  return (
    <ConfirmButton
      kind="quiet"
      verb="Delete"
      name={name}
      label={`Delete ${name}`}
      title={`Delete the namespace ${name}?`}
      onConfirm={remove}
    >
      This deletes all its secrets, policies and auth methods, and revokes its tokens and leases. This cannot be undone.
    </ConfirmButton>
  );
}

function Create({ existing, onCreated, onClose }: { existing: Child[]; onCreated(): void; onClose(): void }): VNode {
  const [typed, setTyped] = useState("");
  const action = useAction(async () => {
    const name = trimSlashes(typed);
    // A write to an existing namespace would erase its metadata.
    const stored = await api.read(`sys/namespaces/${name}`).catch(() => undefined);
    if (stored || existing.some((child) => child.name === name))
      throw new Error("A namespace with this name already exists.");
    await api.write(`sys/namespaces/${name}`);
    toast(`Created the namespace ${name}`);
    onCreated();
    onClose();
  });
  return (
    <Dialog title="New namespace" onClose={onClose}>
      <Form action={action} submit="Create" actions={<Button onClick={onClose}>Cancel</Button>}>
        <TextField label="Name" help="Letters, digits and - _ @ ." required value={typed} onChange={setTyped} />
      </Form>
    </Dialog>
  );
}
