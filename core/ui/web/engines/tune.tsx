// The page that changes the settings of a mount, or disables it.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { LockoutWarning } from "../access/lockout";
import { useFields } from "../forms/fields";
import type { Property, Schema } from "../forms/openapi";
import { pageLink } from "../forms/place";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { isObject, type JsonObject, toText } from "../lib/json";
import { useAction } from "../lib/load";
import { go, link, useUnsaved } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { useFinish } from "../parts/finish";
import { Form } from "../parts/form";
import { Badge, toast } from "../parts/notice";
import { Card, type Link, Page } from "../parts/page";
import { entryPath, isBuiltIn, isTunable, type Mount, type MountClass, typeText } from "./mounts";

interface MountProps {
  kind: MountClass;
  mount: Mount;
}

const field = (name: string, schema: Schema): Property => ({ name, schema, isRequired: false });
const time = (name: string, description: string) => field(name, { format: "duration", description });
const names = (name: string, description: string) => field(name, { type: "array", description });

/** The names of the fields are the flags of the `tune` commands. */
const FIELDS = [
  field("description", { type: "string" }),
  time("default_lease_ttl", "Use 0 for the server's default."),
  time("max_lease_ttl", "Use 0 for the server's maximum."),
  names("audit_non_hmac_request_keys", "Request fields that the audit log records in plaintext."),
  names("audit_non_hmac_response_keys", "Response fields that the audit log records in plaintext."),
  names("passthrough_request_headers", "Request headers that the mount receives."),
  names("allowed_response_headers", "Response headers that the mount may set."),
];
const LOGIN_FIELDS = [
  field("listing_visibility", {
    type: "boolean",
    title: "Show on the login page",
    description: "Its path and description become visible without authentication.",
  }),
  field("token_type", { type: "string", enum: ["default-service", "default-batch", "service", "batch"] }),
];
const LOCKOUT_FIELDS = [
  field("user_lockout_threshold", {
    type: "integer",
    description: "Number of failed logins before a user is locked out.",
  }),
  time("user_lockout_duration", "How long a user stays locked out."),
  time("user_lockout_counter_reset_duration", "How long until the failed login counter resets."),
  field("user_lockout_disable", { type: "boolean", description: "Disables user lockout." }),
];

function fieldsOf({ kind, mount }: MountProps): Property[] {
  if (kind.member !== "auth" || isBuiltIn(mount)) return FIELDS;
  return [...FIELDS, ...LOGIN_FIELDS, ...(/^(approle|ldap|userpass)$/.test(mount.type) ? LOCKOUT_FIELDS : [])];
}

/** Returns a mount's settings under the names of the form's fields. */
function storedOf({ config = {}, description }: Mount): JsonObject {
  return {
    ...Object.fromEntries([...FIELDS, ...LOCKOUT_FIELDS].map(({ name }) => [name, null])),
    ...config,
    ...(isObject(config.user_lockout_config) ? config.user_lockout_config : {}),
    description,
    listing_visibility: config.listing_visibility === "unauth",
  };
}

/** Returns the request body for changed fields. The API takes the lockout settings in a nested object. */
function bodyOf(flags: JsonObject): JsonObject {
  const entries = Object.entries(flags);
  const lockout = entries.filter(([name]) => name.startsWith("user_lockout_"));
  const body = Object.fromEntries(entries.filter((it) => !lockout.includes(it)));
  const config = Object.fromEntries(lockout.map(([name, value]) => [name.slice("user_".length), value]));
  return lockout.length > 0 ? { ...body, user_lockout_config: config } : body;
}

/** Returns the API path at which the token may tune a mount, if any, and whether it may disable the mount. */
function useRights({ kind, mount }: MountProps) {
  const entry = entryPath(kind, mount);
  // `sys/mounts` also tunes auth methods, and needs no `sudo` for that.
  const other = `sys/mounts/${kind.prefix}${mount.name}tune`;
  const can = useCan([entry, `${entry}/tune`, other]);
  const target = can(`${entry}/tune`, "update", ...kind.needs) ? `${entry}/tune` : can(other, "update") && other;
  return { target: isTunable(mount) && target, mayDisable: !isBuiltIn(mount) && can(entry, "delete", ...kind.needs) };
}

export function TuneButton({ quiet, ...props }: MountProps & { quiet?: boolean }): VNode | null {
  const { target, mayDisable } = useRights(props);
  if (!target && !mayDisable) return null;
  const { kind, mount } = props;
  const href = pageLink(kind.prefix + mount.name, { tune: 1 });
  return (
    <Button kind={quiet ? "quiet" : undefined} icon="edit" label={`Tune ${mount.name}`} href={href}>
      Tune
    </Button>
  );
}

export function TunePage({ trail, ...props }: MountProps & { trail: Link[] }): VNode {
  const { kind, mount } = props;
  const { target, mayDisable } = useRights(props);
  const [isDisabling, setDisabling] = useState(false);
  const [saved, setSaved] = useState<JsonObject>({});
  const fields = useFields(fieldsOf(props), { ...storedOf(mount), ...saved });
  const finish = useFinish(fields.typed);
  useUnsaved(fields.isChanged);
  const flags = { ...fields.changes };
  if ("listing_visibility" in flags) flags.listing_visibility = flags.listing_visibility ? "unauth" : "hidden";
  const save = useAction(async () => {
    fields.check();
    await api.write(target || "", bodyOf(flags));
    if (!finish("Saved", link(kind.section))) setSaved({ ...saved, ...fields.changes });
  });
  const words = Object.entries(flags).map(([name, it]) => {
    const value = `${[it].flat().map(toText)}`;
    // On the command line, 0 keeps a lease time.
    return `-${name.replaceAll("_", "-")}=${name.endsWith("lease_ttl") && /^0+[smhd]?$/.test(value) ? "system" : value}`;
  });
  const intro = (
    <>
      <Badge>{typeText(mount)}</Badge> Accessor <code>{mount.accessor}</code>
    </>
  );
  const disable = mayDisable && (
    <Button risky icon="trash" onClick={() => setDisabling(true)}>
      Disable
    </Button>
  );
  const cancel = <Button href={link(kind.section)}>Cancel</Button>;
  return (
    <Page
      title="Tune"
      {...{ trail, intro }}
      actions={disable}
      command={command(`${kind.program} tune`, ...words, mount.name)}
    >
      <div class="generated">
        <Card>
          <Form action={save} submit="Save" disabled={!target || !fields.isChanged} actions={cancel}>
            {fields.view}
          </Form>
        </Card>
      </div>
      {isDisabling && <DisableDialog {...props} onClose={() => setDisabling(false)} />}
    </Page>
  );
}

function DisableDialog({ kind, mount, onClose }: MountProps & { onClose(): void }): VNode {
  const disable = async (): Promise<void> => {
    await api.remove(entryPath(kind, mount));
    toast(`Disabled ${mount.name}`);
    go(link(kind.section));
  };
  return (
    <ConfirmDialog
      verb="Disable"
      title={`Disable ${mount.name}?`}
      name={mount.name}
      onConfirm={disable}
      onClose={onClose}
    >
      <LockoutWarning path={kind.prefix + mount.name} />
      {kind.loss} This cannot be undone.
    </ConfirmDialog>
  );
}
