//! Access control lists: the policies of a token, compiled for fast lookup by path.
//!
//! This file compiles the rules, and finds the rule for one path. The decision about a request
//! begins in `Acl::evaluate` (`spellings.rs`), which also checks two kinds of related paths:
//!
//! - A *spelling* is a form of the same path: with or without a final slash, or in lower case.
//! - A *twin* is the path of another endpoint that reaches the same object (`twins.rs`).
//!
//! | Modules | Purpose |
//! |---|---|
//! | `pattern`, `prefixes`, `case` | Match paths with `+`, with a final `*`, and in any case |
//! | `permissions` | Combines the rules that have the same pattern |
//! | `filled` | Shares the rules without templates between entities |
//! | `names` | Applies the rules for an object's other names, such as its ID |
//! | `explain`, `resultant` | Describe a decision, and a whole list |

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use jiff::Timestamp;

use crate::{
    AccessRequest, Capability, CapabilitySet, Grant, ListFilter, PathAuth, Policy, Refusal, Rule,
    acl::{
        pattern::{Pattern, Priority},
        permissions::Permissions,
        prefixes::Prefixes,
    },
};

mod case;
pub(crate) mod explain;
mod filled;
pub(crate) mod names;
mod pattern;
mod permissions;
mod prefixes;
mod resultant;
mod spellings;
mod twins;

/// Access control list of a set of policies. Tokens with the same policies share one list.
#[derive(Debug)]
pub struct Acl {
    table: Arc<Table>,
    /// The policies from which the table was compiled, for explanations.
    policies: Arc<[Arc<Policy>]>,
    /// Text that precedes each checked path. See [`Acl::below`].
    prefix: String,
    /// Time for which the table was compiled.
    compiled: Timestamp,
    expires: Option<Timestamp>,
}

/// Content of an access control list: the root policy, which allows everything, or the rules of
/// other policies.
#[derive(Debug)]
enum Table {
    /// Holds the policy names that each grant reports, which are always `["root"]`.
    Root(Arc<[String]>),
    Rules(Rules),
}

/// Permissions by path pattern, in one collection for each kind of pattern.
#[derive(Debug, Default)]
struct Rules {
    exact: HashMap<String, Permissions>,
    prefixes: Prefixes,
    /// Policy path patterns with `+` segments, sorted from the most specific to the least.
    patterns: Vec<(Pattern, Permissions)>,
    /// In the list of an entity: the rules without templates, which all entities share (see
    /// `filled.rs`). The flags below also cover the shared rules.
    shared: Option<Arc<Table>>,
    /// Whether any rule has the capability `deny`.
    has_denials: bool,
    /// Whether any rule has parameter constraints or wrapping limits. These restrictions also apply
    /// to requests to the twins of the rule's path.
    limits_twins: bool,
    /// Whether any pattern may change when it is converted to lower case.
    has_capitals: bool,
}

impl Acl {
    /// Compiles policies, without the rules that have expired. Call [`Policy::fill`] first: a rule
    /// that still contains a template can deny requests, but allows none.
    pub fn new(policies: &[Arc<Policy>]) -> Self {
        Self::at(policies, Timestamp::now())
    }

    /// Compiles policies, without the rules that have expired at the time `now`.
    pub fn at(policies: &[Arc<Policy>], now: Timestamp) -> Self {
        let mut expires = None;
        let table = if policies.iter().any(|policy| policy.name == "root") {
            Table::Root(Arc::from(["root".to_owned()]))
        } else {
            let mut builder = RulesBuilder::default();
            for policy in policies {
                policy.rules.iter().for_each(|rule| builder.add(&policy.name, rule, now));
            }
            expires = builder.expires;
            Table::Rules(builder.finish())
        };

        Self {
            table: Arc::new(table),
            policies: policies.into(),
            prefix: String::new(),
            compiled: now,
            expires,
        }
    }

    /// Returns this list for requests to a descendant namespace. `prefix`, such as `team/`, is the
    /// path of that namespace from the namespace of the policies. It precedes each checked path.
    #[must_use]
    pub fn below(&self, prefix: &str) -> Self {
        Self {
            table: Arc::clone(&self.table),
            policies: Arc::clone(&self.policies),
            prefix: format!("{}{prefix}", self.prefix),
            compiled: self.compiled,
            expires: self.expires,
        }
    }

