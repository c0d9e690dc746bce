// Messages: notices in a page, badges, empty states, and short confirmations.

import type { ComponentChildren, VNode } from "preact";
import { isForbidden, messageOf } from "../lib/http";
import type { Loaded } from "../lib/load";
import { Store, useStore } from "../lib/store";
import { Button } from "./button";
import { Icon, type IconName } from "./icon";

export type Tone = "info" | "good" | "warning" | "bad";

const ICONS: Record<Tone, IconName> = { info: "info", good: "check", warning: "alert", bad: "alert" };
const MESSAGE_SHOWN_MAX = 2000;

interface NoticeProps {
  tone?: Tone;
  title?: ComponentChildren;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

export function Notice({ tone = "info", title, actions, children }: NoticeProps): VNode {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon name={ICONS[tone]} />
      <div class="notice-text">
        {title && <strong>{title}</strong>}
        {children && <div>{children}</div>}
      </div>
      {actions && <div class="row">{actions}</div>}
    </div>
  );
}

/** Shows an error, or nothing if there is none. */
export function ErrorNotice({ error, retry }: { error: unknown; retry?: () => void }): VNode | null {
  if (error === undefined) return null;
  const message = messageOf(error).slice(0, MESSAGE_SHOWN_MAX);
  const isDenied = isForbidden(error);
  return (
    <Notice tone="bad" actions={retry && !isDenied && <Button onClick={retry}>Try again</Button>}>
      <span class="message">{isDenied ? "Permission denied. Your token's policies do not allow this." : message}</span>
    </Notice>
  );
}

/** Renders loaded data. If a later attempt fails, the data and any form in it stay below the error. */
export function Await<T>({ loaded, children }: { loaded: Loaded<T>; children: (data: T) => ComponentChildren }): VNode {
  const { data, error, reload } = loaded;
  return (
    <>
      <ErrorNotice error={error} retry={reload} />
      {data === undefined && error === undefined && <Loading />}
      {data !== undefined && children(data)}
    </>
  );
}

export function Loading(): VNode {
  return <p class="loading">Loading…</p>;
}

export function Badge({ tone, children }: { tone?: Tone; children: ComponentChildren }): VNode {
  return <span class={`badge ${tone ?? ""}`}>{children}</span>;
}

interface EmptyProps {
  icon: IconName;
  title: ComponentChildren;
  actions?: ComponentChildren;
  /** What the user can do next. */
  children?: ComponentChildren;
}

export function Empty({ icon, title, actions, children }: EmptyProps): VNode {
  return (
    <div class="empty">
      <Icon name={icon} />
      <h2>{title}</h2>
      {children && <p>{children}</p>}
      {actions && <div class="row">{actions}</div>}
    </div>
  );
}

const confirmation = new Store<string | undefined>(undefined);
let timer: number | undefined;

/** Confirms an action for a few seconds, for example with "Saved version 3". */
export function toast(text: string): void {
  clearTimeout(timer);
  confirmation.set(text);
  timer = setTimeout(() => confirmation.set(undefined), 5000);
}

export function Toasts(): VNode {
  const text = useStore(confirmation);
  return (
    <div class="toasts" role="status">
      {text && <bdi class="toast">{text.slice(0, 300)}</bdi>}
    </div>
  );
}
