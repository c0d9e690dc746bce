// The generated pages of a mount. The address of a page is the API path of what it shows.

import type { ComponentChildren, ComponentType, VNode } from "preact";
import { command } from "../lib/command";
import { useRoute } from "../lib/router";
import { Empty } from "../parts/notice";
import { Card, type Link, Page, Tabs } from "../parts/page";
import { ActionList, ActionPage, actionLink, mayRun } from "./actions";
import { type CollectionProps, CollectionView } from "./collection";
import { CreatePage } from "./editor";
import "./forms.css";
import type { Action, Collection } from "./model";
import { mayIssue, type Place, pageLink } from "./place";
import { RecordPage } from "./record";
import { CurrentPlace } from "./references";
import { byRank, dailyRank } from "./words";

/** Pages that replace the generated ones of a collection. */
export interface OwnPages {
  /** The template of the list, such as `certs`. */
  template: string;
  title: string;
  command(place: Place): string;
  List: ComponentType<CollectionProps>;
  Item: ComponentType<{ place: Place; name: string; parent: Link }>;
}

/** The pages that a type of mount has besides the generated ones. */
export interface Tasks {
  /** The first tab. It shows its own commands. */
  home?: { label: string; View: ComponentType<{ place: Place }> };
  own?: OwnPages[];
  /** The templates of the lists that are not under "Advanced", in the order of their tabs. */
  daily?: string[];
  /** Whole pages, by the parameter `task` of their address. */
  pages?: Map<string, ComponentType<{ place: Place }>>;
  /** A card at the top of the page of a role. */
  RoleCard?: ComponentType<{ mount: string; name: string }>;
}

interface MountProps {
  place: Place;
  /** The path below the mount. */
  rest: string;
  intro: ComponentChildren;
  actions: ComponentChildren;
  tasks: Tasks;
}

interface Tab extends Link {
  isCurrent: boolean;
  isDaily?: boolean;
  command?: string;
  view: VNode;
}

export function MountPages(props: MountProps): VNode {
  return (
    <CurrentPlace.Provider value={props.place}>
      <MountPage {...props} />
    </CurrentPlace.Provider>
  );
}

function MountPage(props: MountProps): VNode {
  const { place, rest, tasks } = props;
  const { query } = useRoute();
  const Task = tasks.pages?.get(query.get("task") ?? "");
  if (Task) return <Task key={query.toString()} place={place} />;
  const { collections, settings, actions } = place.model;
  const listed = collections.find((it) => it.list.template === rest);
  const action = (listed?.actions ?? (rest ? [] : actions)).find((it) => it.endpoint.template === query.get("action"));
  const tabLink = (label: string) => ({ label, href: pageLink(place.path, { tab: label.toLowerCase() }) });
  if (action) {
    const trail = [...place.trail, listed ? listLink(props, listed) : tabLink("Actions")];
    return <ActionPage key={action.endpoint.template} {...{ place, action, trail }} />;
  }
  if (listed?.isCreatable && query.has("new")) return <CreatePage key={rest} place={place} collection={listed} />;
  if (listed || rest === "") return <Overview {...props} />;
  const setting = settings.find((it) => it.endpoint.template === rest);
  if (setting) {
    return (
      <RecordPage
        key={rest}
        place={place}
        endpoint={setting.endpoint}
        name={setting.title}
        parent={tabLink("Settings")}
      />
    );
  }
  for (const collection of collections) {
    const prefix = collection.item.template.split("{")[0] ?? "";
    const [name, parent] = [rest.slice(prefix.length), listLink(props, collection)];
    // A longer path belongs to another endpoint, and reading it could have effects.
    if (!rest.startsWith(prefix) || name.includes("/")) continue;
    const own = !["advanced", "edit", "action"].some((it) => query.has(it)) && ownPages(tasks, collection);
    if (own) return <own.Item key={rest} {...{ place, name, parent }} />;
    const card = collection.list.template === "role" && tasks.RoleCard && (
      <tasks.RoleCard mount={place.path} name={name} />
    );
    return <RecordPage key={rest} {...{ place, name, parent, collection, card }} endpoint={collection.item} />;
  }
  return (
    <Page title={rest} trail={place.trail} command={command("path-help", place.path)}>
      <Empty icon="search" title="This page does not exist">
        Go back to <a href={pageLink(place.path)}>the mount</a>.
      </Empty>
    </Page>
  );
}

