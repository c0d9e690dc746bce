// The section of login MFA: methods, enforcements, and the page on which users create their own key.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Names, useNames } from "../access/names";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { visible } from "../lib/characters";
import { command } from "../lib/command";
import { count } from "../lib/format";
import { useAction, useLoad, useResult } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Form } from "../parts/form";
import { Await, Empty, Notice } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import { authMethods, ENFORCEMENTS, type Enforcement, listAll, METHODS, type Method, titleOf } from "./api";
import { createKey, NewEnforcement, NewMethod, UserKey } from "./dialogs";
import { KeyCard, type NewKey } from "./key";

const NAMES_SHOWN_MAX = 5;

export function MfaPage(): VNode {
  const [view, id] = useRoute().path.split("/");
  return view === "enrol" && id ? <OwnKey key={id} method={id} /> : <Overview />;
}

function OwnKey({ method }: { method: string }): VNode {
  const [key, setKey] = useResult<NewKey>([]);
  const action = useAction(async () => setKey(await createKey(method)));
  return (
    <Page title="Set up MFA" command={command("write", `${METHODS}/generate`, `method_id=${method}`)}>
      <Card>
        {key ? (
          <KeyCard value={key} />
        ) : (
          <Form action={action} submit="Create my key">
            <p>Have your authenticator app ready. The key is shown only once.</p>
          </Form>
        )}
      </Card>
    </Page>
  );
}

interface Rules {
  methods: Method[];
  enforcements: Enforcement[];
  paths: Map<string, string>;
  reload(): void;
}

function Overview(): VNode {
  const loaded = useLoad(
    () => Promise.all([listAll<Method>(METHODS), listAll<Enforcement>(ENFORCEMENTS), authMethods()]),
    [],
  );
  const intro = "Multi-factor authentication: require a one-time code (TOTP) at login.";
  return (
    <Page title="MFA" intro={intro} command={command("list", ENFORCEMENTS)}>
      <Await loaded={loaded}>
        {([methods, enforcements, paths]) => {
          const rules = { methods: methods ?? [], enforcements: enforcements ?? [], paths, reload: loaded.reload };
          return (
            <>
              {methods ? <Methods {...rules} /> : <Notice>Your token cannot list MFA methods.</Notice>}
              {enforcements ? <Enforcements {...rules} /> : <Notice>Your token cannot list login enforcements.</Notice>}
            </>
          );
        }}
      </Await>
    </Page>
  );
}

function Delete(props: { path: string; name: string; what: string; reload(): void; children: string }): VNode | null {
  const { path, name, what, reload, children } = props;
  if (!useCan([path])(path, "delete")) return null;
  return (
    <ConfirmButton
      verb="Delete"
      name={name}
      kind="quiet"
      label={`Delete the ${what} ${visible(name)}`}
      title={`Delete the ${what} ${name}?`}
      onConfirm={() => api.remove(path).then(reload)}
    >
      {children}
    </ConfirmButton>
  );
}

