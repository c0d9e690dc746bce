//! Explains a decision: the reason, the rules that have decided, and the rules that have lost.

use jiff::Timestamp;

use crate::{
    AccessRequest, Acl, Capability, ListFilter, PathAuth, Refusal, Rule, Spellings,
    acl::{RulesBuilder, matched_path, permissions::Permissions, spellings::Reading},
};

/// The decision about a request, with the rules that match its path.
#[derive(Debug)]
pub struct Explanation<'a> {
    /// Why the request is denied, or `None` if it is allowed.
    pub refusal: Option<Refusal>,
    /// The spelling of the path that has decided, as the rules name it.
    pub path: String,
    /// The rules that match the path. Those that apply come first.
    pub rules: Vec<MatchedRule<'a>>,
}

/// A rule that matches the path of a request.
#[derive(Clone, Copy, Debug)]
pub struct MatchedRule<'a> {
    /// Name of the rule's policy.
    pub policy: &'a str,
    /// The rule, with the values of its templates.
    pub rule: &'a Rule,
    /// The part that the rule has in the decision.
    pub effect: Effect,
}

/// The part that a rule has in a decision.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Effect {
    /// The rule applies and denies all access.
    Denies,
    /// The rule applies and has the capability of the request.
    Grants,
    /// The rule applies, but another rule with the same pattern denies all access.
    Overruled,
    /// The rule applies, but lacks the capability of the request.
    LacksCapability,
    /// Another pattern has a higher priority.
    Outranked,
    /// The rule has expired.
    Expired,
    /// A template in the rule's path has no usable value.
    Unfilled,
}

impl Effect {
    /// Returns the name of the effect in API responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Denies => "denies",
            Self::Grants => "grants",
            Self::Overruled => "overruled",
            Self::LacksCapability => "lacks_capability",
            Self::Outranked => "outranked",
            Self::Expired => "expired",
            Self::Unfilled => "unfilled_template",
        }
    }
}

impl Acl {
    /// Returns the names of the policies from which the list was compiled.
    pub fn policy_names(&self) -> impl Iterator<Item = &str> {
        self.lists().flat_map(|list| list.policies.iter()).map(|policy| policy.name.as_str())
    }

    /// Returns the number of rules in the list's policies.
    pub fn rule_count(&self) -> usize {
        self.lists().flat_map(|list| list.policies.iter()).map(|policy| policy.rules.len()).sum()
    }

    /// Decides a request that needs a token, without creating a [`Grant`](crate::Grant). Returns the
    /// filter for the names of a list, if the rule has one.
    pub fn would_allow(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
    ) -> Result<Option<ListFilter>, Refusal> {
        self.evaluate(request, spellings).map(|grant| grant.list_filter().cloned())
    }

    /// Explains the decision of [`decide_spellings`](crate::decide_spellings) at the time `now`.
    pub fn explain(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
        now: Timestamp,
    ) -> Explanation<'_> {
        if request.auth == PathAuth::None {
            return Explanation { refusal: None, path: request.path.to_owned(), rules: Vec::new() };
        }

        if let Some(limit) = self.refusing_limit(request, spellings) {
            return limit.explain(request, spellings, now);
        }

        let mut path = self.full_path(request.path).into_owned();
        let mut rules = Vec::new();
        let result = self.evaluate_and_report(request, spellings, |reading| {
            reading.path.clone_into(&mut path);
            rules = self.matching(reading, request.capability, now);
        });

        Explanation { refusal: result.err(), path, rules }
    }

    /// Returns the rules that match one [`Reading`] (spelling) of a path, sorted by their effect.
    fn matching(
        &self,
        reading: Reading<'_>,
        capability: Capability,
        now: Timestamp,
    ) -> Vec<MatchedRule<'_>> {
        let winner = reading.find(capability);

        let mut found = Vec::new();
        for policy in self.policies.iter() {
            for rule in policy.rules.iter().filter(|rule| could_apply(rule, reading, capability)) {
                let effect = effect_of(rule, winner, reading, capability, now);
                found.push(MatchedRule { policy: &policy.name, rule, effect });
            }
        }

        found.sort_by_key(|found| found.effect);
        found
    }
}

/// Returns the part of a matching rule in a decision. `winner` are the permissions that apply.
fn effect_of(
    rule: &Rule,
    winner: Option<&Permissions>,
    reading: Reading<'_>,
    capability: Capability,
    now: Timestamp,
) -> Effect {
    if rule.expiration.is_some_and(|end| end <= now) {
        return Effect::Expired;
    }
    let Some(pattern) = matched_path(rule) else { return Effect::Unfilled };

    let pattern = reading.spell(&pattern);
    match winner.filter(|winner| *winner.pattern == *pattern) {
        None => Effect::Outranked,
        Some(_) if rule.capabilities.denies() => Effect::Denies,
        Some(_) if !rule.capabilities.contains(capability) => Effect::LacksCapability,
        Some(winner) if winner.set.denies() => Effect::Overruled,
        Some(_) => Effect::Grants,
    }
}

/// Reports whether a rule would apply to a path if it were the only one and had not expired. A
/// template without a value counts as any segment.
fn could_apply(rule: &Rule, reading: Reading<'_>, capability: Capability) -> bool {
    let pattern = matched_path(rule).map_or_else(|| any_values(&rule.path), Into::into);
    let alone = Rule { path: reading.spell(&pattern), expiration: None, ..rule.clone() };

    let mut builder = RulesBuilder::default();
    builder.add("", &alone, Timestamp::MIN);
    builder.finish().find(reading.path, capability).is_some()
}

/// Replaces each segment that has a template by `+`, or by `*` if the segment ends in `*`.
fn any_values(pattern: &str) -> String {
    let segments = pattern.split('/').map(|segment| match segment.contains("{{") {
        true if segment.ends_with('*') => "*",
        true => "+",
        false => segment,
    });
    segments.collect::<Vec<_>>().join("/")
}