function ownPages({ own }: Tasks, { list }: Collection): OwnPages | undefined {
  return own?.find(({ template }) => template === list.template);
}

function listLink({ place, tasks }: MountProps, collection: Collection): Link {
  return {
    label: (ownPages(tasks, collection) ?? collection).title,
    href: pageLink(place.path + collection.list.template),
  };
}

function listTabs(props: MountProps): Tab[] {
  const { place, rest, tasks } = props;
  const mayList = (it: Collection) => place.may(it.list, "list") || (it.list.template === "certs" && mayIssue(place));
  const lists = place.model.collections.filter((it) => mayList(it) || it.list.template === rest);
  const rank = (it: Collection): number => tasks.daily?.indexOf(it.list.template) ?? -1;
  return byRank(lists, rank).map((collection) => {
    const pages = ownPages(tasks, collection);
    const List = pages?.List ?? CollectionView;
    return {
      ...listLink(props, collection),
      isCurrent: collection.list.template === rest,
      isDaily: rank(collection) >= 0,
      command: pages?.command(place) ?? command("list", place.path + collection.list.template),
      view: <List key={collection.list.template} {...{ place, collection }} />,
    };
  });
}

/** Returns the tabs of a mount that the token may use. `wanted` is the parameter `tab` of the address. */
function tabsOf(props: MountProps, wanted: string | null): Tab[] {
  const {
    place,
    tasks: { home },
  } = props;
  const tabs = listTabs(props);
  const add = (label: string, actions: Action[], href: (action: Action) => string): void => {
    if (actions.length === 0) return;
    const tab = label.toLowerCase();
    tabs.push({
      label,
      href: pageLink(place.path, { tab }),
      isCurrent: wanted === tab,
      command: command("path-help", place.path),
      view: (
        <Card flush>
          <ActionList actions={actions} href={href} />
        </Card>
      ),
    });
  };
  const settings = place.model.settings.filter((it) => place.may(it.endpoint, "read"));
  add("Settings", settings, (it) => pageLink(place.path + it.endpoint.template));
  const actions = place.model.actions.filter((it) => mayRun(place, it));
  const rank = ({ endpoint }: Action) => (endpoint.parameters.length > 1 ? -1 : dailyRank(endpoint.template));
  add("Actions", byRank(actions, rank), (it) => actionLink(place.path, it));
  if (!home || tabs.length === 0) return tabs;
  return [
    {
      label: home.label,
      href: pageLink(place.path),
      isCurrent: false,
      isDaily: true,
      view: <home.View place={place} />,
    },
    ...tabs,
  ];
}

function Overview(props: MountProps): VNode {
  const { place, intro, actions } = props;
  const tabs = tabsOf(props, useRoute().query.get("tab"));
  const current = tabs.find((it) => it.isCurrent) ?? tabs[0];
  const line = current ? current.command : command("path-help", place.path);
  const [daily, others] = [tabs.filter((it) => it.isDaily), tabs.filter((it) => !it.isDaily)];
  const advanced = others[0] !== undefined && { label: "Advanced", href: others[0].href };
  return (
    <Page
      title={place.trail.at(-1)?.label ?? ""}
      trail={place.trail.slice(0, -1)}
      {...{ intro, actions }}
      command={line}
    >
      {current && daily.length > 0 && (
        <Tabs tabs={[...daily, advanced]} current={current.isDaily ? current.label : "Advanced"} />
      )}
      {current && !current.isDaily && <Tabs tabs={others} current={current.label} minor={daily.length > 0} />}
      {current?.view ?? (
        <Empty icon="lock" title="Nothing to show">
          Your policies do not grant access to any page in this mount. Ask an administrator.
        </Empty>
      )}
    </Page>
  );
}
