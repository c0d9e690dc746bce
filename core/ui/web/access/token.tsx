// The properties of one token, and the buttons that renew and revoke it.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { duration } from "../lib/format";
import { useLoad } from "../lib/load";
import { link, route } from "../lib/router";
import { session } from "../lib/session";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Await, Badge, toast } from "../parts/notice";
import { Card, Facts } from "../parts/page";
import { Name, Time } from "../parts/text";
import { Identifier, MetadataCard, PolicyLinks } from "./facts";
import { readIdentity } from "./identity-api";
import { NameLink } from "./list";
import { RenewButton } from "./renew";
import { endpoint, readToken, type Token, type TokenName } from "./token-api";

interface TokenProps {
  name: TokenName;
  onRevoked(): void;
}

export function TokenDetails({ name, onRevoked }: TokenProps): VNode {
  const loaded = useLoad(() => readToken(name), [name]);
  return (
    <Await loaded={loaded}>
      {(token) => (
        <>
          <Card
            title={<Name>{token.display_name}</Name>}
            actions={<Actions token={token} name={name} onRenewed={loaded.reload} onRevoked={onRevoked} />}
          >
            <TokenFacts token={token} />
          </Card>
          <MetadataCard metadata={token.meta} />
        </>
      )}
    </Await>
  );
}

export function Expiry({ token }: { token: Token }): VNode {
  return token.expire_time ? <Time at={token.expire_time} /> : <Badge tone="warning">Never</Badge>;
}

function TokenFacts({ token }: { token: Token }): VNode {
  const kind = [token.type, token.orphan && "without a parent", token.renewable ? "renewable" : "not renewable"];
  return (
    <Facts
      facts={[
        ["Policies", <PolicyLinks key="own" names={token.policies} />],
        !!token.identity_policies?.length && [
          "From its entity",
          <PolicyLinks key="more" names={token.identity_policies} />,
        ],
        !!token.entity_id && ["Entity", <EntityLink key="entity" id={token.entity_id} />],
        ["Expires", <Expiry key="end" token={token} />],
        !!token.period && ["Period", duration(token.period)],
        token.explicit_max_ttl > 0 && ["Maximum lifetime", duration(token.explicit_max_ttl)],
        token.num_uses > 0 && ["Uses left", String(token.num_uses)],
        !!token.bound_cidrs?.length && ["Networks", token.bound_cidrs.join(", ")],
        ["Created", <Time key="start" at={token.creation_time} />],
        ["Created by", <Name key="path">{token.path}</Name>],
        ["Type", kind.filter(Boolean).join(", ")],
        !!token.accessor && ["Accessor", <Identifier key="accessor" value={token.accessor} what="accessor" />],
      ]}
    />
  );
}

function EntityLink({ id }: { id: string }): VNode {
  const entity = useLoad(() => readIdentity("entity", id), [id]).data;
  return <NameLink name={entity?.name ?? id} href={!!entity && link(`entities/id/${id}`)} />;
}

function Actions({ token, name, onRenewed, onRevoked }: TokenProps & { token: Token; onRenewed(): void }): VNode {
  const [renew, revoke] = [endpoint("renew", name), endpoint("revoke", name)];
  const isOwn = revoke.endsWith("-self");
  const explain = isOwn ? "sys/capabilities-self" : "sys/capabilities-accessor";
  // The policies of the own token apply in the namespace of its login.
  const namespace = isOwn ? (session.value?.namespace ?? "") : route.value.namespace;
  const can = useCan([renew, revoke, explain], namespace);
  const end = async (): Promise<void> => {
    const { warnings } = await api.write(revoke, name, { namespace });
    toast(warnings?.join(" ") || "Revoked the token");
    onRevoked();
  };
  return (
    <>
      {(isOwn || token.accessor) && can(explain, "update") && (
        <Button href={link("policies/explain", isOwn ? {} : { for: "token", name: token.accessor })}>
          Explain a request
        </Button>
      )}
      {token.renewable && can(renew, "update") && (
        <RenewButton what="token" path={renew} namespace={namespace} body={name} onRenewed={onRenewed} />
      )}
      {token.type !== "batch" && can(revoke, "update") && (
        <ConfirmButton
          verb="Revoke"
          icon="trash"
          title={isOwn ? "Revoke your token?" : `Revoke ${token.display_name}?`}
          onConfirm={end}
        >
          The token, its child tokens and all their leases end at once. {isOwn && "You are logged out. "}This cannot be
          undone.
        </ConfirmButton>
      )}
    </>
  );
}
