// The form that lets a new node join a Raft cluster.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { rootCommand } from "../lib/command";
import { sendJson } from "../lib/http";
import { useAction, useResult } from "../lib/load";
import { refreshStatus } from "../lib/status";
import { CheckField, Form, TextField } from "../parts/form";
import { Notice } from "../parts/notice";
import { Panel } from "../parts/page";
import { useFocus } from "./focus";

/** The optional texts in PEM: the field of the request, the label, and the flag of the command. */
const PEM_FIELDS = [
  ["leader_ca_cert", "CA certificate", "-leader-ca-cert=@ca.pem"],
  ["leader_client_cert", "Client certificate", "-leader-client-cert=@cert.pem"],
  ["leader_client_key", "Client private key", "-leader-client-key=@key.pem"],
] as const;

export function Join({ children }: { children: ComponentChildren }): VNode {
  const [address, setAddress] = useState("");
  const [tls, setTls] = useState<Record<string, string>>({});
  const [isNonVoter, setNonVoter] = useState(false);
  const [retries, setRetries] = useState(false);
  const [result, setResult] = useResult<{ warnings?: string[] }>([address, tls, isNonVoter, retries]);
  // People copy the address from the browser, with the path of the UI.
  const leader = address.trim().replace(/\/ui(\/.*)?$|\/$/, "");
  const action = useAction(async () => {
    setResult(undefined);
    const given = Object.fromEntries(Object.entries(tls).filter(([, text]) => text.trim()));
    const body = { ...given, leader_api_addr: leader, non_voter: isNonVoter, retry: retries };
    setResult(await sendJson("POST", "sys/storage/raft/join", { body }));
    await refreshStatus();
  });
  const flags = [
    ...PEM_FIELDS.map(([name, , flag]) => tls[name] && flag),
    isNonVoter && "-non-voter",
    retries && "-retry",
  ];
  const bind = (name: string): { value: string; onChange(value: string): void } => ({
    value: tls[name] ?? "",
    onChange: (value) => setTls((last) => ({ ...last, [name]: value })),
  });
  return (
    <Panel
      title="Set up this server"
      intro="This node will replicate an existing cluster's data and use that cluster's keys."
      command={rootCommand("operator raft join", ...flags, leader || "ADDRESS")}
    >
      {children}
      <Form action={action} submit="Join">
        <div ref={useFocus()}>
          <TextField
            label="Leader API address"
            placeholder="https://node-1.example.com:8200"
            required
            value={address}
            onChange={setAddress}
          />
        </div>
        <details>
          <summary>TLS and more options</summary>
          <div class="stack">
            {PEM_FIELDS.map(([name, label]) => (
              <TextField key={name} label={label} rows={2} placeholder="PEM" {...bind(name)} />
            ))}
            <TextField label="TLS server name" {...bind("leader_tls_servername")} />
            <CheckField label="Join as a non-voter" value={isNonVoter} onChange={setNonVoter} />
            <CheckField label="Retry until the cluster responds" value={retries} onChange={setRetries} />
          </div>
        </details>
        {result && (
          <Notice tone={result.warnings ? "warning" : "info"}>
            <span class="message">{result.warnings?.join("\n") ?? "The cluster has accepted this node."}</span>
          </Notice>
        )}
      </Form>
    </Panel>
  );
}
