// The existing applications: the roles of the auth methods that machines use.

import type { VNode } from "preact";
import { Item, List, NameLink } from "../access/list";
import { mayWriteSomePolicy, policyPath } from "../access/policy-api";
import { AUTH_METHODS, loadMounts, type Mount } from "../engines/mounts";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { isForbidden, messageOf } from "../lib/http";
import { useLoad } from "../lib/load";
import { link } from "../lib/router";
import { Button } from "../parts/button";
import { Entries } from "../parts/list";
import { Await, Empty, Notice } from "../parts/notice";
import { Page } from "../parts/page";
import { Name } from "../parts/text";

const FOR_MACHINES = /^(approle|aws|azure|cert|gcp|jwt|kubernetes)$/;

interface Application {
  name: string;
  mount: string;
  /** The API path of the role, which is also the address of its page. */
  path: string;
}

/** Returns the roles of an auth method, or the reason why they are missing. */
async function loadRoles({ name: mount, type }: Mount): Promise<Application[] | string> {
  const list = `auth/${mount}${type === "cert" ? "certs" : "role"}`;
  try {
    return (await api.list(list)).keys.map((name) => ({ name, mount, path: `${list}/${name}` }));
  } catch (error) {
    return `Cannot list ${list}: ${messageOf(error)}`;
  }
}

async function loadApplications(): Promise<{ rows: Application[]; gaps: string[] }> {
  const methods = (await loadMounts(AUTH_METHODS)).filter(({ type }) => FOR_MACHINES.test(type));
  const found = (await Promise.all(methods.map(loadRoles))).flat();
  return {
    rows: found.filter((it) => typeof it !== "string").sort((a, b) => a.name.localeCompare(b.name)),
    gaps: found.filter((it) => typeof it === "string"),
  };
}

function Policies({ path }: Application): VNode {
  const { data, error } = useLoad(
    (signal) => api.read<{ token_policies?: string[] }>(path, { signal, isQuiet: true }),
    [path],
  );
  if (!data) return <span class="muted">{isForbidden(error) ? "No permission" : error ? messageOf(error) : "…"}</span>;
  const policy = (name: string): VNode => <NameLink name={name} href={link(`policies/acl/${name}`)} />;
  return <Entries entries={(data.token_policies ?? []).map(policy)} />;
}

export function ApplicationList(): VNode {
  const loaded = useLoad(loadApplications, []);
  const anyPolicy = policyPath("-");
  const can = useCan([anyPolicy]);
  const mayCreate = useLoad(mayWriteSomePolicy, []).data || can(anyPolicy, "update");
  const create = mayCreate && (
    <Button kind="primary" icon="plus" href={link("applications/new")}>
      New application
    </Button>
  );
  const empty = (
    <Empty icon="terminal" title={mayCreate ? "No applications yet" : "No applications that you can see"}>
      {mayCreate
        ? "Add one to give it access to its own folder of secrets."
        : "Ask an administrator if you need access."}
    </Empty>
  );
  return (
    <Page title="Applications" intro="Each application logs in with a role, which sets its policies." actions={create}>
      <Await loaded={loaded}>
        {({ rows, gaps }) => (
          <>
            {gaps.length > 0 && (
              <Notice title="This list is incomplete">
                <span class="message">{gaps.join("\n")}</span>
              </Notice>
            )}
            <List<Application>
              what="applications"
              rows={rows}
              rowKey={(it) => it.path}
              text={(it) => it.mount + it.name}
              pageSize={25}
              empty={gaps.length === 0 && empty}
              columns={[
                { title: "Name", cell: (it) => <Item icon="terminal" name={it.name} href={link(it.path)} /> },
                { title: "Auth method", cell: (it) => <Name>{it.mount}</Name> },
                { title: "Policies", kind: "optional", cell: (it) => <Policies {...it} /> },
              ]}
            />
          </>
        )}
      </Await>
    </Page>
  );
}
