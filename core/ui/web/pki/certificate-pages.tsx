// The certificates of a PKI mount, by name and expiry.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { OwnPages } from "../forms";
import { mayIssue, type Place, pageLink } from "../forms/place";
import { api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { command } from "../lib/command";
import { download } from "../lib/download";
import { count } from "../lib/format";
import { isForbidden } from "../lib/http";
import { useLoad } from "../lib/load";
import { go, useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { ConfirmButton } from "../parts/dialog";
import { SearchField } from "../parts/form";
import { Await, Badge, Empty, Notice, type Tone, toast } from "../parts/notice";
import { Card, Facts, type Link, Page } from "../parts/page";
import { Table } from "../parts/table";
import { Copyable, Moment, Name, Time } from "../parts/text";
import {
  type Certificate,
  type Listing,
  loadCertificates,
  matching,
  nameOf,
  type State,
  sorted,
  stateOf,
  type Validity,
} from "./certificates";
import { certificateFacts } from "./facts";
import { listIssuers, SetupButton } from "./issuers";
import { parseCertificate } from "./x509";

export const CERTIFICATE_PAGES: OwnPages = {
  template: "certs",
  title: "Certificates",
  command: (place) => command("list", "-detailed", `${place.path}certs/detailed`),
  List: CertificateList,
  Item: CertificatePage,
};

const STATES: Record<State, [string, Tone?]> = {
  valid: ["Valid", "good"],
  expiring: ["Expires soon", "warning"],
  expired: ["Expired"],
  revoked: ["Revoked", "bad"],
  unchecked: ["Not expired"],
};
const FILTERS = { "": "All states", valid: "Valid", expiring: "Expires soon", expired: "Expired", revoked: "Revoked" };
const ORDERS = { "": "Next to expire", name: "By name", newest: "Newest first" };

function StateBadge({ certificate }: { certificate: Validity }): VNode {
  const [text, tone] = STATES[stateOf(certificate)];
  return <Badge tone={tone}>{text}</Badge>;
}

function CertificateList({ place }: { place: Place }): VNode {
  const [partial, setPartial] = useState<Listing>();
  const loaded = useLoad((signal) => loadCertificates(place.path, signal, setPartial), [place.path]);
  const hasIssuer = useLoad(() => listIssuers(place.path), [place.path]).data?.some((it) => it.key_id);
  const issue = mayIssue(place) && (
    <Button kind="primary" icon="plus" href={pageLink(place.path, { task: "issue" })}>
      Issue
    </Button>
  );
  if (issue && isForbidden(loaded.error)) {
    return (
      <Empty icon="policy" title="Issue a certificate" actions={issue}>
        You do not have permission to list existing certificates.
      </Empty>
    );
  }
  return (
    <Await loaded={{ ...loaded, data: loaded.data ?? partial }}>
      {({ all, denied }) =>
        all.length + denied === 0 ? (
          <Empty
            icon="policy"
            title="No certificates yet"
            actions={hasIssuer ? issue : hasIssuer === false && <SetupButton place={place} />}
          >
            {hasIssuer
              ? "Issue the first one."
              : "This mount needs a certificate authority (CA) before it can issue one."}
          </Empty>
        ) : (
          <>
            {denied > 0 && (
              <Notice tone="info">The list omits {count(denied, "certificate")} that your token cannot read.</Notice>
            )}
            <Certificates {...{ place, all }} isWhole={all === loaded.data?.all} issue={issue} />
          </>
        )
      }
    </Await>
  );
}

function Certificates(props: { place: Place; all: Certificate[]; isWhole: boolean; issue: VNode | false }): VNode {
  const { place, all } = props;
  const { query } = useRoute();
  const view = { q: query.get("q") ?? "", state: query.get("state") ?? "", order: query.get("order") ?? "" };
  const ordered = useMemo(() => sorted(all, view.order), [all, view.order]);
  const rows = useMemo(() => matching(ordered, view.q, view.state), [ordered, view.q, view.state]);
  const show = (change: Partial<typeof view>) =>
    go(pageLink(`${place.path}certs`, { ...view, ...change }), { replace: true });
  const select = (label: string, name: "state" | "order", options: Record<string, string>): VNode => (
    <select aria-label={label} value={view[name]} onChange={(event) => show({ [name]: event.currentTarget.value })}>
      {Object.entries(options).map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  );
  const name = (it: Certificate): VNode => (
    <a href={pageLink(`${place.path}cert/${it.serial}`)}>
      <Name>{nameOf(it)}</Name>
    </a>
  );
  return (
    <>
      <div class="list-bar">
        <SearchField label="Filter by name or serial number" value={view.q} onChange={(q) => show({ q })} />
        {select("State", "state", FILTERS)}
        {select("Order", "order", ORDERS)}
        {props.issue}
      </div>
      {!props.isWhole && <Notice>Still loading: {count(all.length, "certificate")} so far.</Notice>}
      {all[0]?.isRevoked === undefined && (
        <Notice>Your token cannot list revoked certificates, so they are not marked.</Notice>
      )}
      {rows.length === 0 ? (
        <Empty icon="search" title="No certificates match">
          Change the filter, or choose all states.
        </Empty>
      ) : (
        <Card flush>
          <Table<Certificate>
            key={JSON.stringify(view)}
            label="Certificates"
            rows={rows}
            rowKey={(it) => it.serial}
            columns={[
              { title: "Name", cell: name },
              { title: "Expires", cell: (it) => <Time at={it.not_after} /> },
              { title: "State", cell: (it) => <StateBadge certificate={it} /> },
              { title: "Issuer", kind: "optional", cell: (it) => <Name>{it.issuer}</Name> },
              {
                title: "Serial number",
                kind: "optional",
                cell: (it) => <code class="muted">{it.serial.slice(0, 11)}…</code>,
              },
            ]}
          />
        </Card>
      )}
    </>
  );
}

function CertificatePage({ place, name: serial, parent }: { place: Place; name: string; parent: Link }): VNode {
  const [path, revokePath] = [`${place.path}cert/${serial}`, `${place.path}revoke`];
  const loaded = useLoad(async () => {
    const stored = await api.read<{ certificate: string; revocation_time?: number }>(path);
    const facts = parseCertificate(stored.certificate);
    const [not_before, not_after] = [new Date(facts.notBefore).toJSON(), new Date(facts.notAfter).toJSON()];
    return { ...stored, facts, validity: { not_before, not_after, isRevoked: Boolean(stored.revocation_time) } };
  }, [path]);
  const can = useCan([revokePath]);
  const { data } = loaded;
  const title = data?.facts.commonName || serial;
  const revoke = async (): Promise<void> => {
    const answer = await api.write(revokePath, { serial_number: serial });
    // The server only warns about an expired certificate.
    if (answer.data?.revocation_time) toast(`Revoked ${title}`);
    loaded.reload();
  };
  const actions = data && (
    <>
      <Button icon="download" onClick={() => download(`${title}.pem`, `${data.certificate}\n`)}>
        Download
      </Button>
      {!data.revocation_time && can(revokePath, "update") && (
        <ConfirmButton verb="Revoke" name={title} title={`Revoke ${title}?`} onConfirm={revoke}>
          Clients that check revocation will reject this certificate. This cannot be undone.
        </ConfirmButton>
      )}
    </>
  );
  return (
    <Page {...{ title, actions }} trail={[...place.trail, parent]} command={command("read", path)}>
      <Await loaded={loaded}>
        {({ facts, validity, certificate, revocation_time }) => (
          <Card>
            <Facts
              facts={[
                ["State", <StateBadge key="state" certificate={validity} />],
                !!revocation_time && ["Revoked at", <Moment key="revoked" at={revocation_time} />],
                ...certificateFacts(facts),
                ["Certificate", <Copyable key="pem" value={certificate} what="certificate" />],
              ]}
            />
          </Card>
        )}
      </Await>
    </Page>
  );
}