    /// Returns a path as the rules name it: with the prefix that [`below`](Self::below) has set.
    fn full_path<'p>(&self, path: &'p str) -> Cow<'p, str> {
        match self.prefix.as_str() {
            "" => Cow::Borrowed(path),
            prefix => Cow::Owned(format!("{prefix}{}", path.trim_start_matches('/'))),
        }
    }

    /// Returns the number of segments that [`full_path`](Self::full_path) puts before a path.
    fn namespace_depth(&self) -> usize {
        self.prefix.matches('/').count()
    }

    /// Returns the time when the next policy rule expires. The policies must then be compiled
    /// again.
    pub fn expires(&self) -> Option<Timestamp> {
        self.expires
    }

    /// Reports whether the list contains the root policy, which allows everything.
    pub fn is_root(&self) -> bool {
        matches!(*self.table, Table::Root(_))
    }

    /// Reports whether any rule has the capability `deny`.
    pub fn has_denials(&self) -> bool {
        matches!(&*self.table, Table::Rules(rules) if rules.has_denials)
    }

    /// Reports whether any rule can reject a request to a [`Twin`](crate::Twin) of its path, which
    /// is another path to the same object.
    pub fn affects_twins(&self) -> bool {
        matches!(&*self.table, Table::Rules(rules) if rules.has_denials || rules.limits_twins)
    }

    /// Reports whether a rule with the capability `deny` applies to a path.
    pub fn denies(&self, path: &str, capability: Capability) -> bool {
        match &*self.table {
            Table::Root(_) => false,
            Table::Rules(rules) => rules
                .find(&self.full_path(path), capability)
                .is_some_and(|found| found.set.denies()),
        }
    }

    /// Returns the sorted names of the capabilities on a path, or `["root"]`, or `["deny"]`.
    pub fn capabilities(&self, path: &str) -> Vec<&'static str> {
        match &*self.table {
            Table::Root(_) => vec!["root"],
            Table::Rules(rules) => match rules.capabilities_at(&self.full_path(path)) {
                Some(set) if set.allows_any() => set.names(),
                Some(_) | None => vec![Capability::Deny.name()],
            },
        }
    }

    /// Reports whether a rule allows anything in a folder such as `kv/`.
    pub fn grants_below(&self, prefix: &str) -> bool {
        match &*self.table {
            Table::Root(_) => true,
            Table::Rules(rules) => rules.grants_below(&self.full_path(prefix)),
        }
    }

    /// Reports whether a filtered list response may show a key to the caller. The caller must be
    /// allowed to read the entry, or to list the folder.
    pub fn shows(&self, filter: &ListFilter, listed: &str, key: &str) -> bool {
        let needed = if key.ends_with('/') { Capability::List } else { Capability::Read };

        match &*self.table {
            Table::Root(_) => true,
            Table::Rules(rules) => filter
                .path(&self.full_path(listed), key)
                .and_then(|path| rules.find(&path, needed))
                .is_some_and(|found| found.allows(needed)),
        }
    }
}

// === impl Rules ===

impl Rules {
    /// Decides a request by the rule for `request.path` alone. The caller in `spellings.rs` repeats
    /// this for each spelling of the path.
    fn grant(&self, request: &AccessRequest<'_>) -> Result<Grant, Refusal> {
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
    fn permitting(&self, path: &str, capability: Capability) -> Result<&Permissions, Refusal> {
        let permissions = self.find(path, capability).ok_or(Refusal::NoRule)?;

        if permissions.set.denies() || capability == Capability::Deny {
            return Err(Refusal::Denied);
        }
        if !permissions.set.contains(capability) {
            return Err(Refusal::MissingCapability(capability));
        }

        Ok(permissions)
    }

    /// Returns the capabilities on a path. A path with a slash at the end is looked up as a folder.
    fn capabilities_at(&self, path: &str) -> Option<CapabilitySet> {
        self.find(path, Capability::List).map(|permissions| permissions.set)
    }

    /// Returns the permissions of the most specific pattern that matches a path.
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
    fn find(&self, path: &str, capability: Capability) -> Option<&Permissions> {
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
    fn lookup(&self, path: &str) -> Option<&Permissions> {
        self.find_exact(path).or_else(|| self.find_wildcard(path))
    }

    fn find_exact(&self, path: &str) -> Option<&Permissions> {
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

    fn grants_below(&self, prefix: &str) -> bool {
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
struct RulesBuilder {
    exact: HashMap<String, Permissions>,
    prefixes: BTreeMap<String, Permissions>,
    patterns: BTreeMap<String, Permissions>,
    expires: Option<Timestamp>,
    has_denials: bool,
    limits_twins: bool,
    has_capitals: bool,
}

impl RulesBuilder {
    fn add(&mut self, policy: &str, rule: &Rule, now: Timestamp) {
        if let Some(path) = matched_path(rule) {
            self.add_at(&path, policy, rule, now);
        }
    }

    /// Adds a rule under the pattern `path`, unless the rule has expired.
    fn add_at(&mut self, path: &str, policy: &str, rule: &Rule, now: Timestamp) {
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
    fn finish(mut self) -> Rules {
        let denying = |path: &String| Permissions::denying(&format!("{path}/"));
        for path in denied_folders(&self.exact) {
            self.exact.entry(path).or_insert_with_key(denying);
        }
        for path in denied_folders(&self.patterns) {
            self.patterns.entry(path).or_insert_with_key(denying);
        }

        let mut patterns: Vec<_> =
            self.patterns.into_iter().map(|(path, found)| (Pattern::new(&path), found)).collect();
        patterns.sort_by(|(one, _), (other, _)| other.priority().cmp(&one.priority()));

        let Self { exact, has_denials, limits_twins, has_capitals, .. } = self;
        let prefixes = Prefixes::new(self.prefixes);
        Rules { exact, prefixes, patterns, shared: None, has_denials, limits_twins, has_capitals }
    }
}

/// Returns the path pattern to which a rule applies, or `None` to ignore the rule.
///
/// If the path still contains a template, a rule that allows access is ignored. A rule that denies
/// access then applies to all paths that begin with the text before the template. Without this, a
/// broader rule could allow the denied paths.
fn matched_path(rule: &Rule) -> Option<Cow<'_, str>> {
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

#[cfg(test)]
mod tests;
