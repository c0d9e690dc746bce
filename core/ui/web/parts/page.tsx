// The layout of a page: title, command, tabs, cards and lists of facts.

import type { ComponentChildren, VNode } from "preact";
import { useEffect } from "preact/hooks";
import { visible } from "../lib/characters";
import { uiUrl } from "../lib/http";
import { CopyButton } from "./button";
import { Icon } from "./icon";
import { breakable, Name } from "./text";
import { PageWarnings } from "./warnings";

export interface Link {
  label: string;
  href: string;
}

interface PageProps {
  title: string;
  /** The pages above this one. */
  trail?: Link[];
  /** One sentence, or a few facts, below the title. */
  intro?: ComponentChildren;
  /** The main action comes first, and a destructive one last. */
  actions?: ComponentChildren;
  /** The command that does the same as this page. Make it with `command()`. */
  command?: string;
  children?: ComponentChildren;
}

function useTitle(title: string): void {
  useEffect(() => {
    const before = document.title;
    const own = `${visible(title)} · Strongroom`;
    document.title = own;
    return () => {
      if (document.title === own) document.title = before;
    };
  }, [title]);
}

export function Page({ title, trail = [], intro, actions, command, children }: PageProps): VNode {
  useTitle(title);
  return (
    <div class="page">
      <header class="page-head">
        <div class="page-title">
          {trail.length > 0 && (
            <nav class="trail" aria-label="Breadcrumb">
              {trail.map(({ label, href }) => (
                <a key={href} href={href}>
                  <Name>{label}</Name>
                </a>
              ))}
            </nav>
          )}
          <h1>
            <Name>{title}</Name>
          </h1>
          {intro && <div class="muted">{intro}</div>}
        </div>
        {actions && <div class="row">{actions}</div>}
      </header>
      <PageWarnings />
      {children}
      {command && <Command text={command} />}
    </div>
  );
}

/** A page without navigation, for the steps before the login. In a dialog it has no frame of its own. */
export function Panel({ title, intro, command, children }: Omit<PageProps, "trail" | "actions">): VNode {
  useTitle(title);
  return (
    <div class="panel">
      <Brand />
      <div class="panel-body stack">
        <header>
          <h1>{title}</h1>
          {intro && <div class="muted">{intro}</div>}
        </header>
        {children}
      </div>
      {command && <Command text={command} />}
    </div>
  );
}

export function Brand(): VNode {
  return (
    <span class="brand">
      <img src={new URL("icon.svg", uiUrl).href} alt="" width={26} height={26} />
      Strongroom
    </span>
  );
}

/** A command line with a button that copies it. */
export function Command({ text }: { text: string }): VNode {
  return (
    <div class="command">
      <Icon name="terminal" />
      <code dir="ltr">
        {text.split(/((?<= )-\S+)/).map((part, index) =>
          index % 2 ? (
            <span key={part} class="flag">
              {part}
            </span>
          ) : (
            breakable(part)
          ),
        )}
      </code>
      <CopyButton text={text} what="command" />
    </div>
  );
}

interface CardProps {
  title?: ComponentChildren;
  actions?: ComponentChildren;
  /** Removes the padding, for a table. */
  flush?: boolean;
  children?: ComponentChildren;
}

export function Card({ title, actions, flush, children }: CardProps): VNode {
  return (
    <section class="card">
      {title && (
        <header class="card-head">
          <h2>{title}</h2>
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class={flush ? undefined : "card-body stack"}>{children}</div>
    </section>
  );
}

/** Links to the views of a page. `current` is the label of the view that is shown. `minor` is for a second row. */
export function Tabs({ tabs, current, minor }: { tabs: (Link | false)[]; current: string; minor?: boolean }): VNode {
  return (
    <nav class={minor ? "tabs minor" : "tabs"} aria-label={minor ? "More views" : "Views"}>
      {tabs.map(
        (tab) =>
          tab && (
            <a key={tab.href} href={tab.href} aria-current={tab.label === current ? "page" : undefined}>
              {tab.label}
            </a>
          ),
      )}
    </nav>
  );
}

/** Names with their values. Entries that are `false` are left out. */
export function Facts({ facts }: { facts: ([string, ComponentChildren] | false)[] }): VNode {
  return (
    <dl class="facts">
      {facts.map(
        (fact) =>
          fact && (
            <div key={fact[0]}>
              <dt>
                <Name>{fact[0]}</Name>
              </dt>
              <dd>{fact[1]}</dd>
            </div>
          ),
      )}
    </dl>
  );
}
