// The question before a logout that would revoke child tokens or leases.

import type { VNode } from "preact";
import { OwnExpiry } from "../access/parent";
import type { Session } from "../lib/session";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Name } from "../parts/text";
import { logOut } from "./token";

export function LogoutDialog({ user, onClose }: { user: Session; onClose(): void }): VNode {
  return (
    <Dialog title="Revoke what you created in this session?" onClose={onClose}>
      <p>Logging out normally revokes your token. That also revokes any of these that are still valid:</p>
      <ul>
        {Object.entries(user.dependents ?? {}).map(([source, number]) => (
          <li key={source}>
            <Name>{source}</Name> ({number})
          </li>
        ))}
      </ul>
      <p>
        If you keep them, this browser discards your token without revoking it. They cannot outlive your token.{" "}
        <OwnExpiry />
      </p>
      <div class="row">
        <Button kind="primary" onClick={() => logOut()}>
          Log out and keep them
        </Button>
        <Button kind="danger" onClick={() => logOut({ revokeDependents: true })}>
          Log out and revoke them
        </Button>
        <Button onClick={onClose}>Cancel</Button>
      </div>
    </Dialog>
  );
}
