//! Checks the move of a mount or the upgrade of a KV mount. Reports the grants and leases that it
//! ends, and has `lifted.rs` reject it if it would lift a `deny`.
//!
//! The preview has its own endpoint. An older server would ignore a parameter such as `dry_run`, and
//! make the change.

use std::time::Instant;

use logical::{Namespace, Operation, PeekView, budget};
use policy::{Acl, Capability, Rule, kv_path::ApiPath};
use sdk::{Context, Flag, JsonSchema, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Compiled, TIME_MAX, compile, example, lifted, overlap};
use crate::{
    Services,
    help::type_name,
    permissions::{Permissions, parameter, policy_path},
};

/// Maximum number of rules that one warning names.
const RULES_MAX: usize = 10;
/// Maximum number of leases that are counted.
const LEASES_MAX: usize = 100;
/// Limit for the new path, which each checked rule copies. No mount can have a longer one.
const PATH_BYTES_MAX: usize = 1024;

const INCOMPLETE: &str = "Not all policies were checked for grants, because this token may not \
    read them, or they are too many or too large. Their grants for the old paths stop applying.";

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
    /// Whether leases are revoked, or the check is incomplete.
    needs_confirmation: bool,
}

/// A change of the paths of a mount. Both paths end in a slash.
#[derive(Clone, Copy)]
pub(crate) struct Change<'a> {
    pub(crate) from: &'a str,
    /// The new path, or `None` for the upgrade to KV version 2.
    pub(crate) to: Option<&'a str>,
}

/// The grants that stop applying.
#[derive(Default)]
struct Losses {
    count: usize,
    /// Descriptions of the first grants.
    named: Vec<String>,
    /// Whether all policies were checked.
    is_complete: bool,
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

    let mut impact = change.check(sys, &cx).await?;
    if let Some(text) = change.uncounted_leases(sys, &permissions)? {
        impact.consequences.push(text.to_owned());
        impact.needs_confirmation = true;
    }
    Reply::new(&impact)
}

impl Change<'_> {
    /// Returns the consequences of a change that is not yet committed. Fails if the change would lift
    /// a `deny`.
    pub(crate) async fn check(self, sys: &Services, cx: &Context<'_>) -> Result<Impact> {
        let mount = sys.mounts()?.at(self.from).filter(|mount| match self.to {
            Some(to) => to.len() <= PATH_BYTES_MAX,
            None => type_name(mount) == "kv-v1",
        });
        let Some(mount) = mount else { return Ok(Impact::default()) };

        Box::pin(lifted::reject(sys, cx, self, &mount)).await?;

        // The rest only warns, so its failure does not prevent the change.
        Ok(Box::pin(self.impact(sys, cx)).await.unwrap_or_else(|_| Impact {
            consequences: vec![INCOMPLETE.to_owned()],
            needs_confirmation: true,
        }))
    }

    async fn impact(self, sys: &Services, cx: &Context<'_>) -> Result<Impact> {
        let permissions = Permissions::of_caller(sys, cx).await?;
        let losses = self.losses(sys, cx, &permissions).await?;
        let is_complete = losses.is_complete;
        let mut consequences = Vec::from_iter(losses.describe());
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

        let needs_confirmation = leases > 0 || !is_complete;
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

    /// Finds the grants that stop applying, in the policies that the caller may list and read.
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
        let namespaces = namespaces_to_check(sys, cx, permissions);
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
                for rule in policy.rules.iter().filter(|it| it.capabilities.allows_any()) {
                    if start.elapsed() > TIME_MAX {
                        return Ok(losses);
                    }
                    budget::spend(1).await;

                    if let Some(new) = self.missing_pattern(&acl, rule, prefix) {
                        let line = rule.line;
                        let text = format!("policy {name:?}{home}, line {line}, misses {new:?}");
                        losses.add(text);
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

        // Such a rule is already written for version 2.
        if self.to.is_none() && ApiPath::parse(rest).is_some() {
            return None;
        }

        let mount = self.to.unwrap_or(self.from);
        rule.capabilities.iter().filter(|it| grants(acl, &old, *it)).find_map(|capability| {
            let new = format!("{prefix}{mount}{}{rest}", self.new_endpoint(capability));
            (!grants(acl, &new, capability)).then_some(new)
        })
    }

    /// Returns the segment that the change inserts after the mount, in the paths of a capability.
    /// For example, the upgrade turns a read of `secret/app` into one of `secret/data/app`. A move
    /// inserts nothing.
    fn new_endpoint(self, capability: Capability) -> &'static str {
        match capability {
            _ if self.to.is_some() => "",
            Capability::List | Capability::Scan => "metadata/",
            _ => "data/",
        }
    }
}

/// Reports whether a policy grants a capability on the paths of a pattern.
fn grants(acl: &Acl, pattern: &str, capability: Capability) -> bool {
    acl.capabilities(&example(pattern)).contains(&capability.name())
}

impl Losses {
    fn add(&mut self, description: String) {
        self.count += 1;
        if self.named.len() < RULES_MAX {
            self.named.push(description);
        }
    }

    fn describe(&self) -> Option<String> {
        let count = self.count;
        if count == 0 {
            return None;
        }

        let named = self.named.join("; ");
        let more = if count > RULES_MAX { "; ..." } else { "" };
        Some(format!(
            "Grants that do not cover the new paths: {count} ({named}{more}). Clients lose this \
             access. Add the paths with \"strongroom policy write\"."
        ))
    }
}

/// Returns the namespaces whose grants are checked, beginning with the request's namespace. For a
/// root token, its ancestors follow, up to the namespace of the token.
fn namespaces_to_check(
    sys: &Services,
    cx: &Context<'_>,
    permissions: &Permissions,
) -> Vec<Namespace> {
    let caller = cx.caller.filter(|_| permissions.acl.is_root());
    let top = caller.map_or(&sys.namespace.path, |caller| &caller.namespace.path);

    let namespaces = sys.policies.with_ancestors().map(|(namespace, _)| namespace);
    namespaces.filter(|it| it.path.starts_with(&**top)).cloned().collect()
}
