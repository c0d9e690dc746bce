// Two folders side by side, such as staging and production, with their missing and different keys.

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { crumbsOf, openSecret, secretLink } from "../kv/link";
import { folderOf } from "../kv/mount";
import { count } from "../lib/format";
import type { Json, JsonObject } from "../lib/json";
import { useAction, useLoad } from "../lib/load";
import { link, route, useRoute } from "../lib/router";
import { CheckField, Form, SuggestField } from "../parts/form";
import { Await, Badge, Empty, Notice, type Tone } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Masked, Name } from "../parts/text";
import { isSame } from "../secret/compare";
import { collect } from "./collect";
import { loadFolder, type Place } from "./listing";
import type { Reach } from "./rules";
import { readStored } from "./stored";

/** Each secret costs a request and an audit entry. */
const SECRETS_MAX = 500;
const CONCURRENT_READS = 4;

interface Side {
  /** The data by the path below the folder. It is `null` if the token may not read it. */
  secrets: Map<string, JsonObject | null>;
  /** The folders that could not be listed, with their mounts. */
  unlisted: string[];
}

type State = "Missing" | "Different" | "Not readable" | "Same";
const TONES: Record<State, Tone | undefined> = {
  Missing: "bad",
  Different: "warning",
  "Not readable": "info",
  Same: undefined,
};

interface Row {
  secret: string;
  key: string;
  state: State;
  values: (Json | undefined)[];
  isDenied: boolean[];
}

