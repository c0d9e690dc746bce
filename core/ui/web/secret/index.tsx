// The pages of a single secret in a KV mount or in the cubbyhole.

import type { VNode } from "preact";
import { useRoute } from "../lib/router";
import { EditPage } from "./edit";
import { MetadataEditPage } from "./metadata";
import type { Secret } from "./read";
import { ViewPage } from "./view";

export { NewSecretPage } from "./create";

export function SecretPage({ mount, path }: Secret): VNode {
  const { query } = useRoute();
  const secret = { mount, path };
  if (!query.has("edit")) return <ViewPage secret={secret} />;
  const isMetadata = mount.version === 2 && query.get("tab") === "metadata";
  return isMetadata ? <MetadataEditPage secret={secret} /> : <EditPage secret={secret} />;
}
