//! Warns when a grant allows the path of a `deny` rule in a descendant namespace. Such a path
//! *escapes* the denial.
//!
//! A `deny` for `sys/mounts` names that path in its own namespace only. A grant that begins with a
//! wildcard also matches `team/sys/mounts`.
//!
//! A new policy is checked alone, and then paired with each other one. No index shows which
//! policies share a token, because a token collects them from its role, its entity and its groups.
//! So a new grant is compared only with the denials that are evidently meant for other policies.

use std::{collections::BTreeSet, sync::Arc, time::Instant};

use access::PolicyRecord;
use jiff::Timestamp;
use logical::{PeekView, budget};
use policy::{Acl, Policy, Rule};
use sdk::{Context, Result};

use super::{Compiled, PATTERN_BYTES_MAX, TIME_MAX, compile, example, overlap};
use crate::{
    NamespaceRecord, Services,
    namespaces::Parent,
    permissions::{Permissions, policy_path},
};

/// Maximum number of rules about which one response warns. The warnings must fit into a header.
const WARNINGS_MAX: usize = 3;
/// Maximum number of descendant namespaces that are checked.
const NAMESPACES_MAX: usize = 32;
/// Maximum number of other policies that a write compiles, because their patterns overlap.
const PAIRS_MAX: usize = 16;
/// The paths that each namespace has.
const BUILT_IN: [&str; 3] = ["sys/", "auth/", "identity/"];
const INCOMPLETE: &str = "The server could not finish its search for paths that escape a deny rule. \
    Check important paths with \"strongroom policy explain -who PATH\".";

/// The denials of one policy, and the grants with which they are compared.
struct Comparison<'p> {
    denying: &'p Compiled,
    grants: Vec<&'p Rule>,
    /// Access control list of both policies, if the grants belong to another one.
    combined: Option<Acl>,
}

/// The state of the search for paths that escape a denial.
struct EscapeSearch {
    start: Instant,
    /// Name of the policy that the request has written.
    written: String,
    /// The descendant namespaces, once a comparison has needed them.
    namespaces: Option<Vec<String>>,
    /// The denials that are known to miss a namespace. One remedy covers all granting policies.
    reported: BTreeSet<String>,
    warnings: Vec<String>,
    /// Whether a limit or a missing permission has hidden rules, policies or namespaces.
    is_partial: bool,
}

/// Returns the warnings for a policy that the request has just written.
pub(crate) async fn warnings(sys: &Services, cx: &Context<'_>, name: &str) -> Vec<String> {
    let mut search = EscapeSearch {
        start: Instant::now(),
        written: name.to_owned(),
        namespaces: None,
        reported: BTreeSet::new(),
        warnings: Vec::new(),
        is_partial: false,
    };

    // An error leaves the warnings that were found before it.
    if !search.run(sys, cx).await.unwrap_or(false) {
        search.warnings.push(INCOMPLETE.to_owned());
    }
    search.warnings
}

impl EscapeSearch {
    /// Collects the warnings, and reports whether the search was complete.
    async fn run(&mut self, sys: &Services, cx: &Context<'_>) -> Result<bool> {
        let Some(record) = sys.policies.get(cx.view, &self.written, cx.now).await? else {
            return Ok(true);
        };
        let Some(own) = compile(&record, cx.now) else { return Ok(false) };
        self.is_partial = own.policy.rules.iter().any(|it| it.path.len() > PATTERN_BYTES_MAX);

        self.compare(sys, cx, &own, None).await?;
        self.compare_with_others(sys, cx, &own).await?;

        // A partial search is reported only if the policy has an escapable denial. Otherwise every
        // policy write in a large namespace would get the warning.
        let has_unchecked_denial = self.is_partial && own.policy.rules.iter().any(is_escapable);
        Ok(!has_unchecked_denial && self.start.elapsed() <= TIME_MAX)
    }

    fn is_finished(&self) -> bool {
        self.warnings.len() == WARNINGS_MAX || self.start.elapsed() > TIME_MAX
    }

    /// Records that a denial misses a namespace. Returns false if that is already known.
    fn report_once(&mut self, policy: &Policy, denial: &Rule) -> bool {
        self.reported.insert(format!("{:?} {}", policy.name, denial.path))
    }

