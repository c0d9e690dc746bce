// The tree of folders and secrets. A folder loads its names when it is expanded.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { secretLink } from "../kv/link";
import { isFolder } from "../kv/mount";
import { visible } from "../lib/characters";
import { useLoad } from "../lib/load";
import { Icon } from "../parts/icon";
import { Await } from "../parts/notice";
import { Name } from "../parts/text";
import { type FolderPage, loadFolder, type Place } from "./listing";

/** The number of names in an expanded folder. Its own page has the others. */
const BRANCH_SIZE = 20;

interface NodeProps {
  place: Place;
  label: string;
  startsOpen?: boolean;
  /** Facts at the end of the row. */
  children?: ComponentChildren;
}

export function TreeNode({ place, label, startsOpen = false, children }: NodeProps): VNode {
  const hasChildren = isFolder(place.path);
  const [isOpen, setOpen] = useState(startsOpen && hasChildren);
  return (
    <li>
      <div class="tree-row">
        {hasChildren && (
          <button
            type="button"
            class="button quiet square"
            aria-label={`Contents of ${visible(label)}`}
            aria-expanded={isOpen}
            onClick={() => setOpen(!isOpen)}
          >
            <Icon name={isOpen ? "down" : "next"} />
          </button>
        )}
        <a href={secretLink(place.reach.mount, place.path)}>
          <Icon name={hasChildren ? "folder" : "key"} />
          <Name>{label}</Name>
        </a>
        {children}
      </div>
      {isOpen && <Branch place={place} />}
    </li>
  );
}

export function TreeLevel({ place: { reach, path }, names }: { place: Place; names: string[] }): VNode {
  return (
    <ul class="tree">
      {names.map((name) => (
        <TreeNode key={name} place={{ reach, path: path + name }} label={name} />
      ))}
    </ul>
  );
}

function Branch({ place }: { place: Place }): VNode {
  const loaded = useLoad((signal) => loadFolder(place, "", BRANCH_SIZE, signal), [place]);
  return (
    <div class="tree-branch">
      <Await loaded={loaded}>
        {(page) => (
          <>
            <TreeLevel place={place} names={page.names} />
            <BranchNote place={place} page={page} />
          </>
        )}
      </Await>
    </div>
  );
}

function BranchNote({ place, page: { names, hasMore, patterns } }: { place: Place; page: FolderPage }): VNode | null {
  const note = (text: string, action: string): VNode => (
    <p class="tree-note">
      {text} <a href={secretLink(place.reach.mount, place.path)}>{action}</a>
    </p>
  );
  if (hasMore) return note("Not all entries are shown.", "Open the folder");
  if (patterns && (patterns.length > 0 || names.length === 0))
    return note("You cannot list this folder.", "Enter a name");
  return names.length === 0 ? note("No secrets yet.", "Open the folder") : null;
}
