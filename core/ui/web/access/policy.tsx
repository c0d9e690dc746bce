// One policy, with its text and its actions.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Await, Empty, toast } from "../parts/notice";
import { type Link, Page } from "../parts/page";
import { Time } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { LockoutWarning } from "./lockout";
import { operand, type Policy, policyPath, readPolicy } from "./policy-api";
import { PolicyText } from "./policy-text";

export const policiesTrail = (): Link[] => [{ label: "Policies", href: link("policies") }];

export function PolicyPage({ name }: { name: string }): VNode {
  const line = Number(useRoute().query.get("line"));
  const loaded = useLoad(() => readPolicy(name), [name]);
  const stored = loaded.data?.name === "root" ? undefined : loaded.data;
  return (
    <Page
      title={name}
      trail={policiesTrail()}
      intro={stored && <Summary policy={stored} />}
      actions={stored && <Actions name={stored.name} />}
      command={command("policy read", ...operand(name))}
    >
      <Await loaded={loaded}>
        {(policy) => (policy ? <Content policy={policy} line={line} /> : <MissingPolicy />)}
      </Await>
    </Page>
  );
}

function Summary({ policy }: { policy: Policy }): VNode {
  return (
    <>
      Version {policy.version}, saved <Time at={policy.modified} />.
      {policy.expiration && [" It expires ", <Time key="end" at={policy.expiration} />, "."]}
    </>
  );
}

function Content({ policy, line }: { policy: Policy; line: number }): VNode {
  if (policy.name === "root") {
    return (
      <Empty icon="policy" title="This policy allows everything">
        The root policy has no rules and cannot be changed. Use tokens with other policies for daily work.
      </Empty>
    );
  }
  return (
    <>
      <Warnings warnings={policy.warnings} />
      <PolicyText text={policy.policy} line={line} />
    </>
  );
}

function Actions({ name }: { name: string }): VNode {
  const path = policyPath(name);
  const can = useCan([path]);
  const remove = async (): Promise<void> => {
    await api.remove(path);
    toast(`Deleted the policy ${name}`);
    go(link("policies"));
  };
  return (
    <>
      {can(path, "update") && (
        <Button kind="primary" icon="edit" href={link(`policies/edit/${name}`)}>
          Edit
        </Button>
      )}
      <Button href={link("policies/explain", { for: "policies", policy: name })}>Explain a request</Button>
      {name !== "default" && can(path, "delete") && (
        <ConfirmButton verb="Delete" icon="trash" name={name} title={`Delete the policy ${name}?`} onConfirm={remove}>
          <LockoutWarning policy={name} />
          Tokens, entities and groups with this policy immediately lose its rules, including deny rules. This cannot be
          undone.
        </ConfirmButton>
      )}
    </>
  );
}

export function MissingPolicy(): VNode {
  return (
    <Empty
      icon="policy"
      title="This policy does not exist"
      actions={<Button href={link("policies")}>Open policies</Button>}
    >
      Tokens that refer to this policy gain nothing from it until you create it.
    </Empty>
  );
}
