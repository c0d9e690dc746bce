// The search for secrets by their paths. Its text is the parameter `q` of the page.

import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { visible } from "../lib/characters";
import { count } from "../lib/format";
import { useLoad } from "../lib/load";
import { go, link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { SearchField } from "../parts/form";
import { Icon } from "../parts/icon";
import { Await, Empty, Notice } from "../parts/notice";
import { Card } from "../parts/page";
import { Table } from "../parts/table";
import { Name, Prose } from "../parts/text";
import { type Collection, collect } from "./collect";
import type { Place } from "./listing";

const GAPS_SHOWN_MAX = 3;

/** Returns the text of the search, which is empty if the page shows no search. */
export function useSearchText(): string {
  return useRoute().query.get("q")?.trim() ?? "";
}

export function SearchBox({ label }: { label: string }): VNode {
  const { path, query } = useRoute();
  // Only the first letter adds an entry to the history, so that "Back" ends the search.
  const change = (q: string): void => go(link(`secrets/${path}`, { q }), { replace: query.has("q") });
  return (
    <div class="secret-search">
      <Icon name="search" />
      <SearchField label={label} value={query.get("q") ?? ""} onChange={change} />
    </div>
  );
}

/** Loads the paths once, and filters them while the user types. */
export function SearchResults({ folders }: { folders: Place[] }): VNode {
  const loaded = useLoad((signal) => collect(folders, signal), [folders]);
  return <Await loaded={loaded}>{(collection) => <Matches collection={collection} />}</Await>;
}

/** Returns a text in the form that the search compares. */
function fold(text: string): string {
  return text.normalize().toLowerCase();
}

function Matches({ collection }: { collection: Collection }): VNode {
  const text = useSearchText();
  const { paths } = collection;
  const folded = useMemo(() => paths.map(fold), [paths]);
  const matches = useMemo(() => {
    const words = fold(text).split(/\s+/);
    return paths.filter((_, at) => words.every((word) => folded[at]?.includes(word)));
  }, [paths, folded, text]);
  const widen = useRoute().path !== "" && <Button href={link("secrets", { q: text })}>Search all mounts</Button>;
  const title = (
    <span role="status">{`${matches.length.toLocaleString("en")} of ${count(paths.length, "secret")}`}</span>
  );
  return (
    <>
      <Gaps collection={collection} />
      <Card flush title={title} actions={widen}>
        {matches.length === 0 ? (
          <Empty icon="search" title="No path matches">
            Try fewer words. The search reads paths, not keys or values.
          </Empty>
        ) : (
          <Table
            key={text}
            label="Matches"
            rows={matches}
            rowKey={(path) => path}
            columns={[
              {
                title: "Path",
                cell: (path) => (
                  <a href={link(`secrets/${path}`)}>
                    <Name>{path}</Name>
                  </a>
                ),
              },
            ]}
          />
        )}
      </Card>
    </>
  );
}

function Gaps({ collection: { denied, failed, isCut } }: { collection: Collection }): VNode | null {
  const gaps = [...denied.map((folder) => `You cannot list ${visible(folder)}`), ...failed];
  if (gaps.length === 0 && !isCut) return null;
  return (
    <Notice tone="warning" title="The result may be incomplete">
      {isCut && <p>There are too many paths to search. Search within a folder, or ask for the scan capability.</p>}
      {gaps.slice(0, GAPS_SHOWN_MAX).map((gap) => (
        <p key={gap}>
          <Prose>{gap}</Prose>
        </p>
      ))}
      {gaps.length > GAPS_SHOWN_MAX && (
        <p>The search also left out {count(gaps.length - GAPS_SHOWN_MAX, "more folder")}.</p>
      )}
    </Notice>
  );
}
