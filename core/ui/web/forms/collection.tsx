// The list of the items of a collection.

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { api } from "../lib/api";
import type { JsonObject } from "../lib/json";
import { useLoad } from "../lib/load";
import { go, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { SearchField } from "../parts/form";
import { Await, Empty } from "../parts/notice";
import { Card } from "../parts/page";
import { type Column, Table } from "../parts/table";
import { Name } from "../parts/text";
import { ActionList, actionLink, mayRun } from "./actions";
import type { Collection } from "./model";
import { fill } from "./openapi";
import { type Place, pageLink } from "./place";
import { Shown } from "./values";
import { lowered, titleOf } from "./words";

export interface CollectionProps {
  place: Place;
  collection: Collection;
}

/** The details of a list that are worth a column. */
const COLUMN = /(name|type|not_after|is_default|created_on)$/;
const COLUMNS_MAX = 4;

export function CollectionView({ place, collection }: CollectionProps): VNode {
  const { title, noun, list, item } = collection;
  const path = place.path + list.template;
  const loaded = useLoad(() => api.list(path), [path]);
  const actions = collection.actions.filter((it) => mayRun(place, it));
  const create = collection.isCreatable && place.may(item, "write") && (
    <Button kind="primary" icon="plus" href={pageLink(path, { new: 1 })}>
      New {noun}
    </Button>
  );
  const next = actions.length > 0 ? "Add one with an action below." : "They appear here once they exist.";
  return (
    <>
      <Await loaded={loaded}>
        {({ keys, key_info }) =>
          keys.length > 0 ? (
            <Items {...{ place, collection, keys, create }} details={key_info ?? {}} />
          ) : (
            <Empty icon="layers" title={`No ${lowered(title)} yet`} actions={create}>
              {create ? `Create the first ${noun}.` : next}
            </Empty>
          )
        }
      </Await>
      {actions.length > 0 && (
        <Card title="Actions" flush>
          <ActionList actions={actions} href={(it) => actionLink(path, it)} />
        </Card>
      )}
    </>
  );
}

type ItemsProps = CollectionProps & { keys: string[]; details: Record<string, JsonObject>; create: VNode | false };

function Items({ place, collection, keys, details, create }: ItemsProps): VNode {
  const filter = useRoute().query.get("q") ?? "";
  const names = Object.keys(Object.values(details)[0] ?? {}).filter((name) => COLUMN.test(name));
  const rows = useMemo(() => {
    const text = (key: string) => [key, ...names.map((name) => details[key]?.[name])].join(" ").toLowerCase();
    return keys.filter((key) => text(key).includes(filter.toLowerCase()));
  }, [keys, filter]);
  const itemLink = (key: string): VNode => (
    <a href={pageLink(place.path + fill(collection.item.template, () => key))}>
      <Name>{key}</Name>
    </a>
  );
  const columns = names.slice(0, COLUMNS_MAX).map(
    (name, index): Column<string> => ({
      title: titleOf(name),
      kind: index > 0 ? "optional" : undefined,
      cell: (key) => <Shown name={name} value={details[key]?.[name] ?? null} />,
    }),
  );
  const first = { title: /^[\da-f-]{36}$/.test(keys[0] ?? "") ? "ID" : "Name", cell: itemLink };
  const search = (q: string): void => go(pageLink(place.path + collection.list.template, { q }), { replace: true });
  return (
    <>
      <div class="list-bar">
        <SearchField label={`Filter ${lowered(collection.title)}`} value={filter} onChange={search} />
        {create}
      </div>
      {rows.length === 0 ? (
        <Empty icon="search" title="Nothing matches">
          Change or clear the filter.
        </Empty>
      ) : (
        <Card flush>
          <Table
            key={filter}
            label={collection.title}
            columns={[first, ...columns]}
            rows={rows}
            rowKey={(key) => key}
          />
        </Card>
      )}
    </>
  );
}
