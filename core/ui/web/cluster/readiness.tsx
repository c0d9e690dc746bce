// The result of the readiness check of a standby or a secondary.

import type { VNode } from "preact";
import { Badge } from "../parts/notice";
import { capitalized, type Readiness } from "./model";

const TONES = { ready: "good", differs: "warning", "not-ready": "bad", "not-checked": "info" } as const;

export function ReadinessBadge({ readiness }: { readiness?: Readiness | null }): VNode | null {
  if (!readiness) return null;
  return (
    <span title={readiness.reason ?? "Whether it can take over without affecting clients"}>
      <Badge tone={TONES[readiness.state]}>{capitalized(readiness.state.replace("-", " "))}</Badge>
    </span>
  );
}
