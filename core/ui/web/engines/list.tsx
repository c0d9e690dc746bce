// The list of secrets engines or auth methods.

import type { VNode } from "preact";
import { pageLink } from "../forms/place";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { SearchField } from "../parts/form";
import { Await, Badge, Empty } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Name, Prose } from "../parts/text";
import { holdsSecrets, loadMounts, type Mount, type MountClass, typeText } from "./mounts";
import { TuneButton } from "./tune";

/** A list with more mounts gets a filter. */
const SHORT_LIST = 10;

export function MountList({ kind }: { kind: MountClass }): VNode {
  const loaded = useLoad(() => loadMounts(kind), []);
  const anyMount = `${kind.table}/-`;
  const can = useCan([anyMount]);
  const enable = can(anyMount, "update", ...kind.needs) && (
    <Button kind="primary" icon="plus" href={link(kind.section, { new: 1 })}>
      Enable {kind.noun}
    </Button>
  );
  return (
    <Page title={kind.title} actions={enable} command={command(`${kind.program} list`)}>
      <Await loaded={loaded}>
        {(mounts) =>
          mounts.length > 0 ? (
            <Mounts kind={kind} mounts={mounts} />
          ) : (
            <Empty icon="lock" title={`No ${kind.title.toLowerCase()} to show`}>
              Your policies do not grant access to any. Ask an administrator.
            </Empty>
          )
        }
      </Await>
    </Page>
  );
}

function Mounts({ kind, mounts }: { kind: MountClass; mounts: Mount[] }): VNode {
  const filter = useRoute().query.get("q") ?? "";
  const rows = mounts.filter((it) =>
    `${it.name} ${it.type} ${it.description}`.toLowerCase().includes(filter.toLowerCase()),
  );
  const name = (mount: Mount): VNode => (
    <a href={holdsSecrets(mount) ? link(`secrets/${mount.name}`) : pageLink(kind.prefix + mount.name)}>
      <Name>{mount.name}</Name>
    </a>
  );
  const visibility = ({ config }: Mount): VNode =>
    config?.listing_visibility === "unauth" ? <Badge tone="good">Shown</Badge> : <span class="muted">Hidden</span>;
  const search = (q: string): void => go(link(kind.section, { q }), { replace: true });
  return (
    <>
      {(mounts.length > SHORT_LIST || filter) && <SearchField label="Filter" value={filter} onChange={search} />}
      <Card flush>
        <Table<Mount>
          label={kind.title}
          rows={rows}
          rowKey={(it) => it.name}
          columns={[
            { title: "Path", cell: name },
            { title: "Type", cell: (it) => <Badge>{typeText(it)}</Badge> },
            { title: "Description", kind: "optional", cell: (it) => <Prose>{it.description}</Prose> },
            kind.member === "auth" && { title: "Login page", kind: "optional", cell: visibility },
            { title: "Actions", kind: "actions", cell: (it) => <TuneButton kind={kind} mount={it} quiet /> },
          ]}
        />
      </Card>
    </>
  );
}
