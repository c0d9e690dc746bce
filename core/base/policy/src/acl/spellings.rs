//! Judges a request in all spellings that lead to its object.
//!
//! The rules must allow the path as it was sent, as in Vault. They must also allow the path as the
//! endpoint reads it: without a final slash, and in any case. No rule may deny a twin, and the
//! request must meet the restrictions for twins with the same handler.

use std::sync::Arc;

use crate::{
    AccessRequest, Acl, Capability, Grant, Refusal, Spellings, Twin,
    acl::{Rules, RulesBuilder, Table, case, matched_path, pattern::Pattern},
};

/// One spelling of a path, with the rules in the same spelling.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) rules: &'a Rules,
    pub(super) path: &'a str,
    /// Number of segments after which the path and the rules are in lower case.
    pub(super) folded_after: Option<usize>,
}

impl Reading<'_> {
    /// Converts a path or a pattern to the case of this reading.
    pub(super) fn spell(&self, path: &str) -> String {
        self.folded_after.map_or_else(|| path.to_owned(), |kept| case::fold(path, kept))
    }
}

impl Acl {
    /// Decides a request to a path that needs a token. Both real decisions and explanations come
    /// from here.
    pub(crate) fn evaluate(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
    ) -> Result<Grant, Refusal> {
        self.evaluate_and_report(request, spellings, |_| ())
    }

