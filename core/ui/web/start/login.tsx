// The login form, with one button for each auth method that the server shows without a token.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { hasCode, hasStatus, messageOf, sendJson } from "../lib/http";
import { type Action, useAction, useLoad } from "../lib/load";
import { go, link, mayLeave, route } from "../lib/router";
import { type Session, session } from "../lib/session";
import { Challenge, type Requirement } from "../mfa/challenge";
import { Button } from "../parts/button";
import { CheckField, Form, SelectField, TextField } from "../parts/form";
import { Loading, Notice } from "../parts/notice";
import { Panel } from "../parts/page";
import { Name, Prose } from "../parts/text";
import { Choice } from "./choice";
import { useFocus } from "./focus";
import { type Attempt, CREDENTIALS, commandOf, type LoginAnswer, logIn, trimSlashes, userOf } from "./methods";
import { logOut } from "./token";

/** The visible auth methods. Their paths end with a slash, unlike the choices `token` and `other`. */
type Mounts = Record<string, { type: string; description?: string }>;

const TYPING_PAUSE_MS = 250;
const RETRY_MS = 2000;

/** Loads the visible methods of a namespace. Those of the previous namespace stay until the answer arrives. */
function useMounts(namespace: string): { mounts?: Mounts; error?: unknown } {
  const last = useRef<Mounts | undefined>(undefined);
  const { data, error, reload } = useLoad(
    async (signal) => {
      if (last.current) await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
      const options = { namespace, signal };
      return (await sendJson<{ data: { auth: Mounts } }>("GET", "sys/internal/ui/mounts", options)).data.auth;
    },
    [namespace],
  );
  // An election or a promotion ends the error.
  useEffect(() => {
    const timer = error !== undefined && !hasStatus(error, 404) ? setTimeout(reload, RETRY_MS) : undefined;
    return () => clearTimeout(timer);
  }, [error]);
  last.current = data ?? (error === undefined ? last.current : {});
  return { mounts: last.current, error };
}

/**
 * Starts the session after a login in the namespace `wanted`. The page moves to a namespace within both `wanted` and
 * the token's namespace. It stays if it is in one already, or if the previous token had the same namespace.
 */
function enter(user: Session, wanted: string): void {
  const isWithin = (path: string, parent: string): boolean => !parent || `${path}/`.startsWith(`${parent}/`);
  const { section, path, query, namespace } = route.value;
  const ns = [namespace, wanted].find((it) => isWithin(it, wanted) && isWithin(it, user.namespace)) ?? user.namespace;
  if (session.value?.namespace !== user.namespace && ns !== namespace) {
    go(link(path ? `${section}/${path}` : section, { ...Object.fromEntries(query), ns }), { replace: true });
  }
  session.set(user);
}

export function Login(): VNode {
  const [typed, setTyped] = useState(session.value?.namespace ?? route.value.namespace);
  const namespace = trimSlashes(typed).replace(/^root$/, "");
  const { mounts, error } = useMounts(namespace);
  const [isOpen, setOpen] = useState(false);
  if (hasCode(error, "dr_secondary")) return <Secondary />;
  if (!mounts) return <Loading />;
  const chooser = (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        Namespace: <Name>{namespace || "root"}</Name>
      </summary>
      <TextField label="Namespace path" placeholder="root" value={typed} onChange={setTyped} />
    </details>
  );
  const problem = error !== undefined && (
    <Notice tone="warning">
      <span class="message">{messageOf(error)}</span>
    </Notice>
  );
  return (
    <LoginForm namespace={namespace} mounts={mounts}>
      {chooser}
      {problem}
    </LoginForm>
  );
}

interface LoginFormProps {
  namespace: string;
  mounts: Mounts;
  children: ComponentChildren;
}

/** Returns the values and texts of the buttons. */
function choicesOf(mounts: Mounts): [string, string][] {
  const paths = Object.keys(mounts).filter((path) => path !== "token/");
  return [
    ...paths.map((path): [string, string] => [path, trimSlashes(path)]),
    ["token", "Token"],
    ["other", "Other method"],
  ];
}

