// The facts of a certificate. They come from the certificate itself, because a role can override the request.

import type { VNode } from "preact";
import { Entries } from "../parts/list";
import { Copyable, Moment, Name } from "../parts/text";
import type { X509 } from "./x509";

export function certificateFacts(facts: X509): ([string, VNode | string] | false)[] {
  return [
    !!facts.subject && ["Subject", <Name key="subject">{facts.subject}</Name>],
    facts.sans.length > 0 && ["SANs", <Entries key="sans" entries={facts.sans} />],
    ["Signed by", <Name key="issuer">{facts.issuer}</Name>],
    ["Valid from", <Moment key="start" at={facts.notBefore / 1000} />],
    ["Valid until", <Moment key="end" at={facts.notAfter / 1000} />],
    ["Key", facts.key],
    ["Serial number", <Copyable key="serial" value={facts.serial} what="serial number" />],
  ];
}
