// Creates a root in a mount of its own, an intermediate that it signs, and a first role.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { ENGINES, loadMounts } from "../engines/mounts";
import { type Place, pageLink } from "../forms/place";
import { api } from "../lib/api";
import { visible } from "../lib/characters";
import { messageOf, serverAddress } from "../lib/http";
import { useLoad } from "../lib/load";
import { encodePath, route } from "../lib/router";
import { dismissWarnings } from "../lib/warnings";
import { Button } from "../parts/button";
import { SelectField, TextField } from "../parts/form";
import { Await, Notice } from "../parts/notice";
import { Card, Facts, Page } from "../parts/page";
import { Flow, type Step } from "../tasks/flow";
import { checkedName, DownloadButton, useValues } from "../tasks/parts";
import { certificateFacts } from "./facts";
import { listIssuers } from "./issuers";
import { looksLikeIp } from "./sans";
import { parseCertificate } from "./x509";

const YEAR = 365 * 86_400;
const KEYS = [
  ["ec", "ECDSA P-256"],
  ["rsa", "RSA, for legacy clients"],
] as const;
const DEFAULTS = {
  domain: "",
  signer: "",
  rootName: "",
  rootYears: "10",
  name: "",
  years: "5",
  key: "ec",
  role: "server",
  address: serverAddress,
};

/** The values of the form, with the defaults for empty ones. `mount` and `root` end with a slash. */
type Plan = typeof DEFAULTS & { mount: string; root: string };

interface Results {
  /** Missing if the chain of the signer has no root. */
  root?: string;
  csr: string;
  keyId: string;
  signed: string;
  issuer: string;
}

/** Lets certificates name the CRL, the OCSP responder and the issuer, unless the mount has such URLs already. */
async function setUrls(mount: string, address: string) {
  const current = await api.read(`${mount}config/urls`);
  if (Object.values(current).some((it) => Array.isArray(it) && it.length > 0)) return undefined;
  const base = `${address.replace(/\/+$/, "")}/v1/${encodePath(`${route.value.namespace}/${mount}`.replace(/^\//, ""))}`;
  // Each issuer of a mount has its own CRL.
  const urls = {
    enable_templating: true,
    crl_distribution_points: [`${base}issuer/{{issuer_id}}/crl/der`],
    ocsp_servers: [`${base}ocsp`],
    issuing_certificates: [`${base}issuer/{{issuer_id}}/der`],
  };
  return api.write(`${mount}config/urls`, urls);
}

function rootSteps({ root, rootName, rootYears, key, address }: Plan): Step<Results>[] {
  const [entry, generate, ttl] = [
    `sys/mounts/${root.slice(0, -1)}`,
    `${root}root/generate/internal`,
    Number(rootYears) * YEAR,
  ];
  return [
    {
      title: `Enable a PKI secrets engine at ${root} with a max TTL of ${rootYears} years`,
      paths: [entry],
      run: () => api.write(entry, { type: "pki", description: "Root CA", config: { max_lease_ttl: `${ttl}s` } }),
    },
    {
      title: `Generate the root CA "${visible(rootName)}"`,
      paths: [generate, `${root}config/urls`],
      run: async () => {
        await setUrls(root, address);
        const body = {
          common_name: rootName,
          issuer_name: "root",
          key_type: key,
          key_bits: key === "rsa" ? 4096 : 256,
          ttl,
        };
        return api.write(generate, body);
      },
    },
  ];
}

