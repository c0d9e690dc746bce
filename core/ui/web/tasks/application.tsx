// Gives an application access: a policy for its folder, and a role with which it logs in.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { policyPath, writePolicy } from "../access/policy-api";
import { PolicyText } from "../access/policy-text";
import { AUTH_METHODS, ENGINES, loadMounts, type Mount, typeText } from "../engines/mounts";
import { api } from "../lib/api";
import { visible } from "../lib/characters";
import { useLoad } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { SelectField, TextField } from "../parts/form";
import { Await, Empty, Notice } from "../parts/notice";
import { Page } from "../parts/page";
import { ApplicationList } from "./application-list";
import { Flow, type Step } from "./flow";
import { AppRoleLogin, KubernetesLogin } from "./logins";
import { checkedName, useValues } from "./parts";

const RIGHTS = [
  ["read", "Read secrets"],
  ["write", "Read, write and delete secrets"],
] as const;
const DEFAULTS = {
  name: "",
  store: "",
  folder: "",
  rights: "read",
  login: "",
  account: "",
  namespace: "",
  audience: "",
};

type Plan = Omit<typeof DEFAULTS, "store" | "login"> & {
  store: Mount;
  /** A mount without an accessor is yet to be enabled. */
  login: Pick<Mount, "name" | "type"> & Partial<Mount>;
};

function policyOf({ store, folder, rights }: Plan): string {
  const rule = (endpoint: string, capabilities: string[]): string =>
    `path ${JSON.stringify(`${store.name}${endpoint}${folder}*`)} {\n  capabilities = ["${capabilities.join('", "')}"]\n}\n`;
  const data = rights === "read" ? ["read"] : ["create", "read", "update", "patch", "delete"];
  if (typeText(store) !== "kv 2") return rule("", [...data, "list"]);
  return `${rule("data/", data)}\n${rule("metadata/", ["read", "list"])}`;
}

function stepsOf(plan: Plan): (Step<object> | false)[] {
  const { name, login, store, folder, account, namespace, audience } = plan;
  const [entry, role] = [`sys/auth/${login.name.slice(0, -1)}`, `auth/${login.name}role/${name}`];
  const isPod = login.type === "kubernetes";
  const bounds = isPod && {
    bound_service_account_names: [account],
    bound_service_account_namespaces: [namespace],
    audience: audience || undefined,
  };
  return [
    !login.accessor && {
      title: `Enable AppRole at auth/${login.name}`,
      paths: [entry],
      run: () => api.write(entry, { type: "approle" }),
    },
    {
      title: `Create the policy ${name} for ${visible(store.name + folder)}`,
      paths: [policyPath(name)],
      creates: { what: "policy", list: policyPath("").slice(0, -1), name },
      run: () => writePolicy(name, policyOf(plan), null),
    },
    {
      title: `Create the role ${name} in auth/${login.name} with this policy (token TTL 1h, max TTL 24h)`,
      paths: [role],
      creates: { what: "role", list: `auth/${login.name}role`, name, isMountNew: !login.accessor },
      run: () => api.write(role, { ...bounds, token_policies: [name], token_ttl: "1h", token_max_ttl: "24h" }),
    },
  ];
}

