// One lease, and the buttons that renew and revoke leases.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { go, link } from "../lib/router";
import { ConfirmButton } from "../parts/dialog";
import { CheckField } from "../parts/form";
import { Await, Notice, toast } from "../parts/notice";
import { Card, Command, Facts, type Link, Page } from "../parts/page";
import { Time } from "../parts/text";
import { Identifier } from "./facts";
import { operand } from "./policy-api";
import { RenewButton } from "./renew";

interface Lease {
  id: string;
  issue_time: string;
  expire_time: string;
  last_renewal: string | null;
  renewable: boolean;
  revoke_error?: string;
}

export async function readLease(id: string): Promise<Lease> {
  return (await api.write<Lease>("sys/leases/lookup", { lease_id: id })).data;
}

/** Returns the links to the folders above a lease or a prefix. */
export function leaseTrail(path: string): Link[] {
  const folders = path.replace(/\/$/, "").split("/").slice(0, -1);
  const links = folders.map((label, at) => ({ label, href: link(`leases/${folders.slice(0, at + 1).join("/")}/`) }));
  return [{ label: "Leases", href: link("leases") }, ...links];
}

const openParent = (path: string): void => go(leaseTrail(path).at(-1)?.href ?? link("leases"));
const isOfToken = (path: string): boolean => path.startsWith("auth/");

export function LeasePage({ id }: { id: string }): VNode {
  const loaded = useLoad(() => readLease(id), [id]);
  return (
    <Page
      title={isOfToken(id) ? "Token lease" : "Lease"}
      trail={leaseTrail(id)}
      actions={loaded.data && <Actions lease={loaded.data} onRenewed={loaded.reload} />}
      command={command("lease lookup", ...operand(id))}
    >
      <Await loaded={loaded}>{(lease) => <Details lease={lease} />}</Await>
    </Page>
  );
}

function Details({ lease }: { lease: Lease }): VNode {
  const renewal = isOfToken(lease.id) ? "Yes, by renewing the token" : "Yes";
  return (
    <>
      {lease.revoke_error && (
        <Notice tone="bad" title="Revocation failed">
          <span class="message">{lease.revoke_error}</span>
          The secret may still work. Fix the cause, then revoke the lease again.
        </Notice>
      )}
      <Card>
        <Facts
          facts={[
            ["Expires", <Time key="end" at={lease.expire_time} />],
            ["Issued", <Time key="start" at={lease.issue_time} />],
            !!lease.last_renewal && ["Renewed", <Time key="renewal" at={lease.last_renewal} />],
            ["Renewable", lease.renewable ? renewal : "No"],
            ["ID", <Identifier key="id" value={lease.id} what="ID" />],
          ]}
        />
      </Card>
    </>
  );
}

function Actions({ lease: { id, renewable }, onRenewed }: { lease: Lease; onRenewed(): void }): VNode {
  // A policy can permit an action for all leases, or only for IDs in the path.
  const paths = (verb: string): string[] => [`sys/leases/${verb}`, `sys/leases/${verb}/${id}`];
  const can = useCan([...paths("renew"), ...paths("revoke")]);
  const [renew, revoke] = ["renew", "revoke"].map((verb) => paths(verb).find((path) => can(path, "update")));
  const body = (path: string): object => (path.endsWith(id) ? {} : { lease_id: id });
  const end = async (path: string): Promise<void> => {
    const { warnings } = await api.write(path, body(path));
    // A warning can say that nothing was revoked.
    if (!warnings?.length) toast("Revoked the lease");
    openParent(id);
  };
  return (
    <>
      {renew && renewable && !isOfToken(id) && (
        <RenewButton what="lease" path={renew} body={body(renew)} onRenewed={onRenewed} />
      )}
      {revoke && (
        <ConfirmButton verb="Revoke" icon="trash" title="Revoke this lease?" onConfirm={() => end(revoke)}>
          {isOfToken(id)
            ? "This revokes the token, its child tokens and their leases."
            : "The credentials will stop working."}{" "}
          This cannot be undone.
        </ConfirmButton>
      )}
    </>
  );
}

export function RevokePrefix({ prefix }: { prefix: string }): VNode | null {
  const name = prefix.replace(/\/$/, "");
  const [gentle, forced] = [`sys/leases/revoke-prefix/${name}`, `sys/leases/revoke-force/${name}`];
  const can = useCan([gentle, forced]);
  const [isForced, setForced] = useState(false);
  if (!can(gentle, "update", "sudo")) return null;
  const revoke = async (): Promise<void> => {
    const { warnings } = await api.write(isForced ? forced : gentle);
    if (!warnings?.length) toast(`Revoked the leases below ${prefix}`);
    openParent(prefix);
  };
  const loss = isOfToken(prefix)
    ? "It revokes their tokens, possibly including yours, with all child tokens and leases."
    : "Their credentials will stop working.";
  return (
    <ConfirmButton
      verb="Revoke all"
      icon="trash"
      name={name}
      title={`Revoke all leases below ${prefix}?`}
      onConfirm={revoke}
    >
      <div class="stack">
        <p>This includes leases hidden by the filter. {loss} This cannot be undone.</p>
        {can(forced, "update", "sudo") && (
          <CheckField
            label="Force"
            help="Deletes a lease even if its secret cannot be revoked. That secret may keep working."
            value={isForced}
            onChange={setForced}
          />
        )}
        <Command text={command("lease revoke", isForced ? "-force" : "-sync", "-prefix", ...operand(name))} />
      </div>
    </ConfirmButton>
  );
}