function Methods({ methods, reload }: Rules): VNode {
  const [generate, destroy] = [`${METHODS}/admin-generate`, `${METHODS}/admin-destroy`];
  const can = useCan([METHODS, generate, destroy]);
  const [dialog, setDialog] = useState<VNode>();
  const close = (): void => {
    setDialog(undefined);
    reload();
  };
  const actions = (method: Method): VNode => (
    <div class="row">
      {can(generate, "update") && (
        <Button onClick={() => setDialog(<UserKey method={method} deletes={false} onClose={close} />)}>
          Create a key
        </Button>
      )}
      {can(destroy, "update") && (
        <Button onClick={() => setDialog(<UserKey method={method} deletes onClose={close} />)}>Delete a key</Button>
      )}
      <Delete path={`${METHODS}/${method.id}`} name={titleOf(method)} what="method" reload={reload}>
        Every user's key for this method will stop working.
      </Delete>
    </div>
  );
  const enrolment = ({ id, enable_self_enrollment }: Method): VNode | string =>
    enable_self_enrollment ? (
      "Self-enrollment at login"
    ) : (
      <a href={link(`mfa/enrol/${id}`)}>By an administrator, or with this link</a>
    );
  const columns: Column<Method>[] = [
    { title: "Name", cell: (method) => <Name>{titleOf(method)}</Name> },
    { title: "Enrollment", kind: "optional", cell: enrolment },
    { title: "Actions", kind: "actions", cell: actions },
  ];
  const create = (): void => setDialog(<NewMethod taken={methods.map(({ name }) => name)} onClose={close} />);
  return (
    <Card
      title="Methods"
      flush
      actions={
        can(METHODS, "update") && (
          <Button icon="plus" onClick={create}>
            New method
          </Button>
        )
      }
    >
      {methods.length > 0 ? (
        <Table label="Methods" columns={columns} rows={methods} rowKey={({ id }) => id} />
      ) : (
        <Empty icon="lock" title="No methods yet">
          Create a TOTP method, then a login enforcement that requires it.
        </Empty>
      )}
      {dialog}
    </Card>
  );
}

/** Returns the known names, and the number of the other IDs. */
function namesOf(ids: string[], names: Names, noun: string): string[] {
  const known = ids.flatMap((id) => names.get(id) ?? []).slice(0, NAMES_SHOWN_MAX);
  const others = ids.length - known.length;
  return [
    ...known.map((name) => `${noun} ${name}`),
    ...(others ? [count(others, known.length ? `more ${noun}` : noun)] : []),
  ];
}

function targetsOf(rule: Enforcement, paths: Map<string, string>, groups: Names, entities: Names): string {
  return [
    ...rule.auth_method_accessors.map((accessor) => paths.get(accessor) ?? accessor),
    ...rule.auth_method_types.map((type) => `all ${type} auth methods`),
    ...namesOf(rule.identity_group_ids, groups, "group"),
    ...namesOf(rule.identity_entity_ids, entities, "user"),
  ].join(", ");
}

function Enforcements({ methods, enforcements, paths, reload }: Rules): VNode {
  const [isCreating, setCreating] = useState(false);
  const close = (): void => {
    setCreating(false);
    reload();
  };
  const groups = useNames(
    "group",
    enforcements.flatMap((rule) => rule.identity_group_ids),
  );
  const entities = useNames(
    "entity",
    enforcements.flatMap((rule) => rule.identity_entity_ids),
  );
  const titles = new Map(methods.map((method) => [method.id, titleOf(method)]));
  const remove = ({ name }: Enforcement): VNode => (
    <Delete path={`${ENFORCEMENTS}/${name}`} name={name} what="enforcement" reload={reload}>
      These logins will no longer require MFA, unless another enforcement applies.
    </Delete>
  );
  const columns: Column<Enforcement>[] = [
    { title: "Name", cell: ({ name }) => <Name>{name}</Name> },
    { title: "Applies to", cell: (rule) => <Name>{targetsOf(rule, paths, groups, entities)}</Name> },
    {
      title: "Methods",
      kind: "optional",
      cell: (rule) => <Name>{rule.mfa_method_ids.map((id) => titles.get(id) ?? id).join(" or ")}</Name>,
    },
    { title: "Actions", kind: "actions", cell: remove },
  ];
  const create = (
    <Button icon="plus" disabled={methods.length === 0} onClick={() => setCreating(true)}>
      New enforcement
    </Button>
  );
  return (
    <Card title="Enforcements" flush actions={create}>
      {enforcements.length > 0 ? (
        <Table label="Enforcements" columns={columns} rows={enforcements} rowKey={({ name }) => name} />
      ) : (
        <Empty icon="login" title="No enforcements in this namespace" />
      )}
      {isCreating && (
        <NewEnforcement taken={enforcements.map(({ name }) => name)} methods={methods} paths={paths} onClose={close} />
      )}
    </Card>
  );
}