function check({ name, store, folder, login, account, namespace }: Plan): void {
  checkedName("name", name);
  // A policy would read these as patterns, and so allow more than the folder.
  if (/[*+]|\{\{|\$\{|\p{C}/u.test(store.name + folder))
    throw new Error("The folder cannot contain *, + or a template.");
  if (/(^|\/)\.{0,2}\//.test(folder))
    throw new Error('Enter a folder such as apps/shop. A path segment cannot be empty, "." or "..".');
  if (login.type === "kubernetes")
    for (const it of [account, namespace]) checkedName("service account or its namespace", it);
}

export function ApplicationPage(): VNode {
  return useRoute().path === "new" ? <NewApplication /> : <ApplicationList />;
}

function NewApplication(): VNode {
  const loaded = useLoad(() => Promise.all([loadMounts(ENGINES), loadMounts(AUTH_METHODS)]), []);
  const [outcome, setOutcome] = useState<Plan>();
  const done = (plan: Plan): void => {
    setOutcome(plan);
    loaded.reload();
  };
  return (
    <Page
      title="New application"
      trail={[{ label: "Applications", href: link("applications") }]}
      intro="The application gets a folder of secrets, a policy for it, and a role to log in with."
    >
      {outcome ? (
        <Summary plan={outcome} onNext={() => setOutcome(undefined)} />
      ) : (
        <Await loaded={loaded}>
          {([engines, methods]) => {
            const [first, ...others] = engines.filter(({ type }) => type === "kv");
            if (first) return <AccessForm stores={[first, ...others]} methods={methods} onDone={done} />;
            return (
              <Empty
                icon="key"
                title="No KV secrets engine"
                actions={<Button href={link("engines")}>Open secrets engines</Button>}
              >
                Enable the KV secrets engine first.
              </Empty>
            );
          }}
        </Await>
      )}
    </Page>
  );
}

interface FormProps {
  stores: [Mount, ...Mount[]];
  methods: Mount[];
  onDone(plan: Plan): void;
}

function AccessForm({ stores, methods, onDone }: FormProps): VNode {
  const { values, bind } = useValues(DEFAULTS);
  const name = values.name.trim().toLowerCase() || "NAME";
  const appRole = methods.find(({ type }) => type === "approle") ?? { name: "approle/", type: "approle" };
  const logins: Plan["login"][] = [
    appRole,
    ...methods.filter((it) => it !== appRole && /^(approle|kubernetes)$/.test(it.type)),
  ];
  const plan: Plan = {
    ...values,
    name,
    store: stores.find((it) => it.name === values.store) ?? stores[0],
    folder: `${values.folder.trim().replace(/^\/|\/$/g, "") || (values.folder.trim() ? "" : `apps/${name}`)}/`,
    login: logins.find((it) => it.name === values.login) ?? appRole,
    account: values.account.trim() || name,
    namespace: values.namespace.trim() || name,
  };
  const options = logins.map(
    (it) => [it.name, `${it.type === "approle" ? "AppRole" : "Kubernetes"} (auth/${it.name})`] as const,
  );
  const hint =
    !logins.some(({ type }) => type === "kubernetes") &&
    "For pods, first enable and configure the Kubernetes auth method.";
  return (
    <Flow
      submit="Create application"
      steps={stepsOf(plan)}
      check={() => check(plan)}
      onDone={() => onDone(plan)}
      actions={<Button href={link("applications")}>Cancel</Button>}
    >
      <TextField label="Application" required help="Also used as the policy name and role name." {...bind("name")} />
      <div class="field-pair">
        <SelectField<string>
          label="Secrets engine"
          options={stores.map((it) => it.name)}
          {...bind("store")}
          value={plan.store.name}
        />
        <TextField label="Folder" placeholder={`apps/${name}`} {...bind("folder")} />
      </div>
      <SelectField<string> label="Permissions" options={RIGHTS} {...bind("rights")} />
      <SelectField<string>
        label="Auth method"
        options={options}
        help={hint}
        {...bind("login")}
        value={plan.login.name}
      />
      {plan.login.type === "kubernetes" && (
        <div class="field-pair">
          <TextField label="Service account" placeholder={name} {...bind("account")} />
          <TextField label="Kubernetes namespace" placeholder={name} {...bind("namespace")} />
          <TextField
            label="Audience"
            help="Optional. The pod's service account token must have this audience."
            {...bind("audience")}
          />
        </div>
      )}
      <PolicyText text={policyOf(plan)} line={0} />
    </Flow>
  );
}

function Summary({ plan, onNext }: { plan: Plan; onNext(): void }): VNode {
  const { name, store, folder, login } = plan;
  const Login = login.type === "kubernetes" ? KubernetesLogin : AppRoleLogin;
  return (
    <>
      <Notice tone="good" title={`${name} has access to ${store.name}${folder}`}>
        You can change <a href={link(`policies/acl/${name}`)}>the policy</a> and{" "}
        <a href={link(`auth/${login.name}role/${name}`)}>the role</a> later.
      </Notice>
      <Login mount={`auth/${login.name}`} name={name} />
      <div class="row">
        <Button href={link(`secrets/${store.name}${folder}`)}>Open the folder</Button>
        <Button onClick={onNext}>Add another</Button>
      </div>
    </>
  );
}
