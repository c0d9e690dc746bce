// The dialogs that create a method and an enforcement, and that create or delete a user's key.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { displayName } from "../access/identity-api";
import { IdentityField, resolveIdentity } from "../access/names";
import { api } from "../lib/api";
import { visible } from "../lib/characters";
import { useAction, useResult } from "../lib/load";
import { Dialog } from "../parts/dialog";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { Notice, toast } from "../parts/notice";
import { Name } from "../parts/text";
import { ENFORCEMENTS, METHODS, type Method, titleOf } from "./api";
import { KeyCard, type NewKey } from "./key";

interface Closable {
  onClose(): void;
}

/** The server would replace an object with the same name. */
function refuseTaken(name: string, taken: string[]): void {
  if (taken.includes(name)) throw new Error(`The name "${visible(name)}" is in use. Choose another one.`);
}

export function NewMethod({ taken, onClose }: Closable & { taken: string[] }): VNode {
  const [name, setName] = useState("");
  const [issuer, setIssuer] = useState("Strongroom");
  const [isOpenToAll, setOpenToAll] = useState(false);
  const action = useAction(async () => {
    refuseTaken(name.trim(), taken);
    await api.write(METHODS, {
      method_name: name.trim(),
      issuer,
      enable_self_enrollment: isOpenToAll,
    });
    onClose();
  });
  return (
    <Dialog title="New method" onClose={onClose}>
      <Form action={action} submit="Create">
        <TextField label="Name" required value={name} onChange={setName} />
        <TextField
          label="Issuer"
          help="The name shown in authenticator apps."
          required
          value={issuer}
          onChange={setIssuer}
        />
        <CheckField
          label="Allow self-enrollment"
          help="Users set up their authenticator at their next login. Until then, anyone with a user's password can enroll in their place."
          value={isOpenToAll}
          onChange={setOpenToAll}
        />
      </Form>
    </Dialog>
  );
}

interface EnforcementProps extends Closable {
  taken: string[];
  methods: Method[];
  /** The paths of the auth methods by their accessors. */
  paths: Map<string, string>;
}

export function NewEnforcement({ taken, methods, paths, onClose }: EnforcementProps): VNode {
  const [name, setName] = useState("");
  const [method, setMethod] = useState(methods[0]?.id ?? "");
  const [accessors, setAccessors] = useState<string[]>([]);
  const action = useAction(async () => {
    refuseTaken(name.trim(), taken);
    if (accessors.length === 0) throw new Error("Choose at least one auth method.");
    await api.write(`${ENFORCEMENTS}/${name.trim()}`, {
      mfa_method_ids: [method],
      auth_method_accessors: accessors,
    });
    onClose();
  });
  const options = methods.map((it): [string, string] => [it.id, visible(titleOf(it))]);
  return (
    <Dialog title="New enforcement" onClose={onClose}>
      <Form action={action} submit="Create">
        <TextField label="Name" required value={name} onChange={setName} />
        <SelectField label="Method" options={options} value={method} onChange={setMethod} />
        <fieldset class="stack">
          <legend>Auth methods that require MFA</legend>
          {[...paths].map(([accessor, path]) => (
            <CheckField
              key={accessor}
              label={visible(path)}
              value={accessors.includes(accessor)}
              onChange={(isOn) =>
                setAccessors([...accessors.filter((it) => it !== accessor), ...(isOn ? [accessor] : [])])
              }
            />
          ))}
        </fieldset>
        {!methods.find(({ id }) => id === method)?.enable_self_enrollment && (
          <Notice tone="warning">
            Users without a key, including you, will be unable to log in with these auth methods. Create their keys
            first.
          </Notice>
        )}
      </Form>
    </Dialog>
  );
}

/** Creates the caller's key, or that of an entity. Throws if there is one already. */
export async function createKey(method_id: string, entity_id?: string): Promise<NewKey> {
  const path = `${METHODS}/${entity_id ? "admin-generate" : "generate"}`;
  // The error below replaces the server's warning about an existing key.
  const { data } = await api.write<NewKey | null>(path, { method_id, entity_id }, { isQuiet: true });
  if (!data?.url) throw new Error("A key for this method already exists. An administrator must delete it first.");
  return data;
}

export function UserKey({ method, deletes, onClose }: Closable & { method: Method; deletes: boolean }): VNode {
  const [entity, setEntity] = useState("");
  const [key, setKey] = useResult<NewKey & { owner: string }>([]);
  const action = useAction(async () => {
    const found = await resolveIdentity("entity", entity);
    const owner = displayName(found);
    if (!deletes) return setKey({ ...(await createKey(method.id, found.id)), owner });
    await api.write(`${METHODS}/admin-destroy`, { method_id: method.id, entity_id: found.id });
    toast(`${visible(owner)} no longer has a key for this method.`);
    onClose();
  });
  return (
    <Dialog title={`${deletes ? "Delete" : "Create"} a key for ${titleOf(method)}`} onClose={onClose}>
      {key ? (
        <>
          <p>
            This key belongs to <Name>{key.owner}</Name>.
          </p>
          <KeyCard value={key} />
        </>
      ) : (
        <Form action={action} submit={deletes ? "Delete key" : "Create key"} danger={deletes}>
          <IdentityField kind="entity" label="Entity" value={entity} onChange={setEntity} />
          {deletes && (
            <p>
              The user's current codes will stop working.{" "}
              {method.enable_self_enrollment
                ? "Whoever logs in next as this user can enroll a new key."
                : "Logins that require this method fail until the user has a new key."}
            </p>
          )}
        </Form>
      )}
    </Dialog>
  );
}
