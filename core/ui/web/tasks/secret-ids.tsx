// The secret IDs of an AppRole role, by their accessors. The server never returns a secret ID again.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { hasStatus, isForbidden } from "../lib/http";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { SearchField } from "../parts/form";
import { Entries } from "../parts/list";
import { LookupCell, sharedLookup } from "../parts/lookup";
import { Await, Badge, toast } from "../parts/notice";
import { Card, Command } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name, Time } from "../parts/text";

/** A role for CI jobs can have millions of secret IDs, so the list grows only by this number at a time. */
const LIST_STEP = 1000;
/** Each row costs a request and an audit entry. */
const PAGE_SIZE = 10;

interface SecretId {
  creation_time: string;
  /** In the year 1 if the secret ID never expires. */
  expiration_time: string;
  /** The remaining logins, or 0 for no limit. */
  secret_id_num_uses: number;
  metadata: Record<string, string> | null;
}

interface Props {
  /** The API path of the role, such as `auth/approle/role/shop`. */
  role: string;
  /** The accessor of the secret ID that the user has just created. */
  newest?: string;
  onRevoked(accessor: string): void;
}

function pathsOf(role: string): Record<"list" | "lookup" | "destroy", string> {
  return {
    list: `${role}/secret-id/`,
    lookup: `${role}/secret-id-accessor/lookup`,
    destroy: `${role}/secret-id-accessor/destroy`,
  };
}

/** Returns the first accessors. There are fewer than `limit` only if the role has no others. */
async function listAccessors(path: string, limit: number, signal: AbortSignal): Promise<string[]> {
  try {
    return (await api.list(path, { query: { limit }, signal })).keys;
  } catch (error) {
    if (!isForbidden(error)) throw error;
  }

  // A policy with `pagination_limit` rejects a larger page.
  let accessors: string[] = [];
  while (accessors.length < limit) {
    const { keys } = await api.list(path, { query: { after: accessors.at(-1) ?? "", limit: "max" }, signal });
    if (keys.length === 0) break;
    accessors = accessors.concat(keys);
  }
  return accessors;
}

/** Returns `null` for a secret ID that has expired or is used up. The list can still contain its accessor. */
async function readSecretId(path: string, accessor: string): Promise<SecretId | null> {
  try {
    return (await api.write<SecretId>(path, { secret_id_accessor: accessor }, { isQuiet: true })).data;
  } catch (error) {
    if (hasStatus(error, 404)) return null;
    throw error;
  }
}

export function SecretIds(props: Props): VNode {
  const paths = pathsOf(props.role);
  const can = useCan(Object.values(paths));
  return (
    <Card title="Secret IDs" flush>
      {can(paths.list, "list") ? (
        <Listing {...props} can={can} />
      ) : (
        can.isKnown && <Lacking action="list the secret IDs" capability="list" path={paths.list} />
      )}
    </Card>
  );
}

function Lacking({ action, capability, path }: { action: string; capability: string; path: string }): VNode {
  return (
    <p class="secret-id-note muted">
      Your token cannot {action}. It needs {capability} on <code>{path}</code>.
    </p>
  );
}

function Listing({ role, newest, onRevoked, can }: Props & { can: Can }): VNode {
  const paths = pathsOf(role);
  const [limit, setLimit] = useState(LIST_STEP);
  const [filter, setFilter] = useState("");
  const [revoked, setRevoked] = useState<string[]>([]);
  const loaded = useLoad((signal) => listAccessors(paths.list, limit, signal), [role, limit, newest]);
  const lookup = useMemo(() => sharedLookup((accessor) => readSecretId(paths.lookup, accessor)), [role]);

  const revoke = async (accessor: string): Promise<void> => {
    await api.write(paths.destroy, { secret_id_accessor: accessor });
    toast("Revoked the secret ID");
    setRevoked((last) => [...last, accessor]);
    onRevoked(accessor);
  };

  const mayLookUp = can(paths.lookup, "update");
  const mayRevoke = can(paths.destroy, "update");
  const detail = (title: string, show: Show, kind?: "optional"): Column<string> | false =>
    mayLookUp && { title, kind, cell: (accessor) => <LookupCell lookup={lookup} of={accessor} show={show} /> };
  const columns: (Column<string> | false)[] = [
    { title: "Accessor", cell: (accessor) => <Accessor accessor={accessor} isNew={accessor === newest} /> },
    detail("Created", (found) => <Time at={found?.creation_time} />),
    detail("Expires", expiryOf),
    detail("Logins left", (found) => found && (found.secret_id_num_uses || "Unlimited"), "optional"),
    detail("Metadata", metadataOf, "optional"),
    mayRevoke && {
      title: "Actions",
      kind: "actions",
      cell: (accessor) => <RevokeButton path={paths.destroy} accessor={accessor} onConfirm={() => revoke(accessor)} />,
    },
  ];

  const table = (keys: string[]): VNode => {
    const all = [...new Set(newest ? [newest, ...keys] : keys)].filter((it) => !revoked.includes(it));
    const rows = all.filter((it) => it.includes(filter.trim().toLowerCase()));
    if (all.length === 0) return <p class="secret-id-note muted">This role has no secret IDs.</p>;

    return (
      <>
        {(all.length > PAGE_SIZE || filter) && (
          <div class="secret-id-note list-bar">
            <SearchField label="Filter by accessor" value={filter} onChange={setFilter} />
          </div>
        )}
        <Table key={filter} label="Secret IDs" {...{ columns, rows }} rowKey={String} pageSize={PAGE_SIZE} />
        {rows.length === 0 && <p class="secret-id-note muted">No accessor matches.</p>}
        {keys.length >= limit && (
          <div class="secret-id-note row">
            <span class="muted">The table and its filter cover the first {count(keys.length, "secret ID")}.</span>
            <Button onClick={() => setLimit(keys.length + LIST_STEP)}>Load more</Button>
          </div>
        )}
        {!mayLookUp && <Lacking action="see when they expire" capability="update" path={paths.lookup} />}
        {!mayRevoke && <Lacking action="revoke them" capability="update" path={paths.destroy} />}
      </>
    );
  };
  return <Await loaded={loaded}>{table}</Await>;
}

type Show = (found: SecretId | null) => ComponentChildren;

function expiryOf(found: SecretId | null): VNode {
  if (!found) return <Badge>Expired</Badge>;
  return Date.parse(found.expiration_time) > 0 ? <Time at={found.expiration_time} /> : <Badge>Never</Badge>;
}

function metadataOf(found: SecretId | null): VNode | null {
  return found && <Entries entries={Object.entries(found.metadata ?? {}).map((pair) => pair.join("="))} />;
}

function Accessor({ accessor, isNew }: { accessor: string; isNew: boolean }): VNode {
  return (
    <>
      <span class="secret-id-accessor mono">{accessor}</span> {isNew && <Badge tone="info">New</Badge>}
    </>
  );
}

function RevokeButton(props: { path: string; accessor: string; onConfirm(): Promise<void> }): VNode {
  const { path, accessor, onConfirm } = props;
  return (
    <ConfirmButton
      kind="quiet"
      verb="Revoke"
      label={`Revoke ${accessor}`}
      title="Revoke this secret ID?"
      onConfirm={onConfirm}
    >
      <div class="stack">
        <p>
          The secret ID with the accessor <Name>{accessor}</Name> can no longer log in. Tokens from its earlier logins
          stay valid. This cannot be undone.
        </p>
        <Command text={command("write", path, `secret_id_accessor=${accessor}`)} />
      </div>
    </ConfirmButton>
  );
}
