//! The rule that a `deny` wins, unless the winning grant lies strictly inside it.
//!
//! Vault applies only the matching pattern with the highest priority, which is the *ranked* rule
//! here. That order still decides between grants, and a ranked `deny` always holds. This module
//! finds the further `deny` rules that hold although another pattern outranks them.
//!
//! Only a `deny` with `+` or with a `*` before its end can be one. An exact `deny` is never
//! outranked, and a pattern that outranks `a/*` lies strictly inside it.

use std::{borrow::Cow, cell::LazyCell};

use crate::{
    Capability,
    acl::{deny_pattern::DenyPattern, permissions::Permissions, rules::Rules},
};

/// Maximum number of path bytes that one lookup may read to compare patterns. Beyond the limit, each
/// `deny` whose start matches the path holds. For a path of 100 bytes, that takes 10,000 such rules.
const WORK_MAX: usize = 1 << 22;

/// A `deny` that can hold although another pattern outranks it.
#[derive(Debug)]
pub(super) struct WildcardDenial {
    pattern: DenyPattern,
    permissions: Permissions,
}

/// A `deny` whose pattern may match a path.
type Candidate<'r> = (Cow<'r, DenyPattern>, &'r Permissions);

impl WildcardDenial {
    /// `pattern` differs from that of the `permissions` for a `deny` that was copied from `a/` to `a`.
    pub(super) fn new(pattern: &str, permissions: &Permissions) -> Self {
        Self { pattern: DenyPattern::new(pattern), permissions: permissions.clone() }
    }
}

impl Rules {
    /// Returns the permissions that apply to a path: a `deny` that holds, or else the ranked rule.
    pub(super) fn find(&self, path: &str, capability: Capability) -> Option<&Permissions> {
        let ranked = self.find_ranked(path, capability);
        if !self.has_denials || ranked.is_some_and(|rule| rule.set.denies()) {
            return ranked;
        }

        self.wildcard_denials(path, capability, |_| false).first().copied().or(ranked)
    }

    /// Returns each `deny` with `+` or an inner `*` that holds on a path, except those for which
    /// `is_exempt` is true. As in [`find_ranked`](Self::find_ranked), a `deny` for `a` also holds for
    /// `a/`, unless an exact rule allows listing that folder.
    pub(super) fn wildcard_denials(
        &self,
        path: &str,
        capability: Capability,
        is_exempt: impl Fn(&DenyPattern) -> bool,
    ) -> Vec<&Permissions> {
        if self.wildcard_candidates().next().is_none() {
            return Vec::new();
        }

        let path = path.trim_start_matches('/');
        let bare = path.strip_suffix('/');
        let exact = bare
            .filter(|_| matches!(capability, Capability::List | Capability::Scan))
            .and_then(|bare| self.find_exact(path).or_else(|| self.find_exact(bare)));
        if exact.is_some_and(|rule| !rule.set.denies()) {
            return Vec::new();
        }

        // Most paths match no `deny`, and save these lookups.
        let ranked = LazyCell::new(|| self.find_ranked(path, capability));
        let yields = |deny: &DenyPattern| is_exempt(deny) || yields_to(deny, *ranked);
        let mut found = holding(self.wildcard_candidates(), path, yields);

        if let Some(bare) = bare {
            let ranked = LazyCell::new(|| self.lookup(bare));
            let yields = |deny: &DenyPattern| yields(deny) || yields_to(deny, *ranked);
            found.extend(holding(self.wildcard_candidates(), bare, yields));
        }
        found
    }

    /// Returns each `deny` that matches a path, whatever its rank, except those for which `is_exempt`
    /// is true.
    pub(super) fn matching_denials(
        &self,
        path: &str,
        is_exempt: impl Fn(&DenyPattern) -> bool,
    ) -> Vec<&Permissions> {
        let exact = self.find_exact(path).map(|rule| (path, rule));
        let prefixes = self.layers().flat_map(|layer| layer.prefixes.matching(path));

        let simple = exact
            .into_iter()
            .chain(prefixes.map(|rule| (&*rule.pattern, rule)))
            .filter(|(_, rule)| rule.set.denies())
            .map(|(pattern, rule)| (Cow::Owned(DenyPattern::new(pattern)), rule));
        holding(simple.chain(self.wildcard_candidates()), path, is_exempt)
    }

    fn wildcard_candidates(&self) -> impl Iterator<Item = Candidate<'_>> {
        let denials = self.layers().flat_map(|layer| &layer.wildcard_denials);
        denials.map(|denial| (Cow::Borrowed(&denial.pattern), &denial.permissions))
    }
}

/// Reports whether the ranked rule for a path is a grant that lies strictly inside a `deny`.
pub(super) fn yields_to(deny: &DenyPattern, ranked: Option<&Permissions>) -> bool {
    ranked.is_some_and(|rule| !rule.set.denies() && deny.strictly_contains(&rule.pattern))
}

/// Returns the candidates that match a path and are not exempt, within [`WORK_MAX`].
fn holding<'r>(
    candidates: impl Iterator<Item = Candidate<'r>>,
    path: &str,
    is_exempt: impl Fn(&DenyPattern) -> bool,
) -> Vec<&'r Permissions> {
    let mut work = 0_usize;

    let held = candidates.filter(|(deny, _)| {
        let passes = deny.passes_over(path);
        work = work.saturating_add(passes.saturating_mul(path.len()));
        passes > 0 && (work > WORK_MAX || (deny.matches(path) && !is_exempt(deny)))
    });
    held.map(|(_, permissions)| permissions).collect()
}
