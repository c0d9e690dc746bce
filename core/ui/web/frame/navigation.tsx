// The navigation: namespace, sections and the user.

import { Fragment, type VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { useLoad } from "../lib/load";
import { link, mayLeave, useRoute } from "../lib/router";
import type { Session } from "../lib/session";
import { Button } from "../parts/button";
import { Icon } from "../parts/icon";
import { Brand } from "../parts/page";
import { Name } from "../parts/text";
import { LogoutDialog, logOut } from "../start";
import { loadPermitted, SECTIONS } from "./sections";

export function Navigation({ user, current }: { user: Session; current: string }): VNode {
  const route = useRoute();
  const [isOpen, setOpen] = useState(false);
  const [isLeaving, setLeaving] = useState(false);
  const permitted = useLoad(loadPermitted, [route.namespace]);
  const isPermitted = (id: string): boolean => permitted.data?.includes(id) ?? permitted.error !== undefined;
  const offered = SECTIONS.filter(
    ({ id, needs, isRootOnly }) => id === current || (!(isRootOnly && route.namespace) && (!needs || isPermitted(id))),
  );
  const leave = (): unknown => mayLeave() && (user.isOwn && user.dependents ? setLeaving(true) : logOut());
  // Each new page closes the menu.
  useLayoutEffect(() => setOpen(false), [route]);
  const mark = (id: string): "page" | undefined => (id === current ? "page" : undefined);
  return (
    <header class="side">
      <div class="side-head">
        <Brand />
        <button
          type="button"
          class="button square"
          aria-label="Menu"
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <Icon name="menu" />
        </button>
      </div>
      <nav aria-label="Main" class={isOpen ? "open" : undefined}>
        <a class="namespace" href={link("namespaces")} aria-current={mark("namespaces")}>
          <Icon name="layers" />
          <span>
            <small>Namespace</small> <Name>{route.namespace || "root"}</Name>
          </span>
        </a>
        {offered.map(({ id, label, icon, group }) => (
          // With the key, a link keeps its element and the focus when other sections appear above it.
          <Fragment key={id}>
            {group && <span class="side-group">{group}</span>}
            <a href={link(id)} aria-current={mark(id)}>
              <Icon name={icon} />
              {label}
            </a>
          </Fragment>
        ))}
        <span class="side-space" />
        <div class="side-user">
          <Name>{user.name}</Name>
          <Button kind="quiet" icon="logout" onClick={leave}>
            Log out
          </Button>
        </div>
      </nav>
      {isLeaving && user.dependents && <LogoutDialog user={user} onClose={() => setLeaving(false)} />}
    </header>
  );
}