    /// Pairs a policy with the others of its namespace that the caller may list and read.
    async fn compare_with_others(
        &mut self,
        sys: &Services,
        cx: &Context<'_>,
        own: &Compiled,
    ) -> Result<()> {
        let permissions = Permissions::of_caller(sys, cx).await?;
        let Ok(shows) = permissions.require_list(&policy_path("")) else {
            self.is_partial = true;
            return Ok(());
        };

        let view = PeekView(cx.view);
        let deadline = self.start + TIME_MAX / 2;
        let (sample, is_complete) =
            sys.policies.sample(&view, &own.policy.name, cx.now, deadline, parse).await?;
        self.is_partial |= !is_complete;

        let mut pairs = 0;
        for sampled in sample {
            if self.is_finished() || pairs == PAIRS_MAX {
                self.is_partial |= pairs == PAIRS_MAX;
                break;
            }

            // The warning must not depend on the rules of a hidden policy.
            let name = &sampled.name;
            if !(shows(name) && permissions.may_read(&policy_path(name))) {
                self.is_partial = true;
                continue;
            }

            let is_paired = self.may_escape(&own.policy, &sampled).await
                || self.may_escape(&sampled, &own.policy).await;
            if !is_paired {
                continue;
            }

            pairs += 1;
            let record = sys.policies.get(&view, name, cx.now).await?;
            if let Some(other) = record.and_then(|it| compile(&it, cx.now)) {
                self.compare(sys, cx, own, Some(&other.policy)).await?;
                self.compare(sys, cx, &other, Some(&own.policy)).await?;
            }
        }
        Ok(())
    }

    /// Reports whether a grant of `granting` may let a path escape a denial of `denying`. This test
    /// compares only patterns, and selects the pairs of policies that `compare` then checks.
    async fn may_escape(&self, denying: &Policy, granting: &Policy) -> bool {
        budget::spend((denying.rules.len() + granting.rules.len()) / 16).await;
        if select_rules(granting, is_wildcard_grant).is_empty() {
            return false;
        }

        for denial in select_rules(denying, is_escapable) {
            if self.is_finished() {
                break;
            }
            budget::spend(denying.rules.len()).await;
            if self.should_check_denial(denying, denial) {
                return true;
            }
        }
        false
    }

    /// Reports whether a denial is compared with grants. The denials of the written policy and of
    /// `default` always are. Another policy's denial is skipped if it narrows a grant of that same
    /// policy, because it is then probably not meant for other policies.
    fn should_check_denial(&self, policy: &Policy, denial: &Rule) -> bool {
        policy.name == self.written
            || policy.name == "default"
            || !select_rules(policy, is_grant).iter().any(|it| overlaps_partly(it, denial))
    }

    /// Compares the denials of a policy with the grants of `other`, or else with its own grants.
    async fn compare(
        &mut self,
        sys: &Services,
        cx: &Context<'_>,
        denying: &Compiled,
        other: Option<&Arc<Policy>>,
    ) -> Result<()> {
        let policy = &denying.policy;
        budget::spend(policy.rules.len()).await;
        let denials = select_rules(policy, is_escapable);
        if denials.is_empty() {
            return Ok(());
        }
        let comparison = Comparison::new(denying, other, cx.now);
        if !comparison.grants.iter().any(|it| begins_with_wildcard(it)) {
            return Ok(());
        }

        if self.namespaces.is_none() {
            let found = descendants(sys, cx).await?;
            self.is_partial |= found.len() >= NAMESPACES_MAX;
            self.namespaces = Some(found);
        }

        for denial in denials {
            if self.is_finished() {
                break;
            }
            budget::spend(comparison.grants.len()).await;

            if self.should_check_denial(policy, denial)
                && let Some(escape) = self.find_escape(sys, &comparison, denial)
            {
                self.warnings.push(describe_escape(policy, denial, other, &escape));
            }
        }
        Ok(())
    }

    /// Returns a path that escapes a denial, with the remedy.
    fn find_escape(
        &mut self,
        sys: &Services,
        comparison: &Comparison<'_>,
        denial: &Rule,
    ) -> Option<String> {
        let mut namespaces = self.namespaces.iter().flatten();
        let escape = namespaces
            .find_map(|namespace| comparison.escape_in_namespace(sys, denial, namespace))?;
        if self.report_once(&comparison.denying.policy, denial) { Some(escape) } else { None }
    }
}

impl<'p> Comparison<'p> {
    /// Selects the grants of `other`, or else those of the denying policy itself.
    fn new(denying: &'p Compiled, other: Option<&'p Arc<Policy>>, now: Timestamp) -> Self {
        let policy = &denying.policy;
        let grants = select_rules(other.unwrap_or(policy), is_grant);
        let combined = other.map(|other| Acl::at(&[Arc::clone(policy), Arc::clone(other)], now));
        Self { denying, grants, combined }
    }

