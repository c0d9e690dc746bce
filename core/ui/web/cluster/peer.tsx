// The dialog that creates a peer credential, with which one machine joins the cluster.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { rootCommand } from "../lib/command";
import { useAction } from "../lib/load";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Form, TextField } from "../parts/form";
import { ErrorNotice, toast } from "../parts/notice";
import { Command, Facts } from "../parts/page";
import { Masked, Time } from "../parts/text";
import { ROOT } from "./readings";

export const CREDENTIALS = "sys/peers/credentials";

interface Credential {
  id: string;
  peer_credential: string;
  expire_time: string;
  addresses: string[];
}

interface PeerProps {
  mayRevoke: boolean;
  onClose(): void;
}

export function PeerDialog(props: PeerProps): VNode {
  const [typed, setTyped] = useState("");
  const [credential, setCredential] = useState<Credential>();
  const addresses = typed.split(/[\s,]+/).filter(Boolean);
  const create = useAction(async () =>
    setCredential((await api.write<Credential>(CREDENTIALS, { addresses }, ROOT)).data),
  );
  return (
    <Dialog title="Add a node" onClose={props.onClose}>
      {credential ? (
        <Created credential={credential} {...props} />
      ) : (
        <Form action={create} submit="Create credential" actions={<Button onClick={props.onClose}>Cancel</Button>}>
          <p>A peer credential lets one machine join this cluster, within 15 minutes.</p>
          <TextField
            label="Address of the cluster (optional)"
            help="Set it if the new machine must use a load balancer. The default is the addresses of the nodes."
            placeholder="https://strongroom.example.com:8200"
            value={typed}
            onChange={setTyped}
          />
          <Command text={rootCommand("operator peer create", addresses.length > 0 && `-join-address=${addresses}`)} />
        </Form>
      )}
    </Dialog>
  );
}

function Created({ credential, mayRevoke, onClose }: PeerProps & { credential: Credential }): VNode {
  const revoke = useAction(async () => {
    await api.remove(`${CREDENTIALS}/${credential.id}`, ROOT);
    toast("Revoked the credential");
    onClose();
  });
  return (
    <>
      <p>Copy the credential now. It is not shown again, and whoever has it can add a node.</p>
      <Facts
        facts={[
          ["Credential", <Masked key="value" value={credential.peer_credential} what="credential" />],
          ["Expires", <Time key="time" at={credential.expire_time} />],
          ["Addresses", credential.addresses.join(", ")],
        ]}
      />
      <p>Run this on the new machine:</p>
      <Command text={rootCommand("operator setup -join=CREDENTIAL")} />
      <ErrorNotice error={revoke.error} />
      <div class="row">
        <Button kind="primary" onClick={onClose}>
          Done
        </Button>
        {mayRevoke && (
          <Button busy={revoke.isBusy} onClick={revoke.run}>
            Revoke
          </Button>
        )}
      </div>
    </>
  );
}
