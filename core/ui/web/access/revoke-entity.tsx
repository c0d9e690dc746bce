// The button that revokes all tokens of an entity.

import type { VNode } from "preact";
import { api } from "../lib/api";
import { count } from "../lib/format";
import { ConfirmButton } from "../parts/dialog";
import { toast } from "../parts/notice";

export const REVOKE_TOKENS = "auth/token/revoke-entity";

interface RevokedPage {
  tokens: unknown[];
  /** Value of `after` for the next request. It is empty on the last page. */
  next: string;
}

export function RevokeTokens({ id, name }: { id: string; name: string }): VNode {
  const revoke = async (): Promise<void> => {
    let [after, revoked] = ["", 0];
    do {
      // A page can warn of tokens that stay valid, so later pages must keep its warnings.
      const { data } = await api.write<RevokedPage>(REVOKE_TOKENS, { entity: id, after }, { continues: after !== "" });
      revoked += data.tokens.length;
      after = data.next;
    } while (after !== "");
    toast(`Revoked ${count(revoked, "token")} of ${name}`);
  };
  return (
    <ConfirmButton verb="Revoke tokens" title={`Revoke all tokens of ${name}?`} onConfirm={revoke}>
      This revokes the entity's service tokens, with their child tokens and leases. To block new logins too, disable the
      entity first. This cannot be undone.
    </ConfirmButton>
  );
}
