// The button that renews a token or a lease.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { duration } from "../lib/format";
import { toNumber } from "../lib/json";
import { route } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmDialog } from "../parts/dialog";
import { TextField } from "../parts/form";
import { toast } from "../parts/notice";

interface RenewProps {
  what: "token" | "lease";
  path: string;
  /** By default, the namespace of the page. */
  namespace?: string;
  /** The parameters that name the token or the lease. */
  body: object;
  onRenewed(): void;
}

export function RenewButton({ what, path, namespace = route.value.namespace, body, onRenewed }: RenewProps): VNode {
  const [isOpen, setOpen] = useState(false);
  const [increment, setIncrement] = useState("");
  const renew = async (): Promise<void> => {
    const answer = await api.write(path, { ...body, increment: increment.trim() || undefined }, { namespace });
    const seconds = toNumber(answer.auth?.lease_duration ?? answer.lease_duration);
    toast(`Renewed for ${duration(seconds)}`);
    onRenewed();
  };
  const help = "Counted from now, such as 30m or 24h. Leave empty for the default TTL. The server may grant less.";
  return (
    <>
      <Button icon="clock" onClick={() => setOpen(true)}>
        Renew
      </Button>
      {isOpen && (
        <ConfirmDialog
          harmless
          verb="Renew"
          title={`Renew the ${what}`}
          onConfirm={renew}
          onClose={() => setOpen(false)}
        >
          <TextField label="New TTL" value={increment} onChange={setIncrement} help={help} />
        </ConfirmDialog>
      )}
    </>
  );
}
