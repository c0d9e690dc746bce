// The top of the cluster page: the verdict, the picture, the providers, the main figures, and the problems.

import type { ComponentChildren, VNode } from "preact";
import { count } from "../lib/format";
import { Icon } from "../parts/icon";
import { Notice } from "../parts/notice";
import { Name, Time } from "../parts/text";
import { findingsOf, toneOf, verdictOf } from "./findings";
import { capitalized, type Finding, isSilent, type Report } from "./model";
import { Picture } from "./picture";
import type { Cluster } from "./readings";
import { Age, Failure, Sentence } from "./section";
import { Setup } from "./setup";

const ICONS = { good: "check", info: "info", warning: "alert", bad: "alert" } as const;

export function Overview({ cluster }: { cluster: Cluster }): VNode {
  const { report, leader } = cluster;
  const findings = findingsOf(cluster);
  const { tone, title, text } = verdictOf(cluster, findings);
  const isSingle = leader.data?.ha_enabled === false;
  return (
    <section class="card" aria-label="State">
      <header class={`cluster-verdict ${tone}`}>
        <Icon name={ICONS[tone]} />
        <div aria-live="polite">
          <h2>{title}</h2>
          <p class="muted">
            <Sentence>{text}</Sentence>
          </p>
        </div>
        <Age reading={report} />
        {report.data && !report.isOld && (
          <span class="cluster-live good">
            <span class="cluster-dot" /> Live
          </span>
        )}
      </header>
      {report.isDenied && <Failure what="the nodes" reading={report} />}
      {report.data && leader.data && <Picture nodes={report.data.nodes} isOld={report.isOld} isSingle={isSingle} />}
      <Setup cluster={cluster} />
      {report.data && <Figures report={report.data} cluster={cluster} />}
      {findings.length > 0 && (
        <ul class="cluster-findings" aria-label="Problems and notes">
          {findings.map((finding) => (
            <FindingItem key={`${finding.nodes} ${finding.subject} ${finding.message}`} finding={finding} />
          ))}
        </ul>
      )}
    </section>
  );
}

function FindingItem({ finding }: { finding: Finding }): VNode {
  const tone = toneOf(finding);
  const subject = [finding.nodes?.join(", "), finding.subject].filter(Boolean).join(": ");
  const [cause = "", ...rest] = finding.message.split("; ");
  const remedy = capitalized(rest.join("; "));
  const title = (
    <>
      {subject && [<Name key="subject">{subject}</Name>, ": "]}
      <Sentence>{subject ? cause : capitalized(cause)}</Sentence>
    </>
  );
  return (
    <li>
      {remedy ? (
        <Notice tone={tone} title={title}>
          <Sentence>{remedy.replace(/\.?$/, ".")}</Sentence>
        </Notice>
      ) : (
        <Notice tone={tone}>{title}</Notice>
      )}
    </li>
  );
}

function lastSnapshot({ snapshots: { data } }: Cluster): ComponentChildren {
  if (!data) return "Unknown";
  const times = [data.last_download, ...Object.values(data.schedules).map((it) => it.last_snapshot_start)];
  const newest = Math.max(0, ...times.map((time) => (time ? Date.parse(time) : 0)));
  return newest > 0 ? <Time at={newest / 1000} /> : "None known";
}

function Figures({ report, cluster }: { report: Report; cluster: Cluster }): VNode {
  const { nodes, isLocal, failure_tolerance } = report;
  const lags = nodes.flatMap(({ lag }) => lag ?? []);
  const figures: [string, ComponentChildren][] = [
    ["Reachable nodes", `${nodes.filter((node) => !isSilent(node)).length} of ${nodes.length}`],
    ["Failure tolerance", !isLocal && count(failure_tolerance, "node")],
    ["Max lag", lags.length > 1 && count(Math.max(...lags), "write")],
    ["Last snapshot", lastSnapshot(cluster)],
  ];
  return (
    <dl class={`cluster-figures ${cluster.report.isOld ? "muted" : ""}`}>
      {figures.map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{value}</dd>
            </div>
          ),
      )}
    </dl>
  );
}
