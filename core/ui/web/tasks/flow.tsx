// A form that makes several requests. It shows them beforehand, and can continue after one that has failed.

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { exists } from "../forms/save";
import { loadCapabilities } from "../lib/capabilities";
import { useAction } from "../lib/load";
import { route, useUnsaved } from "../lib/router";
import { Form } from "../parts/form";
import { Icon } from "../parts/icon";
import { Card } from "../parts/page";
import { Prose } from "../parts/text";

interface Item {
  what: string;
  list: string;
  name: string;
  /** Whether the first step enables the item's mount. */
  isMountNew?: boolean;
}

export interface Step<Results> {
  title: string;
  /** The paths to which the step writes. */
  paths: string[];
  /** The item that the step creates, and must not replace. */
  creates?: Item;
  /** Stores in `results` what later steps need. */
  run(results: Partial<Results>): Promise<unknown>;
}

interface FlowProps<Results> {
  submit: string;
  steps: (Step<Results> | false)[];
  /** Throws if the values are not valid. It runs before the first step. */
  check(): Promise<void> | void;
  onDone(results: Results): void;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

/** Throws if an item exists, because a write would replace it. Asks the user if the token cannot check. */
export async function checkUnused(
  what: string,
  list: string,
  name: string,
  advice = "Choose another name.",
): Promise<void> {
  const found = await exists(`${list}/${name}`, list, name);
  if (found) throw new Error(`The ${what} ${name} already exists. ${advice}`);
  const doubt = `Your token cannot check whether the ${what} ${name} exists.`;
  if (found === undefined && !confirm(`${doubt} If it does, this can overwrite it. Create anyway?`))
    throw new Error(`${doubt} It needs read on ${list}/${name}.`);
}

/** Throws unless an item of a step is new. Once a flow has begun, its names cannot change. */
async function checkItem({ what, list, name, isMountNew }: Item, hasBegun: boolean): Promise<void> {
  const advice = "The failed request may have created it. Keep it, or delete it in another tab and continue.";
  if (hasBegun) await checkUnused(what, list, name, advice);
  else if (!isMountNew) await checkUnused(what, list, name);
}

async function checkRights(paths: string[]): Promise<void> {
  const can = await loadCapabilities(paths);
  const denied = paths.filter((path) => !can(path, "update") && !can(path, "create"));
  if (denied.length > 0) throw new Error(`Nothing was changed. Your token cannot write to ${denied.join(", ")}.`);
}

/** Runs its steps in order, after it has checked the values, the token's rights and that no item exists. */
export function Flow<Results>({ submit, check, onDone, actions, children, ...props }: FlowProps<Results>): VNode {
  const [progress, setProgress] = useState<{ steps: Step<Results>[]; done: number }>();
  const { current: results } = useRef<Partial<Results>>({});
  // Once a step is done, the plan stays, although the page may load what the step has created.
  const { steps, done } = progress ?? { steps: props.steps.filter((it) => it !== false), done: 0 };
  useUnsaved(done > 0 && done < steps.length);
  const action = useAction(async () => {
    const { namespace } = route.value;
    if (done === 0) await check();
    if (done === 0) await checkRights(steps.flatMap(({ paths }) => paths));
    for (const { creates } of steps.slice(done)) if (creates) await checkItem(creates, done > 0);
    for (const [at, step] of steps.entries()) {
      if (at < done) continue;
      if (route.value.namespace !== namespace) return;
      await step.run(results);
      setProgress({ steps, done: at + 1 });
    }
    onDone(results as Results);
  });
  return (
    <div class="flow">
      <Card>
        <Form action={action} submit={done > 0 && !action.isBusy ? "Continue" : submit} actions={actions}>
          <fieldset class="stack" disabled={done > 0 || action.isBusy}>
            {children}
          </fieldset>
        </Form>
      </Card>
      <Card title="Steps">
        <ol class="flow-steps">
          {steps.map(({ title }, at) => (
            <li key={at}>
              <span class={`badge ${at < done ? "good" : ""}`}>
                {at < done
                  ? [
                      <Icon key="icon" name="check" />,
                      <span key="text" class="visually-hidden">
                        Done:
                      </span>,
                    ]
                  : at + 1}
              </span>
              <Prose>{title}</Prose>
            </li>
          ))}
        </ol>
      </Card>
    </div>
  );
}
