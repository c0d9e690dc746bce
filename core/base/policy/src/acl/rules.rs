//! One table of rules: its compilation, and the lookup of the rule for a path.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use jiff::Timestamp;

use crate::{
    AccessRequest, Capability, CapabilitySet, Grant, PathAuth, Refusal, Rule,
    acl::{
        Table, case,
        denials::WildcardDenial,
        deny_pattern::has_inner_star,
        kv::secret_depths,
        pattern::{self, Pattern, Priority},
        permissions::Permissions,
        prefixes::Prefixes,
    },
};

/// Permissions by path pattern, in one collection for each kind of pattern.
#[derive(Debug, Default)]
pub(super) struct Rules {
    pub(super) exact: HashMap<String, Permissions>,
    pub(super) prefixes: Prefixes,
    /// Policy path patterns with `+` segments, sorted from the most specific to the least.
    pub(super) patterns: Vec<(Pattern, Permissions)>,
    /// The `deny` rules with `+` or an inner `*`, which are also in one of the collections above.
    pub(super) wildcard_denials: Vec<WildcardDenial>,
    /// The [depths of the KV mounts](secret_depths) in which a `deny` may name a secret without its route.
    pub(super) secret_depths: BTreeSet<usize>,
    /// In the list of an entity: the rules without templates, which all entities share (see
    /// `filled.rs`). The flags below also cover the shared rules.
    pub(super) shared: Option<Arc<Table>>,
    /// Whether any rule has the capability `deny`.
    pub(super) has_denials: bool,
    /// Whether any rule has parameter constraints or wrapping limits. These restrictions also apply
    /// to requests to the twins of the rule's path.
    pub(super) limits_twins: bool,
    /// Whether any pattern may change when it is converted to lower case.
    pub(super) has_capitals: bool,
}

impl Rules {
    /// Decides a request by the rule for `request.path` alone. The caller in `spellings.rs` repeats
    /// this for each spelling of the path.
    pub(super) fn grant(&self, request: &AccessRequest<'_>) -> Result<Grant, Refusal> {
        let permissions = match self.permitting(request.path, request.capability) {
            // An `AnyToken` endpoint needs no rule, because its handler checks the policies itself.
            // A `deny` still applies.
            Err(Refusal::NoRule | Refusal::MissingCapability(_))
                if request.auth == PathAuth::AnyToken =>
            {
                let mut grant = Grant::new(None, None, None);
                grant.may_read = false;
                return Ok(grant);
            }
            found => found?,
        };

        if request.auth == PathAuth::Sudo && !permissions.set.contains(Capability::Sudo) {
            return Err(Refusal::MissingSudo);
        }

        let page_limit = permissions.restrictions.check(request)?;
        let list_filter = match request.capability {
            Capability::List | Capability::Scan => permissions.restrictions.list_filter.clone(),
            Capability::Create
            | Capability::Read
            | Capability::Update
            | Capability::Delete
            | Capability::Patch
            | Capability::Sudo
            | Capability::Subscribe
            | Capability::Recover
            | Capability::Deny => None,
        };

        let mut grant =
            Grant::new(permissions.granting(request.capability), page_limit, list_filter);
        grant.requires_wrapping = permissions.restrictions.requires_wrapping();
        grant.may_read = permissions.set.contains(Capability::Read) && !grant.requires_wrapping;
        Ok(grant)
    }

    /// Returns the permissions on a path if they allow a capability, and otherwise the reason why
    /// not.
    pub(super) fn permitting(
        &self,
        path: &str,
        capability: Capability,
    ) -> Result<&Permissions, Refusal> {
        let permissions = self.find(path, capability).ok_or(Refusal::NoRule)?;

        if permissions.set.denies() || capability == Capability::Deny {
            return Err(Refusal::Denied);
        }
        if !permissions.set.contains(capability) {
            return Err(Refusal::MissingCapability(capability));
        }

        Ok(permissions)
    }

    /// Returns the ranked rule for a path if it has a capability, even if a `deny` overrides the
    /// rule. Its restrictions still hold for other paths to the object, which the `deny` may spare.
    pub(super) fn restricting(&self, path: &str, capability: Capability) -> Option<&Permissions> {
        self.find_ranked(path, capability).filter(|rule| rule.allows(capability))
    }

    /// Returns the capabilities on a path. A path with a slash at the end is looked up as a folder.
    pub(super) fn capabilities_at(&self, path: &str) -> Option<CapabilitySet> {
        self.find(path, Capability::List).map(|permissions| permissions.set)
    }

