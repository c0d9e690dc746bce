// Actions, such as `encrypt` or `creds`: their list, and the page that runs one. Nothing runs before a click.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Answer, api } from "../lib/api";
import { type Can, useCan } from "../lib/capabilities";
import { type JsonObject, toText } from "../lib/json";
import { useAction, useLoad, useResult } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { Form } from "../parts/form";
import { Badge, Notice } from "../parts/notice";
import { Card, type Link, Page } from "../parts/page";
import { Name } from "../parts/text";
import { requestCommand } from "./commands";
import { useFields } from "./fields";
import { Description, Input } from "./inputs";
import type { Action } from "./model";
import { type Endpoint, fill, type Property, type Verb } from "./openapi";
import { type Place, pageLink } from "./place";
import { loadUsable } from "./usable";
import { Result } from "./values";
import { destroys, lowered, replaces, titleOf, wholeLoss } from "./words";

const VERBS: Verb[] = ["write", "read", "list", "delete"];
const LABELS: Partial<Record<Verb, string>> = { read: "Get", list: "List", delete: "Delete" };
const SUGGESTIONS_MAX = 200;

export function actionLink(path: string, action: Action): string {
  return pageLink(path, { action: action.endpoint.template });
}

export function mayRun(place: Place, action: Action): boolean {
  return place.may(action.endpoint, ...VERBS);
}

function allows(can: Can, endpoint: Endpoint, path: string, verb: Verb): boolean {
  if (!endpoint[verb]) return false;
  if (endpoint.needsNoToken) return true;
  if (verb === "write") return can(path, "update") || (endpoint.distinguishesCreate && can(path, "create"));
  return can(verb === "list" ? `${path}/` : path, verb);
}

/** Returns the actions that the token may run for an item. */
export function useAllowed(place: Place, actions: Action[], item: string): Action[] {
  const pathOf = ({ endpoint }: Action) => place.path + fill(endpoint.template, () => item);
  const can = useCan(actions.flatMap((it) => [pathOf(it), `${pathOf(it)}/`]));
  return actions.filter((it) =>
    it.endpoint.parameters.length > 1
      ? can.isKnown && mayRun(place, it)
      : VERBS.some((verb) => allows(can, it.endpoint, pathOf(it), verb)),
  );
}

export function ActionList({ actions, href }: { actions: Action[]; href(action: Action): string }): VNode {
  const isAmbiguous = (action: Action) => actions.some((it) => it !== action && it.title === action.title);
  const titled = (it: Action) =>
    isAmbiguous(it) && it.endpoint.template.includes("{role") ? `${it.title} with a role` : it.title;
  const isRisky = ({ endpoint }: Action) => VERBS.every((verb) => !endpoint[verb] || destroys(endpoint, verb));
  return (
    <ul class="action-list">
      {actions
        .toSorted((a, b) => Number(isRisky(a)) - Number(isRisky(b)))
        .map((it) => (
          <li key={it.endpoint.template}>
            <a href={href(it)} class={isRisky(it) ? "risky" : undefined}>
              {titled(it)}
            </a>
            <span class="muted">
              {isRisky(it) && <Badge tone="bad">Destructive</Badge>} <Description text={it.endpoint.description} />
            </span>
          </li>
        ))}
    </ul>
  );
}

function send(verb: Verb, path: string, body: JsonObject): Promise<Partial<Answer>> {
  if (verb === "write") return api.write(path, body);
  const query = Object.fromEntries(Object.entries(body).map(([name, value]) => [name, toText(value)]));
  if (verb === "list") return api.list(path).then(({ keys }) => ({ data: { entries: keys.length ? keys : "None" } }));
  return api.call(verb === "read" ? "GET" : "DELETE", path, { query });
}

/**
 * Returns the operations that get a button. A read or delete with parameters is left out if the endpoint also has a
 * write, because it would put the same fields into a URL.
 */
function verbsOf(endpoint: Endpoint): Verb[] {
  const isAlias = (verb: Verb) =>
    (verb === "read" || verb === "delete") && endpoint.write && endpoint[verb]?.input.length;
  return VERBS.filter((verb) => endpoint[verb] && !isAlias(verb));
}

interface ActionProps {
  place: Place;
  action: Action;
  trail: Link[];
  /** The name of the item from whose page the user has come. */
  item?: string;
}

