// Finds and corrects grants that miss the API paths of KV version 2.
//
// The server checks the rules again when the policy is saved, including those in JSON.

import { codeOf, type Token } from "./policy-check";

/** The prefixes of a secret's API paths. */
const PREFIXES = ["data/", "metadata/", "delete/", "undelete/", "destroy/", "subkeys/", "detailed-metadata/"];
const FINDINGS_MAX = 5;

interface Rule {
  path: string;
  pathToken: Token;
  /** The offset after the closing brace. */
  end: number;
  capabilities: string[];
}

export interface Finding {
  line: number;
  title: string;
  explanation: string;
  /** The text of the button that applies `corrected`. */
  remedy: string;
  /** The whole policy after the correction. */
  corrected: string;
}

/** Returns the `path` blocks of a policy. The older setting `policy` is converted to capabilities. */
function rulesOf(text: string): Rule[] {
  const [code, rules] = [codeOf(text), [] as Rule[]];
  let [depth, key, capabilities] = [0, "", [] as string[]];
  let pathToken: Token | undefined;
  for (const [at, token] of code.entries()) {
    const value = token.text.replace(/^"|"$/g, "");
    if (depth === 0 && token.kind === "text" && code[at - 1]?.text === "path") [pathToken, capabilities] = [token, []];
    if (depth === 1 && code[at + 1]?.text === "=") key = value;
    else if (depth === 1 && token.kind === "text" && /^(capabilities|policy)$/.test(key)) {
      capabilities.push(key === "policy" && /^(write|sudo)$/.test(value) ? "update" : value);
      if (key === "policy" && value !== "deny") capabilities.push("list");
    }
    if (token.text === "{") depth++;
    if (token.text !== "}" || --depth !== 0 || !pathToken) continue;
    rules.push({
      path: pathToken.text.slice(1, -1).replace(/^\//, ""),
      pathToken,
      end: token.offset + 1,
      capabilities,
    });
    pathToken = undefined;
  }
  return rules;
}

/** Reports whether a pattern matches a path. The wildcards in `path` stand for any name. */
function matches(pattern: string, path: string): boolean {
  if (!pattern.includes("+")) return pattern.endsWith("*") ? path.startsWith(pattern.slice(0, -1)) : path === pattern;
  const [parts, names] = [pattern.split("/"), path.split("/")];
  const filled = parts.map((part, at) => (part === "+" ? names[at] : part)).join("/");
  return pattern.endsWith("*") ? path.startsWith(filled.slice(0, -1)) : path === filled;
}

/** Returns the capabilities of the pattern that has priority, in the order of `core/base/policy`. */
function capabilitiesOn(rules: Rule[], path: string): string[] {
  const rank = (it: string): number[] => [
    `${it}.*`.search(/[+*]/),
    -it.endsWith("*"),
    -it.split("+").length,
    it.length,
  ];
  const compare = (one: Rule, other: Rule): number =>
    rank(other.path)
      .map((value, at) => value - (rank(one.path)[at] ?? 0))
      .find(Boolean) ?? 0;
  const found = rules.filter((rule) => matches(rule.path, path)).sort(compare);
  return found.filter((rule) => rule.path === found[0]?.path).flatMap((rule) => rule.capabilities);
}

/**
 * Reports whether a pattern below a mount names a secret as the CLI does, without a prefix such as `data/`.
 * It must agree with `pattern_lacks_endpoint` in `core/base/policy/src/kv_path.rs`.
 */
function lacksPrefix(rest: string): boolean {
  if (/^(\+|$)/.test(rest) || matches(rest, "config")) return false;
  return !PREFIXES.some((prefix) => matches(rest, prefix) || `${rest}/`.startsWith(prefix));
}

/** Returns a rule's block with other capabilities. It keeps settings such as an expiry. */
function withCapabilities(body: string, capabilities: string[]): string {
  const code = codeOf(body);
  let [result, from, depth] = ["", 0, 0];
  for (const [at, { text, offset }] of code.entries()) {
    depth += Number(text === "{") - Number(text === "}");
    if (depth !== 1 || !/^"?(capabilities|policy)"?$/.test(text) || code[at + 1]?.text !== "=") continue;
    const last = code[at + 2]?.text === "[" ? code.slice(at).find((it) => it.text === "]") : code[at + 2];
    result += body.slice(from, offset) + (from === 0 ? `capabilities = ["${capabilities.join('", "')}"]` : "");
    from = last ? last.offset + last.text.length : body.length;
  }
  return result + body.slice(from);
}

/** Returns a finding if a granting rule lacks a prefix such as `data/`, and so matches no secret. */
function checkGrant(text: string, rule: Rule, mount: string, rules: Rule[]): Finding | undefined {
  const { path, pathToken, end, capabilities } = rule;
  const [rest, { line, offset }] = [path.slice(mount.length), pathToken];
  if (!lacksPrefix(rest)) return undefined;
  const [meant, listed] = [`${mount}data/${rest}`, `${mount}metadata/${rest}`];
  const body = text.slice(offset + pathToken.text.length, end);
  // Only these capabilities are copied, because `delete` on metadata/ would destroy all versions.
  const listing = ["list", "scan"].filter((it) => capabilities.includes(it));
  const granted = capabilitiesOn(rules, listed);
  const needsRule = listing.some((it) => !granted.includes(it));
  // A new rule would take priority over a broader one, and so lift its deny or drop its capabilities.
  const added = needsRule && granted.length === 0 ? `\npath "${listed}"${withCapabilities(body, listing)}` : "";
  const note = added
    ? ` The fix also adds a rule for ${listed}, which listing requires.`
    : ` Listing uses ${listed}, where another rule does not allow it.`;
  return {
    line,
    title: `Line ${line} matches no secret`,
    explanation: `In KV version 2, the API path for ${path} is ${meant}.${needsRule ? note : ""}`,
    remedy: "Insert data/",
    corrected: `${text.slice(0, offset)}"${meant}"${body}${added}${text.slice(end)}`,
  };
}

/** Returns the first grants that miss their secrets in one of the KV version 2 `mounts`. */
export function checkKvRules(text: string, mounts: string[]): Finding[] {
  const [rules, findings] = [rulesOf(text), [] as Finding[]];
  for (const rule of rules) {
    const mount = mounts.find((it) => rule.path.startsWith(it));
    if (!mount || rule.capabilities.includes("deny")) continue;
    const finding = checkGrant(text, rule, mount, rules);
    if (finding && findings.push(finding) === FINDINGS_MAX) break;
  }
  return findings;
}
