// The section of leases: the folders of their IDs, the lookup, and the leases that could not be revoked.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Form, TextField } from "../parts/form";
import { Await, Badge, Empty, Notice } from "../parts/notice";
import { Card, Page, Tabs } from "../parts/page";
import type { Column } from "../parts/table";
import { Name, Time } from "../parts/text";
import { LeasePage, leaseTrail, RevokePrefix, readLease } from "./lease";
import { Item, List } from "./list";

const BROWSE = "sys/leases/lookup/";
const LOOKUP = "sys/leases/lookup";
const FAILED = "sys/leases";

export function LeasesPage(): VNode {
  const { path, query } = useRoute();
  const can = useCan([BROWSE, LOOKUP, FAILED]);
  if (path.endsWith("/")) return <Folder key={path} prefix={path} can={can} />;
  if (path) return <LeasePage key={path} id={path} />;
  if (query.get("view") === "failed") return <Failed can={can} />;
  if (query.get("view") === "lookup" || (can.isKnown && !can(BROWSE, "list"))) return <Lookup can={can} />;
  return <Folder prefix="" can={can} />;
}

function Views({ can, current }: { can: Can; current: string }): VNode {
  const tabs = [
    can(BROWSE, "list") && { label: "Browse", href: link("leases") },
    can(LOOKUP, "update") && { label: "Look up", href: link("leases", { view: "lookup" }) },
    can(FAILED, "read", "sudo") && { label: "Failed revocations", href: link("leases", { view: "failed" }) },
  ];
  return <Tabs current={current} tabs={tabs} />;
}

function Expiry({ id }: { id: string }): VNode {
  const lease = useLoad(() => readLease(id), [id]).data;
  return lease?.revoke_error ? <Badge tone="bad">Revocation failed</Badge> : <Time at={lease?.expire_time} />;
}

function Folder({ prefix, can }: { prefix: string; can: Can }): VNode {
  const loaded = useLoad(() => api.list(BROWSE + prefix), [prefix]);
  const isFolder = (key: string): boolean => key.endsWith("/");
  const mayLookUp = can(LOOKUP, "update");
  const item = (key: string): VNode => (
    <Item
      icon={isFolder(key) ? "folder" : "clock"}
      name={key}
      href={(isFolder(key) || mayLookUp) && link(`leases/${prefix}${key}`)}
    />
  );
  const hasLeases = mayLookUp && loaded.data?.keys.some((key) => !isFolder(key)) === true;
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
      A lease appears when a user logs in or an engine generates a secret, such as a database user.
    </Empty>
  );
  return (
    <Page
      title={prefix ? (prefix.split("/").at(-2) ?? prefix) : "Leases"}
      trail={prefix ? leaseTrail(prefix) : []}
      actions={prefix && !!loaded.data?.keys.length && <RevokePrefix prefix={prefix} />}
      command={command("list", BROWSE + prefix)}
    >
      {!prefix && <Views can={can} current="Browse" />}
      <Await loaded={loaded}>
        {({ keys }) => <List what="leases" rows={keys} rowKey={String} pageSize={20} columns={columns} empty={empty} />}
      </Await>
    </Page>
  );
}

function Lookup({ can }: { can: Can }): VNode {
  const [typed, setTyped] = useState("");
  const action = useAction(async () => {
    const id = typed.trim();
    if (!id.endsWith("/")) await readLease(id);
    go(link(`leases/${id}`));
  });
  const help = "The answer with a generated secret contains it. A prefix that ends with a slash opens its folder.";
  return (
    <Page title="Leases" command={command("lease lookup", typed.trim() || "ID")}>
      <Views can={can} current="Look up" />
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

function Failed({ can }: { can: Can }): VNode {
  const loaded = useLoad(
    () => api.read<{ leases: Failure[] }>(FAILED, { query: { type: "irrevocable", limit: "none" } }),
    [],
  );
  const columns: Column<Failure>[] = [
    { title: "Lease", cell: ({ lease_id }) => <Item icon="clock" name={lease_id} href={link(`leases/${lease_id}`)} /> },
    { title: "Last error", cell: ({ error }) => <Name>{error ?? ""}</Name> },
  ];
  const empty = (
    <Empty icon="check" title="No failed revocations">
      A lease appears here when the server gives up revoking its secret.
    </Empty>
  );
  return (
    <Page title="Leases" command={command("read", FAILED, "type=irrevocable")}>
      <Views can={can} current="Failed revocations" />
      <Await loaded={loaded}>
        {({ leases }) => (
          <>
            {leases.length > 0 && (
              <Notice tone="warning" title={`The server has given up revoking ${count(leases.length, "lease")}`}>
                The secrets may still work. Remove the cause, and revoke each lease again.
              </Notice>
            )}
            <List what="leases" rows={leases} rowKey={({ lease_id }) => lease_id} columns={columns} empty={empty} />
          </>
        )}
      </Await>
    </Page>
  );
}
