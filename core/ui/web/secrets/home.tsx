// The first page: the highest folders and secrets that the token may use, and the search in all of them.

import type { VNode } from "preact";
import type { KvMount } from "../kv/mount";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { link } from "../lib/router";
import { Button } from "../parts/button";
import { Badge, Empty } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { Prose } from "../parts/text";
import type { Place } from "./listing";
import { mayTry, type Reach, startingPoints } from "./rules";
import { SearchBox, SearchResults, useSearchText } from "./search";
import { TreeNode } from "./tree";

/** With at most this many starting points, they are expanded. */
const EXPANDED_MAX = 3;

function describeMount(mount: KvMount): string {
  return mount.isCubbyhole ? "Only for this token" : `KV ${mount.version}`;
}

function commandOf(first: Place | undefined, isSearch: boolean): string {
  if (!first) return command("read", "sys/internal/ui/mounts");
  const { reach, path } = first;
  if (isSearch && mayTry(reach, "scan", path)) return command("kv scan", reach.mount.path + path);
  if (mayTry(reach, "list", path)) return command("kv list", reach.mount.path + path);
  return command("read", "sys/internal/ui/resultant-acl");
}

export function HomePage({ reaches }: { reaches: Reach[] }): VNode {
  const isSearch = useSearchText() !== "";
  // A mount with public listing is visible without any rule.
  const usable = reaches.filter(({ rules }) => rules?.length !== 0);
  const starts = usable.flatMap((reach) => startingPoints(reach).map((path) => ({ reach, path })));
  const shared = starts.filter(({ reach }) => !reach.mount.isCubbyhole);
  return (
    <Page title="Secrets" command={commandOf(starts[0], isSearch)}>
      {starts.length > 0 && <SearchBox label="Search all secrets" />}
      {isSearch && <SearchResults folders={usable.map((reach) => ({ reach, path: "" }))} />}
      {!isSearch && shared.length === 0 && <NoMounts />}
      {!isSearch && starts.length > 0 && (
        <Card flush>
          <ul class="tree tree-roots">
            {starts.map((place) => {
              const { mount } = place.reach;
              const label = mount.path + place.path;
              const startsOpen = !mount.isCubbyhole && shared.length <= EXPANDED_MAX;
              return (
                <TreeNode key={label} place={place} label={label} startsOpen={startsOpen}>
                  <span class="tree-description">{!mount.isCubbyhole && <Prose>{mount.description}</Prose>}</span>
                  <Badge>{describeMount(mount)}</Badge>
                </TreeNode>
              );
            })}
          </ul>
        </Card>
      )}
    </Page>
  );
}

function NoMounts(): VNode | null {
  const can = useCan(["sys/mounts/secret"]);
  if (!can.isKnown) return null;
  if (!can("sys/mounts/secret", "update")) {
    return (
      <Card flush>
        <Empty icon="lock" title="No secrets available">
          Your policies do not grant access to a KV secrets engine in this namespace. Ask an administrator for access.
        </Empty>
      </Card>
    );
  }
  const enable = (
    <Button kind="primary" href={link("engines")}>
      Open secrets engines
    </Button>
  );
  return (
    <Card flush>
      <Empty icon="key" title="No KV secrets engine yet" actions={enable}>
        Enable the KV secrets engine to store passwords, keys and settings.
      </Empty>
    </Card>
  );
}
