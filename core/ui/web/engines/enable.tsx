// The page that enables a secrets engine or an auth method.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { pageLink } from "../forms/place";
import { api } from "../lib/api";
import { command } from "../lib/command";
import { useAction, useLoad } from "../lib/load";
import { go, link } from "../lib/router";
import { Button } from "../parts/button";
import { CheckField, Form, TextField } from "../parts/form";
import { Await, toast } from "../parts/notice";
import { Card, Page } from "../parts/page";
import type { MountClass } from "./mounts";

/** What the known types are for. Other types of the server appear with their name only. */
const PURPOSES = new Map([
  ["kv", "Static secrets, such as passwords and API keys"],
  ["database", "Dynamic database credentials"],
  ["pki", "X.509 certificates"],
  ["ssh", "SSH certificates and one-time passwords"],
  ["totp", "Time-based one-time passwords"],
  ["transit", "Encryption and signatures as a service"],
  ["approle", "Applications, with a role ID and secret ID"],
  ["aws", "IAM users and roles"],
  ["azure", "Managed identities and service principals"],
  ["cert", "Clients with a TLS certificate"],
  ["github", "GitHub users, with a personal access token"],
  ["jwt", "Applications and CI jobs, with a JWT"],
  ["kubernetes", "Pods, with their service account"],
  ["ldap", "Users in LDAP or Active Directory"],
  ["oidc", "Users, with single sign-on (SSO)"],
  ["userpass", "Users, with a username and password"],
]);

/** The auth methods with which people log in to this UI. */
const FOR_PEOPLE = ["ldap", "oidc", "userpass"];

export function EnablePage({ kind }: { kind: MountClass }): VNode {
  const types = useLoad(() => api.read<Record<string, string[]>>("sys/internal/ui/mount-types"), []);
  const [form, setForm] = useState({
    type: "",
    path: "",
    description: "",
    maxTtl: "",
    hasVersions: true,
    isShown: true,
  });
  const set = (change: Partial<typeof form>): void => setForm((last) => ({ ...last, ...change }));
  const { type, description, maxTtl } = form;
  const path = form.path.replace(/^\/+|\/+$/g, "") || type;
  const version = type === "kv" ? (form.hasVersions ? "2" : "1") : undefined;
  const visibility = FOR_PEOPLE.includes(type) && form.isShown ? "unauth" : undefined;
  const enable = useAction(async () => {
    const config = { max_lease_ttl: maxTtl || undefined, listing_visibility: visibility };
    await api.write(`${kind.table}/${path}`, { type, description, config, options: version && { version } });
    toast(`Enabled ${path}/`);
    go(version ? link(`secrets/${path}/`) : pageLink(`${kind.prefix}${path}/`));
  });
  const line = command(
    `${kind.program} enable`,
    path !== type && `-path=${path}`,
    description && `-description=${description}`,
    version && `-version=${version}`,
    maxTtl && `-max-lease-ttl=${maxTtl}`,
    visibility && `-listing-visibility=${visibility}`,
    type || "TYPE",
  );
  const back = link(kind.section);
  return (
    <Page title={`Enable ${kind.noun}`} trail={[{ label: kind.title, href: back }]} command={line}>
      <Await loaded={types}>
        {(all) => (
          <div class="generated">
            <Card>
              <Form action={enable} submit="Enable" disabled={!type} actions={<Button href={back}>Cancel</Button>}>
                <Types types={all[kind.member] ?? []} value={type} onChange={(type) => set({ type })} />
                <TextField
                  label="Path"
                  placeholder={type}
                  value={form.path}
                  onChange={(path) => set({ path })}
                  help="The mount path, used by policies and clients. Defaults to the type."
                />
                <TextField label="Description" value={description} onChange={(description) => set({ description })} />
                <TextField
                  label="Max lease TTL"
                  placeholder="e.g. 12h or 365d"
                  value={maxTtl}
                  onChange={(maxTtl) => set({ maxTtl })}
                  help="The maximum TTL for leases and tokens from this mount. Defaults to the server's maximum."
                />
                {version && (
                  <CheckField
                    label="Keep version history (KV v2)"
                    value={form.hasVersions}
                    onChange={(hasVersions) => set({ hasVersions })}
                  />
                )}
                {FOR_PEOPLE.includes(type) && (
                  <CheckField
                    label="Show on the login page"
                    value={form.isShown}
                    onChange={(isShown) => set({ isShown })}
                  />
                )}
              </Form>
            </Card>
          </div>
        )}
      </Await>
    </Page>
  );
}

function Types({ types, value, onChange }: { types: string[]; value: string; onChange(type: string): void }): VNode {
  return (
    <fieldset class="mount-types">
      <legend>Type</legend>
      {types.map((type) => (
        <label key={type}>
          <input type="radio" name="type" value={type} checked={type === value} onChange={() => onChange(type)} />
          <strong>{type}</strong>
          <span class="muted">{PURPOSES.get(type)}</span>
        </label>
      ))}
    </fieldset>
  );
}
