//! Reports the policy rules and leases that the move of a mount or the upgrade of a KV mount affects.
//!
//! The preview has its own endpoint. An older server would ignore a parameter such as `dry_run`, and
//! make the change.

use std::time::Instant;

use logical::{Namespace, Operation, PeekView, budget};
use policy::{Acl, Capability, Rule, kv_path::ApiPath};
use sdk::{Context, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Compiled, TIME_MAX, compile, example, kv, overlap};
use crate::{
    NamespaceRecord, Services,
    help::type_name,
    permissions::{Permissions, parameter, policy_path},
};

/// Maximum number of rules that one warning names.
const RULES_MAX: usize = 10;
/// Maximum number of leases that are counted.
const LEASES_MAX: usize = 100;
/// Limit for the new path, which each checked rule copies. No mount can have a longer one.
const PATH_BYTES_MAX: usize = 1024;

const INCOMPLETE: &str = "Not all policies were checked, because this token may not read them, or \
    they are too many or too large. Their rules for the old paths, including deny rules, stop \
    applying.";

const LEASES_NOT_COUNTED: &str = "All leases or tokens of this mount end with the move. They \
    were not counted, because this token may not list them.";

const LEASES_ON_OTHER_CLUSTERS: &str = "With performance replication, the move also revokes \
    the leases or tokens of this mount on the other clusters. They were not counted.";

#[derive(Deserialize, JsonSchema)]
struct Input {
    /// Current path of the mount. The path of an auth method begins with `auth/`.
    #[schemars(extend("format" = "path"))]
    from: String,
    /// New path of the mount. Without it, the change is the upgrade from KV version 1 to 2.
    #[serde(default)]
    #[schemars(extend("format" = "path"))]
    to: String,
}

#[derive(Default, JsonSchema, Serialize)]
pub(crate) struct Impact {
    /// The consequences of the change, as sentences.
    pub(crate) consequences: Vec<String>,
    /// Whether a deny rule stops applying, leases are revoked, or the check cannot rule that out.
    needs_confirmation: bool,
}

/// A change of the paths of a mount. Both paths end in a slash.
#[derive(Clone, Copy)]
pub(crate) struct Change<'a> {
    pub(crate) from: &'a str,
    /// The new path, or `None` for the upgrade to KV version 2.
    pub(crate) to: Option<&'a str>,
}

/// The denials and the grants that stop applying.
#[derive(Default)]
struct Losses {
    denials: LostRules,
    grants: LostRules,
    /// Whether all policies were checked.
    is_complete: bool,
}

/// The number of rules that stop applying, and the descriptions of the first ones.
#[derive(Default)]
struct LostRules {
    count: usize,
    named: Vec<String>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at(
            "policies/mount-change",
            "Previews how a mount move or KV upgrade affects policies and leases.",
        )
        .distinct()
        .flags(&[Flag::InNamespaces])
        .auth(PathAuth::AnyToken)
        .write(preview)
        .writes(Writes::Nothing);
}

async fn preview(sys: &Services, cx: Context<'_>, input: Input) -> Result<Reply<Impact>> {
    let from = format!("{}/", input.from.trim_matches('/'));
    let to = format!("{}/", input.to.trim_matches('/'));
    let change = Change { from: &from, to: if input.to.is_empty() { None } else { Some(&to) } };

    // The preview needs the same permission as the change.
    let permissions = Permissions::of_caller(sys, &cx).await?;
    if change.to.is_some() {
        permissions.require(Operation::Update, "sys/remount", &cx.request.data)?;
    } else {
        let options = parameter("options", json!({"version": "2"}));
        permissions.require(Operation::Update, &format!("sys/mounts/{from}tune"), &options)?;
    }

    let mut impact = change.impact(sys, &cx).await;
    if let Some(text) = change.uncounted_leases(sys, &permissions)? {
        impact.consequences.push(text.to_owned());
        impact.needs_confirmation = true;
    }
    Reply::new(&impact)
}