    /// Reports whether the compared grants open a path. Another policy is not blamed for a path that
    /// the denying policy allows by itself.
    fn opens(&self, path: &str) -> bool {
        let alone = &self.denying.acl;
        match &self.combined {
            Some(combined) => allows(combined, path) && !allows(alone, path),
            None => allows(alone, path),
        }
    }

    /// Returns a path and the remedy if a wildcard grant allows the denied path in a descendant
    /// namespace. A grant that names the namespace is an intended exception.
    fn escape_in_namespace(
        &self,
        sys: &Services,
        denial: &Rule,
        namespace: &str,
    ) -> Option<String> {
        let pattern = &denial.path;
        let own = example(pattern);
        let path = format!("{namespace}{own}");

        let is_missed = sys.control.endpoints().check_path_in_namespace(&own).is_ok()
            && self.opens(&path)
            && self
                .grants
                .iter()
                .all(|it| begins_with_wildcard(it) || overlap(&it.path, &path).is_none());
        if !is_missed {
            return None;
        }

        Some(format!(
            "{path:?} in a lower namespace. Add a deny for each namespace, such as \
             \"{namespace}{pattern}\"."
        ))
    }
}

/// Returns the warning about a denial of `policy`. `escape` has the open path and the remedy.
fn describe_escape(
    policy: &Policy,
    denial: &Rule,
    other: Option<&Arc<Policy>>,
    escape: &str,
) -> String {
    let line = denial.line;
    let pattern = &denial.path;
    match other {
        None => format!("Line {line} denies {pattern:?}, but the policy allows {escape}"),
        Some(other) => format!(
            "Line {line} of the policy {:?} denies {pattern:?}. If a token also has the policy \
             {:?}, that policy allows {escape}",
            policy.name, other.name
        ),
    }
}

fn parse(record: &PolicyRecord, now: Timestamp) -> Option<Arc<Policy>> {
    compile(record, now).map(|compiled| compiled.policy)
}

/// Reports whether a grant matches paths both inside and outside a denied pattern.
fn overlaps_partly(grant: &Rule, denial: &Rule) -> bool {
    overlap(&denial.path, &grant.path).is_some_and(|common| common != grant.path)
}

fn select_rules(policy: &Policy, is_wanted: fn(&Rule) -> bool) -> Vec<&Rule> {
    policy.rules.iter().filter(|it| it.path.len() <= PATTERN_BYTES_MAX && is_wanted(it)).collect()
}

/// Reports whether a rule grants access outside the cubbyhole, which has only the token's own data.
fn is_grant(rule: &Rule) -> bool {
    rule.capabilities.allows_any() && !rule.path.starts_with("cubbyhole/")
}

fn is_wildcard_grant(rule: &Rule) -> bool {
    is_grant(rule) && begins_with_wildcard(rule)
}

/// Reports whether a rule denies one of the [`BUILT_IN`] paths, which descendant namespaces have too.
fn is_escapable(rule: &Rule) -> bool {
    rule.capabilities.denies() && BUILT_IN.iter().any(|start| rule.path.starts_with(start))
}

/// Reports whether the pattern of a rule begins with a wildcard.
fn begins_with_wildcard(rule: &Rule) -> bool {
    rule.path.starts_with(['*', '+'])
}

/// Reports whether `acl` grants any capability on a path. A path without capabilities has the list
/// `["deny"]`, even if no rule denies it.
fn allows(acl: &Acl, path: &str) -> bool {
    acl.capabilities(path) != ["deny"]
}

/// Returns the relative paths of the first descendant namespaces that the caller may list.
async fn descendants(sys: &Services, cx: &Context<'_>) -> Result<Vec<String>> {
    let permissions = Permissions::of_caller(sys, cx).await?;
    let root = cx.view.in_namespace("")?;
    let root = PeekView(&*root);

    let mut parents = vec![Parent::top(sys)];
    let mut found = Vec::new();
    while found.len() < NAMESPACES_MAX
        && let Some(Parent { path, uuid }) = parents.pop()
    {
        let Ok(shows) = permissions.require_list(&format!("{path}sys/namespaces/")) else {
            continue;
        };

        let room = NAMESPACES_MAX - found.len();
        for name in NamespaceRecord::child_names(&root, &uuid, room).await? {
            if let Some(child) = NamespaceRecord::child(&root, &uuid, &name).await?
                && shows(&format!("{name}/"))
            {
                let path = format!("{path}{name}/");
                parents.push(Parent { path: path.clone(), uuid: child.uuid.clone() });
                found.push(path);
            }
        }
    }
    Ok(found)
}
