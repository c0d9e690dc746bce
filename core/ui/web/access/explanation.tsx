// The server's answer to "why is this allowed": the decision, the rules, and hints.

import type { VNode } from "preact";
import { link } from "../lib/router";
import { Entries } from "../parts/list";
import { Badge, Notice, type Tone } from "../parts/notice";
import { Card } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import { isGenerated } from "./identity-api";

export interface Rule {
  policy: string;
  line: number;
  pattern: string;
  capabilities: string[];
  effect: string;
  origins?: { type: string; name?: string }[];
}

export interface Notes {
  hints: string[];
  incomplete: boolean;
  /** The API path of the secret, if the given path leads to none in KV version 2. */
  suggested_path?: string;
}

export interface Decision extends Notes {
  allowed: boolean;
  operation: string;
  path: string;
  message: string;
  rules: Rule[];
}

const EFFECTS: Record<string, [string, Tone?]> = {
  grants: ["Grants", "good"],
  denies: ["Denies", "bad"],
  lacks_capability: ["Lacks the capability", "warning"],
  overruled: ["Overruled by deny"],
  outranked: ["Lower priority"],
  expired: ["Expired"],
  unfilled_template: ["Template has no value"],
};

export function RuleLink({ rule }: { rule: Rule }): VNode {
  return (
    <a href={link(`policies/acl/${rule.policy}`, { line: rule.line })}>
      <Name>{rule.policy}</Name>, line {rule.line}
    </a>
  );
}

function describe(rule: Rule): VNode {
  return (
    <>
      <RuleLink rule={rule} />
      <div class="mono">
        <Name>{rule.pattern}</Name>
      </div>
    </>
  );
}

function origins({ origins = [] }: Rule) {
  // A request has only one entity, so its generated name adds nothing.
  const texts = origins.map(({ type, name }) =>
    name && !(type === "entity" && isGenerated(name)) ? `${type} ${name}` : type,
  );
  return texts.length > 0 && <Entries entries={texts} />;
}

function effect(rule: Rule): VNode {
  const [text, tone] = EFFECTS[rule.effect] ?? [rule.effect];
  return <Badge tone={tone}>{text}</Badge>;
}

export function Explanation({ decision }: { decision: Decision }): VNode {
  const { allowed, operation, path, message, rules } = decision;
  const verdict = allowed ? "good" : "bad";
  const title = (
    <>
      {allowed ? "Allowed" : "Denied"}: {operation} on <Name>{path}</Name>
    </>
  );
  const columns: (Column<Rule> | false)[] = [
    { title: "Rule", cell: describe },
    { title: "Capabilities", kind: "optional", cell: (rule) => rule.capabilities.join(", ") },
    rules.some((rule) => rule.origins?.length) && { title: "From", kind: "optional", cell: origins },
    { title: "Effect", cell: effect },
  ];
  return (
    <div class="stack" aria-live="polite">
      <Notice tone={decision.suggested_path ? "warning" : verdict} title={title}>
        <span class="message">Reason: {message}.</span>
        {decision.suggested_path && (
          <div>
            This result applies to no secret. Explain <Name>{decision.suggested_path}</Name> instead.
          </div>
        )}
      </Notice>
      {rules.length > 0 && (
        <Card flush>
          <Table label="Rules" rows={rules} rowKey={(rule) => String(rules.indexOf(rule))} columns={columns} />
        </Card>
      )}
      <Hints notes={decision} />
      <p class="muted">
        This result covers policies only. Bound CIDRs, quotas or the secrets engine can still reject the request.
      </p>
    </div>
  );
}

export function Hints({ notes }: { notes: Notes }): VNode {
  const hidden = "Policies, entities and groups that you cannot read are omitted.";
  return (
    <>
      {[...notes.hints, ...(notes.incomplete ? [hidden] : [])].map((hint) => (
        <Notice key={hint}>{hint}</Notice>
      ))}
    </>
  );
}
