// The daily work with an SSH mount: create the CA and a role, let hosts trust it, and sign a key.

import type { ComponentChildren, VNode } from "preact";
import type { Place } from "../forms/place";
import { readRecord } from "../forms/save";
import { type Answer, api } from "../lib/api";
import { command, quote } from "../lib/command";
import { hasStatus } from "../lib/http";
import { useAction, useLoad, useResult } from "../lib/load";
import { Form, TextField } from "../parts/form";
import { Entries, ListField, wordsOf } from "../parts/list";
import { Await, Notice } from "../parts/notice";
import { Card, Command, Facts } from "../parts/page";
import { Copyable, Moment, Value } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { Flow, type Step } from "./flow";
import { type Choice, ChoiceField, checkedName, DownloadButton, useChoice, useValues } from "./parts";
import { RoleTask, type SetupProps } from "./roles";
import { parseSshCertificate } from "./ssh-certificate";

type Signed = Answer<{ signed_key: string }>;

/** Returns the public key of the default issuer, which needs no token. It is empty if the mount has none. */
async function readAuthority(mount: string): Promise<string> {
  try {
    return (await (await api.raw("GET", `${mount}public_key`)).text()).trim();
  } catch (error) {
    if (hasStatus(error, 400, 404)) return "";
    throw error;
  }
}

export function SshView({ place }: { place: Place }): VNode {
  const role = useChoice(place, "roles", { "sign/{role}": ["write"] });
  const intro = "Your hosts trust one CA, which issues short-lived SSH certificates to users.";
  return (
    <>
      <RoleTask {...{ place, role, intro }} verb="New signing role" Setup={NewRole}>
        {(button) => (
          <div class="flow">
            <Sign mount={place.path} role={role} actions={button} />
            <Trust mount={place.path} />
          </div>
        )}
      </RoleTask>
      {/* A host administrator needs the CA key, even without permission to sign. */}
      {role.names && !role.isOffered && !role.isEmpty && <Trust key={role.names} mount={place.path} />}
    </>
  );
}

function Trust({ mount }: { mount: string }): VNode {
  const loaded = useLoad(() => readAuthority(mount), [mount]);
  return (
    <Card title="Trust the CA on your hosts">
      <Await loaded={loaded}>
        {(key) =>
          key ? (
            <>
              <p>
                Save this key on each host as <code>/etc/ssh/ca.pub</code>.
              </p>
              <Copyable value={key} what="CA public key" />
              <div class="row">
                <DownloadButton file="ca.pub" text={key}>
                  Download ca.pub
                </DownloadButton>
              </div>
              <p>
                Add this line to <code>sshd_config</code>, and reload <code>sshd</code>.
              </p>
              <Copyable value="TrustedUserCAKeys /etc/ssh/ca.pub" what="line" />
            </>
          ) : (
            <p class="muted">The mount has no CA yet. A new signing role creates it.</p>
          )
        }
      </Await>
    </Card>
  );
}

function Sign({ mount, role, actions }: { mount: string; role: Choice; actions: ComponentChildren }): VNode {
  const { values, bind } = useValues({ key: "", users: [] as string[] });
  const [signed, setSigned] = useResult<Signed>([role.name, values]);
  const rules = useLoad(
    async () => (role.names?.includes(role.name) ? readRecord(`${mount}roles/${role.name}`, { isQuiet: true }) : null),
    [role.name],
  ).data;
  const usual = typeof rules?.default_user === "string" && !rules.default_user_template ? rules.default_user : "";
  const path = `${mount}sign/${role.name || "ROLE"}`;
  const [type = ""] = values.key.trim().split(" ");
  const file = `id_${/rsa|ecdsa/.exec(type)?.[0] ?? "ed25519"}${type.startsWith("sk-") ? "_sk" : ""}`;
  const user = values.users.join();
  const sign = useAction(async () => {
    setSigned(undefined);
    if (values.key.includes("PRIVATE KEY"))
      throw new Error("This is a private key, and it was not sent. Paste the file that ends in .pub.");
    const answer = await api.write<{ signed_key: string }>(path, {
      public_key: values.key.trim(),
      valid_principals: user || undefined,
    });
    setSigned(answer);
  }, [role.name]);
  return (
    <Card title="Sign a key" actions={actions}>
      <Form action={sign} submit="Sign">
        <div class="field-pair">
          <ChoiceField label="Role" choice={role} />
          <ListField
            label="Principals"
            help="Usernames on the host, separated by commas."
            placeholder={usual || "The role's default user"}
            {...bind("users")}
          />
        </div>
        {rules?.key_type === "otp" && <Notice>This role issues one-time passwords and cannot sign keys.</Notice>}
        <TextField
          label="Public key"
          // Every key file ends with a line break, which is harmless.
          remark=""
          required
          rows={4}
          help="The contents of a file such as ~/.ssh/id_ed25519.pub."
          {...bind("key")}
        />
      </Form>
      {signed ? (
        <Certificate signed={signed} file={file} />
      ) : (
        <Command
          text={command(
            "write",
            "-field=signed_key",
            path,
            `public_key=@${file}.pub`,
            user && `valid_principals=${user}`,
          )}
        />
      )}
    </Card>
  );
}

