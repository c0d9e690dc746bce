// Creates a token, and shows it once.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Answer, api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { duration } from "../lib/format";
import { useAction, useLoad } from "../lib/load";
import { link, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { Notice } from "../parts/notice";
import { Card, Facts, Page } from "../parts/page";
import { Masked, Name } from "../parts/text";
import { Identifier } from "./facts";
import { MetadataField, type Pairs, PoliciesField, toMetadata } from "./fields";

const CREATE = "auth/token/create";
const CREATE_ORPHAN = "auth/token/create-orphan";

const EMPTY = {
  name: "",
  policies: [] as string[],
  ttl: "",
  role: "",
  type: "",
  maxTtl: "",
  period: "",
  uses: "",
  isRenewable: true,
  isOrphan: false,
  hasDefault: true,
  metadata: [] as Pairs,
};
type Settings = typeof EMPTY;

interface Created {
  client_token: string;
  accessor: string;
  policies: string[];
  lease_duration: number;
}

/** Returns the ways in which the user's token can create tokens. */
export function useTokenCreation(): { can: Can; roles: string[]; isPossible: boolean } {
  const all = useLoad(() => api.list("auth/token/roles/"), []).data?.keys ?? [];
  const can = useCan([CREATE, CREATE_ORPHAN, ...all.map((role) => `${CREATE}/${role}`)]);
  const roles = all.filter((role) => can(`${CREATE}/${role}`, "update"));
  return { can, roles, isPossible: can(CREATE, "update") || can(CREATE_ORPHAN, "update") || roles.length > 0 };
}

function toCommand(settings: Settings): string {
  const { name, policies, ttl, role, type, maxTtl, period, uses, metadata } = settings;
  const valued = { "display-name": name, ttl, role, type, "explicit-max-ttl": maxTtl, period, "use-limit": uses };
  return command(
    "token create",
    ...policies.map((policy) => `-policy=${policy}`),
    ...Object.entries(valued).map(([flag, value]) => value && `-${flag}=${value}`),
    ...metadata.map(([key, value]) => key && `-metadata=${key}=${value}`),
    !settings.isRenewable && "-renewable=false",
    settings.isOrphan && "-orphan",
    !settings.hasDefault && "-no-default-policy",
  );
}

function create(settings: Settings): Promise<Answer> {
  const given = (text: string): string | undefined => text.trim() || undefined;
  const path = settings.role ? `${CREATE}/${settings.role}` : settings.isOrphan ? CREATE_ORPHAN : CREATE;
  return api.write(path, {
    display_name: given(settings.name),
    policies: settings.policies,
    ttl: given(settings.ttl),
    type: given(settings.type),
    explicit_max_ttl: given(settings.maxTtl),
    period: given(settings.period),
    num_uses: given(settings.uses),
    renewable: settings.isRenewable,
    no_default_policy: !settings.hasDefault,
    meta: toMetadata(settings.metadata),
  });
}

export function NewToken(): VNode {
  const [chosen, setChosen] = useState(EMPTY);
  const [answer, setAnswer] = useState<Answer>();
  const { can, roles } = useTokenCreation();
  const needsRole = !can(CREATE, "update") && !can(CREATE_ORPHAN, "update");
  const role = chosen.role || (needsRole && roles[0]) || "";
  const isOrphan = !role && can(CREATE_ORPHAN, "update") && (chosen.isOrphan || !can(CREATE, "update"));
  const settings = { ...chosen, role, isOrphan };
  const action = useAction(async () => setAnswer(await create(settings)));
  useUnsaved(!answer && chosen !== EMPTY);
  const bind: Bind = (key) => ({ value: settings[key], onChange: (value) => setChosen({ ...chosen, [key]: value }) });
  const roleOptions = needsRole ? roles : [["", "None"] as const, ...roles];
  return (
    <Page title="New token" trail={[{ label: "Tokens", href: link("tokens") }]} command={toCommand(settings)}>
      <div class="access-form stack">
        {answer ? (
          <Result answer={answer} />
        ) : (
          <Card>
            <Form action={action} submit="Create token" actions={<Button href={link("tokens")}>Cancel</Button>}>
              <TextField label="Name" help="It appears in lists and in the audit log." {...bind("name")} />
              {roles.length > 0 && <SelectField label="Role" options={roleOptions} {...bind("role")} />}
              <PoliciesField
                help="Without any, the token gets all policies of your token, or those of the role."
                {...bind("policies")}
              />
              <TextField
                label="Lifetime"
                help="Such as 30m or 24h. If it is empty, the server's default applies."
                {...bind("ttl")}
              />
              <MoreSettings bind={bind} offersOrphan={!role && can(CREATE_ORPHAN, "update")} />
            </Form>
          </Card>
        )}
      </div>
    </Page>
  );
}

type Bind = <Key extends keyof Settings>(key: Key) => { value: Settings[Key]; onChange(value: Settings[Key]): void };

function MoreSettings({ bind, offersOrphan }: { bind: Bind; offersOrphan: boolean }): VNode {
  const types = [
    ["", "Default"],
    ["service", "Service"],
    ["batch", "Batch: not stored, cannot be renewed or revoked"],
  ] as const;
  return (
    <details>
      <summary>More settings</summary>
      <div class="stack">
        <SelectField<string> label="Type" options={types} {...bind("type")} />
        <TextField label="Maximum lifetime" help="Renewals cannot exceed it." {...bind("maxTtl")} />
        <TextField label="Period" help="A token that is renewed in each period does not expire." {...bind("period")} />
        <TextField label="Number of uses" type="number" help="If it is empty, there is no limit." {...bind("uses")} />
        <CheckField label="Renewable" {...bind("isRenewable")} />
        <CheckField label="Add the policy default" {...bind("hasDefault")} />
        {offersOrphan && (
          <CheckField label="Without a parent" help="It stays valid when your token ends." {...bind("isOrphan")} />
        )}
        <MetadataField {...bind("metadata")} />
      </div>
    </details>
  );
}

function Result({ answer }: { answer: Answer }): VNode {
  const token = answer.auth as unknown as Created;
  return (
    <>
      <div role="status">
        <Notice tone="good" title="Copy the token now">
          It cannot be shown again after you leave this page.
        </Notice>
      </div>
      {answer.warnings?.map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
      <Card>
        <Facts
          facts={[
            [
              "Token",
              <span key="token" class="access-fit">
                <Masked value={token.client_token} what="token" />
              </span>,
            ],
            !!token.accessor && ["Accessor", <Identifier key="accessor" value={token.accessor} what="accessor" />],
            ["Policies", <Name key="policies">{token.policies.join(", ")}</Name>],
            ["Lifetime", token.lease_duration ? duration(token.lease_duration) : "Unlimited"],
          ]}
        />
      </Card>
      <div class="row">
        <Button kind="primary" href={link("tokens")}>
          Done
        </Button>
      </div>
    </>
  );
}
