//! Access control lists: the policies of a token, compiled for fast lookup by path.
//!
//! `rules.rs` compiles the rules, and finds the rule for one path. The decision about a request
//! begins in `Acl::evaluate_own` (`spellings.rs`), which also checks two kinds of related paths:
//!
//! - A *spelling* is a form of the same path: with or without a final slash, or in lower case.
//! - A *twin* is the path of another endpoint that reaches the same object (`twins.rs`).
//!
//! | Modules | Purpose |
//! |---|---|
//! | `pattern`, `prefixes`, `case` | Match paths with `+`, with a final `*`, and in any case |
//! | `permissions` | Combines the rules that have the same pattern |
//! | `denials`, `deny_pattern` | Let a `deny` win, unless the winning grant lies strictly inside it |
//! | `kv` | Applies a `deny` to the other routes of a secret in KV version 2 |
//! | `filled` | Shares the rules without templates between entities |
//! | `limits` | Intersects lists, such as those of a token and of its creator |
//! | `names` | Applies the rules for an object's other names, such as its ID |
//! | `explain`, `resultant` | Describe a decision, and a whole list |
//! | `overriding`, `overlap` | List the `deny` rules that would lose in Vault |

use std::{borrow::Cow, sync::Arc};

use jiff::Timestamp;

use crate::{
    Capability, ListFilter, Policy, Spellings,
    acl::rules::{Rules, RulesBuilder, matched_path},
};

mod case;
mod denials;
mod deny_pattern;
pub(crate) mod explain;
mod filled;
mod kv;
mod limits;
pub(crate) mod names;
pub(crate) mod overlap;
pub(crate) mod overriding;
mod pattern;
mod permissions;
mod prefixes;
mod resultant;
mod rules;
mod spellings;
mod twins;

/// Access control list of a set of policies. Tokens with the same policies share one list.
#[derive(Clone, Debug)]
pub struct Acl {
    table: Arc<Table>,
    /// The policies from which the table was compiled, for explanations.
    policies: Arc<[Arc<Policy>]>,
    /// Text that precedes each checked path. See [`Acl::below`].
    prefix: String,
    /// Time for which the table was compiled.
    compiled: Timestamp,
    expires: Option<Timestamp>,
    /// Further lists that must also allow each request. See `limits.rs`.
    limits: Vec<Self>,
}

/// Content of an access control list: the root policy, which allows everything, or the rules of
/// other policies.
#[derive(Debug)]
enum Table {
    /// Holds the policy names that each grant reports, which are always `["root"]`.
    Root(Arc<[String]>),
    Rules(Rules),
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
            limits: Vec::new(),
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
            limits: self.limits.iter().map(|limit| limit.below(prefix)).collect(),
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
    fn own_has_denials(&self) -> bool {
        matches!(&*self.table, Table::Rules(rules) if rules.has_denials)
    }

    /// Reports whether any rule can reject a request to a [`Twin`](crate::Twin) of its path, which
    /// is another path to the same object.
    fn own_affects_twins(&self) -> bool {
        matches!(&*self.table, Table::Rules(rules) if rules.has_denials || rules.limits_twins)
    }

    /// Reports whether a rule with the capability `deny` applies to a path.
    fn own_denies(&self, path: &str, capability: Capability) -> bool {
        match &*self.table {
            Table::Root(_) => false,
            Table::Rules(rules) => rules
                .find(&self.full_path(path), capability)
                .is_some_and(|found| found.set.denies()),
        }
    }

    /// Returns the sorted names of the capabilities on a path, or `["root"]`, or `["deny"]`.
    fn own_capabilities(&self, path: &str) -> Vec<&'static str> {
        match &*self.table {
            Table::Root(_) => vec!["root"],
            Table::Rules(rules) => match rules.capabilities_at(&self.full_path(path)) {
                Some(set) if set.allows_any() => set.names(),
                Some(_) | None => vec![Capability::Deny.name()],
            },
        }
    }

    /// Reports whether a rule allows anything in a folder such as `kv/`.
    fn own_grants_below(&self, prefix: &str) -> bool {
        match &*self.table {
            Table::Root(_) => true,
            Table::Rules(rules) => rules.grants_below(&self.full_path(prefix)),
        }
    }

    /// Reports whether a filtered list response may show a key to the caller. The caller must be
    /// allowed to read the entry, or to list the folder.
    fn own_shows(
        &self,
        filter: &ListFilter,
        listed: &str,
        key: &str,
        spellings: &Spellings,
    ) -> bool {
        let Table::Rules(rules) = &*self.table else { return true };
        let needed = if key.ends_with('/') { Capability::List } else { Capability::Read };

        let listed = self.full_path(listed);
        let Some(path) = filter.path(&listed, key) else { return false };

        // Only the routes of the listed mount are known here.
        let is_denied_secret = |depth: usize| {
            let depth = depth + self.namespace_depth();
            let mount = kv::split_mount(&listed, depth).map(|(mount, _)| mount);
            mount.is_some_and(|mount| path.trim_start_matches('/').starts_with(mount))
                && !rules.secret_denials(&path, needed, depth).is_empty()
        };
        rules.find(&path, needed).is_some_and(|found| found.allows(needed))
            && !(rules.has_denials && spellings.kv_routes_after.is_some_and(is_denied_secret))
    }
}

#[cfg(test)]
mod tests;
