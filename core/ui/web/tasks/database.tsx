// The daily work with a database mount: connect a database, and get credentials.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { ParentNotice } from "../access/parent";
import type { Place } from "../forms/place";
import { Shown } from "../forms/values";
import { titleOf } from "../forms/words";
import { type Answer, api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { duration } from "../lib/format";
import { useAction, useResult } from "../lib/load";
import { ConfirmButton } from "../parts/dialog";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { toast } from "../parts/notice";
import { Card, Command, Facts } from "../parts/page";
import { Copyable, Masked, Moment } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { Flow, type Step } from "./flow";
import { type Choice, ChoiceField, checkedName, useChoice, useValues } from "./parts";
import { RoleTask, type SetupProps } from "./roles";

const SYSTEMS = [
  ["postgresql", "PostgreSQL"],
  ["mysql", "MySQL or MariaDB"],
] as const;
const RIGHTS = [
  ["read", "Read all tables"],
  ["write", "Read and write all tables"],
] as const;
const KINDS = [
  ["creds", "Dynamic (a new, temporary user)"],
  ["static-creds", "Static (an existing user)"],
] as const;
const DEFAULTS = {
  system: "postgresql",
  host: "",
  database: "",
  username: "",
  password: "",
  hasTls: true,
  ca: "",
  rights: "read",
  name: "",
};

const REVOKE = "sys/leases/revoke";

type Credentials = Answer<{ username: string; password?: string; ttl?: number }> & { at: number };

export function DatabaseView({ place }: { place: Place }): VNode {
  const dynamic = useChoice(place, "roles", { "creds/{name}": ["read"] });
  const fixed = useChoice(place, "static-roles", { "static-creds/{name}": ["read"] });
  const [wanted, setKind] = useState("creds");
  const kind = !fixed.isOffered ? "creds" : dynamic.names && !dynamic.isOffered ? "static-creds" : wanted;
  // The page must not report that no role is available while the static roles are loading.
  const isWaiting = !dynamic.isOffered && !fixed.names && !fixed.error;
  const role = kind === "creds" && !isWaiting ? dynamic : fixed;
  // A new role is dynamic, also if the page shows the static roles.
  const choose = (name: string): void => {
    setKind("creds");
    dynamic.choose(name);
  };
  const reload = (): void => {
    dynamic.reload();
    fixed.reload();
  };
  const hasBoth = dynamic.isOffered && fixed.isOffered;
  const intro = "The server creates a database user for each request and drops it when the lease expires.";
  return (
    <RoleTask {...{ place, intro }} role={{ ...role, choose, reload }} verb="Connect a database" Setup={Connect}>
      {(button) => (
        <Request path={`${place.path}${kind}/${role.name || "ROLE"}`} role={role} actions={button}>
          {hasBoth && <SelectField<string> label="Credential type" options={KINDS} value={kind} onChange={setKind} />}
        </Request>
      )}
    </RoleTask>
  );
}

/** Returns the credentials of a role that uses a key or a certificate instead of a password. */
function otherFacts(data: object): [string, VNode][] {
  return Object.entries(data)
    .filter(([name]) => /(private_key|certificate)$/.test(name))
    .map(([name, value]) => [titleOf(name), <Shown key={name} name={name} value={value} isResult />]);
}

function Request(props: {
  path: string;
  role: Choice;
  actions: ComponentChildren;
  children: ComponentChildren;
}): VNode {
  const { path, role, actions, children } = props;
  const [given, setGiven] = useResult<Credentials>([path]);
  const get = useAction(async () => {
    setGiven(undefined);
    setGiven({ ...(await api.call<Credentials>("GET", path)), at: Date.now() / 1000 });
  }, [path]);
  const ttl = given?.lease_duration || given?.data.ttl || 0;
  const revoke = async (): Promise<void> => {
    await api.write(REVOKE, { lease_id: given?.lease_id, sync: true });
    toast(`Revoked the credentials for ${given?.data.username}`);
    setGiven(undefined);
  };
  const can = useCan([REVOKE]);
  const revokeButton = given?.lease_id && can(REVOKE, "update") && (
    <ConfirmButton verb="Revoke" title="Revoke these credentials?" onConfirm={revoke}>
      The database drops the user {given.data.username}. This cannot be undone.
    </ConfirmButton>
  );
  return (
    <>
      <Card title="Get credentials" actions={actions}>
        <div class="inline-form">
          <Form action={get} submit="Get credentials">
            {children}
            <ChoiceField label="Role" choice={role} />
          </Form>
        </div>
      </Card>
      <Warnings warnings={given?.warnings} />
      {given?.lease_id && <ParentNotice subject="These credentials" />}
      {given && (
        <Card title="Credentials" actions={revokeButton}>
          <Facts
            facts={[
              ["Username", <Copyable key="user" value={given.data.username} what="username" />],
              !!given.data.password && [
                "Password",
                <Masked key={given.at} value={given.data.password} what="password" />,
              ],
              ...otherFacts(given.data),
              !!given.lease_id && ["TTL", duration(ttl)],
              ttl > 0 && [given.lease_id ? "Valid until" : "Next rotation", <Moment key="end" at={given.at + ttl} />],
              !!given.lease_id && ["Lease ID", <Copyable key="lease" value={given.lease_id} what="lease ID" />],
            ]}
          />
        </Card>
      )}
      <Command text={command("read", path)} />
    </>
  );
}

function statementsOf({ system, database, rights }: typeof DEFAULTS): string[] {
  const granted = rights === "read" ? "SELECT" : "SELECT, INSERT, UPDATE, DELETE";
  if (system === "mysql") {
    // In a grant, an underscore stands for any character.
    const tables = `\`${database.replaceAll("_", "\\_")}\`.*`;
    return [
      "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';",
      `GRANT ${granted} ON ${tables} TO '{{name}}'@'%';`,
    ];
  }
  return [
    `CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}';`,
    `GRANT ${granted} ON ALL TABLES IN SCHEMA public TO "{{name}}";`,
    ...(rights === "read" ? [] : ['GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO "{{name}}";']),
  ];
}

function connectionOf({ system, host, database, username, password, hasTls, ca }: typeof DEFAULTS) {
  const login = "{{username}}:{{password}}";
  const connection_url =
    system === "mysql"
      ? `${login}@tcp(${host})/?tls=${hasTls}`
      : `postgresql://${login}@${host}/${database}?sslmode=${hasTls ? "verify-full" : "disable"}`;
  return {
    plugin_name: `${system}-database-plugin`,
    connection_url,
    username,
    password,
    tls_ca: (hasTls && ca) || undefined,
  };
}

function Connect({ mount, actions, onDone }: SetupProps): VNode {
  const { values, bind } = useValues(DEFAULTS);
  const name = values.name || values.database;
  const role = `${name || "NAME"}-${values.rights}`;
  const [config, rolePath] = [`${mount}config/${name}`, `${mount}roles/${role}`];
  const steps: Step<object>[] = [
    {
      title: `Verify and save the connection ${name}`,
      paths: [config],
      creates: { what: "connection", list: `${mount}config`, name },
      run: () => api.write(config, { ...connectionOf(values), allowed_roles: [role] }),
    },
    {
      title: `Create the role ${role} (TTL 1h, max TTL 24h)`,
      paths: [rolePath],
      creates: { what: "role", list: `${mount}roles`, name: role },
      run: () =>
        api.write(rolePath, {
          db_name: name,
          creation_statements: statementsOf(values),
          default_ttl: "1h",
          max_ttl: "24h",
        }),
    },
  ];
  const check = (): void => {
    if (!/^([\w.-]+|\[[\da-f:]+\])(:\d+)?$/i.test(values.host))
      throw new Error("Enter a hostname or IP address, with an optional port.");
    checkedName("database name", values.database);
    checkedName("connection name", name);
  };
  return (
    <Flow {...{ steps, check, actions }} submit="Connect" onDone={() => onDone(role)}>
      <div class="field-pair">
        <SelectField<string> label="Database type" options={SYSTEMS} {...bind("system")} />
        <TextField
          label="Host"
          required
          placeholder={`db.example.com:${values.system === "mysql" ? 3306 : 5432}`}
          {...bind("host")}
        />
      </div>
      <div class="field-pair">
        <TextField label="Database" required {...bind("database")} />
        <TextField label="Connection name" placeholder={values.database} {...bind("name")} />
      </div>
      <div class="field-pair">
        <TextField
          label="Username"
          required
          help="This user must be able to create users and grant them privileges (WITH GRANT OPTION)."
          {...bind("username")}
        />
        <TextField label="Password" type="password" autocomplete="new-password" required {...bind("password")} />
      </div>
      <SelectField<string>
        label="Privileges for new users"
        options={RIGHTS}
        help={values.system !== "mysql" && "Applies to the public schema."}
        {...bind("rights")}
      />
      <CheckField label="Use TLS and verify the certificate" {...bind("hasTls")} />
      {values.hasTls && (
        <TextField
          label="CA certificate"
          rows={3}
          help="PEM-encoded. Defaults to the server's trust store."
          {...bind("ca")}
        />
      )}
    </Flow>
  );
}
