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
import { type Place, pageLink } from "./place";
import { RecordPage } from "./record";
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

interface MountProps {
  place: Place;
  /** The path below the mount. */
  rest: string;
  intro: ComponentChildren;
  actions: ComponentChildren;
  own?: OwnPages;
}

interface Tab extends Link {
  isCurrent: boolean;
  command: string;
  view: VNode;
}

export function MountPages(props: MountProps): VNode {
  const { place, rest, own } = props;
  const { query } = useRoute();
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
    if (own?.template === collection.list.template) return <own.Item key={rest} {...{ place, name, parent }} />;
    return <RecordPage key={rest} {...{ place, name, parent, collection }} endpoint={collection.item} />;
  }
  return (
    <Page title={rest} trail={place.trail} command={command("path-help", place.path)}>
      <Empty icon="search" title="This page does not exist">
        Go back to <a href={pageLink(place.path)}>the mount</a>.
      </Empty>
    </Page>
  );
}

function listLink({ place, own }: MountProps, { list, title }: Collection): Link {
  return { label: own?.template === list.template ? own.title : title, href: pageLink(place.path + list.template) };
}

function tabsOf(props: MountProps, wanted: string | null): Tab[] {
  const { place, rest, own } = props;
  const isOwn = (it: Collection) => own?.template === it.list.template;
  const mayList = (it: Collection) =>
    place.may(it.list, "list") || (isOwn(it) && it.actions.some((action) => mayRun(place, action)));
  const lists = place.model.collections.filter((it) => mayList(it) || it.list.template === rest);
  const tabs = byRank(lists, (it) => (isOwn(it) ? 0 : -1)).map((collection): Tab => {
    const pages = isOwn(collection) ? own : undefined;
    const List = pages?.List ?? CollectionView;
    return {
      ...listLink(props, collection),
      isCurrent: collection.list.template === rest,
      command: pages?.command(place) ?? command("list", place.path + collection.list.template),
      view: <List key={collection.list.template} {...{ place, collection }} />,
    };
  });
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
  return tabs;
}

function Overview(props: MountProps): VNode {
  const { place, intro, actions } = props;
  const tabs = tabsOf(props, useRoute().query.get("tab"));
  const current = tabs.find((it) => it.isCurrent) ?? tabs[0];
  const line = current?.command ?? command("path-help", place.path);
  return (
    <Page
      title={place.trail.at(-1)?.label ?? ""}
      trail={place.trail.slice(0, -1)}
      {...{ intro, actions }}
      command={line}
    >
      {current && <Tabs tabs={tabs} current={current.label} />}
      {current?.view ?? (
        <Empty icon="lock" title="Nothing to show">
          Your policies allow nothing that has a page here. Ask an administrator for access.
        </Empty>
      )}
    </Page>
  );
}
