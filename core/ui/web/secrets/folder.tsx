// The page of a folder: its names page by page, the search below it, and its actions.

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { crumbsOf, openSecret, secretLink } from "../kv/link";
import { apiPath, folderOf, pathProblem } from "../kv/mount";
import { MoveDialog } from "../kv/move";
import { useCan } from "../lib/capabilities";
import { visible } from "../lib/characters";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { PRIVATE_INPUT, TextField } from "../parts/form";
import { Await, Empty } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { type FolderPage as Contents, loadFolder, type Place } from "./listing";
import { mayCreateSome, mayTry } from "./rules";
import { SearchBox, SearchResults, useSearchText } from "./search";
import { TreeLevel } from "./tree";

const PAGE_SIZE = 100;

export function FolderPage({ place }: { place: Place }): VNode {
  const { reach, path } = place;
  const { mount } = reach;
  const after = useRoute().query.get("after") ?? "";
  const isSearch = useSearchText() !== "";
  const loaded = useLoad((signal) => loadFolder(place, after, PAGE_SIZE, signal), [place, after]);
  const [isMoving, setMoving] = useState(false);
  // This name stands for any secret in the folder.
  const probe = apiPath(mount, "data", `${path}*`);
  const can = useCan([probe]);
  const mayCreate = can(probe, "create") || mayCreateSome(reach, path);
  const isListed = loaded.data?.patterns === undefined && Boolean(loaded.data?.names.length);
  const actions = (
    <>
      {isListed && !mount.isCubbyhole && can(probe, "read") && (
        <Button onClick={() => setMoving(true)}>Move or copy</Button>
      )}
      {isListed && <Button href={secretLink(mount, path, { compare: 1 })}>Compare</Button>}
      {mayCreate && <Button href={secretLink(mount, path, { import: 1 })}>Import .env</Button>}
      {mayCreate && (
        <Button kind="primary" icon="plus" href={secretLink(mount, path, { new: 1 })}>
          New secret
        </Button>
      )}
    </>
  );
  const closeDialog = (): void => {
    setMoving(false);
    loaded.reload();
  };
  return (
    <Page
      title={path === "" ? mount.path : path.slice(folderOf(path).length)}
      trail={crumbsOf(mount, path)}
      intro={
        mount.isCubbyhole &&
        "Only this token can read these secrets. They are deleted when the token expires or is revoked, such as at logout."
      }
      actions={actions}
      command={command(isSearch && mayTry(reach, "scan", path) ? "kv scan" : "kv list", mount.path + path)}
    >
      <SearchBox label="Search in this folder and below" />
      {isSearch ? (
        <SearchResults folders={[place]} />
      ) : (
        <>
          {(after !== "" || loaded.data?.hasMore) && <Pager place={place} after={after} page={loaded.data} />}
          <Await loaded={loaded}>
            {(page) => <Names place={place} page={page} after={after} mayCreate={mayCreate} />}
          </Await>
        </>
      )}
      {isMoving && <MoveDialog mount={mount} path={path} onClose={closeDialog} />}
    </Page>
  );
}

function Names(props: { place: Place; page: Contents; after: string; mayCreate: boolean }): VNode {
  const { place, page, after, mayCreate } = props;
  const { names, patterns } = page;
  const list = names.length > 0 && (
    <Card flush>
      <TreeLevel place={place} names={names} />
    </Card>
  );
  if (list || patterns) {
    return (
      <>
        {list}
        {patterns && (patterns.length > 0 || !list) && <OpenByName place={place} patterns={patterns} />}
      </>
    );
  }
  if (after !== "")
    return (
      <Card flush>
        <Empty icon="folder" title="No more names">
          Go back to an earlier page.
        </Empty>
      </Card>
    );
  return (
    <Card flush>
      <Empty icon="folder" title="No secrets here yet">
        {mayCreate ? "Create a secret, or import a .env file." : "Your policies do not let you create one here."}
      </Empty>
    </Card>
  );
}

function Pager({ place, after, page }: { place: Place; after: string; page: Contents | undefined }): VNode {
  // The server lists only forwards, so the way back consists of the pages that the user has seen.
  const earlier = useRef(new Map<string, string>());
  const [start, setStart] = useState("");
  const show = (next: string | undefined): void => openSecret(place.reach.mount, place.path, { after: next });
  const forward = (next: string | undefined): void => {
    if (next === undefined || next === after) return;
    earlier.current.set(next, after);
    show(next);
  };
  const jump = (event: Event): void => {
    event.preventDefault();
    forward(start);
  };
  return (
    <div class="folder-pager">
      <form class="row" onSubmit={jump}>
        <input
          {...PRIVATE_INPUT}
          aria-label="Show names after"
          placeholder="Show names after…"
          value={start}
          onInput={(event) => setStart(event.currentTarget.value)}
        />
        <Button submit>Go</Button>
      </form>
      <Button
        icon="back"
        label="Previous page"
        disabled={after === ""}
        onClick={() => show(earlier.current.get(after))}
      />
      <Button
        icon="next"
        label="Next page"
        disabled={page?.hasMore === false}
        onClick={() => forward(page?.names.at(-1))}
      />
    </div>
  );
}

function OpenByName({ place, patterns }: { place: Place; patterns: string[] }): VNode {
  const [name, setName] = useState("");
  const [problem, setProblem] = useState<string>();
  const open = (event: Event): void => {
    event.preventDefault();
    const found = pathProblem(name.replace(/\/$/, ""));
    setProblem(found);
    if (!found) openSecret(place.reach.mount, place.path + name);
  };
  const allowed = patterns.map(visible).join(", ");
  const help =
    allowed && `Your policies allow ${allowed} here.${allowed.includes("+") ? " A + matches one path segment." : ""}`;
  return (
    <Card title="You cannot list this folder">
      <form class="stack" onSubmit={open}>
        <TextField label="Secret name" help={help} error={problem} value={name} onChange={setName} />
        <div class="row">
          <Button submit>Open</Button>
        </div>
      </form>
    </Card>
  );
}
