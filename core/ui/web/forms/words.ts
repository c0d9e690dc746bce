// Titles for the names of the API, and what the conventional names of fields say about them.
// The OpenAPI document has no order of importance and marks few secrets, so names fill that gap.

import { FIELD_LABELS } from "./labels";
import { type Endpoint, isParameter, type Property, type Verb } from "./openapi";

const ACRONYMS =
  /\b(acme|aia|ami|api|arn|aws|byok|ca|cidr|cmac|cn|crl|json|kms|csr|dn|dns|drbg|eab|ec2|hmac|http|iam|id|ip|jwks|jwt|ldap|ocsp|oid|oidc|otp|ou|pem|pss|qr|rsa|s3|gcs|san|sts|tls|ttl|upn|uri|url|vm|vmss|vpc)(s?)\b/g;

/** Fields that most requests need. Forms show them first, in this order. */
const COMMON = `common_name alt_names ip_sans type key_type plugin_name role_type db_name issuer_name key_name
  plaintext ciphertext input signature hmac csr pem_bundle serial_number certificate public_key
  connection_url url kubernetes_host oidc_discovery_url oidc_client_id oidc_client_secret default_role
  tenant_id resource client_id client_secret access_key secret_key binddn bindpass userdn groupdn
  username password generate issuer account_name user_claim bound_audiences allowed_redirect_uris
  bound_service_account_names bound_service_account_namespaces bound_iam_principal_arn allowed_roles
  creation_statements rotation_period allowed_domains allow_subdomains allow_user_certificates
  allowed_users default_user valid_principals backup bytes enabled description listing_visibility
  policies allowed_policies token_policies token_ttl token_max_ttl ttl default_ttl max_ttl
  default_lease_ttl max_lease_ttl`.split(/\s+/);

const SECRET = /(^|_)(password|bindpass|private_key|secret|secret_id|token|plaintext|backup|otp|jwt)$/;
/** Names that are harmless in settings, but hold generated secrets in the result of a request. */
const SECRET_RESULT = /^(key|keys|code|url|barcode|random_bytes|id)$/;
const CREDENTIAL_IN_TEXT = /PRIVATE KEY|:\/\/[^/\s]*:[^@{]+@|^[^/\s:]+:[^@{/]+@|password=[^{]/i;

/** Returns the title for a name such as `token_max_ttl`, or for a template without its parameters. */
export function titleOf(name: string): string {
  const segments = name.split("/").filter((segment) => !isParameter(segment));
  const words = segments.join(" ").replace(/[-_]/g, " ");
  const text = words.replace(ACRONYMS, (_, word: string, end: string) => word.toUpperCase() + end);
  return FIELD_LABELS.get(name) ?? text.charAt(0).toUpperCase() + text.slice(1);
}

/** Returns a title for use within a sentence. */
export function lowered(title: string): string {
  return /^.[A-Z]/.test(title) ? title : title.charAt(0).toLowerCase() + title.slice(1);
}

/** Returns the position of a field among the common ones, or -1. */
export function commonRank(name: string): number {
  return COMMON.indexOf(name);
}

/** Reports whether most requests need a field. Its description can limit it to a special case. */
export function isCommon(name: string, description = ""): boolean {
  return COMMON.includes(name) && !/if this request|counts only|(is|This is) not the/.test(description);
}

/** Reports whether a field exists only for old clients, or repeats another field. */
export function isObsolete({ name, schema }: Property): boolean {
  const text = schema.description ?? "";
  return (
    schema.deprecated === true ||
    name.startsWith("managed_key_") ||
    /has no effect(?! on updates)|^Older name|as part of the path/i.test(text)
  );
}

/** Reports whether a field is masked, and kept out of commands. */
export function isSecret(name: string, value?: unknown): boolean {
  if (typeof value === "boolean") return false;
  return SECRET.test(name) || (typeof value === "string" && CREDENTIAL_IN_TEXT.test(value));
}

/** Reports whether a member of the result of an action is masked. */
export function isSecretResult(name: string, value: unknown): boolean {
  return isSecret(name, value) || SECRET_RESULT.test(name);
}

/** Reports whether an operation removes data or access for good. */
export function destroys({ template, write }: Endpoint, verb: Verb): boolean {
  if (verb === "delete") return true;
  // Some endpoints of plugins act on a read.
  if (verb === "list" || (verb === "read" && (write || /status|role-id/.test(template)))) return false;
  const path = template.replace(/\{\w+\}/g, "");
  if (/cancel|soft-delete-restore|undelete|\brevoked\b/.test(path)) return false;
  return /\b(revoke|destroy|delete|purge|trim|tidy|rotate-root|restore|role-id)\b/.test(path);
}

/** Reports whether a write replaces something that clients use, such as a password or the default issuer. */
export function replaces({ template, write }: Endpoint, verb: Verb): boolean {
  return (verb === "write" || (verb === "read" && !write)) && /\b(rotate|replace)\b/.test(template);
}

/** Returns what a deletion removes, such as "all issuers and keys", if the description says that it is everything. */
export function wholeLoss({ description }: Endpoint): string | undefined {
  return /\bdeletes (all [^.,]+)/i.exec(description)?.[1];
}

/** Returns the title of an action. The path of one that only deletes, such as `root`, need not say so. */
export function actionTitle(endpoint: Endpoint, path = endpoint.template): string {
  const title = titleOf(path);
  const onlyDeletes = endpoint.delete && !endpoint.write && !endpoint.read && !endpoint.list;
  return onlyDeletes && !/delete|destroy/i.test(title) ? `Delete ${wholeLoss(endpoint) ?? lowered(title)}` : title;
}

/** Actions that users need daily. Pages offer them first, in this order. */
const DAILY = "encrypt decrypt issue creds static-creds code sign verify role-id secret-id password".split(" ");

/** Returns the position of an action among the daily ones, or -1. */
export function dailyRank(template: string): number {
  return DAILY.indexOf(template.split("/").findLast((segment) => !isParameter(segment)) ?? "");
}

/** Returns the items that have a rank, in its order, and then the other items. */
export function byRank<T>(items: T[], rank: (item: T) => number): T[] {
  const position = (item: T): number => (rank(item) < 0 ? Number.MAX_SAFE_INTEGER : rank(item));
  return items.toSorted((a, b) => position(a) - position(b));
}
