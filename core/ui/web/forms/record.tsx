// The page of one item of a collection, or of one setting.

import type { VNode } from "preact";
import { LockoutWarning } from "../access/lockout";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { isForbidden } from "../lib/http";
import { useLoad } from "../lib/load";
import { go, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Await, Empty, Notice, toast } from "../parts/notice";
import { Card, type Link, Page } from "../parts/page";
import { ActionList, ActionPage, actionLink, useAllowed } from "./actions";
import { EditPage } from "./editor";
import type { Action, Collection } from "./model";
import { type Endpoint, fill } from "./openapi";
import { type Place, pageLink } from "./place";
import { findRecord, isReplacedWhole, methodOf } from "./save";
import { Stored } from "./values";
import { byRank, dailyRank, wholeLoss } from "./words";

interface RecordProps {
  place: Place;
  endpoint: Endpoint;
  /** The name of the item, or the title of the setting. */
  name: string;
  parent: Link;
  /** Missing for a setting. */
  collection?: Collection;
  /** It stands above the stored values. */
  card?: VNode | false;
}

export function RecordPage(props: RecordProps): VNode {
  const { place, endpoint, name, parent, collection } = props;
  const { query } = useRoute();
  const action = collection?.itemActions.find((it) => it.endpoint.template === query.get("action"));
  const href = pageLink(place.path + fill(endpoint.template, () => name));
  const trail = [...place.trail, parent, { label: name, href }];
  if (action) return <ActionPage key={action.endpoint.template} {...{ place, action, trail }} item={name} />;
  return <Details key={query.has("edit")} {...props} trail={trail} isEditing={query.has("edit")} />;
}

function Details(props: RecordProps & { trail: Link[]; isEditing: boolean }): VNode {
  const { place, endpoint, name, parent, collection, trail } = props;
  const editor = collection?.editor ?? endpoint;
  const [path = "", target = ""] = [endpoint, editor].map((it) => place.path + fill(it.template, () => name));
  const can = useCan([path, target]);
  const loaded = useLoad(async () => (endpoint.read ? findRecord(path) : { record: {}, reason: undefined }), [path]);
  const record = loaded.data?.record;
  const method = methodOf(editor, can(target, "patch"));
  const verb = !record ? "Configure" : isReplacedWhole(editor) ? "Replace" : "Edit";
  const mayWrite = method === "patch" || can(target, record || !editor.distinguishesCreate ? "update" : "create");
  const mayEdit = editor.write && mayWrite && record !== undefined && (record !== null || !collection);
  if (props.isEditing && record !== undefined && can.isKnown) {
    return <EditPage title={verb} {...{ trail, editor, method, path, target, record }} />;
  }
  const remove = async (): Promise<void> => {
    const { warnings } = await api.call("DELETE", path);
    // A warning can say that nothing was deleted.
    if (!warnings?.length) toast(`Deleted ${name}`);
    go(parent.href);
  };
  const edit = mayEdit && (
    <Button kind={collection ? undefined : "primary"} icon="edit" href={pageLink(path, { edit: 1 })}>
      {verb}
    </Button>
  );
  const { loss, ...question } = deletionOf(props);
  const buttons = record && (
    <>
      {edit}
      {endpoint.delete && can(path, "delete") && (
        <ConfirmButton verb="Delete" icon="trash" {...question} onConfirm={remove}>
          <LockoutWarning path={path} />
          {loss} This cannot be undone.
        </ConfirmButton>
      )}
    </>
  );
  const intro = collection ? undefined : endpoint.description;
  const properties = [...(endpoint.read?.output ?? []), ...(editor.write?.input ?? [])];
  const line = command(endpoint.read ? "read" : "delete", path);
  return (
    <Page title={name} trail={trail.slice(0, -1)} intro={intro} actions={buttons} command={line}>
      {(record || isForbidden(loaded.error)) && props.card}
      <Await loaded={loaded}>
        {({ record: data, reason }) => {
          if (!endpoint.read) return <Notice>The server returns no details for this entry.</Notice>;
          if (data) return <Stored data={data} properties={properties} />;
          const cause = reason && <span class="message">{reason}</span>;
          return collection ? (
            <Empty icon="search" title={`This ${collection.noun} does not exist`}>
              {cause}
              Choose another one from <a href={parent.href}>the list</a>.
            </Empty>
          ) : (
            <Empty icon="engine" title="Not configured yet" actions={edit}>
              {cause}
              {mayEdit ? "Configure it to begin." : "Ask an administrator to configure it."}
            </Empty>
          );
        }}
      </Await>
      {collection && record !== null && (
        <ItemActions {...{ place, path, name }} actions={collection.itemActions} isFolded={Boolean(props.card)} />
      )}
    </Page>
  );
}

/** The auth methods in which the deletion of a user or role revokes its tokens. */
const REVOKING_METHODS = ["approle", "aws", "azure", "cert", "jwt", "kubernetes", "oidc", "userpass"];

function revokesTokens({ path, type }: Place, { template }: Endpoint): boolean {
  return path.startsWith("auth/") && REVOKING_METHODS.includes(type) && /^(role|users|certs)\/[^/]+$/.test(template);
}

/** Returns the question before a deletion, the name to type, and the consequences. */
function deletionOf({ place, endpoint, name, collection }: RecordProps): { title: string; name: string; loss: string } {
  const mount = place.path.slice(0, -1);
  if (collection) {
    const { noun } = collection;
    const loss =
      noun === "key"
        ? "Clients can no longer use this key. If it encrypted any data, that data can no longer be decrypted."
        : revokesTokens(place, endpoint)
          ? `This also revokes the service tokens of this ${noun}, with their child tokens and leases.`
          : `Tokens and credentials that were already issued for this ${noun} may remain valid.`;
    return { title: `Delete the ${noun} ${name}?`, name, loss };
  }
  const what = wholeLoss(endpoint) ?? `the setting "${name}"`;
  return { title: `Delete ${what} in ${mount}?`, name: mount, loss: `This deletes ${what} in this mount.` };
}

interface ItemActionsProps {
  place: Place;
  path: string;
  name: string;
  actions: Action[];
  /** Set it if a card on the page covers the daily work. */
  isFolded: boolean;
}

function ItemActions(props: ItemActionsProps): VNode | null {
  const allowed = useAllowed(props.place, props.actions, props.name);
  const actions = byRank(allowed, (it) => dailyRank(it.endpoint.template));
  if (actions.length === 0) return null;

  const list = <ActionList actions={actions} href={(it) => actionLink(props.path, it)} />;
  return props.isFolded ? (
    <details>
      <summary>Advanced actions</summary>
      <Card flush>{list}</Card>
    </details>
  ) : (
    <Card title="Actions" flush>
      {list}
    </Card>
  );
}
