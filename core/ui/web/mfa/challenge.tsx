// The second step of a login: one code for each enforcement, and a key for a user who has none yet.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { visible } from "../lib/characters";
import { sendJson } from "../lib/http";
import { useAction, useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { Form, SelectField, TextField } from "../parts/form";
import { Await } from "../parts/notice";
import { Panel } from "../parts/page";
import { useFocus } from "../start/focus";
import { KeyCard, type NewKey } from "./key";
import "./mfa.css";

interface Offered {
  id: string;
  name?: string;
  self_enrollment_enabled?: boolean;
}

/** What a login demands. The server lists the methods that the user can use first. */
export interface Requirement {
  mfa_request_id: string;
  mfa_constraints: Record<string, { any: Offered[] }>;
}

interface Props<Answer> {
  requirement: Requirement;
  namespace: string;
  onAccepted(answer: Answer): Promise<void>;
  onCancel(): void;
}

const nameOf = ({ id, name }: Offered): string => visible(name || id.slice(0, 8));

export function Challenge<Answer>({ requirement, namespace, onAccepted, onCancel }: Props<Answer>): VNode {
  const { mfa_request_id, mfa_constraints } = requirement;
  const [chosen, setChosen] = useState<Record<string, string>>({});
  const [codes, setCodes] = useState<Record<string, string>>({});
  const rules = Object.entries(mfa_constraints).map(([rule, { any }]) => {
    return { rule, any, method: any.find(({ id }) => id === chosen[rule]) ?? any[0] };
  });
  const methods = [...new Map(rules.flatMap(({ method }) => (method ? [[method.id, method]] : []))).values()];
  const focus = useFocus();
  const action = useAction(async () => {
    const mfa_payload = Object.fromEntries(methods.map(({ id }) => [id, [codes[id] ?? ""]]));
    const body = { mfa_request_id, mfa_payload };
    await onAccepted(await sendJson<Answer>("POST", "sys/mfa/validate", { body, namespace }));
  });
  return (
    <Panel title="Enter your code" intro="This login needs a one-time code from your authenticator app.">
      <Form action={action} submit="Verify" actions={<Button onClick={onCancel}>Back</Button>}>
        {rules.map(
          ({ rule, any, method }) =>
            any.length > 1 && (
              <SelectField
                key={rule}
                label={`Method for ${visible(rule)}`}
                options={any.map((it): [string, string] => [it.id, nameOf(it)])}
                value={method?.id ?? ""}
                onChange={(id) => setChosen({ ...chosen, [rule]: id })}
              />
            ),
        )}
        {methods.map((method) => (
          <div key={method.id} class="stack" ref={method === methods[0] ? focus : undefined}>
            {method.self_enrollment_enabled && (
              <Enrolment request={mfa_request_id} method={method.id} namespace={namespace} />
            )}
            <TextField
              label={methods.length > 1 ? `Code for ${nameOf(method)}` : "Code"}
              autocomplete="one-time-code"
              required
              value={codes[method.id] ?? ""}
              onChange={(code) => setCodes((last) => ({ ...last, [method.id]: code }))}
            />
          </div>
        ))}
      </Form>
    </Panel>
  );
}

/** Shows the key that the user gets with the first right code. The server returns the same key each time. */
function Enrolment({ request, method, namespace }: { request: string; method: string; namespace: string }): VNode {
  const body = { mfa_request_id: request, method_id: method };
  const loaded = useLoad(
    () => sendJson<{ data: NewKey }>("POST", "identity/mfa/method/totp/self-enroll", { body, namespace }),
    [request, method],
  );
  return <Await loaded={loaded}>{({ data }) => <KeyCard value={data} />}</Await>;
}
