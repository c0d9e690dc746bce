// The facts of a certificate. They come from the certificate itself, because a role can override the request.

import type { VNode } from "preact";
import { Entries } from "../parts/list";
import { Copyable, Moment, Name } from "../parts/text";
import { looksLikeIp } from "./sans";
import type { X509 } from "./x509";

function Sans({ facts }: { facts: X509 }): VNode {
  const addresses = facts.dnsNames.filter(looksLikeIp);
  return (
    <>
      <Entries entries={facts.sans} />
      {addresses.length > 0 && (
        <p class="field-remark">
          The certificate has <Entries entries={addresses} /> as a DNS name. Clients accept an IP address only as an IP
          SAN.
        </p>
      )}
    </>
  );
}

export function certificateFacts(facts: X509): ([string, VNode | string] | false)[] {
  return [
    !!facts.subject && ["Subject", <Name key="subject">{facts.subject}</Name>],
    facts.sans.length > 0 && ["SANs", <Sans key="sans" facts={facts} />],
    ["Signed by", <Name key="issuer">{facts.issuer}</Name>],
    ["Valid from", <Moment key="start" at={facts.notBefore / 1000} />],
    ["Valid until", <Moment key="end" at={facts.notAfter / 1000} />],
    ["Key", facts.key],
    ["Serial number", <Copyable key="serial" value={facts.serial} what="serial number" />],
  ];
}
