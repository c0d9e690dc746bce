// The sections for secrets engines and auth methods.

import type { VNode } from "preact";
import { MountPages } from "../forms";
import { loadPlace, pageLink } from "../forms/place";
import { command } from "../lib/command";
import { useLoad } from "../lib/load";
import { link, useRoute } from "../lib/router";
import { Await, Badge, Empty } from "../parts/notice";
import { type Link, Page } from "../parts/page";
import { Prose } from "../parts/text";
import { EnablePage } from "./enable";
import "./engines.css";
import { TASKS } from "../tasks";
import { MountList } from "./list";
import { AUTH_METHODS, ENGINES, holdsSecrets, loadMounts, type Mount, type MountClass, typeText } from "./mounts";
import { TuneButton, TunePage } from "./tune";

export const EnginesPage = (): VNode => <Section kind={ENGINES} />;
export const AuthPage = (): VNode => <Section kind={AUTH_METHODS} />;

function Section({ kind }: { kind: MountClass }): VNode {
  const { path, query, namespace } = useRoute();
  if (path) return <MountPage key={`${namespace} ${path.split("/")[0]}`} kind={kind} path={path} />;
  return query.has("new") ? <EnablePage key={namespace} kind={kind} /> : <MountList key={namespace} kind={kind} />;
}

function MountPage({ kind, path }: { kind: MountClass; path: string }): VNode {
  const { query } = useRoute();
  const loaded = useLoad(() => loadMounts(kind), []);
  const mount = loaded.data?.find((it) => `${path}/`.startsWith(it.name));
  const top = { label: kind.title, href: link(kind.section) };
  if (!mount) {
    return (
      <Page title={path} trail={[top]} command={command(`${kind.program} list`)}>
        <Await loaded={loaded}>
          {() => (
            <Empty icon="search" title={`No ${kind.noun} at this path`}>
              It does not exist, or your policies do not grant access to it. Choose one from{" "}
              <a href={top.href}>the list</a>.
            </Empty>
          )}
        </Await>
      </Page>
    );
  }
  const href = holdsSecrets(mount) ? link(`secrets/${mount.name}`) : pageLink(kind.prefix + mount.name);
  const trail = [top, { label: mount.name.slice(0, -1), href }];
  if (query.has("tune") || holdsSecrets(mount)) return <TunePage key={mount.name} {...{ kind, mount, trail }} />;
  const rest = path.slice(mount.name.length).replace(/\/$/, "");
  return <Generated key={mount.name} {...{ kind, mount, trail, rest }} />;
}

function Generated(props: { kind: MountClass; mount: Mount; trail: Link[]; rest: string }): VNode {
  const { kind, mount, trail, rest } = props;
  const loaded = useLoad(() => loadPlace(kind.prefix + mount.name, mount.type, trail), []);
  const place = loaded.data;
  if (!place) {
    return (
      <Page title={mount.name.slice(0, -1)} trail={trail.slice(0, -1)}>
        <Await loaded={loaded}>{() => null}</Await>
      </Page>
    );
  }
  const intro = (
    <>
      <Badge>{typeText(mount)}</Badge> <Prose>{mount.description || place.model.summary}</Prose>
    </>
  );
  const tasks = TASKS.get(kind.prefix + mount.type) ?? {};
  return <MountPages {...{ place, rest, intro, tasks }} actions={<TuneButton kind={kind} mount={mount} />} />;
}