function LoginForm({ namespace, mounts, children }: LoginFormProps): VNode {
  const options = choicesOf(mounts);
  const [wanted, setWanted] = useState<{ choice?: string }>({});
  const choice = (options.find(([option]) => option === wanted.choice) ?? options[0])?.[0] ?? "token";
  const [other, setOther] = useState({ type: "userpass", path: "" });
  const [values, setValues] = useState<Record<string, string>>({});
  const [isKept, setKept] = useState(session.value?.isKept ?? false);
  const type = choice === "other" ? other.type : (mounts[choice]?.type ?? "token");
  const mount = trimSlashes(choice === "other" ? other.path.replace(/^\/?auth\//, "") : choice) || type;
  // Another method must not receive what was typed for this one. A new namespace can change the method too.
  useLayoutEffect(() => setValues({}), [choice, type]);
  const attempt: Attempt = { type, mount, namespace, values };
  const { action, cancel, secondStep } = useLogin(attempt, isKept);
  const fields = CREDENTIALS.get(type);
  const isAgain = session.value !== undefined;
  const isWaiting = action.isBusy && type === "oidc";
  const buttons = [
    isWaiting && (
      <Button key="cancel" onClick={cancel}>
        Cancel
      </Button>
    ),
    isAgain && (
      <Button key="leave" onClick={() => mayLeave() && logOut()}>
        Log out
      </Button>
    ),
  ];
  const choose = (chosen: string): void => {
    cancel();
    setWanted({ choice: chosen });
  };
  if (secondStep) return secondStep;
  return (
    <Panel
      title={isAgain ? "Log in again" : "Log in"}
      intro={
        isAgain &&
        `Your token has expired or was revoked.${session.value?.keepsPage ? " Your unsaved input returns if you log in as the same user." : ""}`
      }
      command={commandOf(attempt)}
    >
      {children}
      <Choice label="Method" options={options} value={choice} onChange={choose} />
      <div class="stack" ref={useFocus(wanted)}>
        {mounts[choice]?.description && (
          <p class="muted">
            <Prose>{mounts[choice].description}</Prose>
          </p>
        )}
        {fields ? (
          <Form action={action} submit={type === "oidc" ? "Log in with OIDC provider" : "Log in"} actions={buttons}>
            {choice === "other" && <OtherMethod value={other} onChange={setOther} />}
            {fields.map(({ name, argument: _, ...field }) => (
              <TextField
                key={name}
                {...field}
                value={values[name] ?? ""}
                onChange={(value) => setValues((last) => ({ ...last, [name]: value }))}
              />
            ))}
            <CheckField label="Stay logged in when this tab reloads" value={isKept} onChange={setKept} />
            {isWaiting && <Notice>Continue in the provider's window.</Notice>}
          </Form>
        ) : (
          <Notice>The UI does not support this auth method. Log in with the CLI, then enter the token here.</Notice>
        )}
      </div>
    </Panel>
  );
}

/** Runs a login. `secondStep` is the form for the MFA codes, if the server asks for them. */
function useLogin(attempt: Attempt, isKept: boolean): { action: Action<[]>; cancel(): void; secondStep?: VNode } {
  const [requirement, setRequirement] = useState<Requirement>();
  const control = useRef<AbortController | undefined>(undefined);
  const cancel = (): void => control.current?.abort();
  useEffect(() => cancel, []);
  const action = useAction(async () => {
    control.current = new AbortController();
    const { signal } = control.current;
    try {
      const user = await logIn(attempt, signal);
      // A logout removes this form, which aborts the login. Nobody learns the token then.
      if (signal.aborted) return;
      if ("mfa_request_id" in user) setRequirement(user);
      else enter({ ...user, isKept }, attempt.namespace);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }, [attempt.type, attempt.mount, attempt.namespace]);
  const secondStep = requirement && (
    <Challenge<LoginAnswer>
      requirement={requirement}
      namespace={attempt.namespace}
      onAccepted={async (answer) => {
        const user = await userOf(answer, attempt);
        if (!control.current?.signal.aborted) enter({ ...user, isKept }, attempt.namespace);
      }}
      onCancel={() => setRequirement(undefined)}
    />
  );
  return { action, cancel, secondStep };
}

interface Other {
  type: string;
  path: string;
}

function OtherMethod({ value, onChange }: { value: Other; onChange(value: Other): void }): VNode {
  const types = [...CREDENTIALS.keys()].filter((type) => type !== "token");
  return (
    <div class="start-pair">
      <SelectField label="Type" options={types} value={value.type} onChange={(type) => onChange({ ...value, type })} />
      <TextField
        label="Path"
        placeholder={value.type}
        value={value.path}
        onChange={(path) => onChange({ ...value, path })}
      />
    </div>
  );
}

function Secondary(): VNode {
  return (
    <Panel title="This cluster is a DR secondary" command="strongroom operator replication status">
      <p>
        It keeps a copy of its primary cluster for disaster recovery, and accepts no logins. Open the primary instead.
      </p>
      <p>
        If the primary is lost, promote this cluster with <code>strongroom operator replication promote</code> and an
        operation token. This page then updates automatically.
      </p>
    </Panel>
  );
}
