// Issues a certificate, and offers its files.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { requestCommand } from "../forms/commands";
import { type Place, pageLink } from "../forms/place";
import type { Uses } from "../forms/usable";
import { type Answer, api } from "../lib/api";
import { useCan } from "../lib/capabilities";
import { duration } from "../lib/format";
import { useAction, useLoad, useResult } from "../lib/load";
import { useRoute } from "../lib/router";
import { Button } from "../parts/button";
import { Form, TextField } from "../parts/form";
import { ListField, wordsOf } from "../parts/list";
import { Notice } from "../parts/notice";
import { Card, Facts, Page } from "../parts/page";
import { Masked, Name } from "../parts/text";
import { Warnings } from "../parts/warnings";
import { ChoiceField, DownloadButton, NoChoice, useChoice, useValues } from "../tasks/parts";
import { certificateFacts } from "./facts";
import { SetupButton } from "./issuers";
import { nameParameters } from "./sans";
import { parseCertificate } from "./x509";

interface Issued {
  certificate: string;
  ca_chain: string[];
  private_key?: string;
}

type Role = {
  allowed_domains: string[];
  allow_any_name: boolean;
  allow_bare_domains: boolean;
  allow_subdomains: boolean;
  allow_glob_domains: boolean;
  allow_ip_sans: boolean;
  ttl: number;
};

/** Describes the names that a role allows. An entry in `allowed_domains` has no effect without one of the flags. */
function allowedNames(role: Role): string {
  if (role.allow_any_name) return "any name";
  const names = role.allowed_domains.flatMap((domain) => [
    (role.allow_bare_domains || (role.allow_glob_domains && domain.includes("*"))) && domain,
    role.allow_subdomains && `subdomains of ${domain}`,
  ]);
  return new Intl.ListFormat("en").format(names.filter((name) => name !== false));
}

function sansHelp(role?: Role): string {
  const kinds = "Subject alternative names: DNS names, IP addresses, email addresses or URIs.";
  return role?.allow_ip_sans === false ? `${kinds} This role does not allow IP addresses.` : kinds;
}

const USES: Uses = { "issue/{role}": ["write"], "sign/{role}": ["write"] };

export function IssuePage({ place }: { place: Place }): VNode {
  const role = useChoice(place, "roles", USES, useRoute().query.get("role") ?? undefined);
  const { values, bind } = useValues({ name: "", others: [] as string[], ttl: "", csr: "" });
  const [issued, setIssued] = useResult<Answer<Issued>>([]);
  const [isExpanded, setExpanded] = useState(false);
  const rules = useLoad(
    async () =>
      role.names?.includes(role.name)
        ? api.read<Role>(`${place.path}roles/${role.name}`, { isQuiet: true })
        : undefined,
    [role.name, role.names],
  ).data;
  const pathOf = (verb: string): string => `${place.path}${verb}/${role.name || "ROLE"}`;
  const can = useCan(["issue", "sign"].map(pathOf));
  const needsCsr = can(pathOf("sign"), "update") && !can(pathOf("issue"), "update");
  const hasCsr = needsCsr || values.csr.trim() !== "";
  const path = pathOf(hasCsr ? "sign" : "issue");
  const options = Object.entries({ ttl: values.ttl.trim(), csr: values.csr.trim() }).filter(([, value]) => value);
  const body = { ...nameParameters(values.name.trim(), values.others, hasCsr), ...Object.fromEntries(options) };
  const issue = useAction(async () => setIssued(await api.write<Issued>(path, body)), [path]);
  const domains = rules && allowedNames(rules);
  return (
    <Page title="Issue a certificate" trail={place.trail} command={requestCommand("write", path, body)}>
      {issued ? (
        <Files answer={issued} place={place} onNext={() => setIssued(undefined)} />
      ) : !role.isOffered ? (
        <NoChoice choice={role} what="roles" actions={<SetupButton place={place} />}>
          A role defines which names a certificate can contain. Create a CA with its first role, or add one under
          "Roles".
        </NoChoice>
      ) : (
        <div class="generated">
          <Card>
            <Form
              action={issue}
              submit="Issue"
              disabled={!role.name}
              actions={<Button href={pageLink(place.path)}>Cancel</Button>}
            >
              <ChoiceField label="Role" choice={role} />
              <TextField
                label="Common name"
                required={!hasCsr && values.others.length === 0}
                help={
                  hasCsr
                    ? "Optional. By default, a role uses the names in the CSR and ignores those entered here."
                    : domains && `This role allows ${domains}.`
                }
                {...bind("name")}
              />
              <ListField
                label="SANs"
                split={wordsOf}
                placeholder="e.g. db.example.com, 10.0.0.5"
                help={sansHelp(rules)}
                {...bind("others")}
              />
              <TextField
                label="TTL"
                placeholder={rules?.ttl ? `Default: ${duration(rules.ttl)}` : "e.g. 12h or 30d"}
                {...bind("ttl")}
              />
              <details open={hasCsr || isExpanded} onToggle={(event) => setExpanded(event.currentTarget.open)}>
                <summary>Use my own key (CSR)</summary>
                <TextField
                  label="Signing request"
                  rows={6}
                  required={needsCsr}
                  help={`A PEM-encoded CSR. ${needsCsr ? "Your policies require one for this role." : "Leave it empty to generate a key on the server."}`}
                  {...bind("csr")}
                />
              </details>
            </Form>
          </Card>
        </div>
      )}
    </Page>
  );
}

function Files(props: { place: Place; answer: Answer<Issued>; onNext(): void }): VNode {
  const { certificate, ca_chain, private_key } = props.answer.data;
  const facts = parseCertificate(certificate);
  const name = facts.commonName || facts.serial;
  const file = name.replace("*", "wildcard");
  const chain = ca_chain.map((it) => it.trim()).join("\n");
  return (
    <>
      <Warnings warnings={props.answer.warnings} />
      {private_key && <Notice title="Save the private key now">The server does not store it.</Notice>}
      <Card title={<Name>{name}</Name>}>
        <div class="row">
          {private_key && (
            <DownloadButton file={`${file}.key`} text={private_key}>
              Private key
            </DownloadButton>
          )}
          <DownloadButton file={`${file}.pem`} text={certificate}>
            Certificate
          </DownloadButton>
          <DownloadButton file={`${file}.fullchain.pem`} text={`${certificate.trim()}\n${chain}`}>
            Certificate with chain
          </DownloadButton>
        </div>
        <Facts
          facts={[
            ...certificateFacts(facts),
            !!private_key && ["Private key", <Masked key="key" value={private_key} what="private key" />],
          ]}
        />
      </Card>
      <div class="row">
        <Button kind="primary" href={pageLink(props.place.path)}>
          Done
        </Button>
        <Button onClick={props.onNext}>Issue another</Button>
      </div>
    </>
  );
}
