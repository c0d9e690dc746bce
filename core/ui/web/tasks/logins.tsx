// How an application logs in with a role of AppRole or Kubernetes.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { download } from "../lib/download";
import { count, duration } from "../lib/format";
import { useAction, useLoad, useResult } from "../lib/load";
import { Button } from "../parts/button";
import { ErrorNotice } from "../parts/notice";
import { Card, Command, Facts } from "../parts/page";
import { Copyable, Masked } from "../parts/text";
import { SecretIds } from "./secret-ids";

export interface RoleProps {
  /** The API path of the mount, such as `auth/approle/`. */
  mount: string;
  name: string;
}

type SecretId = { secret_id: string; secret_id_accessor: string; secret_id_ttl: number; secret_id_num_uses: number };

const SECRET_FILE = "secret-id.txt";
const POD_TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token";

export function AppRoleLogin({ mount, name }: RoleProps): VNode {
  const [idPath, secretPath] = [`${mount}role/${name}/role-id`, `${mount}role/${name}/secret-id`];
  const can = useCan([idPath, secretPath]);
  const mayRead = can(idPath, "read");
  const loaded = useLoad(
    async () => (mayRead ? (await api.read<{ role_id: string }>(idPath)).role_id : ""),
    [idPath, mayRead],
  );
  const [issued, setIssued] = useResult<SecretId>([secretPath]);
  const create = useAction(async () => setIssued((await api.write<SecretId>(secretPath)).data));
  const { secret_id: secret, secret_id_ttl: ttl, secret_id_num_uses: uses } = issued ?? {};
  const id = loaded.data;
  const button = can(secretPath, "update") && (
    <Button kind={secret ? undefined : "primary"} icon="plus" busy={create.isBusy} onClick={create.run}>
      New secret ID
    </Button>
  );
  const accessor = issued?.secret_id_accessor;
  const forget = (revoked: string): void => {
    if (revoked === accessor) setIssued(undefined);
  };
  return (
    <>
      <Card title="Log in" actions={button}>
        <ErrorNotice error={create.error ?? loaded.error} />
        <Facts
          facts={[
            !!id && ["Role ID", <Copyable key="id" value={id} what="role ID" />],
            !!secret && ["Secret ID", <Masked key={secret} value={secret} what="secret ID" />],
            !!secret && [
              "Valid for",
              `${ttl ? duration(ttl) : "Unlimited time"}, ${uses ? count(uses, "login") : "unlimited logins"}`,
            ],
          ]}
        />
        {secret ? (
          <div class="row">
            {/* The command sends the file as it is, so it must not end with a line break. */}
            <Button icon="download" onClick={() => download(SECRET_FILE, secret)}>
              Download {SECRET_FILE}
            </Button>
            <span class="muted">The secret ID is shown only once.</span>
          </div>
        ) : (
          <p class="muted">The application also needs a secret ID, which is its password.</p>
        )}
        <Command text={command("write", `${mount}login`, `role_id=${id || "ROLE_ID"}`, `secret_id=@${SECRET_FILE}`)} />
      </Card>
      <SecretIds role={`${mount}role/${name}`} newest={accessor} onRevoked={forget} />
    </>
  );
}

export function KubernetesLogin({ mount, name }: RoleProps): VNode {
  return (
    <Card title="Log in">
      <p class="muted">A pod logs in with its service account token.</p>
      <Command text={command("write", `${mount}login`, `role=${name}`, `jwt=@${POD_TOKEN}`)} />
    </Card>
  );
}
