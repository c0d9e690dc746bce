//! Reports the policy rules and leases that the move of a mount or the upgrade of a KV mount affects.
//!
//! The preview has its own endpoint. An older server would ignore a parameter such as `dry_run`, and
//! make the change.

use std::time::Instant;

use logical::{Namespace, Operation, PeekView, budget};
use policy::{Acl, Capability, Rule};
use sdk::{Context, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{TIME_MAX, compile, example, overlap};
use crate::{
    NamespaceRecord, Services,
    explain::{hints::KV_ENDPOINTS, policy_path},
    help::type_name,
    permissions::{Permissions, parameter},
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

const UNCOUNTED: &str = "All leases or tokens of this mount end with the move. They were not \
    counted, because this token may not list them.";

const ELSEWHERE: &str = "With performance replication, the move also revokes the leases or tokens \
    of this mount on the other clusters. They were not counted.";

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
    let [from, to] = [&input.from, &input.to].map(|it| format!("{}/", it.trim_matches('/')));
    let change = Change { from: &from, to: (!input.to.is_empty()).then_some(to.as_str()) };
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
        let (denials, grants, is_complete) = self.lost_rules(sys, cx, &permissions).await?;
        let mut consequences = Vec::new();
        consequences.extend(denials.describe("Deny rules", "Other rules may allow these paths."));
        consequences.extend(grants.describe("Grants", "Clients lose this access."));
        consequences.extend((!is_complete).then(|| INCOMPLETE.to_owned()));
        let leases = match self.to.is_some() && self.shows_leases(&permissions) {
            true => sys.leases.count_up_to(cx.view, self.from, LEASES_MAX).await?,
            false => 0,
        };
        if leases > 0 {
            let bound = if leases == LEASES_MAX { "at least " } else { "" };
            let (what, remedy) = match self.from.starts_with("auth/") {
                true => ("Tokens", "log in again"),
                false => ("Leases", "request new credentials"),
            };
            consequences.push(format!(
                "{what} that the move revokes: {bound}{leases}. Their clients must {remedy} at the \
                 new path."
            ));
        }
        Ok(Impact { consequences, needs_confirmation: denials.count + leases > 0 || !is_complete })
    }

    fn shows_leases(self, permissions: &Permissions) -> bool {
        permissions.require_list(&format!("sys/leases/lookup/{}", self.from)).is_ok()
    }

    /// Returns a warning if a move may revoke leases that the preview cannot count.
    fn uncounted_leases(
        self,
        sys: &Services,
        permissions: &Permissions,
    ) -> Result<Option<&'static str>> {
        let mount = sys.mounts()?.at(self.from);
        let Some(mount) =
            mount.filter(|it| self.to.is_some() && it.record.kind != engine_kv::kv::TYPE)
        else {
            return Ok(None);
        };
        if !mount.record.local && sys.control.has_performance_replication() {
            return Ok(Some(ELSEWHERE));
        }
        Ok((!self.shows_leases(permissions)).then_some(UNCOUNTED))
    }

    /// Returns the denials and the grants that stop applying, and whether all policies were checked.
    async fn lost_rules(
        self,
        sys: &Services,
        cx: &Context<'_>,
        permissions: &Permissions,
    ) -> Result<(LostRules, LostRules, bool)> {
        let (mut denials, mut grants) = (LostRules::default(), LostRules::default());
        let Ok(shows) = permissions.require_list(&policy_path("")) else {
            return Ok((denials, grants, false));
        };
        let (start, namespaces) = (Instant::now(), namespaces(sys, cx, permissions).await?);
        let mut is_complete = namespaces.last().is_some_and(Namespace::is_root);
        for namespace in &namespaces {
            let view = cx.view.in_namespace(&namespace.storage_prefix())?;
            let view = PeekView(&*view);
            let prefix = sys.namespace.path.strip_prefix(&*namespace.path).unwrap_or_default();
            for name in sys.policies.list(&view).await? {
                if start.elapsed() > TIME_MAX {
                    return Ok((denials, grants, false));
                }
                if !(shows(&name) && permissions.may_read(&policy_path(&name))) {
                    is_complete &= name == "root";
                    continue;
                }
                let Some(record) = sys.policies.get(&view, &name, cx.now).await.transpose() else {
                    continue;
                };
                let Some((policy, acl)) = record.ok().and_then(|it| compile(&it, cx.now)) else {
                    is_complete &= name == "root";
                    continue;
                };
                let home = match prefix {
                    "" => String::new(),
                    _ => format!(" in the namespace /{}", namespace.path),
                };
                for rule in &policy.rules {
                    if start.elapsed() > TIME_MAX {
                        return Ok((denials, grants, false));
                    }
                    budget::spend(1).await;
                    let Some(new) = self.uncovered(&acl, rule, prefix) else { continue };
                    let lost = if rule.capabilities.denies() { &mut denials } else { &mut grants };
                    lost.add(format!("policy {name:?}{home}, line {}, misses {new:?}", rule.line));
                }
            }
        }
        Ok((denials, grants, is_complete))
    }

    /// Returns the new pattern for a rule, unless its policy already has the same effect there.
    /// `prefix` is the path from the namespace of the policy to that of the mount.
    fn uncovered(self, acl: &Acl, rule: &Rule, prefix: &str) -> Option<String> {
        let from = format!("{prefix}{}", self.from);
        let old = overlap(&rule.path, &format!("{from}*"))?;
        let rest = old.strip_prefix(&from)?;
        let has = |pattern: &str, capability: Capability| match capability {
            Capability::Deny => acl.denies(&example(pattern), Capability::Read),
            _ => acl.capabilities(&example(pattern)).contains(&capability.name()),
        };
        // Version 1 can also have a folder named "data". So a denial counts as a preparation for
        // version 2 only beside the denial that it replaces.
        let (first, secret) = rest.split_once('/').unwrap_or_default();
        if self.to.is_none()
            && KV_ENDPOINTS.contains(&first)
            && (!rule.capabilities.denies() || has(&format!("{from}{secret}"), Capability::Deny))
        {
            return None;
        }
        let mount = self.to.unwrap_or(self.from);
        rule.capabilities.iter().filter(|it| has(&old, *it)).find_map(|capability| {
            let endpoints: &[&str] = match capability {
                _ if self.to.is_some() => &[""],
                Capability::Deny => &["data/", "metadata/"],
                Capability::List | Capability::Scan => &["metadata/"],
                _ => &["data/"],
            };
            let mut patterns = endpoints.iter().map(|it| format!("{prefix}{mount}{it}{rest}"));
            patterns.find(|new| !has(new, capability)).or_else(|| match (self.to, capability) {
                (None, Capability::Deny) => super::kv::writable(acl, &from, rest),
                _ => None,
            })
        })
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
        let (count, named) = (self.count, self.named.join("; "));
        let more = if count > RULES_MAX { "; ..." } else { "" };
        (count > 0).then(|| {
            format!(
                "{what} that do not cover the new paths: {count} ({named}{more}). {effect} Add the \
                 paths with \"strongroom policy write\"."
            )
        })
    }
}

/// Returns the namespace of the request. For a root token, the ancestors up to its own follow.
async fn namespaces(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
) -> Result<Vec<Namespace>> {
    let mut found = vec![sys.namespace.clone()];
    let Some(caller) = cx.caller.filter(|_| permissions.acl.is_root()) else { return Ok(found) };
    let root = cx.view.in_namespace("")?;
    let (root, mut ancestor) = (PeekView(&*root), Namespace::root());
    for name in sys.namespace.path.split_terminator('/') {
        let Some(child) = NamespaceRecord::child(&root, &ancestor.uuid, name).await? else { break };
        if ancestor.path.starts_with(&*caller.namespace.path) {
            found.insert(1, ancestor);
        }
        ancestor = child.namespace();
    }
    Ok(found)
}