impl Change<'_> {
    /// Returns the consequences of a change that is not yet made. A failed check is one of them.
    pub(crate) async fn impact(self, sys: &Services, cx: &Context<'_>) -> Impact {
        Box::pin(self.check(sys, cx)).await.unwrap_or_else(|_| Impact {
            consequences: vec![INCOMPLETE.to_owned()],
            needs_confirmation: true,
        })
    }

    async fn check(self, sys: &Services, cx: &Context<'_>) -> Result<Impact> {
        let mount = sys.mounts()?.at(self.from);
        let is_possible = mount.is_some_and(|mount| match self.to {
            Some(to) => to.len() <= PATH_BYTES_MAX,
            None => type_name(&mount) == "kv-v1",
        });
        if !is_possible {
            return Ok(Impact::default());
        }

        let permissions = Permissions::of_caller(sys, cx).await?;
        let Losses { denials, grants, is_complete } = self.losses(sys, cx, &permissions).await?;
        let mut consequences = Vec::new();
        consequences.extend(denials.describe("Deny rules", "Other rules may allow these paths."));
        consequences.extend(grants.describe("Grants", "Clients lose this access."));
        if !is_complete {
            consequences.push(INCOMPLETE.to_owned());
        }

        let leases = if self.to.is_some() && self.may_list_leases(&permissions) {
            sys.leases.count_up_to(cx.view, self.from, LEASES_MAX).await?
        } else {
            0
        };
        if leases > 0 {
            consequences.push(self.describe_revocation(leases));
        }

        let needs_confirmation = denials.count > 0 || leases > 0 || !is_complete;
        Ok(Impact { consequences, needs_confirmation })
    }

    /// Returns the sentence about the leases or tokens that a move revokes.
    fn describe_revocation(self, leases: usize) -> String {
        let is_auth = self.from.starts_with("auth/");
        let what = if is_auth { "Tokens" } else { "Leases" };
        let remedy = if is_auth { "log in again" } else { "request new credentials" };
        let bound = if leases == LEASES_MAX { "at least " } else { "" };

        format!(
            "{what} that the move revokes: {bound}{leases}. Their clients must {remedy} at the new \
             path."
        )
    }

    fn may_list_leases(self, permissions: &Permissions) -> bool {
        permissions.require_list(&format!("sys/leases/lookup/{}", self.from)).is_ok()
    }

    /// Returns a warning if a move may revoke leases that the preview cannot count.
    fn uncounted_leases(
        self,
        sys: &Services,
        permissions: &Permissions,
    ) -> Result<Option<&'static str>> {
        let Some(mount) = sys.mounts()?.at(self.from) else { return Ok(None) };
        if self.to.is_none() || mount.record.kind == engine_kv::kv::TYPE {
            return Ok(None);
        }

        if !mount.record.local && sys.control.has_performance_replication() {
            Ok(Some(LEASES_ON_OTHER_CLUSTERS))
        } else if !self.may_list_leases(permissions) {
            Ok(Some(LEASES_NOT_COUNTED))
        } else {
            Ok(None)
        }
    }

    /// Finds the rules that stop applying, in the policies that the caller may list and read.
    async fn losses(
        self,
        sys: &Services,
        cx: &Context<'_>,
        permissions: &Permissions,
    ) -> Result<Losses> {
        // The result stays incomplete on each early return.
        let mut losses = Losses::default();
        let Ok(shows) = permissions.require_list(&policy_path("")) else { return Ok(losses) };

        let start = Instant::now();
        let namespaces = namespaces_to_check(sys, cx, permissions).await?;
        // The policies of each ancestor namespace can have rules for this mount. So the check is
        // complete only if it reaches the root namespace.
        let mut is_complete = namespaces.last().is_some_and(Namespace::is_root);

        for namespace in &namespaces {
            let view = cx.view.in_namespace(&namespace.storage_prefix())?;
            let view = PeekView(&*view);
            let prefix = sys.namespace.path.strip_prefix(&*namespace.path).unwrap_or_default();

            for name in sys.policies.list(&view).await? {
                if start.elapsed() > TIME_MAX {
                    return Ok(losses);
                }

                let compiled = if shows(&name) && permissions.may_read(&policy_path(&name)) {
                    match sys.policies.get(&view, &name, cx.now).await {
                        Ok(Some(record)) => compile(&record, cx.now),
                        Ok(None) => continue,
                        Err(_) => None,
                    }
                } else {
                    None
                };
                let Some(Compiled { policy, acl }) = compiled else {
                    // The root policy has no rules to lose.
                    is_complete &= name == "root";
                    continue;
                };

                let home = match prefix {
                    "" => String::new(),
                    _ => format!(" in the namespace /{}", namespace.path),
                };
                for rule in &policy.rules {
                    if start.elapsed() > TIME_MAX {
                        return Ok(losses);
                    }
                    budget::spend(1).await;

                    if let Some(new) = self.missing_pattern(&acl, rule, prefix) {
                        let line = rule.line;
                        let text = format!("policy {name:?}{home}, line {line}, misses {new:?}");
                        losses.add(rule, text);
                    }
                }
            }
        }
        Ok(Losses { is_complete, ..losses })
    }

    /// Returns a pattern that the policy must add for `rule` to keep its effect after the change.
    /// Returns `None` if nothing is missing. `prefix` is the path from the namespace of the policy
    /// to the namespace of the mount.
    fn missing_pattern(self, acl: &Acl, rule: &Rule, prefix: &str) -> Option<String> {
        let from = format!("{prefix}{}", self.from);
        let old = overlap(&rule.path, &format!("{from}*"))?;
        let rest = old.strip_prefix(&from)?;

        let is_upgrade = self.to.is_none();
        if is_upgrade && prepares_version_2(acl, rule, &from, rest) {
            return None;
        }

        let mount = self.to.unwrap_or(self.from);
        for capability in rule.capabilities.iter().filter(|it| has_effect(acl, &old, *it)) {
            for endpoint in self.new_endpoints(capability) {
                let new = format!("{prefix}{mount}{endpoint}{rest}");
                if !has_effect(acl, &new, capability) {
                    return Some(new);
                }
            }

            if is_upgrade
                && capability == Capability::Deny
                && let Some(open) = kv::writable(acl, &from, rest)
            {
                return Some(open);
            }
        }
        None
    }

    /// Returns the segments that the change inserts after the mount, in the paths of a capability.
    /// For example, the upgrade turns a read of `secret/app` into one of `secret/data/app`. A move
    /// inserts nothing.
    fn new_endpoints(self, capability: Capability) -> &'static [&'static str] {
        if self.to.is_some() {
            return &[""];
        }
        match capability {
            Capability::Deny => &["data/", "metadata/"],
            Capability::List | Capability::Scan => &["metadata/"],
            _ => &["data/"],
        }
    }
}

