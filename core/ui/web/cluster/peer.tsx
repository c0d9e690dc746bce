// The dialog that creates a join token, with which one machine joins the cluster.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { api } from "../lib/api";
import { rootCommand } from "../lib/command";
import { useAction, useResult } from "../lib/load";
import { Button } from "../parts/button";
import { Dialog } from "../parts/dialog";
import { Form } from "../parts/form";
import { Entries, ListField, wordsOf } from "../parts/list";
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
  const [addresses, setAddresses] = useState<string[]>([]);
  const [credential, setCredential] = useResult<Credential>([]);
  const create = useAction(async () =>
    setCredential((await api.write<Credential>(CREDENTIALS, { addresses }, ROOT)).data),
  );
  return (
    <Dialog title="Add a node" onClose={props.onClose}>
      {credential ? (
        <Created credential={credential} {...props} />
      ) : (
        <Form action={create} submit="Create join token" actions={<Button onClick={props.onClose}>Cancel</Button>}>
          <p>A join token lets one node join this cluster. It expires after 15 minutes.</p>
          <ListField
            label="Join address (optional)"
            help="Set this if the new node connects through a load balancer. Defaults to the nodes' addresses."
            placeholder="https://strongroom.example.com:8200"
            split={wordsOf}
            value={addresses}
            onChange={setAddresses}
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
    toast("Revoked the join token");
    onClose();
  });
  return (
    <>
      <p>Copy the join token now. It is shown only once, and anyone who has it can add a node.</p>
      <Facts
        facts={[
          ["Join token", <Masked key="value" value={credential.peer_credential} what="join token" />],
          ["Expires", <Time key="time" at={credential.expire_time} />],
          ["Addresses", <Entries key="addresses" entries={credential.addresses} />],
        ]}
      />
      <p>Run this on the new node:</p>
      <Command text={rootCommand("operator setup -join=JOIN_TOKEN")} />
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