    /// Returns the permissions of the most specific pattern that matches a path, as Vault does. A
    /// decision needs [`find`](Self::find), because a less specific `deny` may hold too.
    ///
    /// The rules for `a` can also decide a request to `a/`. For `list` and `scan` of `a/`, the
    /// first of these matches applies:
    ///
    /// 1. the exact rule for `a/`,
    /// 2. the exact rule for `a`,
    /// 3. the best wildcard for `a`, if it denies,
    /// 4. the best wildcard for `a/`,
    /// 5. the best wildcard for `a`.
    ///
    /// For other requests to `a/`, the best rule for `a` applies if it denies, and otherwise the
    /// best rule for `a/`. A request to `a` uses only the rules for `a`. But `RulesBuilder::finish`
    /// copies a `deny` for `a/` to `a`, unless a rule has exactly that pattern.
    ///
    /// So a policy can deny the object `a` and allow listing the folder `a/`. It can also allow the
    /// object and deny the folder.
    pub(super) fn find_ranked(&self, path: &str, capability: Capability) -> Option<&Permissions> {
        let path = path.trim_start_matches('/');
        let Some(bare) = path.strip_suffix('/') else { return self.lookup(path) };

        match capability {
            // A list request has a slash at the end, but the rule for the folder may have none.
            Capability::List | Capability::Scan => {
                let exact = self.find_exact(path).or_else(|| self.find_exact(bare));
                exact.or_else(|| prefer_denial(self.find_wildcard(path), self.find_wildcard(bare)))
            }
            // Most endpoints treat `a/` as `a`, so the slash must not evade a `deny` for `a`.
            _ => self.lookup(bare).filter(|found| found.set.denies()).or_else(|| self.lookup(path)),
        }
    }

    /// Returns the permissions for exactly this spelling of a path. An exact rule wins over
    /// wildcards.
    pub(super) fn lookup(&self, path: &str) -> Option<&Permissions> {
        self.find_exact(path).or_else(|| self.find_wildcard(path))
    }

    pub(super) fn find_exact(&self, path: &str) -> Option<&Permissions> {
        self.layers().find_map(|layer| layer.exact.get(path))
    }

    /// Returns the permissions of the matching pattern with `*` or `+` that has the highest
    /// priority.
    fn find_wildcard(&self, path: &str) -> Option<&Permissions> {
        let prefixes = self.layers().filter_map(|layer| layer.prefixes.longest(path));
        let prefix = prefixes.max_by_key(|(prefix, _)| prefix.len());

        let pattern = self
            .layers()
            .filter_map(|layer| layer.patterns.iter().find(|(pattern, _)| pattern.matches(path)))
            .max_by(|(one, _), (other, _)| one.priority().cmp(&other.priority()));

        match (prefix, pattern) {
            (Some((prefix, by_prefix)), Some((pattern, by_pattern))) => {
                let pattern_wins = pattern.priority() > Priority::of_prefix(prefix);
                Some(if pattern_wins { by_pattern } else { by_prefix })
            }
            (Some((_, by_prefix)), None) => Some(by_prefix),
            (None, Some((_, by_pattern))) => Some(by_pattern),
            (None, None) => None,
        }
    }

    pub(super) fn grants_below(&self, prefix: &str) -> bool {
        self.capabilities_at(prefix).is_some_and(CapabilitySet::allows_any)
            || self.layers().any(|layer| layer.has_grant_below(prefix))
    }

    fn has_grant_below(&self, prefix: &str) -> bool {
        let grants = |permissions: &Permissions| permissions.set.allows_any();

        self.exact.iter().any(|(path, found)| path.starts_with(prefix) && grants(found))
            || self.prefixes.iter().any(|(path, found)| path.starts_with(prefix) && grants(found))
            || self
                .patterns
                .iter()
                .any(|(pattern, found)| pattern.may_match_below(prefix) && grants(found))
    }
}

/// Returns `second` if it denies or if `first` is `None`, and otherwise `first`.
fn prefer_denial<'p>(
    first: Option<&'p Permissions>,
    second: Option<&'p Permissions>,
) -> Option<&'p Permissions> {
    second.filter(|second| second.set.denies()).or(first).or(second)
}

// === impl RulesBuilder ===

/// Collects rules, and combines those with the same pattern.
#[derive(Default)]
pub(super) struct RulesBuilder {
    exact: HashMap<String, Permissions>,
    prefixes: BTreeMap<String, Permissions>,
    patterns: BTreeMap<String, Permissions>,
    pub(super) expires: Option<Timestamp>,
    has_denials: bool,
    limits_twins: bool,
    has_capitals: bool,
}

