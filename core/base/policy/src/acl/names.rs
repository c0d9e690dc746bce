//! Finds the rules that deny or restrict an object by one of its names.
//!
//! An object can have several names, such as an ID and a name that a user has chosen. A rule for
//! one name must also hold for a request that uses another. Only a handler knows all names of an
//! object, so it asks through the [`Grant`](crate::Grant) of its request.

use crate::{
    AccessRequest, Acl, Capability, Refusal, Restrictions, Spellings,
    acl::{
        Table,
        deny_pattern::{DenyPattern, has_inner_star},
        pattern::{begin_alike, spelled_lengths},
        permissions::Permissions,
    },
};

/// Maximum number of segments that an endpoint has after the name of an object.
const REST_SEGMENTS_MAX: usize = 4;

/// The path `{folder}{name}/{rest}`. If `rest` is empty, the path ends with the name.
#[derive(Clone, Copy)]
pub(crate) struct NamedPath<'a> {
    pub(crate) folder: &'a str,
    pub(crate) name: &'a str,
    pub(crate) rest: &'a str,
}

/// The spellings of a name in which the rules are checked.
#[derive(Clone, Copy)]
pub(crate) enum NameCase {
    Exact,
    Any,
}

/// What the rules say about an object under one name.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum NameVerdict {
    /// The rule denies, or the request violates its restrictions.
    Denied,
    /// The rule has the capability.
    Allowed,
    /// No rule has more than a wildcard for the name, or the rule lacks the capability.
    Undecided,
}

impl Acl {
    /// Returns what the rules say about an object under one name. A rule with only a wildcard in
    /// place of the name does not count.
    ///
    /// `violated` has the patterns of the rules whose restrictions the request violates. These
    /// rules count as a `deny`.
    pub(crate) fn judge_name(
        &self,
        NamedPath { folder, name, rest }: NamedPath<'_>,
        capability: Capability,
        violated: &[String],
        case: NameCase,
    ) -> NameVerdict {
        let name_index = self.name_index(folder);
        // A pattern spells the name if that segment has literal text: `a` and `a*` do, `+` and `*`
        // do not.
        let spells_name = |pattern: &str| spelled_lengths(pattern).nth(name_index) != Some(0);

        let slash = if rest.is_empty() { "" } else { "/" };
        let path = format!("{folder}{name}{slash}{rest}");
        let ignores_case_after = match case {
            NameCase::Exact => None,
            NameCase::Any => Some(folder.matches('/').count()),
        };
        let spellings =
            Spellings { ignores_case_after, keeps_final_slash: true, ..Spellings::default() };
        // No object has this name, so only a wildcard matches it.
        let unnamed = format!("{folder}\0{slash}{rest}");
        let unnamed = self.full_path(&unnamed);

        let mut is_allowed = false;
        let result = self.each_reading(&path, capability, &spellings, |reading| {
            let ignores_name = |deny: &DenyPattern| deny.matches(&reading.spell(&unnamed));
            if !reading.rules.wildcard_denials(reading.path, capability, ignores_name).is_empty() {
                return Err(Refusal::Denied);
            }

            let rule = reading.find_ranked(capability).filter(|rule| spells_name(&rule.pattern));
            let Some(rule) = rule else { return Ok(()) };

            let pattern: &str = &rule.pattern;
            if rule.set.denies() || violated.iter().any(|other| reading.spell(other) == pattern) {
                return Err(Refusal::Denied);
            }

            is_allowed |= reading.find(capability).is_some_and(|rule| rule.allows(capability));
            Ok(())
        });

        match result {
            Err(_) => NameVerdict::Denied,
            Ok(()) if is_allowed => NameVerdict::Allowed,
            Ok(()) => NameVerdict::Undecided,
        }
    }

    /// Returns the patterns of the rules whose restrictions a request violates. `request.path` is
    /// the path of the mount. Only rules that may match below it are checked, because each check
    /// converts all parameters. `selectors` are the parameters that name the object.
    pub(crate) fn violated_by(
        &self,
        request: &AccessRequest<'_>,
        selectors: &[&str],
    ) -> Vec<String> {
        let folder = self.full_path(request.path);

        self.patterns_where(|rule| {
            rule.set.contains(request.capability)
                && begin_alike(&rule.pattern, &folder)
                && rule.restrictions.check_twin(request, selectors).is_err()
        })
    }

    /// Returns the restrictions of the rule that grants a capability on a path.
    pub(crate) fn restrictions_at(
        &self,
        path: &str,
        capability: Capability,
    ) -> Option<&Restrictions> {
        let Table::Rules(rules) = &*self.table else { return None };

        let rule = rules.restricting(&self.full_path(path), capability)?;
        Some(&rule.restrictions)
    }

    /// Returns the part after the object's name of each pattern that denies. For the folder
    /// `issuer/`, the pattern `issuer/a/sign` gives `sign`.
    pub(crate) fn denied_ends(&self, folder: &str) -> Vec<String> {
        let skipped = self.name_index(folder) + 1;
        let patterns = self.patterns_where(|rule| rule.set.denies());

        let mut ends = Vec::new();
        for pattern in &patterns {
            ends.push(pattern.split_inclusive('/').skip(skipped).collect());

            // After an inner `*`, the name can be any segment.
            if has_inner_star(pattern) {
                let last = pattern.rmatch_indices('/').take(REST_SEGMENTS_MAX);
                ends.extend(last.filter_map(|(at, _)| pattern.get(at + 1..)).map(str::to_owned));
                ends.push(String::new());
            }
        }
        ends
    }

    /// Reports whether a rule with parameter constraints or wrapping limits applies below
    /// `{folder}{name}/`, and has more than a wildcard for the name.
    pub(crate) fn restricts_below(&self, folder: &str, name: &str) -> bool {
        let skipped = self.name_index(folder) + 1;
        let patterns = self.patterns_where(|rule| rule.restrictions.limits_twins());

        patterns.iter().any(|pattern| {
            // `rest` is the part of the pattern after the name. With all these patterns passed as
            // violated, `judge_name` denies if one of them, or a `deny`, applies to this name.
            let rest = pattern.splitn(skipped + 1, '/').nth(skipped).unwrap_or("*");
            let path = NamedPath { folder, name, rest };
            let verdict = self.judge_name(path, Capability::Update, &patterns, NameCase::Exact);
            verdict == NameVerdict::Denied
        })
    }

    /// Returns the index of the segment after `folder`, in the paths of the rules.
    fn name_index(&self, folder: &str) -> usize {
        self.full_path(folder).matches('/').count()
    }

    fn patterns_where(&self, selects: impl Fn(&Permissions) -> bool) -> Vec<String> {
        let Table::Rules(rules) = &*self.table else { return Vec::new() };

        let all = rules.layers().flat_map(|layer| {
            let prefixes = layer.prefixes.iter().map(|(_, rule)| rule);
            let patterns = layer.patterns.iter().map(|(_, rule)| rule);
            layer.exact.values().chain(prefixes).chain(patterns)
        });

        all.filter(|&rule| selects(rule)).map(|rule| String::from(&*rule.pattern)).collect()
    }
}
