// A card for one reading. It says when its data is old, cannot be read, or is denied.

import type { ComponentChildren, VNode } from "preact";
import { roughDuration } from "../lib/format";
import { isForbidden, messageOf } from "../lib/http";
import { Icon } from "../parts/icon";
import { Badge, Loading } from "../parts/notice";
import { Card } from "../parts/page";
import type { Reading } from "./readings";

/** Shows the age of old data, and nothing for current data. */
export function Age({ reading }: { reading: Reading<unknown> }): VNode | null {
  if (!reading.isOld) return null;
  return <Badge tone="warning">As of {roughDuration((Date.now() - (reading.loadedAt ?? 0)) / 1000)} ago</Badge>;
}

/** Says why a reading has failed: the rule that the token lacks, or else the server's reason. */
export function Failure({
  what,
  reading: { path, error },
  sudo,
}: {
  what: string;
  reading: Reading<unknown>;
  sudo?: boolean;
}): VNode {
  if (!isForbidden(error)) {
    return (
      <p class="cluster-remark">
        <Icon name="alert" />
        <span class="message">{messageOf(error).slice(0, 2000)}</span>
      </p>
    );
  }

  return (
    <p class="cluster-remark">
      <Icon name="lock" />
      <span>
        Your token cannot read {what}. It needs {sudo ? "read and sudo" : "read"} on <code>{path}</code> in the root
        namespace.
      </span>
    </p>
  );
}

/** Renders a sentence of the server, with the commands and settings in it as code. */
export function Sentence({ children }: { children: string }): VNode {
  const parts = children
    .slice(0, 2000)
    .replace(/"(strongroom [^"]+)"/g, "`$1`")
    .split(/`([^`]+)`/);
  return <>{parts.map((part, index) => (index % 2 === 1 ? <code key={part}>{part}</code> : part))}</>;
}

interface SectionProps<T> {
  title: string;
  /** The subject of the sentence for a token without rights. */
  what: string;
  sudo?: boolean;
  /** A few words at the right of the title. */
  hint?: string;
  reading: Reading<T>;
  children(data: T): ComponentChildren;
}

export function Section<T>({ title, what, sudo, hint, reading, children }: SectionProps<T>): VNode {
  const { data, error, isOld } = reading;
  const aside = isOld ? <Age reading={reading} /> : data && hint && <span class="cluster-small">{hint}</span>;
  return (
    <Card title={title} actions={aside} flush>
      {data !== undefined && children(data)}
      {data === undefined && error === undefined && <Loading />}
      {data === undefined && error !== undefined && <Failure {...{ what, reading, sudo }} />}
    </Card>
  );
}
