// One version of a secret: its values, or the reason why there are none.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { secretLink } from "../kv/link";
import { ShareDialog } from "../kv/share";
import { useLoad } from "../lib/load";
import { Button, CopyButton } from "../parts/button";
import { Await, Empty } from "../parts/notice";
import { Card } from "../parts/page";
import { Time } from "../parts/text";
import { type Context, RollbackButton, VersionButton } from "./actions";
import { useAuthors } from "./author";
import { readSecret, type Snapshot } from "./read";
import { waysToWrite } from "./rights";
import { SecretValues } from "./values";
import { StateBadges } from "./versions";

/** Shows the version with the given number, or else the current one. */
export function VersionView({ context, version }: { context: Context; version?: number }): VNode {
  const { current } = context;
  if (version === undefined || version === current.version) {
    return <VersionCard key={current.version} context={context} shown={current} />;
  }
  return <OlderVersion key={version} context={context} version={version} />;
}

function OlderVersion({ context, version }: { context: Context; version: number }): VNode {
  const loaded = useLoad(() => readSecret(context.secret, version), [version]);
  const reload = (): void => {
    loaded.reload();
    context.reload();
  };
  return <Await loaded={loaded}>{(shown) => <VersionCard context={{ ...context, reload }} shown={shown} />}</Await>;
}

interface ShownProps {
  context: Context;
  shown: Snapshot;
}

function VersionCard({ context, shown }: ShownProps): VNode {
  const { data, version } = shown;
  const writer = context.history?.find((it) => it.version === version)?.created_by;
  const author = useAuthors([writer]);
  if (!data && !version) return <NoValues context={context} shown={shown} />;
  const title = (
    <span class="row">
      {version ? `Version ${version}` : "Values"}
      {version && <StateBadges shown={shown} current={context.current.version} />}
      {shown.created_time && (
        <span class="version-time">
          written <Time at={shown.created_time} />
          {writer && <> by {author(writer)}</>}
        </span>
      )}
    </span>
  );
  return (
    <Card flush title={title} actions={<VersionTools context={context} shown={shown} />}>
      {data ? <SecretValues data={data} /> : <NoValues context={context} shown={shown} />}
    </Card>
  );
}

function VersionTools({ context, shown: { data, version = 0 } }: ShownProps): VNode {
  const [isSharing, setSharing] = useState(false);
  const { secret, current, rights } = context;
  const newest = current.version ?? 0;
  const step = (icon: "back" | "next", label: string, target: number): VNode => {
    const exists = target >= 1 && target <= newest;
    const href = exists ? secretLink(secret.mount, secret.path, { version: target }) : undefined;
    return <Button kind="quiet" icon={icon} label={label} href={href} disabled={!exists} />;
  };
  return (
    <>
      {data && version > 0 && <RollbackButton context={context} version={version} kind="quiet" />}
      {data && rights.mayShare && (
        <Button kind="quiet" icon="link" onClick={() => setSharing(true)}>
          Share
        </Button>
      )}
      {data && <CopyButton text={JSON.stringify(data, null, 2)} what="all as JSON" />}
      {newest > 1 && step("back", "Older version", version - 1)}
      {newest > 1 && step("next", "Newer version", version + 1)}
      {data && isSharing && <ShareDialog data={data} onClose={() => setSharing(false)} />}
    </>
  );
}

function NoValues({ context, shown: { state, version } }: ShownProps): VNode {
  const { put, patch } = waysToWrite(context.secret, context.rights, context.current);
  if (state === "unreadable") {
    return (
      <Empty icon="lock" title="Your token cannot read the values">
        {put || patch
          ? "You can still write new values."
          : "Ask for a policy that permits reading, or use another token."}
      </Empty>
    );
  }
  if (!version) {
    return (
      <Empty icon="key" title="No values at this path">
        {put ? "Check the path, or write the first values." : "Check the path and the namespace."}
      </Empty>
    );
  }
  if (state === "deleted") {
    const undelete = <VersionButton context={context} action="undelete" version={version} />;
    return (
      <Empty icon="trash" title="This version is deleted" actions={undelete}>
        Its values are still stored, and can be undeleted.
      </Empty>
    );
  }
  return (
    <Empty icon="trash" title={state === "destroyed" ? "This version is destroyed" : "This version does not exist"}>
      Its values cannot be restored. Open another version{put && ", or write new values"}.
    </Empty>
  );
}
