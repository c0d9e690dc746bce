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
  ["kv", "Passwords and other secrets that you store"],
  ["database", "Short-lived users of databases"],
  ["pki", "X.509 certificates"],
  ["ssh", "SSH certificates and one-time passwords"],
  ["totp", "Time-based one-time codes"],
  ["transit", "Encryption and signatures as a service"],
  ["approle", "Programs, with a role ID and a secret ID"],
  ["aws", "IAM users and roles"],
  ["azure", "Managed identities and service principals"],
  ["cert", "Clients with a TLS certificate"],
  ["jwt", "Programs with a JSON web token"],
  ["kubernetes", "Pods, with their service account"],
  ["ldap", "People in a directory"],
  ["oidc", "People, with single sign-on"],
  ["userpass", "People, with a name and a password"],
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
                  help="Policies and clients use it. The default is the type."
                />
                <TextField label="Description" value={description} onChange={(description) => set({ description })} />
                <TextField
                  label="Max lease TTL"
                  placeholder="Such as 12h or 365d"
                  value={maxTtl}
                  onChange={(maxTtl) => set({ maxTtl })}
                  help="The longest lifetime of what it issues. The default is the server's maximum."
                />
                {version && (
                  <CheckField
                    label="Keep earlier versions"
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
