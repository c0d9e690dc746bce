//! Rejects a move of a mount, or an upgrade to KV version 2, that would lift a `deny`.
//!
//! A `deny` is *lifted* if it holds for a path before the change, and not for the corresponding path
//! afterwards. No index shows which policies share a token. So the denials of each policy must hold
//! alone, and also together with any one policy of its namespace.
//!
//! The check reads all policies of the mount's namespace and of its ancestors, whatever the caller
//! may read. If it cannot finish, the change is rejected.

mod area;
mod examples;
mod grants;
mod search;
mod suspect;
mod values;

use std::{collections::BTreeSet, sync::Arc};

use access::Policies;
use engine_kv::kv::Secrets;
use logical::{Namespace, PeekView, View, budget};
use mount::Mount;
use policy::{Policy, Restrictions};
use sdk::{Context, Error, Result};

use self::{
    area::Area,
    search::{Search, Stop},
    suspect::{Lift, Suspect},
};
use super::mount_change::Change;
use crate::{
    Services,
    permissions::{Permissions, policy_path},
};

/// Maximum number of rules in one namespace that are copied for the times after a `deny` has expired.
const COPIES_MAX: usize = 100_000;

/// The check of one change against the policies of one namespace.
struct Check<'a> {
    sys: &'a Services,
    cx: &'a Context<'a>,
    change: Change<'a>,
    mount: &'a Arc<Mount>,
    /// The namespace of the policies, and its policy store.
    namespace: &'a Namespace,
    store: &'a Policies,
}

/// Fails if a change of the paths of `mount` would lift a `deny`.
pub(super) async fn reject(
    sys: &Services,
    cx: &Context<'_>,
    change: Change<'_>,
    mount: &Arc<Mount>,
) -> Result<()> {
    let mounts = sys.mounts()?;
    let stores: Vec<_> = sys.policies.with_ancestors().collect();

    for (namespace, store) in stores {
        let prefix = sys.namespace.path.strip_prefix(&*namespace.path).unwrap_or_default();
        let areas = Area::all(change, mount, &mounts, prefix);
        let view = cx.view.in_namespace(&namespace.storage_prefix())?;
        Check { sys, cx, change, mount, namespace, store }.run(&PeekView(&*view), &areas).await?;
    }
    Ok(())
}