    /// Decides a request, and calls `report` with readings. The last of them has decided.
    pub(super) fn evaluate_and_report(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
        mut report: impl FnMut(Reading<'_>),
    ) -> Result<Grant, Refusal> {
        let AccessRequest { path, capability, .. } = *request;
        let rules = match &*self.table {
            Table::Root(policies) => return Ok(Grant::root(policies.clone())),
            Table::Rules(rules) => rules,
        };
        for twin in &spellings.twins {
            self.check_twin(path, twin, capability, spellings, &mut report)?;
        }
        let (mut grant, mut requires_wrapping) = (None, false);
        self.each_reading(path, capability, spellings, |reading| {
            report(reading);
            grant = Some(reading.rules.grant(&AccessRequest { path: reading.path, ..*request })?);
            requires_wrapping |= grant.as_ref().is_some_and(Grant::requires_wrapping);
            Ok(())
        })?;
        let mut grant = grant.ok_or(Refusal::NoRule)?;
        if rules.limits_twins {
            for twin in &spellings.twins {
                requires_wrapping |=
                    self.check_restrictions(request, twin, spellings, &mut report)?;
            }
        }
        grant.requires_wrapping = requires_wrapping;
        grant.controls_twins = self.controls_twins(rules, request, &spellings.twins);
        if rules.has_denials || rules.limits_twins {
            grant.denials = Some(Arc::new((self.below(""), capability, Vec::new())));
        }
        Ok(grant)
    }

    /// Reports whether the rule for `{folder}{name}/{rest}` denies, or is one of the `violated` ones.
    /// Returns `None` if it has only a wildcard for the name, or neither denies nor has the capability.
    pub(crate) fn denies_by_name(
        &self,
        [folder, name, rest]: [&str; 3],
        capability: Capability,
        violated: &[String],
        ignores_case: bool,
    ) -> Option<bool> {
        let index = self.full(folder).matches('/').count();
        let slash = if rest.is_empty() { "" } else { "/" };
        let path = format!("{folder}{name}{slash}{rest}");
        let ignores_case_after = ignores_case.then(|| folder.matches('/').count());
        let spellings =
            Spellings { ignores_case_after, keeps_final_slash: true, twins: Vec::new() };
        let mut is_allowed = false;
        let result = self.each_reading(&path, capability, &spellings, |reading| {
            let rule = reading.rules.find(reading.path, capability);
            let Some(rule) = rule.filter(|it| spelled(&it.pattern).nth(index) != Some(0)) else {
                return Ok(());
            };
            let pattern: &str = &rule.pattern;
            if rule.set.denies() || violated.iter().any(|it| reading.spell(it) == pattern) {
                return Err(Refusal::Denied);
            }
            is_allowed |= rule.set.contains(capability);
            Ok(())
        });
        if result.is_err() { Some(true) } else { is_allowed.then_some(false) }
    }

    /// Returns the patterns of the rules whose restrictions a request violates. Only rules that may
    /// match below the path of the request count, because each check converts all parameters.
    pub(crate) fn violated_by(
        &self,
        request: &AccessRequest<'_>,
        selectors: &[&str],
    ) -> Vec<String> {
        let folder = self.full(request.path);
        self.patterns_where(|it| {
            let start = it.pattern.bytes().take_while(|byte| !matches!(byte, b'*' | b'+'));
            it.set.contains(request.capability)
                && start.zip(folder.bytes()).all(|(one, other)| one == other)
                && it.restrictions.check_twin(request, selectors).is_err()
        })
    }

    /// Returns the restrictions of the rule that grants a capability on a path.
    pub(crate) fn restrictions_at(
        &self,
        path: &str,
        capability: Capability,
    ) -> Option<&crate::Restrictions> {
        let Table::Rules(rules) = &*self.table else { return None };
        Some(&rules.permitting(&self.full(path), capability).ok()?.restrictions)
    }

    /// Returns what follows the segment after `folder` in the patterns of all rules that deny.
    pub(crate) fn denied_ends(&self, folder: &str) -> Vec<String> {
        let skipped = self.full(folder).matches('/').count() + 1;
        let patterns = self.patterns_where(|it| it.set.denies());
        patterns
            .iter()
            .map(|it| it.split_inclusive('/').skip(skipped).collect::<String>())
            .collect()
    }

    /// Reports whether a rule with parameter constraints or wrapping limits applies below
    /// `{folder}{name}/`, and has more than a wildcard for the name.
    pub(crate) fn restricts_below(&self, folder: &str, name: &str) -> bool {
        let skipped = self.full(folder).matches('/').count() + 1;
        let patterns = self.patterns_where(|it| it.restrictions.limits_twins());
        patterns.iter().any(|pattern| {
            let rest = pattern.splitn(skipped + 1, '/').nth(skipped).unwrap_or("*");
            self.denies_by_name([folder, name, rest], Capability::Update, &patterns, false)
                == Some(true)
        })
    }

    fn patterns_where(&self, selects: impl Fn(&super::Permissions) -> bool) -> Vec<String> {
        let Table::Rules(rules) = &*self.table else { return Vec::new() };
        let all = rules.layers().flat_map(|layer| {
            let prefixes = layer.prefixes.iter().map(|(_, found)| found);
            layer.exact.values().chain(prefixes).chain(layer.patterns.iter().map(|(_, it)| it))
        });
        all.filter(|&it| selects(it)).map(|it| String::from(&*it.pattern)).collect()
    }

    /// Computes [`Grant::controls_twins`].
    fn controls_twins(&self, rules: &Rules, request: &AccessRequest<'_>, twins: &[Twin]) -> bool {
        let mut twins = twins.iter().filter(|twin| twin.is_protecting);
        let Some(first) = twins.clone().next() else { return true };
        let find = |path: &str, capability| rules.permitting(&self.full(path), capability);
        let may = |twin: &Twin, capability| {
            // A twin has the final slash of the request, with which it would miss an exact rule.
            let rule = find(twin.path.trim_end_matches('/'), capability);
            rule.is_ok_and(|it| !it.restrictions.limits_parameters())
        };
        // The endpoint is named by the first segment that the path of its twin lacks.
        let names_endpoint = |pattern: &str| {
            let (path, twin) = (self.full(request.path), self.full(&first.path));
            let shared = path.split('/').zip(twin.split('/')).take_while(|it| it.0 == it.1).count();
            pattern.trim_end_matches('*').split('/').nth(shared) == path.split('/').nth(shared)
        };
        (may(first, request.capability) && twins.all(|twin| may(twin, Capability::Update)))
            || find(request.path, request.capability).is_ok_and(|it| names_endpoint(&it.pattern))
    }

    /// Reports whether a capability that [`capabilities`](Self::capabilities) names also holds in the
    /// other spellings of the path.
    pub fn keeps(&self, path: &str, capability: Capability, spellings: &Spellings) -> bool {
        // A path that can only name a folder has all capabilities of the rule for that folder.
        let kind = if spellings.keeps_final_slash { Capability::List } else { capability };
        let has = |reading: Reading<'_>| {
            let set = reading.rules.find(reading.path, kind).map(|found| found.set);
            let set = set.filter(|set| !set.denies() && set.contains(capability));
            set.map(drop).ok_or(Refusal::Denied)
        };
        let is_open = |twin: &Twin| self.check_twin(path, twin, kind, spellings, |_| ()).is_ok();
        spellings.twins.iter().all(is_open) && self.each_reading(path, kind, spellings, has).is_ok()
    }

