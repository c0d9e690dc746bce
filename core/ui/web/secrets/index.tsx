// Chooses the page for an address below `#/secrets`.

import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { isFolder } from "../kv/mount";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Await, Empty } from "../parts/notice";
import { Card, Page } from "../parts/page";
import { NewSecretPage, SecretPage } from "../secret";
import { FolderPage } from "./folder";
import { HomePage } from "./home";
import { ImportPage } from "./import";
import { loadReach } from "./reach";
import type { Reach } from "./rules";
import { SideBySidePage } from "./side-by-side";
import "./secrets.css";

export { UnwrapPage } from "./unwrap";

export function SecretsPage(): VNode {
  const { path: address, query } = useRoute();
  const loaded = useLoad(loadReach, []);
  const last = useRef<{ address: string; reach?: Reach }>({ address });
  // A page keeps its typed text, even if a new login gives a token that cannot see the mount.
  const kept = last.current.address === address ? last.current.reach : undefined;
  const reach = loaded.data?.find(({ mount }) => `${address}/`.startsWith(mount.path)) ?? kept;
  last.current = { address, reach };
  if (!loaded.data) {
    return (
      <Page title="Secrets">
        <Await loaded={loaded}>{() => null}</Await>
      </Page>
    );
  }
  if (address === "") return <HomePage reaches={loaded.data} />;
  if (!reach) return <NoMount address={address} />;
  const { mount } = reach;
  const path = address.slice(mount.path.length);
  if (query.has("import")) return <ImportPage key={address} mount={mount} path={path} />;
  if (!isFolder(path)) return <SecretPage key={address} mount={mount} path={path} />;
  if (query.has("new")) return <NewSecretPage key={address} mount={mount} folder={path} />;
  if (query.has("compare")) return <SideBySidePage key={address} place={{ reach, path }} reaches={loaded.data} />;
  return <FolderPage key={address} place={{ reach, path }} />;
}

function NoMount({ address }: { address: string }): VNode {
  const home = link("secrets");
  return (
    <Page
      title={address}
      trail={[{ label: "Secrets", href: home }]}
      command={command("read", "sys/internal/ui/mounts")}
    >
      <Card flush>
        <Empty icon="search" title="No secrets at this path" actions={<Button href={home}>Show all secrets</Button>}>
          This path is not in a KV secrets engine that you can access. Check the path and the namespace.
        </Empty>
      </Card>
    </Page>
  );
}