function intermediateSteps({ mount, root, name, years, key, address }: Plan): Step<Results>[] {
  const [generate, sign, store] = [
    `${mount}intermediate/generate/internal`,
    `${root}root/sign-intermediate`,
    `${mount}intermediate/set-signed`,
  ];
  return [
    {
      title: `Generate a key and CSR for "${visible(name)}" in ${mount}, and set the CRL and OCSP URLs if they are missing`,
      paths: [generate, `${mount}config/urls`],
      run: async (results) => {
        await setUrls(mount, address);
        const body = { common_name: name, key_type: key, key_bits: key === "rsa" ? 3072 : 256 };
        const { data } = await api.write<{ csr: string; key_id: string }>(generate, body);
        results.csr = data.csr;
        results.keyId = data.key_id;
      },
    },
    {
      title: `Sign the intermediate CA with ${root}, valid for ${years} years`,
      paths: [sign],
      run: async (results) => {
        const body = { csr: results.csr, common_name: name, ttl: Number(years) * YEAR, max_path_length: 0 };
        const answer = await api.write<{ certificate: string; ca_chain: string[] }>(sign, body);
        const chain = [...new Set([answer.data.certificate, ...answer.data.ca_chain].map((it) => it.trim()))];
        results.signed = chain.join("\n");
        results.root = chain.find((it) => parseCertificate(it).isRoot);
        // The server warns of the path length 0, which is intended.
        dismissWarnings(({ code }) => code === "zero_path_length");
      },
    },
    {
      title: `Import the intermediate CA and its chain into ${mount}`,
      paths: [store],
      run: async (results) => {
        const answer = await api.write<{ mapping: Record<string, string> }>(store, { certificate: results.signed });
        // The mount can also have the key of another certificate in the chain, such as the root.
        results.issuer = Object.entries(answer.data.mapping).find(([, id]) => id === results.keyId)?.[0];
      },
    },
  ];
}

function roleStep({ mount, role, domain, key }: Plan): Step<Results> {
  const path = `${mount}roles/${role}`;
  const names = {
    allowed_domains: [domain],
    allow_bare_domains: true,
    allow_subdomains: true,
    allow_localhost: false,
    allow_ip_sans: false,
  };
  return {
    title: `Create the role ${role}, which issues 30-day certificates for ${domain || "the domain"} and its subdomains`,
    paths: [path],
    creates: { what: "role", list: `${mount}roles`, name: role },
    run: async ({ issuer }) => {
      // A role that names no issuer follows the default when the intermediate is renewed.
      const isDefault = (await listIssuers(mount)).some((it) => it.is_default && it.id === issuer);
      return api.write(path, {
        ...names,
        key_type: key,
        ttl: "30d",
        max_ttl: "90d",
        issuer_ref: isDefault ? "default" : issuer,
      });
    },
  };
}

/** Throws if an existing root would sign for less time than the plan says. */
async function checkSigner({ root, years }: Plan): Promise<void> {
  const { certificate } = await api.read<{ certificate: string }>(`${root}issuer/default/json`).catch((error) => {
    throw new Error(`Cannot read the default issuer of ${root}: ${messageOf(error)}`);
  });
  if (parseCertificate(certificate).notAfter < Date.now() + Number(years) * YEAR * 1000) {
    throw new Error(`The issuer in ${root} expires within ${years} years. Choose a shorter validity or a new root.`);
  }
  const tuning = await api.read<{ max_lease_ttl: number }>(`sys/mounts/${root}tune`).catch(() => undefined);
  if (tuning && tuning.max_lease_ttl < Number(years) * YEAR) {
    throw new Error(`${root} cannot sign for ${years} years. Tune its max lease TTL first.`);
  }
}

async function check(plan: Plan): Promise<void> {
  if (!/^[a-z\d-]+(\.[a-z\d-]+)*$/.test(plan.domain))
    throw new Error("Enter a domain such as example.com, without a * or a scheme.");
  if (looksLikeIp(plan.domain))
    throw new Error("Enter a domain, not an IP address. You can allow IP SANs in the role afterwards.");
  if (![plan.years, plan.rootYears].every((it) => /^[1-9]\d?$/.test(it)))
    throw new Error("Enter the validity as a whole number of years from 1 to 99.");
  if (!/^https?:\/\/[^/\s]/.test(plan.address)) throw new Error("The address must begin with http:// or https://.");
  if (plan.signer) await checkSigner(plan);
  else if (Number(plan.years) >= Number(plan.rootYears))
    throw new Error("The root CA must be valid for longer than the intermediate CA.");
  checkedName("role name", plan.role);
}

