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
import { Entries } from "../parts/list";
import { Await, Badge, toast } from "../parts/notice";
import { Card, Facts } from "../parts/page";
import { Name, Time } from "../parts/text";
import { Identifier, MetadataCard, PolicyLinks } from "./facts";
import { displayName, type Identity, identityPath } from "./identity-api";
import { NameLink } from "./list";
import { RenewButton } from "./renew";
import { endpoint, readOwnToken, readToken, type Token, type TokenName, tokenTitle } from "./token-api";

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
            title={<Name>{tokenTitle(token)}</Name>}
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
  // The policies and the entity belong to the namespace of the token, which can differ from that of the page.
  const ns = (token.namespace_path ?? "").replace(/\/$/, "");
  const kind = [token.type, token.orphan && "orphan", token.renewable ? "renewable" : "not renewable"];
  return (
    <Facts
      facts={[
        ["Policies", <PolicyLinks key="own" ns={ns} names={token.policies} />],
        !!token.identity_policies?.length && [
          "Identity policies",
          <PolicyLinks key="more" ns={ns} names={token.identity_policies} />,
        ],
        !!token.entity_id && ["Entity", <EntityLink key="entity" ns={ns} id={token.entity_id} />],
        !!token.role && ["Role", <Name key="role">{token.role}</Name>],
        ["Expires", <Expiry key="end" token={token} />],
        !!token.period && ["Period", duration(token.period)],
        token.explicit_max_ttl > 0 && ["Explicit max TTL", duration(token.explicit_max_ttl)],
        token.num_uses > 0 && ["Uses left", String(token.num_uses)],
        !!token.bound_cidrs?.length && ["Bound CIDRs", <Entries key="cidrs" entries={token.bound_cidrs} />],
        ["Created", <Time key="start" at={token.creation_time} />],
        ["Creation path", <Name key="path">{token.path}</Name>],
        ["Type", kind.filter(Boolean).join(", ")],
        !!token.accessor && ["Accessor", <Identifier key="accessor" value={token.accessor} what="accessor" />],
        !token.orphan && ["Parent", "This token is revoked when its parent token expires or is revoked."],
      ]}
    />
  );
}

function EntityLink({ id, ns }: { id: string; ns: string }): VNode {
  const entity = useLoad(() => api.read<Identity>(identityPath("entity", id), { namespace: ns }), [id, ns]).data;
  return <NameLink name={entity ? displayName(entity) : id} href={!!entity && link(`entities/id/${id}`, { ns })} />;
}

function Actions({ token, name, onRenewed, onRevoked }: TokenProps & { token: Token; onRenewed(): void }): VNode {
  const [renew, revoke] = [endpoint("renew", name), endpoint("revoke", name)];
  const isOwn = revoke.endsWith("-self");
  const explain = isOwn ? "sys/capabilities-self" : "sys/capabilities-accessor";
  // The policies of the own token apply in the namespace of its login.
  const namespace = isOwn ? (session.value?.namespace ?? "") : route.value.namespace;
  const can = useCan([renew, revoke, explain], namespace);
  const logsOut = useLoad(
    async () => isOwn || (await readOwnToken()).accessor === token.accessor,
    [token.accessor],
  ).data;
  const end = async (): Promise<void> => {
    // A logout clears the page's warnings, so only a toast can show them then.
    const { warnings } = await api.write(revoke, name, { namespace, isQuiet: logsOut });
    if (logsOut || !warnings?.length) toast(warnings?.join(" ") || "Revoked the token");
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
          title={logsOut ? "Revoke your token?" : `Revoke ${tokenTitle(token)}?`}
          onConfirm={end}
        >
          This immediately revokes the token, its child tokens and all their leases.{" "}
          {token.policies?.includes("root") &&
            "If this is the last root token, you need the unseal or recovery keys to generate another. "}
          {logsOut && "You will be logged out. "}This cannot be undone.
        </ConfirmButton>
      )}
    </>
  );
}