    /// Reports whether a rule denies an object that an allowed request to `requested` reaches, such
    /// as an entry of a list. `spellings` are those of `object`.
    pub fn denies_through(&self, requested: &str, object: &str, spellings: &Spellings) -> bool {
        let requested = requested.trim_end_matches('/');
        let own = Twin { path: object.to_owned(), ..Twin::default() };
        // The rule for the request does not name the object, so it makes no exception for a twin.
        let twins = spellings.twins.iter().map(|it| Twin { explicit_segment: None, ..it.clone() });
        let mut paths = [own].into_iter().chain(twins);
        paths
            .any(|it| self.check_twin(requested, &it, Capability::List, spellings, |_| ()).is_err())
    }

    /// Fails if a rule denies a twin of the requested path.
    ///
    /// A rule for everything that begins like both paths does not count. It either denies the request
    /// itself, or the policy makes an exception from it, as with `sys/policy/*` from `sys/*`.
    fn check_twin(
        &self,
        requested: &str,
        twin: &Twin,
        capability: Capability,
        spellings: &Spellings,
        mut refusing: impl FnMut(Reading<'_>),
    ) -> Result<(), Refusal> {
        if !self.has_denials() {
            return Ok(());
        }
        self.each_reading(&twin.path, capability, spellings, |reading| {
            let denial = reading.rules.find(reading.path, capability).filter(|it| it.set.denies());
            let Some(denial) = denial else { return Ok(()) };
            let (requested, start) =
                (self.full(requested), denial.pattern.trim_end_matches(['*', '+', '/']));
            let requested = reading.spell(&requested);
            let shared = common_start(&requested, reading.path);
            let is_broad =
                denial.pattern.ends_with('*') && Pattern::new(&denial.pattern).matches(&shared);
            let depth = self.prefix.matches('/').count();
            let closes_endpoint =
                |older: usize| start.split_terminator('/').count() <= older + depth;
            let has_exception = |segment: usize| {
                reading.rules.find(&requested, capability).is_some_and(|own| {
                    is_exception(
                        (&own.pattern, &requested),
                        (&denial.pattern, reading.path),
                        segment + depth,
                    )
                })
            };
            if is_broad
                || twin.older_segments.is_some_and(closes_endpoint)
                || twin.explicit_segment.is_some_and(has_exception)
            {
                return Ok(());
            }
            refusing(reading);
            Err(Refusal::Denied)
        })
    }

    /// Fails if a request violates the restrictions for a twin with the same handler. Otherwise,
    /// reports whether they require response wrapping.
    fn check_restrictions(
        &self,
        request: &AccessRequest<'_>,
        twin: &Twin,
        spellings: &Spellings,
        mut refusing: impl FnMut(Reading<'_>),
    ) -> Result<bool, Refusal> {
        let Some(segment) = twin.exempting_segment else { return Ok(false) };
        let segment = segment + self.prefix.matches('/').count();
        let mut requires_wrapping = false;
        self.each_reading(&twin.path, request.capability, spellings, |reading| {
            let requested = reading.spell(&self.full(request.path));
            let own = reading.rules.find(&requested, request.capability);
            if let Some(own) = own.filter(|it| it.pattern.contains(['*', '+'])) {
                own.restrictions.check_segments(request, twin, true)?;
            }
            let rule = reading.rules.permitting(reading.path, request.capability).ok();
            let Some(rule) = rule.filter(|it| it.restrictions.limits_twins()) else {
                return Ok(());
            };
            let is_exempt = own.is_some_and(|own| {
                is_exception((&own.pattern, &requested), (&rule.pattern, reading.path), segment)
            });
            // A rule for both paths has already judged the request, or a narrower rule replaces it.
            if is_exempt || Pattern::new(&rule.pattern).matches(requested.trim_end_matches('/')) {
                return Ok(());
            }
            requires_wrapping |= rule.restrictions.check_wrapping(None).is_err();
            rule.restrictions
                .check_twin(request, &twin.selectors)
                .and_then(|()| rule.restrictions.check_segments(request, twin, false))
                .inspect_err(|_| refusing(reading))
        })?;
        Ok(requires_wrapping)
    }

    /// Calls `check` for each spelling of a path, until it fails. The root policy needs no check.
    fn each_reading(
        &self,
        path: &str,
        capability: Capability,
        spellings: &Spellings,
        mut check: impl FnMut(Reading<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let Table::Rules(rules) = &*self.table else { return Ok(()) };
        let lists = matches!(capability, Capability::List | Capability::Scan);
        let mut with_and_without_slash = |reading: Reading<'_>| {
            check(reading)?;
            // A rule that ends in the slash names the object. A rule for `a/*` does not name `a`.
            let is_named = || {
                let found = reading.rules.find(reading.path, capability);
                found.is_some_and(|found| found.pattern.ends_with('/'))
            };
            match reading.path.strip_suffix('/') {
                Some(path) if !(lists || spellings.keeps_final_slash || is_named()) => {
                    check(Reading { path, ..reading })
                }
                Some(_) | None => Ok(()),
            }
        };
        let path = &*self.full(path);
        with_and_without_slash(Reading { rules, path, folded_after: None })?;
        match spellings.ignores_case_after {
            Some(kept) if rules.has_capitals || case::may_have_capitals(path) => {
                let kept = kept + self.prefix.matches('/').count();
                let (rules, path) = (&self.folded(path, kept), &case::fold(path, kept));
                with_and_without_slash(Reading { rules, path, folded_after: Some(kept) })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Compiles the rules that may match a path, in lower case after `kept` segments.
    fn folded(&self, path: &str, kept: usize) -> Rules {
        let mut builder = RulesBuilder::default();
        for policy in self.policies.iter() {
            for rule in &policy.rules {
                if let Some(pattern) = matched_path(rule).filter(|it| case::may_match(it, path)) {
                    builder.add_at(&case::fold(&pattern, kept), &policy.name, rule, self.compiled);
                }
            }
        }
        builder.finish()
    }
}

/// Reports whether the rule for a request makes an exception from the `deny` for a twin. Each pair is
/// the pattern of a rule and the path that it matches.
///
/// The rule must spell out the segment with the index `endpoint`, and must not also match the twin. It
/// must be as exact as the `deny` in all that both paths share, such as the name of a role.
fn is_exception(
    (own, requested): (&str, &str),
    (denial, twin): (&str, &str),
    endpoint: usize,
) -> bool {
    let segments = || requested.split('/').zip(spelled(own));
    let mut denied = twin.split('/').zip(spelled(denial)).filter(|(_, length)| *length != 0);
    segments().nth(endpoint).is_some_and(|(word, length)| word.len() == length)
        && !Pattern::new(own).matches(twin.trim_end_matches('/'))
        && denied.all(|(word, needed)| segments().all(|it| it.0 != word || it.1 >= needed))
}

/// Returns how many bytes of each path segment a pattern spells out. The iterator never ends.
fn spelled(pattern: &str) -> impl Iterator<Item = usize> {
    let segments = pattern.strip_suffix('*').unwrap_or(pattern).split('/');
    segments.map(|it| if it == "+" { 0 } else { it.len() }).chain(std::iter::repeat(0))
}

fn common_start(one: &str, other: &str) -> String {
    one.chars().zip(other.chars()).map_while(|(one, other)| (one == other).then_some(one)).collect()
}
