// Creates a token, and shows it once.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Answer, api } from "../lib/api";
import { type Can, loadCapabilities, useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { duration } from "../lib/format";
import { useAction, useLoad, useResult } from "../lib/load";
import { link, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { CheckField, Form, SelectField, SuggestField, TextField } from "../parts/form";
import { Entries } from "../parts/list";
import { Notice } from "../parts/notice";
import { Card, Facts, Page } from "../parts/page";
import { Masked } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { loadRules, unlessDenied } from "../secrets/reach";
import { Identifier } from "./facts";
import { MetadataField, type Pairs, PoliciesField, toMetadata } from "./fields";
import { ParentNotice } from "./parent";
import { isPermanentRoot } from "./root-token";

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
  orphan: boolean;
  token_type: string;
  num_uses: number;
}

interface Roles {
  roles: string[];
  /** The patterns of further roles that the token may use but not list, such as `ci-*`. */
  patterns: string[];
}

/** Returns the token roles that the user may use. Without access to their list, the user's policies name them. */
async function loadRoles(): Promise<Roles> {
  const listed = (await api.list("auth/token/roles/").catch(unlessDenied))?.keys;
  const rules = listed ? [] : ((await loadRules(`${CREATE}/`)).rules ?? []);
  const granted = rules
    .filter(({ parts, capabilities }) => parts.length === 1 && capabilities.includes("update"))
    .flatMap(({ parts: [name], isGlob }) => (name === "+" ? "*" : isGlob ? `${name}*` : name || []));
  const names = listed ?? [...new Set(granted)].sort();
  const can = await loadCapabilities(names.map((name) => `${CREATE}/${name}`));
  const usable = names.filter((name) => can(`${CREATE}/${name}`, "update"));
  return { roles: usable.filter((it) => !it.endsWith("*")), patterns: usable.filter((it) => it.endsWith("*")) };
}

/** Returns the ways in which the user's token can create tokens. */
export function useTokenCreation(): Roles & {
  can: ReturnType<typeof useCan>;
  needsRole: boolean;
  isPossible: boolean;
} {
  const { roles = [], patterns = [] } = useLoad(loadRoles, []).data ?? {};
  const can = useCan([CREATE, CREATE_ORPHAN]);
  const isFree = can(CREATE, "update") || can(CREATE_ORPHAN, "update");
  return {
    can,
    roles,
    patterns,
    needsRole: can.isKnown && !isFree,
    isPossible: isFree || roles.length + patterns.length > 0,
  };
}

function RoleField({
  roles,
  patterns,
  required,
  ...field
}: Roles & { required: boolean; value: string; onChange(value: string): void }): VNode | null {
  if (patterns.length > 0) {
    const help = `Your policies allow these token roles: ${[...roles, ...patterns].join(", ")}`;
    return <SuggestField label="Role" help={help} required={required} suggestions={roles} {...field} />;
  }
  const options = required ? roles : [["", "None"] as const, ...roles];
  return roles.length > 0 ? <SelectField label="Role" options={options} {...field} /> : null;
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

function create(settings: Settings, can: Can): Promise<Answer> {
  const given = (text: string): string | undefined => text.trim() || undefined;
  const ownPath = settings.isOrphan && can(CREATE_ORPHAN, "update") ? CREATE_ORPHAN : CREATE;
  const path = settings.role ? `${CREATE}/${settings.role}` : ownPath;
  return api.write(path, {
    display_name: given(settings.name),
    policies: settings.policies,
    ttl: given(settings.ttl),
    type: given(settings.type),
    explicit_max_ttl: given(settings.maxTtl),
    period: given(settings.period),
    num_uses: given(settings.uses),
    no_parent: (settings.isOrphan && path === CREATE) || undefined,
    renewable: settings.isRenewable,
    no_default_policy: !settings.hasDefault,
    meta: toMetadata(settings.metadata),
  });
}

export function NewToken(): VNode {
  const [chosen, setChosen] = useState(EMPTY);
  const [answer, setAnswer] = useResult<Answer>([]);
  const { can, roles, patterns, needsRole } = useTokenCreation();
  const role = chosen.role || (needsRole && patterns.length === 0 && roles[0]) || "";
  const offersOrphan = !role && (can(CREATE_ORPHAN, "update") || can(CREATE, "update", "sudo"));
  const isOrphan = offersOrphan && (chosen.isOrphan || !can(CREATE, "update"));
  const settings = { ...chosen, role, isOrphan };
  const [unconfirmed, setUnconfirmed] = useResult<Settings>([]);
  const issue = async (confirmed: Settings): Promise<void> => setAnswer(await create(confirmed, can));
  const action = useAction(async () => {
    const mayBeRoot = !can.isKnown || can(CREATE, "sudo");
    if (mayBeRoot && (await isPermanentRoot(settings))) setUnconfirmed(settings);
    else await issue(settings);
  });
  useUnsaved(!answer && chosen !== EMPTY);
  const bind: Bind = (key) => ({ value: settings[key], onChange: (value) => setChosen({ ...chosen, [key]: value }) });
  return (
    <Page title="New token" trail={[{ label: "Tokens", href: link("tokens") }]} command={toCommand(settings)}>
      <div class="access-form stack">
        {answer ? (
          <Result answer={answer} />
        ) : (
          <Card>
            <Form action={action} submit="Create token" actions={<Button href={link("tokens")}>Cancel</Button>}>
              <TextField
                label="Name"
                help="The display name, shown in token lists and the audit log."
                {...bind("name")}
              />
              <RoleField roles={roles} patterns={patterns} required={needsRole} {...bind("role")} />
              <PoliciesField
                help="Leave empty to inherit all of your token's policies, or the role's allowed policies."
                {...bind("policies")}
              />
              <TextField
                label="Lifetime"
                help="The token's TTL, such as 30m or 24h. Leave empty for the default."
                {...bind("ttl")}
              />
              {offersOrphan && (
                <CheckField
                  label="Orphan token"
                  help="An orphan outlives your own token. Use one for an application."
                  {...bind("isOrphan")}
                />
              )}
              {!isOrphan && (
                <ParentNotice subject={role ? "Unless the role creates orphans, the new token" : "The new token"} />
              )}
              <MoreSettings bind={bind} />
            </Form>
          </Card>
        )}
      </div>
      {unconfirmed && (
        <ConfirmDialog
          title="Create a root token that never expires?"
          verb="Create root token"
          onConfirm={() => issue(unconfirmed)}
          onClose={() => setUnconfirmed(undefined)}
        >
          This token can do everything until it is revoked. To limit it, cancel and choose policies or a lifetime.
        </ConfirmDialog>
      )}
    </Page>
  );
}

type Bind = <Key extends keyof Settings>(key: Key) => { value: Settings[Key]; onChange(value: Settings[Key]): void };

function MoreSettings({ bind }: { bind: Bind }): VNode {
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
        <TextField label="Explicit max TTL" help="A hard limit that renewals cannot extend." {...bind("maxTtl")} />
        <TextField
          label="Period"
          help="A periodic token stays valid as long as it is renewed within each period."
          {...bind("period")}
        />
        <TextField label="Number of uses" type="number" help="Leave empty for unlimited uses." {...bind("uses")} />
        <CheckField label="Renewable" {...bind("isRenewable")} />
        <CheckField label="Attach the default policy" {...bind("hasDefault")} />
        <MetadataField {...bind("metadata")} />
      </div>
    </details>
  );
}

function Result({ answer }: { answer: Answer }): VNode {
  const token = answer.auth as unknown as Created;
  const status = useRef<HTMLDivElement>(null);
  // The result replaces the form, which had the focus.
  useEffect(() => status.current?.focus(), []);
  return (
    <>
      <div ref={status} class="outcome" role="status" tabIndex={-1}>
        <Notice tone="good" title="Copy the token now">
          It cannot be shown again after you leave this page.
        </Notice>
      </div>
      {!token.orphan && <ParentNotice subject="This token" />}
      <Warnings warnings={answer.warnings} />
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
            ["Policies", <Entries key="policies" entries={token.policies} />],
            ["Lifetime", token.lease_duration ? duration(token.lease_duration) : "Unlimited"],
            ["Type", `${token.token_type}, ${token.orphan ? "orphan" : "child of your token"}`],
            token.num_uses > 0 && ["Number of uses", String(token.num_uses)],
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
