// The layout of a mount whose daily task needs a role: the task, or the flow that creates a role.

import type { ComponentChildren, ComponentType, VNode } from "preact";
import { useState } from "preact/hooks";
import type { Place } from "../forms/place";
import { useCan } from "../lib/capabilities";
import { Button } from "../parts/button";
import { toast } from "../parts/notice";
import { type Choice, NoChoice } from "./parts";

export interface SetupProps {
  mount: string;
  /** The button that leaves the flow. */
  actions: ComponentChildren;
  onDone(role: string): void;
}

interface RoleTaskProps {
  place: Place;
  role: Choice;
  /** The text of the button that opens `Setup`. */
  verb: string;
  /** Why the mount needs a role. */
  intro: string;
  Setup: ComponentType<SetupProps>;
  children(setupButton: ComponentChildren): VNode;
}

export function RoleTask({ place, role, verb, intro, Setup, children }: RoleTaskProps): VNode {
  const [isAdding, setAdding] = useState(false);
  const anyRole = `${place.path}roles/-`;
  const can = useCan([anyRole]);
  const done = (name: string): void => {
    toast(`Created the role ${name}`);
    setAdding(false);
    role.choose(name);
    role.reload();
  };
  if (isAdding)
    return (
      <Setup mount={place.path} onDone={done} actions={<Button onClick={() => setAdding(false)}>Cancel</Button>} />
    );
  const button = (can(anyRole, "update") || can(anyRole, "create")) && (
    <Button kind={role.isEmpty ? "primary" : undefined} icon="plus" onClick={() => setAdding(true)}>
      {verb}
    </Button>
  );
  if (role.isOffered) return children(button);
  return (
    <NoChoice choice={role} what="roles" actions={button}>
      {intro}
    </NoChoice>
  );
}