/// Reports whether a policy grants a capability on the paths of a pattern, or for `Deny` denies them.
fn has_effect(acl: &Acl, pattern: &str, capability: Capability) -> bool {
    match capability {
        Capability::Deny => acl.denies(&example(pattern), Capability::Read),
        _ => acl.capabilities(&example(pattern)).contains(&capability.name()),
    }
}

/// Reports whether a rule for `rest` in a KV mount of version 1 is already written for version 2.
fn prepares_version_2(acl: &Acl, rule: &Rule, mount: &str, rest: &str) -> bool {
    let Some(ApiPath { secret, .. }) = ApiPath::parse(rest) else { return false };

    // Version 1 can also have a folder named "data". So a denial of `data/app` counts as written
    // for version 2 only if the policy also denies `app`.
    !rule.capabilities.denies() || has_effect(acl, &format!("{mount}{secret}"), Capability::Deny)
}

impl Losses {
    fn add(&mut self, rule: &Rule, description: String) {
        let lost = if rule.capabilities.denies() { &mut self.denials } else { &mut self.grants };
        lost.add(description);
    }
}

impl LostRules {
    fn add(&mut self, description: String) {
        self.count += 1;
        if self.named.len() < RULES_MAX {
            self.named.push(description);
        }
    }

    fn describe(&self, what: &str, effect: &str) -> Option<String> {
        let count = self.count;
        if count == 0 {
            return None;
        }

        let named = self.named.join("; ");
        let more = if count > RULES_MAX { "; ..." } else { "" };
        Some(format!(
            "{what} that do not cover the new paths: {count} ({named}{more}). {effect} Add the \
             paths with \"strongroom policy write\"."
        ))
    }
}

/// Returns the namespaces whose policies are checked, beginning with the request's namespace. For a
/// root token, its ancestors follow, up to the namespace of the token.
async fn namespaces_to_check(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
) -> Result<Vec<Namespace>> {
    let mut found = vec![sys.namespace.clone()];
    let caller = match cx.caller {
        Some(caller) if permissions.acl.is_root() => caller,
        _ => return Ok(found),
    };

    let root = cx.view.in_namespace("")?;
    let root = PeekView(&*root);
    let mut ancestor = Namespace::root();
    for name in sys.namespace.path.split_terminator('/') {
        let Some(child) = NamespaceRecord::child(&root, &ancestor.uuid, name).await? else { break };
        if ancestor.path.starts_with(&*caller.namespace.path) {
            found.insert(1, ancestor);
        }
        ancestor = child.namespace();
    }
    Ok(found)
}
