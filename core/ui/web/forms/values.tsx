// Shows stored records and the results of actions.

import type { VNode } from "preact";
import { ParentNotice } from "../access/parent";
import type { Answer } from "../lib/api";
import { count, duration } from "../lib/format";
import { isObject, type Json, type JsonObject, toText } from "../lib/json";
import { Entries } from "../parts/list";
import { Notice } from "../parts/notice";
import { Card, Facts } from "../parts/page";
import { Copyable, Masked, Moment, Name, Value } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { decodedText, durationText, isDefault, isEmpty, isList } from "./draft";
import type { Property, Schema } from "./openapi";
import { byRank, commonRank, isObsolete, isSecret, isSecretResult, lowered, titleOf } from "./words";

/** A record with at most this number of members shows all of them at once. */
const SHORT_RECORD = 10;
const PNG_IN_BASE64 = "iVBORw0KGgo";

interface ShownProps {
  name: string;
  value: Json;
  schema?: Schema;
  /** The value is part of a result, which the user is likely to copy. */
  isResult?: boolean;
  /** The value is in a map whose members can have any type. */
  isUntyped?: boolean;
}

/** Shows one value in the form that suits its name and schema, such as a masked secret, a list or a time. */
export function Shown({ name, value, schema, isResult, isUntyped }: ShownProps): VNode {
  const what = lowered(titleOf(name));
  if (isUntyped && (isEmpty(value) || typeof value === "boolean")) return <Value>{value}</Value>;
  if (isEmpty(value)) return <span class="muted">–</span>;
  if (typeof value === "boolean") return <>{value ? "Yes" : "No"}</>;
  if (typeof value === "string" && value.startsWith(PNG_IN_BASE64)) {
    return (
      <details>
        <summary>Show {what}</summary>
        <img class="result-image" src={`data:image/png;base64,${value}`} alt={what} />
      </details>
    );
  }
  if (isResult ? isSecretResult(name, value) : isSecret(name, value)) return <Masked value={value} what={what} />;
  if (isObject(value)) return <Facts facts={factsOf(Object.entries(value), schema, isResult)} />;
  if (Array.isArray(value)) return <List {...{ name, value, isResult }} />;
  if (schema && isList(name, schema)) return <Entries entries={toText(value).split(",")} />;
  if (schema?.format === "duration") return <>{durationText(value)}</>;
  const hasTimeName = /^(\d+|expiration|not_before|.*_time)$/.test(name);
  const isSeconds = typeof value === "number" && value > 1e9 && value < 1e12 && hasTimeName;
  const isDate = typeof value === "string" && /^2\d{3}-\d\d-\d\dT[\d:.]+Z$/.test(value);
  if (isSeconds || (isDate && (hasTimeName || !isUntyped))) return <Moment at={value} />;
  if (isUntyped && typeof value !== "string") return <Value>{value}</Value>;

  const text = toText(value);
  const isLong = text.length > 60 || text.includes("\n");
  return isLong || (isResult && typeof value === "string") ? (
    <Copyable value={text} what={what} />
  ) : (
    <Name>{text}</Name>
  );
}

function List({ name, value, isResult }: ShownProps & { value: Json[] }): VNode {
  const texts = value.map(toText);
  const isShort = texts.length <= 100 && texts.every((it) => it.length < 200 && !it.includes("\n"));
  const entry = (it: Json) => (typeof it === "string" ? it : <Value>{it}</Value>);
  if (isShort) return <Entries entries={value.map(entry)} />;
  const holdsSecret = value.some((it) => isObject(it) && Object.entries(it).some(([key, it]) => isSecret(key, it)));
  const Text = isResult && holdsSecret ? Masked : Copyable;
  return <Text value={texts.join("\n")} what={lowered(titleOf(name))} />;
}

function factsOf(entries: [string, Json][], parent?: Schema, isResult?: boolean): [string, VNode][] {
  return entries.map(([name, value]) => {
    // The keys of a map are names that users have chosen.
    const isDeclared = Object.hasOwn(parent?.properties ?? {}, name);
    const schema = isDeclared ? parent?.properties?.[name] : undefined;
    const isUntyped = !parent?.properties;
    return [isDeclared ? titleOf(name) : name, <Shown key={name} {...{ name, value, schema, isResult, isUntyped }} />];
  });
}

function schemaOf(properties: Property[]): Schema {
  return { properties: Object.fromEntries(properties.map((it) => [it.name, it.schema])) };
}

/** A stored record. In a long one, the members with their default value are folded away. */
export function Stored({ data, properties }: { data: JsonObject; properties: Property[] }): VNode {
  const parent = schemaOf(properties);
  const current = Object.entries(data).filter(([name]) => !properties.some((it) => it.name === name && isObsolete(it)));
  const entries = byRank(current, ([name]) => commonRank(name));
  const usual = entries.filter(([name, value]) => isDefault(parent.properties?.[name], value));
  const folded = entries.length > SHORT_RECORD && usual.length < entries.length ? usual : [];
  return (
    <Card>
      <Facts
        facts={factsOf(
          entries.filter((it) => !folded.includes(it)),
          parent,
        )}
      />
      {folded.length > 0 && (
        <details>
          <summary>{count(folded.length, "default value")}</summary>
          <Facts facts={factsOf(folded, parent)} />
        </details>
      )}
    </Card>
  );
}

/** The answer to a request: its warnings, data, token and lease. */
export function Result({ answer, properties = [] }: { answer: Partial<Answer>; properties?: Property[] }): VNode {
  const data = Object.entries({ ...answer.data, ...answer.auth }).filter(([, value]) => !isEmpty(value));
  const ordered = byRank(data, ([name, value]) => (isSecretResult(name, value) ? 0 : commonRank(name)));
  const facts = factsOf(ordered, schemaOf(properties), true);
  const text = typeof answer.data?.plaintext === "string" ? decodedText(answer.data.plaintext) : undefined;
  if (text) facts.push(["As text", <Masked key="text" value={text} what="text" />]);
  if (answer.lease_id) {
    facts.push(["Lease ID", <Copyable key="lease" value={answer.lease_id} what="lease ID" />]);
    facts.push(["Lease duration", <span key="time">{duration(answer.lease_duration ?? 0)}</span>]);
  }
  return (
    <>
      <Warnings warnings={answer.warnings} />
      {answer.lease_id && <ParentNotice subject="These credentials" />}
      {facts.length === 0 ? (
        <Notice tone="good">Done.</Notice>
      ) : (
        <Card title="Result">
          <Facts facts={facts} />
        </Card>
      )}
    </>
  );
}
