// The question "why is this allowed". It is part of the URL, except for parameters, which can be secret.

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { isObject, type JsonObject, parseJson } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Form, SelectField, TextField } from "../parts/form";
import { Await } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { type Decision, Explanation } from "./explanation";
import { PoliciesField } from "./fields";
import type { Summary } from "./identity-api";
import { IdentityField, isUuid, resolveIdentity, useNames } from "./names";
import { operand } from "./policy-api";
import { readToken } from "./token-api";

const OPERATIONS = ["read", "list", "scan", "create", "update", "patch", "delete"];
const FOR_ACCESSOR = ["sys/capabilities-accessor", "auth/token/lookup-accessor"];

export const PATH_HELP = "An API path. For KV version 2, include data/ or metadata/ after the mount.";

interface Question {
  path: string;
  operation: string;
  /** "me", "token", "entity" or "policies". */
  subject: string;
  /** The accessor of the token, or a name or the ID of the entity. */
  name: string;
  policies: string[];
  wrap: string;
}

function fromQuery(query: URLSearchParams): Question {
  const text = (name: string): string => query.get(name) ?? "";
  const [operation, subject] = [text("operation") || "read", text("for") || "me"];
  return {
    path: text("path"),
    operation,
    subject,
    name: text("name"),
    policies: query.getAll("policy"),
    wrap: text("wrap"),
  };
}

const takesName = ({ subject }: Question): boolean => subject === "token" || subject === "entity";
const takesPolicies = ({ subject }: Question): boolean => subject === "policies" || subject === "entity";

function toLink(question: Question): string {
  const { path, operation, subject, name, policies, wrap } = question;
  const query = { path: path.trim(), operation, for: subject, name: takesName(question) ? name.trim() : "", wrap };
  const named = takesPolicies(question) ? policies : [];
  return link("policies/explain", query) + named.map((policy) => `&${new URLSearchParams({ policy })}`).join("");
}

function toCommand({ path, operation, subject, name, policies, wrap }: Question, parameters?: JsonObject): string {
  const flags = [
    subject === "token" && `-accessor=${name}`,
    subject === "entity" && `-entity=${name}`,
    ...policies.map((policy) => `-policy=${policy}`),
    wrap && `-wrap-ttl=${wrap}`,
  ];
  return command("policy explain", ...flags, ...operand(operation), path || "PATH", parameters && "@parameters.json");
}

/** Asks the server to explain a request. Returns null while the question has no path. */
async function ask(question: Question, parameters?: JsonObject): Promise<(Decision & { entity?: Summary }) | null> {
  const { path, operation, subject, name, policies, wrap } = question;
  if (!path) return null;
  const entity = subject === "entity" ? await resolveIdentity("entity", name) : undefined;
  const { data } = await api.write<Decision>("sys/policies/explain", {
    path,
    operation,
    parameters,
    wrap_ttl: wrap || undefined,
    accessor: subject === "token" ? name : undefined,
    // The server requires read access to the entity by whichever of the two the request uses.
    ...(entity?.name === name && entity.id !== name ? { entity_name: name } : { entity_id: entity?.id }),
    policies: policies.length > 0 ? policies : undefined,
  });
  return { ...data, entity };
}

function parseParameters(text: string): JsonObject | undefined {
  if (!text.trim()) return undefined;
  const value = parseJson(text);
  if (!isObject(value)) throw new Error("The parameters must be a JSON object.");
  return value;
}

export function Explain({ tabs }: { tabs: VNode }): VNode {
  const { query } = useRoute();
  const asked = fromQuery(query);
  const [question, setQuestion] = useState(asked);
  const [parameterText, setParameterText] = useState("");
  const [sent, setSent] = useState<{ parameters?: JsonObject; text: string; attempt: number }>({
    text: "",
    attempt: 0,
  });
  useLayoutEffect(() => setQuestion(fromQuery(query)), [String(query)]);
  const loaded = useLoad(() => ask(asked, sent.parameters), [asked, sent]);
  const submit = useAction(async () => {
    const parameters = parseParameters(parameterText);
    if (question.subject === "policies" && question.policies.length === 0) throw new Error("Add at least one policy.");
    // A token that the user has pasted by mistake must not get into the URL.
    if (question.subject === "token") await readToken({ accessor: question.name.trim() });
    setSent({ parameters, text: parameterText, attempt: sent.attempt + 1 });
    go(toLink(question));
  }, [question, parameterText]);
  const change = (part: Partial<Question>): void => setQuestion({ ...question, ...part });
  // The answer is shown only while the form still has the question that was sent.
  const isCurrent = toLink(question) === toLink(asked) && parameterText === sent.text;
  return (
    <Page
      title="Policies"
      command={toCommand({ ...asked, name: loaded.data?.entity?.name ?? asked.name }, sent.parameters)}
    >
      {tabs}
      <Card>
        <Form action={submit} submit="Explain">
          <QuestionFields question={question} change={change} />
          <details open={asked.wrap !== "" || undefined}>
            <summary>Parameters and wrapping</summary>
            <div class="columns">
              <TextField label="Parameters as JSON" rows={3} value={parameterText} onChange={setParameterText} />
              <TextField
                label="Wrap TTL"
                help="For example, 5m."
                value={question.wrap}
                onChange={(wrap) => change({ wrap })}
              />
            </div>
          </details>
        </Form>
      </Card>
      {asked.path && isCurrent ? (
        <Await loaded={loaded}>{(decision) => decision && <Explanation decision={decision} />}</Await>
      ) : (
        <p class="muted">
          Enter a path and select Explain to see which rule allows or denies the request. The request is not sent.
        </p>
      )}
    </Page>
  );
}

function QuestionFields({ question, change }: { question: Question; change(part: Partial<Question>): void }): VNode {
  const { path, operation, subject, name, policies } = question;
  const can = useCan(FOR_ACCESSOR);
  // The page of an entity links here with its ID.
  const names = useNames("entity", subject === "entity" && isUuid(name) ? [name] : []);
  const hasAccessor = subject === "token" || FOR_ACCESSOR.every((needed) => can(needed, "update"));
  const subjects: [string, string][] = [
    ["me", "My token"],
    ["token", "Another token"],
    ["entity", "An entity"],
    ["policies", "Policies"],
  ];
  return (
    <>
      <TextField
        label="Path"
        required
        placeholder="secret/data/app"
        help={PATH_HELP}
        value={path}
        onChange={(path) => change({ path })}
      />
      <div class="columns">
        <SelectField
          label="Operation"
          options={OPERATIONS}
          value={operation}
          onChange={(operation) => change({ operation })}
        />
        <SelectField
          label="For"
          options={subjects.filter(([value]) => value !== "token" || hasAccessor)}
          value={subject}
          onChange={(subject) => change({ subject, name: "" })}
        />
      </div>
      {subject === "token" && (
        <TextField label="Accessor" required value={name} onChange={(name) => change({ name })} />
      )}
      {subject === "entity" && (
        <IdentityField
          kind="entity"
          label="Entity"
          value={names.get(name) ?? name}
          onChange={(name) => change({ name })}
        />
      )}
      {takesPolicies(question) && (
        <PoliciesField
          help={`${subject === "entity" ? "Optional: the policies of the entity's token. " : ""}The default policy applies only if you add it.`}
          value={policies}
          onChange={(policies) => change({ policies })}
        />
      )}
    </>
  );
}
