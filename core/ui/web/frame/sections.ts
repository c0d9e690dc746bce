// The sections of the UI, by the first part of their address.

import type { ComponentType } from "preact";
import { EntitiesPage, GroupsPage, LeasesPage, PoliciesPage, TokensPage } from "../access";
import { grantedPrefixes } from "../access/lease-folders";
import { ClusterPage } from "../cluster";
import { AuthPage, EnginesPage } from "../engines";
import { type Capability, loadCapabilities } from "../lib/capabilities";
import { MfaPage } from "../mfa";
import { AuditPage } from "../operate/audit";
import { BackupsPage } from "../operate/backups";
import { QuotasPage } from "../operate/quotas";
import type { IconName } from "../parts/icon";
import { SecretsPage } from "../secrets";
import { ApplicationPage } from "../tasks/application";

export interface Section {
  id: string;
  label: string;
  icon: IconName;
  page: ComponentType;
  /** The heading in the navigation that begins with this section. */
  group?: string;
  /** The navigation offers the section only if the token has the capabilities on one of these paths. */
  needs?: Record<string, Capability[]>;
  /** The endpoints of the section exist only in the root namespace. */
  isRootOnly?: boolean;
}

export const SECTIONS: Section[] = [
  { id: "secrets", label: "Secrets", icon: "key", page: SecretsPage },
  { id: "engines", label: "Secrets engines", icon: "engine", page: EnginesPage },
  { id: "cluster", label: "Cluster", icon: "cluster", page: ClusterPage },
  {
    id: "backups",
    label: "Backups",
    icon: "download",
    page: BackupsPage,
    needs: { "sys/storage/raft/snapshot-auto/config/": ["list", "sudo"], "sys/storage/raft/snapshot": ["read"] },
    isRootOnly: true,
  },
  {
    id: "audit",
    label: "Audit devices",
    icon: "eye",
    page: AuditPage,
    needs: { "sys/audit": ["read", "sudo"] },
    isRootOnly: true,
  },
  {
    id: "quotas",
    label: "Quotas",
    icon: "gauge",
    page: QuotasPage,
    needs: { "sys/quotas/rate-limit/": ["list"], "sys/quotas/lease-count/": ["list"] },
    isRootOnly: true,
  },
  { id: "policies", label: "Policies", icon: "policy", page: PoliciesPage, group: "Access" },
  {
    id: "applications",
    label: "Applications",
    icon: "terminal",
    page: ApplicationPage,
    needs: { "sys/policies/acl/-": ["update"], "auth/approle/role/": ["list"], "auth/kubernetes/role/": ["list"] },
  },
  { id: "tokens", label: "Tokens", icon: "token", page: TokensPage },
  { id: "auth", label: "Auth methods", icon: "login", page: AuthPage },
  { id: "entities", label: "Entities", icon: "user", page: EntitiesPage, needs: { "identity/entity/id/": ["list"] } },
  { id: "groups", label: "Groups", icon: "group", page: GroupsPage, needs: { "identity/group/id/": ["list"] } },
  {
    id: "mfa",
    label: "MFA",
    icon: "lock",
    page: MfaPage,
    needs: { "identity/mfa/method/totp/": ["list"], "identity/mfa/login-enforcement/": ["list"] },
  },
  {
    id: "leases",
    label: "Leases",
    icon: "clock",
    page: LeasesPage,
    needs: {
      "sys/leases/lookup/": ["list"],
      "sys/leases/lookup/auth/": ["list", "sudo"],
      "sys/leases": ["read", "sudo"],
      "sys/leases/revoke": ["update"],
    },
  },
];

/** Returns the IDs of the sections whose `needs` the token meets. */
export async function loadPermitted(): Promise<string[]> {
  const can = await loadCapabilities(SECTIONS.flatMap(({ needs = {} }) => Object.keys(needs)));
  const met = SECTIONS.filter(({ needs = {} }) => Object.entries(needs).some(([path, all]) => can(path, ...all)));
  const ids = met.map(({ id }) => id);
  return ids.includes("leases") || (await grantedPrefixes()).length === 0 ? ids : [...ids, "leases"];
}
