// The section of tokens: the user's own, the list of all, and the lookup. Only accessors get into the URL.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { messageOf } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { session } from "../lib/session";
import { Button } from "../parts/button";
import { Form, SelectField, TextField } from "../parts/form";
import { Await, Badge, Empty } from "../parts/notice";
import { Card, Page, Tabs } from "../parts/page";
import type { Column } from "../parts/table";
import { Name } from "../parts/text";
import { List, NameLink } from "./list";
import { operand } from "./policy-api";
import { Expiry, TokenDetails } from "./token";
import { readOwnToken, readToken, type Token } from "./token-api";
import { NewToken, useTokenCreation } from "./token-form";

const ALL = "auth/token/accessors/";
const BY_ACCESSOR = "auth/token/lookup-accessor";
const BY_TOKEN = "auth/token/lookup";

export function TokensPage(): VNode {
  const [view, accessor] = useRoute().path.split("/");
  const can = useCan([ALL, BY_ACCESSOR, BY_TOKEN]);
  const mayList = can(ALL, "list", "sudo");
  if (view === "new") return <NewToken />;
  if (view === "accessor" && accessor) {
    const back = link(mayList ? "tokens/all" : "tokens");
    return (
      <Page
        title="Token"
        trail={[{ label: "Tokens", href: back }]}
        command={command("token lookup", "-accessor", ...operand(accessor))}
      >
        <TokenDetails key={accessor} name={{ accessor }} onRevoked={() => go(back)} />
      </Page>
    );
  }
  if (view === "all") {
    return (
      <Overview can={can} tab="All tokens" command={command("list", ALL)}>
        <AllTokens mayLookUp={can(BY_ACCESSOR, "update")} />
      </Overview>
    );
  }
  if (view === "lookup") return <Lookup can={can} />;
  return (
    <Overview can={can} tab="My token" command={command("token lookup")}>
      <TokenDetails name={{}} onRevoked={() => session.set(undefined)} />
    </Overview>
  );
}

function Overview(props: { can: Can; tab: string; command: string; children: ComponentChildren }): VNode {
  const { can, tab } = props;
  const create = useTokenCreation().isPossible && (
    <Button kind={tab === "Look up" ? undefined : "primary"} icon="plus" href={link("tokens/new")}>
      New token
    </Button>
  );
  const others = [
    can(ALL, "list", "sudo") && { label: "All tokens", href: link("tokens/all") },
    (can(BY_ACCESSOR, "update") || can(BY_TOKEN, "update")) && { label: "Look up", href: link("tokens/lookup") },
  ];
  return (
    <Page title="Tokens" actions={create} command={props.command}>
      <Tabs current={tab} tabs={[{ label: "My token", href: link("tokens") }, ...others]} />
      {props.children}
    </Page>
  );
}

type Read = (accessor: string) => Promise<Token>;

/** Returns a lookup whose answers the cells of a row share. */
function sharedLookup(): Read {
  const answers = new Map<string, Promise<Token>>();
  return (accessor) => {
    const answer = answers.get(accessor) ?? readToken({ accessor });
    answers.set(accessor, answer);
    answer.catch(() => answers.delete(accessor));
    return answer;
  };
}

function Detail({ read, accessor, show }: { read: Read; accessor: string; show(token: Token): VNode }): VNode {
  const { data, error } = useLoad(() => read(accessor), [accessor]);
  if (data) return show(data);
  return <span class="muted">{error === undefined ? "…" : messageOf(error)}</span>;
}

function AllTokens({ mayLookUp }: { mayLookUp: boolean }): VNode {
  const loaded = useLoad(() => api.list(ALL), []);
  const own = useLoad(readOwnToken, []).data?.accessor;
  const filter = useState("");
  const read = useMemo(sharedLookup, []);
  const detail = (title: string, show: (token: Token) => VNode, kind?: "optional"): Column<string> | false =>
    mayLookUp && { title, kind, cell: (accessor) => <Detail read={read} accessor={accessor} show={show} /> };
  const first = (accessor: string): VNode => (
    <>
      <span class="mono">
        <NameLink name={accessor} href={mayLookUp && link(`tokens/accessor/${accessor}`)} />
      </span>{" "}
      {accessor === own && <Badge tone="info">Yours</Badge>}
    </>
  );
  const columns = [
    { title: "Accessor", cell: first },
    detail("Name", (token) => <Name>{token.display_name}</Name>),
    detail("Policies", (token) => <Name>{(token.policies ?? []).join(", ")}</Name>, "optional"),
    detail("Expires", (token) => <Expiry token={token} />, "optional"),
  ];
  const empty = (
    <Empty icon="token" title="No tokens in this namespace">
      A login or "New token" creates one. Batch tokens are not listed.
    </Empty>
  );
  return (
    <Await loaded={loaded}>
      {({ keys }) => (
        <List what="accessors" rows={keys} rowKey={String} pageSize={20} {...{ columns, filter, empty }} />
      )}
    </Await>
  );
}

function Lookup({ can }: { can: Can }): VNode {
  const kinds = [can(BY_ACCESSOR, "update") && "Accessor", can(BY_TOKEN, "update") && "Token"].filter(
    (kind) => kind !== false,
  );
  const [chosen, setChosen] = useState<string>();
  const [typed, setTyped] = useState("");
  const [token, setToken] = useState<string>();
  const kind = chosen ?? kinds[0] ?? "Accessor";
  const isToken = kind === "Token";
  const action = useAction(async () => {
    const text = typed.trim();
    setToken(undefined);
    // The lookup comes first, so that a token in the field of the accessor does not get into the URL.
    const found = await readToken(isToken ? { token: text } : { accessor: text });
    if (isToken) setToken(text);
    else go(link(`tokens/accessor/${found.accessor}`));
  });
  return (
    <Overview can={can} tab="Look up" command={command("token lookup", !isToken && "-accessor", kind.toUpperCase())}>
      <Card>
        <Form action={action} submit="Look up">
          <div class="columns">
            {kinds.length > 1 && <SelectField label="Find by" options={kinds} value={kind} onChange={setChosen} />}
            <TextField label={kind} type={isToken ? "password" : "text"} required value={typed} onChange={setTyped} />
          </div>
        </Form>
      </Card>
      {token && <TokenDetails name={{ token }} onRevoked={() => setToken(undefined)} />}
    </Overview>
  );
}
