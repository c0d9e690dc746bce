// Explains that child tokens and leases cannot outlive the user's own token.

import type { VNode } from "preact";
import { useLoad } from "../lib/load";
import { session } from "../lib/session";
import { Notice } from "../parts/notice";
import { Time } from "../parts/text";
import { readOwnToken } from "./token-api";

/** A sentence that says when the user's token expires, if it does and may look itself up. */
export function OwnExpiry(): VNode | null {
  const token = useLoad(readOwnToken, []).data;
  if (!token?.expire_time) return null;
  return (
    <>
      Your token expires <Time at={token.expire_time} />
      {token.renewable && " unless it is renewed"}.
    </>
  );
}

/** `subject` names the child token or the lease, such as "This token". */
export function ParentNotice({ subject }: { subject: string }): VNode {
  return (
    <Notice>
      {subject} will stop working as soon as your own token expires or is revoked. <OwnExpiry />{" "}
      {session.value?.isOwn && "When you log out, you can choose whether to revoke your token."}
    </Notice>
  );
}