const asFolder = (text: string): string => text.replace(/^\/+/, "").replace(/\/*$/, "/");
const addressOf = ({ reach, path }: Place): string => reach.mount.path + path;

async function loadSide(place: Place, signal: AbortSignal): Promise<Side> {
  const { namespace } = route.value;
  const { paths, denied, failed, isCut } = await collect([place], signal);
  if (failed[0]) throw new Error(failed[0]);
  if (isCut || paths.length > SECRETS_MAX) {
    throw new Error(`${addressOf(place)} has more than ${SECRETS_MAX} secrets. Compare smaller folders.`);
  }
  const secrets: Side["secrets"] = new Map();
  const read = async (path: string): Promise<void> => {
    const name = path.slice(addressOf(place).length);
    const { data, isReadable } = await readStored(place.reach.mount, place.path + name, namespace);
    if (data || !isReadable) secrets.set(name, data ?? null);
  };
  while (paths.length > 0 && !signal.aborted) await Promise.all(paths.splice(0, CONCURRENT_READS).map(read));
  return { secrets, unlisted: denied };
}

/** Returns one row for each key of each secret that exists on either side. */
function rowsOf(places: Place[], sides: Side[]): Row[] {
  const names = new Set(sides.flatMap(({ secrets }) => [...secrets.keys()]));
  return [...names].sort().flatMap((secret) => {
    const data = sides.map(({ secrets }) => secrets.get(secret));
    // A secret can exist in a folder that the token may not list.
    const isDenied = places.map((place, at) => {
      const isHidden = sides[at]?.unlisted.some((it) => (addressOf(place) + secret).startsWith(it)) ?? false;
      return data[at] === null || (!data[at] && isHidden);
    });
    const keys = [...new Set(data.flatMap((it) => Object.keys(it ?? {})))].sort();
    return (keys.length > 0 ? keys : [""]).map((key): Row => {
      const values = data.map((it) => (it && Object.hasOwn(it, key) ? it[key] : undefined));
      const isMissing = data.includes(undefined) || (keys.length > 0 && values.includes(undefined));
      const found = isMissing ? "Missing" : isSame(values[0], values[1]) ? "Same" : "Different";
      return { secret, key, values, isDenied, state: isDenied.includes(true) ? "Not readable" : found };
    });
  });
}

export function SideBySidePage({ place, reaches }: { place: Place; reaches: Reach[] }): VNode {
  const { reach, path } = place;
  const chosen = useRoute().query.get("with") ?? "";
  const [typed, setTyped] = useState(chosen);
  useLayoutEffect(() => setTyped(chosen), [chosen]);
  const parent = folderOf(path);
  const siblings = useLoad(
    (signal) => loadFolder({ reach, path: parent }, "", 200, signal),
    [reach.mount.path, parent],
  );
  const suggestions = [
    ...(siblings.data?.names ?? []).filter((it) => it.endsWith("/")).map((it) => reach.mount.path + parent + it),
    ...reaches.filter((it) => it !== reach).map((it) => it.mount.path + path),
  ].filter((it) => it !== addressOf(place));
  const find = (address: string): Place | undefined => {
    const found = reaches.find(({ mount }) => address.startsWith(mount.path));
    return found && { reach: found, path: address.slice(found.mount.path.length) };
  };
  const choose = useAction(async () => {
    const address = asFolder(typed);
    if (!find(address)) throw new Error(`Start the path with its mount, such as ${reach.mount.path}.`);
    openSecret(reach.mount, path, { compare: 1, with: address });
  });
  const other = asFolder(typed) === asFolder(chosen) && find(chosen);
  return (
    <Page title="Compare folders" trail={crumbsOf(reach.mount, `${path}-`)}>
      <Card>
        <div class="inline-form">
          <Form action={choose} submit="Compare">
            <SuggestField
              label="Other folder"
              required
              value={typed}
              onChange={setTyped}
              suggestions={suggestions}
              placeholder={suggestions[0] && `Such as ${suggestions[0]}`}
            />
          </Form>
        </div>
      </Card>
      {other && <Comparison key={chosen} places={[place, other]} />}
    </Page>
  );
}

function Comparison({ places }: { places: Place[] }): VNode {
  const [showsSame, setShowsSame] = useState(false);
  const loaded = useLoad(async (signal) => {
    const sides = await Promise.all(places.map((it) => loadSide(it, signal)));
    return { rows: rowsOf(places, sides), unlisted: sides.flatMap((it) => it.unlisted) };
  }, places.map(addressOf));
  return (
    <Await loaded={loaded}>
      {({ rows, unlisted }) => {
        const shown = rows.filter(({ state }) => showsSame || state !== "Same");
        const numbers = Object.keys(TONES).map(
          (state) => [state, rows.filter((it) => it.state === state).length] as const,
        );
        const summary = numbers.flatMap(([state, number]) => (number ? `${number} ${state.toLowerCase()}` : []));
        return (
          <>
            {unlisted.length > 0 && (
              <Notice tone="warning" title="The comparison is not complete">
                Your token cannot list <Name>{unlisted.join(", ")}</Name>.
              </Notice>
            )}
            <Card
              flush
              title={[count(rows.length, "key"), summary.join(", ")].filter(Boolean).join(": ")}
              actions={<CheckField label="Show equal keys" value={showsSame} onChange={setShowsSame} />}
            >
              {shown.length > 0 ? (
                <Rows places={places} rows={shown} />
              ) : (
                <Empty icon="check" title="No differences found" />
              )}
            </Card>
          </>
        );
      }}
    </Await>
  );
}

function Rows({ places, rows }: { places: Place[]; rows: Row[] }): VNode {
  const side = (place: Place, at: number) => ({
    title: addressOf(place),
    cell: ({ secret, key, values, isDenied }: Row): VNode => {
      const value = values[at];
      if (value !== undefined) return <Masked value={value} what={`${key} of ${addressOf(place)}${secret}`} />;
      if (isDenied[at]) return <span class="muted">Unknown</span>;
      return <a href={secretLink(place.reach.mount, place.path + secret, { edit: 1 })}>Add</a>;
    },
  });
  const name = ({ secret, key, values }: Row): VNode => (
    <>
      <a href={link(`secrets/${places.map(addressOf)[values[0] === undefined ? 1 : 0]}${secret}`)}>
        <Name>{secret}</Name>
      </a>{" "}
      <code>
        <Name>{key}</Name>
      </code>
    </>
  );
  return (
    <div class="side-by-side">
      <Table<Row>
        label="Keys"
        rows={rows}
        rowKey={({ secret, key }) => JSON.stringify([secret, key])}
        columns={[
          { title: "Secret and key", cell: name },
          { title: "State", cell: ({ state }) => <Badge tone={TONES[state]}>{state}</Badge> },
          ...places.map(side),
        ]}
      />
    </div>
  );
}