export function ActionPage({ place, action: { endpoint, title, subject }, trail, item }: ActionProps): VNode {
  const [names, setNames] = useState<Record<string, string>>(subject && item ? { [subject]: item } : {});
  const [asked, setAsked] = useState<Verb>();
  const path = place.path + fill(endpoint.template, (name) => names[name] || name.toUpperCase());
  const open = endpoint.parameters.filter((it) => it.name !== subject);
  const can = useCan(open.length === 0 ? [path, `${path}/`] : []);
  const isOffered = (verb: Verb) =>
    open.length > 0 || !can.isKnown ? place.may(endpoint, verb) : allows(can, endpoint, path, verb);
  const [main, ...others] = verbsOf(endpoint).filter(isOffered);
  const input = main && main !== "list" ? (endpoint[main]?.input ?? []) : [];
  const fields = useFields(input);
  const [result, setResult] = useResult<{ answer: Partial<Answer>; verb: Verb }>([path, fields.typed, fields.changes]);
  const execute = async (verb: Verb): Promise<void> => {
    setResult(undefined);
    setResult({ verb, answer: await send(verb, path, verb === main ? fields.changes : {}) });
  };
  const start = useAction(
    async (verb: Verb) => {
      if (verb === main) fields.check();
      if (open.some((it) => !names[it.name])) throw new Error("Fill in the required fields first.");
      if (destroys(endpoint, verb) || replaces(endpoint, verb)) setAsked(verb);
      else await execute(verb);
    },
    [path],
  );
  const label = (verb: Verb): string => LABELS[verb] ?? (others.length > 0 ? "Submit" : title);
  const buttons = others.map((verb) => (
    <Button key={verb} risky={destroys(endpoint, verb)} onClick={() => start.run(verb)}>
      {label(verb)}
    </Button>
  ));
  const intro = <Description text={endpoint.description} />;
  return (
    <Page {...{ title, trail, intro }} command={requestCommand(main ?? "read", path, fields.changes, input)}>
      {!main && <Notice>Your token's policies do not allow this action.</Notice>}
      {main && (
        <div class="generated">
          <Card>
            <Form
              action={{ ...start, run: () => start.run(main) }}
              submit={label(main)}
              danger={destroys(endpoint, main)}
              actions={buttons}
            >
              {open.map((it) => (
                <PathInput key={it.name} {...{ place, endpoint, names, setNames }} property={it} />
              ))}
              {fields.view}
            </Form>
          </Card>
        </div>
      )}
      {result && <Outcome answer={result.answer} properties={endpoint[result.verb]?.output} />}
      {asked && (
        <Question
          {...{ place, endpoint, title, path }}
          verb={asked}
          item={names[endpoint.parameters[0]?.name ?? ""]}
          onConfirm={() => execute(asked)}
          onClose={() => setAsked(undefined)}
        />
      )}
    </Page>
  );
}

interface QuestionProps {
  place: Place;
  endpoint: Endpoint;
  title: string;
  path: string;
  verb: Verb;
  /** The first name in the path. Without one, the action concerns the whole mount. */
  item?: string;
  onConfirm(): Promise<void>;
  onClose(): void;
}

function Question({ place, endpoint, title, path, verb, item, ...handlers }: QuestionProps): VNode {
  const isLoss = destroys(endpoint, verb);
  const name = (isLoss && item) || place.path.slice(0, -1);
  const loss = verb === "delete" && wholeLoss(endpoint);
  const what = verb === "delete" && !/delete|destroy/i.test(title) ? `Delete ${loss || lowered(title)}` : title;
  return (
    <ConfirmDialog
      {...handlers}
      title={isLoss ? `${what} ${item ? "for" : "in"} ${name}?` : `${what}?`}
      verb={verb === "delete" ? "Delete" : "Confirm"}
      name={isLoss ? name : undefined}
    >
      <Description text={endpoint.description} /> This applies to <Name>{path}</Name>.
    </ConfirmDialog>
  );
}

/** The results that have already taken the focus once. */
const announced = new WeakSet<object>();

/** A result takes the focus, because it can appear below the end of the screen. */
function Outcome(props: { answer: Partial<Answer>; properties?: Property[] }): VNode {
  const element = useRef<HTMLElement>(null);
  useEffect(() => {
    // A result returns when the user undoes an edit. The focus then stays in the field.
    if (!announced.has(props.answer)) element.current?.focus();
    announced.add(props.answer);
  }, []);
  return (
    <section ref={element} class="stack outcome" tabIndex={-1} aria-label="Result">
      <Result {...props} />
    </section>
  );
}

interface PathInputProps {
  place: Place;
  endpoint: Endpoint;
  property: Property;
  names: Record<string, string>;
  setNames(names: Record<string, string>): void;
}

/** A parameter of the path. It suggests the items of its collection that the token may use. */
function PathInput({ place, endpoint, property, names, setNames }: PathInputProps): VNode {
  const source = place.model.sources.get(property);
  const uses = endpoint.parameters.length > 1 ? undefined : { [endpoint.template]: verbsOf(endpoint) };
  const items = useLoad(async () => source && loadUsable(place, source.list.template, uses), [uses, place.rules]);
  const title = source && property.name === "name" ? titleOf(source.noun) : undefined;
  return (
    <Input
      property={{ ...property, schema: { ...property.schema, title } }}
      kind="text"
      draft={names[property.name] ?? ""}
      suggestions={items.data?.names.slice(0, SUGGESTIONS_MAX) ?? []}
      onChange={(draft) => setNames({ ...names, [property.name]: String(draft) })}
    />
  );
}
