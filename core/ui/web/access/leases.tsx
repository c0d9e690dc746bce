// The section of leases: the folders of their IDs, the lookup, and the leases that could not be revoked.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { type Loaded, useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Form, TextField } from "../parts/form";
import { Await, Badge, Empty, Notice } from "../parts/notice";
import { Card, Page, Tabs } from "../parts/page";
import type { Column } from "../parts/table";
import { Prose, Time } from "../parts/text";
import { LeasePage, leaseTrail, RevokePrefix, readLease } from "./lease";
import { BROWSE, loadTopFolders } from "./lease-folders";
import { Item, List } from "./list";

const LOOKUP = "sys/leases/lookup";
const FAILED = "sys/leases";

export function LeasesPage(): VNode {
  const { path } = useRoute();
  const can = useCan([BROWSE, LOOKUP, FAILED]);
  if (path.endsWith("/")) return <Prefix key={path} prefix={path} can={can} />;
  return path ? <LeasePage key={path} id={path} /> : <Overview can={can} />;
}

function Overview({ can }: { can: Can }): VNode {
  const view = useRoute().query.get("view");
  const loaded = useLoad(loadTopFolders, [view]);
  const mayBrowse = loaded.data !== null;
  const views = [
    mayBrowse && { label: "Browse", href: link("leases") },
    can(LOOKUP, "update") && { label: "Look up", href: link("leases", { view: "lookup" }) },
    can(FAILED, "read", "sudo") && { label: "Failed revocations", href: link("leases", { view: "failed" }) },
  ];
  const tabs = (current: string): VNode => <Tabs current={current} tabs={views} />;
  if (view === "failed") return <Failed tabs={tabs("Failed revocations")} />;
  if (view === "lookup" || !mayBrowse) return <Lookup tabs={tabs("Look up")} />;
  return <Folder prefix="" can={can} loaded={loaded} tabs={tabs("Browse")} />;
}

function Prefix({ prefix, can }: { prefix: string; can: Can }): VNode {
  const loaded = useLoad(async () => (await api.list(BROWSE + prefix)).keys, [prefix]);
  return <Folder prefix={prefix} can={can} loaded={loaded} />;
}

function Expiry({ id }: { id: string }): VNode {
  const lease = useLoad(() => readLease(id), [id]).data;
  return lease?.revoke_error ? <Badge tone="bad">Revocation failed</Badge> : <Time at={lease?.expire_time} />;
}

function Folder(props: { prefix: string; can: Can; loaded: Loaded<string[] | null>; tabs?: VNode }): VNode {
  const { prefix, can, loaded, tabs } = props;
  const isPartial = !prefix && !can(BROWSE, "list");
  const isFolder = (key: string): boolean => key.endsWith("/");
  const mayLookUp = can(LOOKUP, "update");
  const item = (key: string): VNode => (
    <Item
      icon={isFolder(key) ? "folder" : "clock"}
      name={key}
      href={(isFolder(key) || mayLookUp) && link(`leases/${prefix}${key}`)}
    />
  );
  const hasLeases = mayLookUp && loaded.data?.some((key) => !isFolder(key)) === true;
  const columns: (Column<string> | false)[] = [
    { title: "Name", cell: item },
    hasLeases && { title: "Expires", cell: (key) => !isFolder(key) && <Expiry id={prefix + key} /> },
  ];
  const empty = (
    <Empty
      icon="clock"
      title={prefix ? "No leases below this prefix" : "No leases"}
      actions={prefix && <Button href={link("leases")}>Open all leases</Button>}
    >
      A lease appears when a user logs in or a secrets engine issues dynamic credentials.
    </Empty>
  );
  return (
    <Page
      title={prefix ? (prefix.split("/").at(-2) ?? prefix) : "Leases"}
      trail={prefix ? leaseTrail(prefix) : []}
      actions={prefix && !!loaded.data?.length && <RevokePrefix prefix={prefix} />}
      command={command("list", BROWSE + (isPartial ? (loaded.data?.[0] ?? "auth/") : prefix))}
    >
      {tabs}
      <Await loaded={loaded}>
        {(keys) => (
          <List what="leases" rows={keys ?? []} rowKey={String} pageSize={20} columns={columns} empty={empty} />
        )}
      </Await>
      {isPartial && loaded.data && (
        <p class="muted">
          This list covers only the mounts that your token can see. To open another prefix, use Look up.
        </p>
      )}
    </Page>
  );
}

function Lookup({ tabs }: { tabs: VNode }): VNode {
  const [typed, setTyped] = useState("");
  const action = useAction(async () => {
    const id = typed.trim();
    if (!id.endsWith("/")) await readLease(id);
    go(link(`leases/${id}`));
  }, [typed]);
  const help = "The lease_id returned with dynamic credentials. To browse a prefix, enter it with a trailing slash.";
  return (
    <Page title="Leases" command={command("lease lookup", typed.trim() || "ID")}>
      {tabs}
      <Card>
        <Form action={action} submit="Look up">
          <TextField
            label="Lease ID"
            required
            placeholder="database/creds/app/…"
            help={help}
            value={typed}
            onChange={setTyped}
          />
        </Form>
      </Card>
    </Page>
  );
}

interface Failure {
  lease_id: string;
  error: string | null;
}

function Failed({ tabs }: { tabs: VNode }): VNode {
  const loaded = useLoad(
    () => api.read<{ leases: Failure[] }>(FAILED, { query: { type: "irrevocable", limit: "none" } }),
    [],
  );
  const columns: Column<Failure>[] = [
    { title: "Lease", cell: ({ lease_id }) => <Item icon="clock" name={lease_id} href={link(`leases/${lease_id}`)} /> },
    { title: "Last error", cell: ({ error }) => <Prose>{error ?? ""}</Prose> },
  ];
  const empty = (
    <Empty icon="check" title="No failed revocations">
      A lease appears here when the server gives up revoking its secret.
    </Empty>
  );
  return (
    <Page title="Leases" command={command("read", FAILED, "type=irrevocable")}>
      {tabs}
      <Await loaded={loaded}>
        {({ leases }) => (
          <>
            {leases.length > 0 && (
              <Notice tone="warning" title={`The server has given up revoking ${count(leases.length, "lease")}`}>
                The secrets may still work. Fix the cause, then revoke each lease again.
              </Notice>
            )}
            <List what="leases" rows={leases} rowKey={({ lease_id }) => lease_id} columns={columns} empty={empty} />
          </>
        )}
      </Await>
    </Page>
  );
}