function Certificate({ signed: { data, warnings }, file }: { signed: Signed; file: string }): VNode {
  const { keyId, principals, validBefore, criticalOptions, extensions } = parseSshCertificate(data.signed_key);
  return (
    <section class="stack" aria-label="Result" aria-live="polite">
      <Warnings warnings={warnings} />
      <Facts
        facts={[
          ["Principals", principals.length > 0 ? <Entries key="users" entries={principals} /> : "Any"],
          ["Valid until", <Moment key="end" at={validBefore} />],
          ["Key ID", <Value key="id">{keyId}</Value>],
          ["Extensions", <Entries key="extensions" entries={extensions} />],
          criticalOptions.length > 0 && ["Critical options", <Value key="options">{criticalOptions.join("\n")}</Value>],
        ]}
      />
      <p>
        Save the certificate next to your key as <code>{file}-cert.pub</code>, then connect.
      </p>
      <div class="row">
        <DownloadButton file={`${file}-cert.pub`} text={data.signed_key}>
          Download certificate
        </DownloadButton>
      </div>
      <Command text={`ssh -i ~/.ssh/${file} -l ${quote(principals[0] ?? "USER")} HOST`} />
    </section>
  );
}

function NewRole({ mount, actions, onDone }: SetupProps): VNode {
  const { values, bind } = useValues({ users: [] as string[], name: "", ttl: "30m" });
  const authority = useLoad(() => readAuthority(mount), [mount]);
  const { users } = values;
  const name = values.name || users[0] || "NAME";
  const [ca, path] = [`${mount}config/ca`, `${mount}roles/${name}`];
  const rules = { key_type: "ca", allow_user_certificates: true, allowed_users: users.join(), default_user: users[0] };
  const steps: (Step<object> | false)[] = [
    authority.data === "" && {
      title: "Generate the CA key (Ed25519)",
      paths: [ca],
      run: () => api.write(ca, { key_type: "ed25519" }),
    },
    {
      title: `Create the role ${name}, whose certificates allow a terminal, but no forwarding`,
      paths: [path],
      creates: { what: "role", list: `${mount}roles`, name },
      run: () =>
        api.write(path, { ...rules, default_extensions: { "permit-pty": "" }, ttl: values.ttl, max_ttl: values.ttl }),
    },
  ];
  const check = (): void => {
    if (!/^([1-9]\d*[smhd])+$/.test(values.ttl)) throw new Error("Enter a TTL such as 30m or 8h.");
    if (users.length === 0 || users.includes("*")) throw new Error("Enter one or more usernames, without a wildcard.");
    checkedName("role name", name);
  };
  return (
    <Await loaded={authority}>
      {() => (
        <Flow {...{ steps, check, actions }} submit="Create role" onDone={() => onDone(name)}>
          <ListField
            label="Allowed users"
            split={wordsOf}
            required
            placeholder="e.g. deploy, ubuntu"
            help="The usernames that certificates can be issued for. The first one is the default."
            {...bind("users")}
          />
          <div class="field-pair">
            <TextField label="Role name" placeholder={users[0]} {...bind("name")} />
            <TextField label="Certificate TTL" {...bind("ttl")} />
          </div>
        </Flow>
      )}
    </Await>
  );
}
