// One entity or group, with its policies, groups, aliases, members and metadata.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { go, link } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Entries } from "../parts/list";
import { Await, Notice, toast } from "../parts/notice";
import { Card, Facts, Page } from "../parts/page";
import { Time } from "../parts/text";
import { Aliases } from "./aliases";
import { Identifier, MetadataCard, PolicyLinks } from "./facts";
import {
  displayName,
  type Identity,
  identityLink,
  identityPath,
  identityTrail,
  KINDS,
  type Kind,
  readIdentity,
} from "./identity-api";
import { NameLink } from "./list";
import { Members } from "./members";
import { useNames } from "./names";
import { REVOKE_TOKENS, RevokeTokens } from "./revoke-entity";

const LOSSES = {
  entity:
    "This deletes the entity's aliases and MFA keys, and its tokens stop working. The user can still log in, and gets a new entity. To block the user, disable the entity instead.",
  group: "All members immediately lose the group's policies, including deny rules.",
};

export function IdentityPage({ kind, id }: { kind: Kind; id: string }): VNode {
  const path = identityPath(kind, id);
  const loaded = useLoad(() => readIdentity(kind, id), [path]);
  const can = useCan(kind === "entity" ? [path, REVOKE_TOKENS] : [path]);
  return (
    <Page
      title={loaded.data ? displayName(loaded.data) : kind === "entity" ? "Entity" : "Group"}
      trail={identityTrail(kind)}
      actions={loaded.data && <Actions kind={kind} identity={loaded.data} can={can} />}
      command={command("read", path)}
    >
      <Await loaded={loaded}>
        {(identity) => (
          <>
            {identity.disabled && (
              <Notice tone="warning" title="This entity is disabled">
                The entity's tokens and logins are rejected.
              </Notice>
            )}
            <Card>
              <IdentityFacts kind={kind} identity={identity} />
            </Card>
            {identity.type !== "internal" && <Aliases kind={kind} owner={identity} onChange={loaded.reload} />}
            {kind === "group" && <Members group={identity} mayChange={can(path, "update")} onChange={loaded.reload} />}
            <MetadataCard metadata={identity.metadata} />
          </>
        )}
      </Await>
    </Page>
  );
}

function IdentityFacts({ kind, identity }: { kind: Kind; identity: Identity }): VNode {
  const direct = identity.direct_group_ids ?? identity.parent_group_ids ?? [];
  const names = useNames("group", [...direct, ...(identity.inherited_group_ids ?? [])]);
  const groups = (ids: string[] | null | undefined) => (
    <Entries
      entries={(ids ?? []).map((id) => (
        <NameLink key={id} name={names.get(id) ?? id} href={names.has(id) && identityLink("group", id)} />
      ))}
    />
  );
  return (
    <Facts
      facts={[
        kind === "group" && ["Type", identity.type === "external" ? "External" : "Internal"],
        ["Policies", <PolicyLinks key="policies" names={identity.policies} />],
        ["Member of", groups(direct)],
        !!identity.inherited_group_ids?.length && ["Indirect member of", groups(identity.inherited_group_ids)],
        ["Created", <Time key="created" at={identity.creation_time} />],
        ["Updated", <Time key="changed" at={identity.last_update_time} />],
        displayName(identity) !== identity.name && [
          "Generated name",
          <Identifier key="name" value={identity.name} what="name" />,
        ],
        ["ID", <Identifier key="id" value={identity.id} what="ID" />],
      ]}
    />
  );
}

function Actions({ kind, identity, can }: { kind: Kind; identity: Identity; can: Can }): VNode {
  const [id, name] = [identity.id, displayName(identity)];
  const [path, { section }] = [identityPath(kind, id), KINDS[kind]];
  const remove = async (): Promise<void> => {
    await api.remove(path);
    toast(`Deleted the ${kind} ${name}`);
    go(link(section));
  };
  return (
    <>
      {can(path, "update") && (
        <Button kind="primary" icon="edit" href={link(`${section}/edit/${id}`)}>
          Edit
        </Button>
      )}
      {kind === "entity" && (
        <Button href={link("policies/explain", { for: "entity", name: id })}>Explain a request</Button>
      )}
      {kind === "entity" && can(REVOKE_TOKENS, "update", "sudo") && <RevokeTokens id={id} name={name} />}
      {can(path, "delete") && (
        <ConfirmButton verb="Delete" icon="trash" name={name} title={`Delete the ${kind} ${name}?`} onConfirm={remove}>
          {LOSSES[kind]} This cannot be undone.
        </ConfirmButton>
      )}
    </>
  );
}