impl Check<'_> {
    /// `view` is the view of the namespace of the policies.
    async fn run(&self, view: &dyn View, areas: &[Area]) -> Result<()> {
        let policies = self.load(view, areas).await?;

        // Version 2 reads `secret/data/app` as the secret `app`, and version 1 as `data/app`. So a
        // rule that prepares the upgrade would need another rule for `data/data/app`, and so on
        // without end. An upgrade is therefore judged by the secrets that exist.
        let is_upgrade = self.change.to.is_none();
        let mut search = Search::new(self.cx.now, is_upgrade, policies.len());

        for area in areas {
            let lift = match search.run(area, &policies).await {
                Ok(suspects) => self.lift_of_stored_secret(area, &suspects).await?,
                Err(Stop::Lift(lift)) => Some(lift),
                Err(Stop::TooComplex(policy)) => {
                    let policy = self.describe_policy(view, &policy).await;
                    return Err(self.rejection(&format!(
                        "the rules in {policy} are too complex to check; use fewer wildcards"
                    )));
                }
            };

            if let Some(lift) = lift {
                return Err(self.rejection(&self.describe_lift(view, area, &lift).await));
            }
        }
        Ok(())
    }

    /// Returns the policies with only those rules that may match a path in one of the areas. A policy
    /// with both kinds of rules is preceded by a copy that has only its denials. Further copies have
    /// the denials that remain after each expiration, because a new `deny` must not end before the old.
    async fn load(&self, view: &dyn View, areas: &[Area]) -> Result<Vec<Policy>> {
        let now = self.cx.now;
        let mut policies = Vec::new();
        let mut copies = 0_usize;

        for name in self.store.list(view).await?.into_iter().filter(|name| name != "root") {
            let parsed = match Error::unless_damaged(self.store.get(view, &name, now).await)? {
                Some(None) => continue,
                Some(Some(record)) => {
                    budget::spend(budget::of_bytes(record.text.len())).await;
                    Policy::parse(&name, &record.text).ok()
                }
                None => None,
            };
            let Some(mut policy) = parsed else {
                let policy = self.describe_policy(view, &name).await;
                return Err(self.rejection(&format!(
                    "{policy} is corrupt, so its deny rules are unknown; delete it and write it again"
                )));
            };

            policy.rules.retain(|rule| {
                rule.expiration.is_none_or(|end| end > now)
                    && areas.iter().any(|area| area.may_match(&rule.path))
            });
            // A violated restriction would end a decision before it reaches a `deny`.
            for rule in &mut policy.rules {
                rule.restrictions = Restrictions::default();
            }

            let mut denials = policy.clone();
            denials.rules.retain(|rule| rule.capabilities.denies());
            let has_grants = denials.rules.len() < policy.rules.len();

            let ends: BTreeSet<_> = denials.rules.iter().filter_map(|it| it.expiration).collect();
            copies = copies.saturating_add(ends.len().saturating_mul(denials.rules.len()));
            if copies > COPIES_MAX {
                let policy = self.describe_policy(view, &name).await;
                return Err(self.rejection(&format!(
                    "the rules in {policy} are too complex to check; use fewer expiration times"
                )));
            }

            for end in ends {
                policies.push(denials.clone());
                denials.rules.retain(|rule| rule.expiration != Some(end));
            }
            policies.extend((!denials.rules.is_empty()).then_some(denials));
            policies.extend(has_grants.then_some(policy));
        }
        Ok(policies)
    }

    /// Returns a `deny` of the suspects that an upgrade would lift from a stored secret or folder.
    async fn lift_of_stored_secret(
        &self,
        area: &Area,
        suspects: &[Suspect<'_>],
    ) -> Result<Option<Lift>> {
        let view = PeekView(self.cx.view);
        let view = self.mount.view(&view);
        let secrets = Secrets::open(&self.mount.info, &view).filter(|_| !suspects.is_empty());
        let Some(secrets) = secrets else { return Ok(None) };

        let mut paths = vec![String::new()];
        while let Some(path) = paths.pop() {
            budget::spend(suspects.len()).await;
            if let Some(lift) = suspects.iter().find_map(|it| it.lift_at(area, &path)) {
                return Ok(Some(lift));
            }

            if path.is_empty() || path.ends_with('/') {
                let names = secrets.list(&path, 0).await?.keys;
                paths.extend(names.iter().map(|name| format!("{path}{name}")));
            }
        }
        Ok(None)
    }

    fn rejection(&self, reason: &str) -> Error {
        let from = self.change.from;
        Error::invalid(match self.change.to {
            Some(to) => format!("cannot move {from:?} to {to:?}: {reason}"),
            None => format!("cannot upgrade {from:?} to KV version 2: {reason}"),
        })
    }

    /// Returns the cause and the remedy of a rejection. The text quotes only rules that the caller may
    /// read, and never the name of a stored secret.
    async fn describe_lift(&self, view: &dyn View, area: &Area, lift: &Lift) -> String {
        let Lift { policy, line, pattern, exception } = lift;
        let named = self.describe_policy(view, policy).await;
        if !self.may_read(view, policy).await {
            return format!("that would lift a deny in {named}; ask an administrator to extend it");
        }

        let remedy = match (exception, area.new_pattern(pattern)) {
            (Some(other), _) => format!(
                "a grant in {} makes an exception for the new paths, so narrow that grant first",
                self.describe_policy(view, other).await
            ),
            (None, Some(new)) => {
                format!("first add a deny for {new:?} to that policy, with no earlier expiration")
            }
            (None, None) => {
                format!("first add a deny for the paths at {:?} to that policy", area.new)
            }
        };
        format!("that would lift the deny for {pattern:?} in line {line} of {named}; {remedy}")
    }

    /// Names a policy if the caller may read it. Otherwise only the server's log has the name.
    async fn describe_policy(&self, view: &dyn View, name: &str) -> String {
        let namespace = &self.namespace.path;
        if !self.may_read(view, name).await {
            tracing::warn!(
                policy = name,
                %namespace,
                mount = format!("{}{}", self.sys.namespace.path, self.change.from),
                "a policy prevents the move or upgrade of a mount; for details, repeat the request \
                 with a token that may read the policy"
            );
            return "a policy that this token may not read (the server's log names it)".to_owned();
        }

        if *self.namespace == self.sys.namespace {
            format!("the policy {name:?}")
        } else {
            format!("the policy {name:?} of the namespace /{namespace}")
        }
    }

    async fn may_read(&self, view: &dyn View, name: &str) -> bool {
        let (Some(caller), Ok(mounts)) = (self.cx.caller, self.sys.mounts()) else { return false };

        // This fails for a token of a lower namespace. `sys/` has the same policy endpoints in each
        // namespace, so the mounts of the request's namespace can stand in.
        let acl = self.store.acl_of_caller(view, caller, self.cx.now).await;
        acl.is_ok_and(|acl| Permissions { acl, mounts }.may_read(&policy_path(name)))
    }
}