export function SetupPage({ place }: { place: Place }): VNode {
  const mounts = useLoad(() => loadMounts(ENGINES), []);
  const [outcome, setOutcome] = useState<Results & { role: string }>();
  const issue = outcome && (
    <>
      {outcome.root && (
        <DownloadButton file="root.pem" text={outcome.root}>
          Download root
        </DownloadButton>
      )}
      <Button kind="primary" href={pageLink(place.path, { task: "issue", role: outcome.role })}>
        Issue a certificate
      </Button>
    </>
  );
  return (
    <Page
      title="Create a CA"
      trail={place.trail}
      intro="A root CA signs an intermediate CA, which issues your certificates. The CA keys never leave the server."
    >
      {outcome ? (
        <>
          <Notice tone="good" title="The CA is ready">
            Add the root certificate to each client's trust store.
          </Notice>
          {!outcome.root && (
            <Notice tone="warning">The signing CA's chain has no root certificate. Get it from the parent CA.</Notice>
          )}
          <Card title="Intermediate CA">
            <Facts facts={certificateFacts(parseCertificate(outcome.signed))} />
          </Card>
          <div class="row">{issue}</div>
        </>
      ) : (
        <Await loaded={mounts}>{(all) => <SetupForm mount={place.path} all={all} onDone={setOutcome} />}</Await>
      )}
    </Page>
  );
}

interface FormProps {
  mount: string;
  all: { name: string; type: string }[];
  onDone(outcome: Results & { role: string }): void;
}

function SetupForm({ mount, all, onDone }: FormProps): VNode {
  const { values, bind } = useValues(DEFAULTS);
  const domain = values.domain.trim().toLowerCase();
  let fresh = `${mount.slice(0, -1)}-root/`;
  for (let number = 2; all.some(({ name }) => name === fresh); number++)
    fresh = `${mount.slice(0, -1)}-root-${number}/`;
  const named = (kind: string): string => `${domain} ${kind} CA`.trim();
  const plan: Plan = {
    ...values,
    domain,
    mount,
    root: values.signer || fresh,
    rootName: values.rootName || named("Root"),
    name: values.name || named("Issuing"),
  };
  const others = all.filter(({ name, type }) => type === "pki" && name !== mount);
  const signers = [
    ["", `A new root in ${fresh}`] as const,
    ...others.map(({ name }) => [name, `The default issuer in ${name}`] as const),
  ];
  return (
    <Flow<Results>
      submit="Create CA"
      steps={[...(values.signer ? [] : rootSteps(plan)), ...intermediateSteps(plan), roleStep(plan)]}
      check={() => check(plan)}
      onDone={(results) => onDone({ ...results, role: plan.role })}
      actions={<Button href={pageLink(mount)}>Cancel</Button>}
    >
      <TextField
        label="Domain"
        required
        placeholder="e.g. example.com"
        help="The first role issues certificates for this domain and its subdomains."
        {...bind("domain")}
      />
      <SelectField<string> label="Root CA" options={signers} {...bind("signer")} />
      {!values.signer && (
        <div class="field-pair">
          <TextField label="Root common name" placeholder={plan.rootName} {...bind("rootName")} />
          <TextField label="Root validity (years)" {...bind("rootYears")} />
        </div>
      )}
      <div class="field-pair">
        <TextField label="Intermediate common name" placeholder={plan.name} {...bind("name")} />
        <TextField label="Intermediate validity (years)" {...bind("years")} />
      </div>
      <div class="field-pair">
        <SelectField<string> label="Key type" options={KEYS} {...bind("key")} />
        <TextField label="Role name" {...bind("role")} />
      </div>
      <TextField
        label="Server address"
        help="Used for the CRL, OCSP and issuer URLs in certificates."
        {...bind("address")}
      />
    </Flow>
  );
}