impl RulesBuilder {
    /// Starts a layer whose flags and expiration also cover the `shared` rules.
    pub(super) fn above(shared: &Rules, expires: Option<Timestamp>) -> Self {
        let Rules { has_denials, limits_twins, has_capitals, .. } = *shared;
        Self { expires, has_denials, limits_twins, has_capitals, ..Self::default() }
    }

    pub(super) fn add(&mut self, policy: &str, rule: &Rule, now: Timestamp) {
        if let Some(path) = matched_path(rule) {
            self.add_at(&path, policy, rule, now);
        }
    }

    /// Adds a rule under the pattern `path`, unless the rule has expired.
    pub(super) fn add_at(&mut self, path: &str, policy: &str, rule: &Rule, now: Timestamp) {
        if let Some(expiration) = rule.expiration {
            if expiration <= now {
                return;
            }
            self.expires = Some(self.expires.map_or(expiration, |first| first.min(expiration)));
        }

        self.has_denials |= rule.capabilities.denies();
        self.limits_twins |= rule.restrictions.limits_twins();
        self.has_capitals |= case::may_have_capitals(path);

        let permissions = if pattern::has_wildcard_segment(path) {
            self.patterns.entry(path.to_string()).or_default()
        } else if let Some(prefix) = path.strip_suffix('*') {
            self.prefixes.entry(prefix.to_owned()).or_default()
        } else {
            self.exact.entry(path.to_string()).or_default()
        };
        permissions.add(policy, path, rule);
    }

    /// Builds the lookup tables. A `deny` for `a/` is copied to `a`, unless `a` has its own rule.
    pub(super) fn finish(mut self) -> Rules {
        let denying = |path: &String| Permissions::denying(&format!("{path}/"));
        for path in denied_folders(&self.exact) {
            self.exact.entry(path).or_insert_with_key(denying);
        }
        for path in denied_folders(&self.patterns) {
            self.patterns.entry(path).or_insert_with_key(denying);
        }

        let secret_depths = (self.exact.iter().chain(&self.patterns))
            .map(|(path, found)| (path.as_str(), found))
            .chain(self.prefixes.values().map(|found| (&*found.pattern, found)))
            .filter(|(_, found)| found.set.denies())
            .flat_map(|(path, _)| secret_depths(path))
            .collect();

        let exact = self.exact.iter().filter(|(path, _)| has_inner_star(path));
        let prefixes = self.prefixes.values().filter(|found| has_inner_star(&found.pattern));
        let mut denials: Vec<_> = exact
            .chain(&self.patterns)
            .map(|(path, found)| (path.as_str(), found))
            .chain(prefixes.map(|found| (&*found.pattern, found)))
            .filter(|(_, found)| found.set.denies())
            .collect();
        // The order decides which `deny` an explanation names.
        denials.sort_by_key(|(path, _)| *path);
        let wildcard_denials =
            denials.into_iter().map(|(path, found)| WildcardDenial::new(path, found)).collect();

        let mut patterns: Vec<_> =
            self.patterns.into_iter().map(|(path, found)| (Pattern::new(&path), found)).collect();
        patterns.sort_by(|(one, _), (other, _)| other.priority().cmp(&one.priority()));

        let Self { exact, has_denials, limits_twins, has_capitals, .. } = self;
        let prefixes = Prefixes::new(self.prefixes);
        Rules {
            exact,
            prefixes,
            patterns,
            wildcard_denials,
            secret_depths,
            shared: None,
            has_denials,
            limits_twins,
            has_capitals,
        }
    }
}

/// Returns the path pattern to which a rule applies, or `None` to ignore the rule.
///
/// If the path still contains a template, a rule that allows access is ignored. A rule that denies
/// access then applies to all paths that begin with the text before the template. Without this, a
/// broader rule could allow the denied paths.
pub(super) fn matched_path(rule: &Rule) -> Option<Cow<'_, str>> {
    match rule.path.split_once("{{") {
        None => Some(Cow::Borrowed(&rule.path)),
        Some((start, _)) if rule.capabilities.denies() => Some(Cow::Owned(format!("{start}*"))),
        Some(_) => None,
    }
}

/// Returns the patterns that deny and end in a slash, each without this slash.
fn denied_folders<'r>(
    rules: impl IntoIterator<Item = (&'r String, &'r Permissions)>,
) -> Vec<String> {
    let denied = rules.into_iter().filter(|(_, found)| found.set.denies());
    denied.filter_map(|(path, _)| path.strip_suffix('/').map(str::to_owned)).collect()
}
