// The issuers of a PKI mount, with the facts of their certificates and their chains.

import type { VNode } from "preact";
import type { OwnPages } from "../forms";
import { type Place, pageLink } from "../forms/place";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { isForbidden } from "../lib/http";
import { useLoad } from "../lib/load";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { Await, Badge, Empty, toast } from "../parts/notice";
import { Card, Facts, type Link, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Copyable, Name, Time } from "../parts/text";
import { DownloadButton } from "../tasks/parts";
import { certificateFacts } from "./facts";
import { parseCertificate, type X509 } from "./x509";

export const ISSUER_PAGES: OwnPages = {
  template: "issuers",
  title: "Issuers",
  command: (place) => command("list", "-detailed", `${place.path}issuers`),
  List: IssuerList,
  Item: IssuerPage,
};

interface Summary {
  common_name: string;
  issuer_name: string;
  is_default: boolean;
  key_id: string;
  not_after: string;
}

interface Issuer {
  certificate: string;
  ca_chain: string[];
  issuer_id: string;
  issuer_name: string;
  /** Missing if the token may not read the issuer. */
  revoked?: boolean;
}

export async function listIssuers(mount: string): Promise<(Summary & { id: string })[]> {
  const { keys, key_info } = await api.list<Summary>(`${mount}issuers`);
  return keys.flatMap((id) => (key_info?.[id] ? [{ ...key_info[id], id }] : []));
}

/** The button that opens the guided creation of a CA, if the token may create an issuer. */
export function SetupButton({ place }: { place: Place }): VNode | null {
  const path = `${place.path}intermediate/set-signed`;
  if (!useCan([path])(path, "update")) return null;
  return (
    <Button kind="primary" icon="plus" href={pageLink(place.path, { task: "setup" })}>
      Create a CA
    </Button>
  );
}

function Marks({ issuer }: { issuer?: Summary }): VNode {
  return (
    <>
      {issuer?.is_default && <Badge tone="good">Default</Badge>}{" "}
      {issuer?.key_id === "" && <Badge>No private key</Badge>}{" "}
      {issuer && Date.parse(issuer.not_after) < Date.now() && <Badge tone="bad">Expired</Badge>}
    </>
  );
}

function IssuerList({ place }: { place: Place }): VNode {
  const loaded = useLoad(() => listIssuers(place.path), [place.path]);
  const setup = <SetupButton place={place} />;
  const name = (it: Summary & { id: string }): VNode => (
    <>
      <a href={pageLink(`${place.path}issuer/${it.id}`)}>
        <Name>{it.common_name || it.id}</Name>
      </a>{" "}
      <Marks issuer={it} />
    </>
  );
  return (
    <Await loaded={loaded}>
      {(issuers) =>
        issuers.length === 0 ? (
          <Empty icon="policy" title="No issuers yet" actions={setup}>
            An issuer signs certificates. To import an existing one, use the actions under "Advanced".
          </Empty>
        ) : (
          <Card flush title="Issuers" actions={setup}>
            <Table
              label="Issuers"
              rows={issuers.toSorted((a, b) => Number(b.is_default) - Number(a.is_default))}
              rowKey={(it) => it.id}
              columns={[
                { title: "Subject", cell: name },
                { title: "Name", kind: "optional", cell: (it) => <Name>{it.issuer_name || "–"}</Name> },
                { title: "Expires", cell: (it) => <Time at={it.not_after} /> },
              ]}
            />
          </Card>
        )
      }
    </Await>
  );
}

async function loadIssuer(mount: string, reference: string) {
  const path = `${mount}issuer/${reference}`;
  // The certificate and the chain need no token.
  const read = api
    .read<Issuer>(path)
    .catch((error) => (isForbidden(error) ? api.read<Issuer>(`${path}/json`) : Promise.reject(error)));
  const [issuer, all] = await Promise.all([read, listIssuers(mount)]);
  return {
    issuer,
    facts: parseCertificate(issuer.certificate),
    summary: all.find(({ id }) => id === issuer.issuer_id),
  };
}

function IssuerPage({ place, name, parent }: { place: Place; name: string; parent: Link }): VNode {
  const [path, config] = [`${place.path}issuer/${name}`, `${place.path}config/issuers`];
  const loaded = useLoad(() => loadIssuer(place.path, name), [path]);
  const can = useCan([config]);
  const { issuer, facts, summary } = loaded.data ?? {};
  const title = facts?.commonName || name;
  const makeDefault = async (): Promise<void> => {
    const { default_follows_latest_issuer } = await api.read(config);
    await api.write(config, { default: issuer?.issuer_id, default_follows_latest_issuer });
    toast(`${title} is the default issuer`);
    loaded.reload();
  };
  const actions = issuer && (
    <>
      {summary?.key_id && !summary.is_default && can(config, "read", "update") && (
        <ConfirmButton harmless verb="Make default" title={`Make ${title} the default?`} onConfirm={makeDefault}>
          It will sign certificates for all roles that use the default issuer.
        </ConfirmButton>
      )}
      <DownloadButton file={`${title}.pem`} text={issuer.certificate}>
        Download
      </DownloadButton>
      <Button href={pageLink(path, { advanced: 1 })}>Advanced</Button>
    </>
  );
  return (
    <Page
      {...{ title, actions }}
      intro={<Marks issuer={summary} />}
      trail={[...place.trail, parent]}
      command={command("read", path)}
    >
      <Await loaded={loaded}>
        {({ issuer, facts }) => (
          <>
            <IssuerFacts {...{ issuer, facts }} />
            <Chain name={title} pems={issuer.ca_chain} />
          </>
        )}
      </Await>
    </Page>
  );
}

function IssuerFacts({ issuer, facts }: { issuer: Issuer; facts: X509 }): VNode {
  return (
    <Card>
      <Facts
        facts={[
          !!issuer.revoked && [
            "State",
            <Badge key="state" tone="bad">
              Revoked
            </Badge>,
          ],
          ["Type", facts.isRoot ? "Root CA" : "Intermediate CA"],
          ...certificateFacts(facts),
          ["Issuer ID", <Copyable key="id" value={issuer.issuer_id} what="issuer ID" />],
        ]}
      />
    </Card>
  );
}

function Chain({ name, pems }: { name: string; pems: string[] }): VNode {
  const rows = pems.map((pem) => ({ pem, ...parseCertificate(pem) }));
  const whole = (
    <DownloadButton file={`${name} chain.pem`} text={pems.map((it) => it.trim()).join("\n")}>
      Download chain
    </DownloadButton>
  );
  return (
    <Card flush title="Chain" actions={whole}>
      <Table
        label="Chain"
        rows={rows}
        rowKey={(it) => it.pem}
        columns={[
          { title: "Certificate", cell: (it) => <Name>{it.commonName}</Name> },
          { title: "Signed by", cell: (it) => <Name>{it.isRoot ? "Self-signed" : it.issuer}</Name> },
          { title: "Expires", cell: (it) => <Time at={it.notAfter / 1000} /> },
        ]}
      />
    </Card>
  );
}
