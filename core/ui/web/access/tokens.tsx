// The section of tokens: the user's own, the list of all, and the lookup. Only accessors get into the URL.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { hasStatus } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { session } from "../lib/session";
import { Button } from "../parts/button";
import { Form, SelectField, TextField } from "../parts/form";
import { Entries } from "../parts/list";
import { type Lookup, LookupCell, sharedLookup } from "../parts/lookup";
import { Await, Badge, Empty, Notice } from "../parts/notice";
import { Card, Page, Tabs } from "../parts/page";
import type { Column } from "../parts/table";
import { Name } from "../parts/text";
import { List, NameLink } from "./list";
import { operand } from "./policy-api";
import { Expiry, TokenDetails } from "./token";
import { readOwnToken, readToken, type Token, tokenTitle } from "./token-api";
import { NewToken, useTokenCreation } from "./token-form";

const ALL = "auth/token/accessors/";
const BY_ACCESSOR = "auth/token/lookup-accessor";
const BY_TOKEN = "auth/token/lookup";
/** A search by name costs a request and an audit entry for each token. */
const SEARCHED_MAX = 1000;
const CONCURRENT_LOOKUPS = 4;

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
  if (view === "lookup") return <LookupPage can={can} />;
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

/** Returns the names of the first tokens by their accessors. */
async function loadTitles(accessors: string[], read: Lookup<Token>, signal: AbortSignal): Promise<Map<string, string>> {
  const [queue, titles] = [accessors.slice(0, SEARCHED_MAX), new Map<string, string>()];
  const add = (accessor: string): Promise<unknown> =>
    read(accessor).then(
      (token) => titles.set(accessor, tokenTitle(token)),
      // The token may have expired since the list was loaded.
      (error: unknown) => hasStatus(error, 400, 403, 404) || Promise.reject(error),
    );
  while (queue.length > 0 && !signal.aborted) await Promise.all(queue.splice(0, CONCURRENT_LOOKUPS).map(add));
  return titles;
}

function AllTokens({ mayLookUp }: { mayLookUp: boolean }): VNode {
  const loaded = useLoad(() => api.list(ALL), []);
  const own = useLoad(readOwnToken, []).data?.accessor;
  const filter = useState("");
  const read = useMemo(() => sharedLookup((accessor) => readToken({ accessor })), []);
  const searched = (mayLookUp && filter[0] && loaded.data?.keys) || [];
  const titles = useLoad((signal) => loadTitles(searched, read, signal), [searched.length, loaded.loadedAt]);
  const text = (accessor: string): string => `${accessor}\n${titles.data?.get(accessor) ?? ""}`;
  const detail = (title: string, show: (token: Token) => VNode, kind?: "optional"): Column<string> | false =>
    mayLookUp && { title, kind, cell: (accessor) => <LookupCell lookup={read} of={accessor} show={show} /> };
  const first = (accessor: string): VNode => (
    <>
      <span class="mono">
        <NameLink name={accessor} href={mayLookUp && link(`tokens/accessor/${accessor}`)} />
      </span>{" "}
      {accessor === own && <Badge tone="info">Yours</Badge>}
    </>
  );
  const columns = [
    detail("Name", (token) => <Name>{tokenTitle(token)}</Name>),
    { title: "Accessor", cell: first },
    detail("Policies", (token) => <Entries entries={token.policies ?? []} />, "optional"),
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
        <>
          <List what="tokens" rows={keys} rowKey={String} pageSize={20} {...{ columns, filter, empty, text }} />
          <Await loaded={titles}>
            {() =>
              searched.length > SEARCHED_MAX && (
                <Notice tone="warning">
                  The filter searches all accessors, but only the names of the first {SEARCHED_MAX} tokens.
                </Notice>
              )
            }
          </Await>
        </>
      )}
    </Await>
  );
}

function LookupPage({ can }: { can: Can }): VNode {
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
  }, [kind, typed]);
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
      {isToken && token === typed.trim() && token && (
        <TokenDetails name={{ token }} onRevoked={() => setToken(undefined)} />
      )}
    </Overview>
  );
}
