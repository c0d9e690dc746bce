//! Applies the rules for the twins of a path, which are other paths to the same object.
//!
//! For example, `sys/policy/a` is a twin of `sys/policies/acl/a`. A `deny` for one of them would be
//! useless if a client could use the other.
//!
//! So no rule may deny a twin, and a request must meet the restrictions for twins with the same
//! handler. A policy can make an exception with a rule that *spells out* the requested endpoint.
//! Such a rule has the endpoint's segment in its pattern, and not a wildcard.
//!
//! Each twin is checked in all its *readings*: as it is, and where the endpoint requires it,
//! without a final slash and in lower case (`spellings.rs`).

use crate::{
    AccessRequest, Acl, Capability, Refusal, Spellings, Twin,
    acl::{
        Rules,
        deny_pattern::{DenyPattern, first_inner_star},
        pattern::{Pattern, spelled_lengths},
        permissions::Permissions,
        spellings::Reading,
    },
    restrictions::RuleFor,
};

/// The pattern of a rule, and a path that it matches.
#[derive(Clone, Copy)]
struct Match<'a> {
    pattern: &'a str,
    path: &'a str,
}

impl Acl {
    /// Reports whether a rule denies an object that an allowed request to `requested` reaches, such
    /// as an entry of a list. `spellings` are those of `object`.
    pub(super) fn own_denies_through(
        &self,
        requested: &str,
        object: &str,
        spellings: &Spellings,
    ) -> bool {
        if self.check_secret(object, Capability::List, spellings, |_| ()).is_err() {
            return true;
        }
        let requested = requested.trim_end_matches('/');

        let own = Twin { path: object.to_owned(), ..Twin::default() };
        // The rule for the request does not name the object, so it makes no exception for a twin.
        let twins =
            spellings.twins.iter().map(|twin| Twin { explicit_segment: None, ..twin.clone() });

        [own].into_iter().chain(twins).any(|twin| {
            self.check_twin(requested, &twin, Capability::List, spellings, |_| ()).is_err()
        })
    }

    /// Fails if a rule denies a twin of the requested path. Before that, passes the denied reading
    /// to `report_refusal`.
    pub(super) fn check_twin(
        &self,
        requested: &str,
        twin: &Twin,
        capability: Capability,
        spellings: &Spellings,
        mut report_refusal: impl FnMut(Reading<'_>),
    ) -> Result<(), Refusal> {
        if !self.own_has_denials() {
            return Ok(());
        }

        self.each_reading(&twin.path, capability, spellings, |reading| {
            let denial = self.denial_of_twin(requested, twin, capability, reading);
            if denial.is_some() {
                report_refusal(Reading { denial, ..reading });
                return Err(Refusal::Denied);
            }
            Ok(())
        })
    }

    /// Returns a rule that denies one reading of a twin, and also holds for the requested path.
    fn denial_of_twin<'r>(
        &self,
        requested: &str,
        twin: &Twin,
        capability: Capability,
        reading: Reading<'r>,
    ) -> Option<&'r Permissions> {
        reading.find(capability).filter(|rule| rule.set.denies())?;
        let requested = reading.spell(&self.full_path(requested));

        // A broad `deny` that also matches the requested path is judged there.
        let is_broad = |deny: &DenyPattern| deny.text().ends_with('*') && deny.matches(&requested);
        let further = reading.rules.wildcard_denials(reading.path, capability, is_broad);
        let ranked = reading.find_ranked(capability).filter(|rule| rule.set.denies());

        let own = reading.rules.find_ranked(&requested, capability);
        let own = own.map(|own| Match { pattern: &own.pattern, path: &requested });
        ranked.into_iter().chain(further).find(|denial| {
            let denial = Match { pattern: &denial.pattern, path: reading.path };
            !covers_both_paths(denial, &requested) && self.extends_to_request(denial, twin, own)
        })
    }

    /// Reports whether the `deny` for a twin holds for a request whose rule is `own`.
    fn extends_to_request(&self, denial: Match<'_>, twin: &Twin, own: Option<Match<'_>>) -> bool {
        let depth = self.namespace_depth();
        // A policy may close an older endpoint as a whole without denying its twins.
        if twin.older_segments.is_some_and(|older| closes_endpoint(denial.pattern, older + depth)) {
            return false;
        }

        // The `deny` holds, unless the twin permits an exception and the rule for the request makes
        // one.
        let Some(segment) = twin.explicit_segment else { return true };
        !own.is_some_and(|own| is_exception(own, denial, segment + depth))
    }

    /// Fails if a request violates the restrictions for a twin with the same handler. Otherwise,
    /// reports whether they require response wrapping.
    pub(super) fn check_restrictions(
        &self,
        request: &AccessRequest<'_>,
        twin: &Twin,
        spellings: &Spellings,
        mut report_refusal: impl FnMut(Reading<'_>),
    ) -> Result<bool, Refusal> {
        let Some(segment) = twin.exempting_segment else { return Ok(false) };
        let segment = segment + self.namespace_depth();

        let mut requires_wrapping = false;
        self.each_reading(&twin.path, request.capability, spellings, |reading| {
            let requested = reading.spell(&self.full_path(request.path));
            let own = reading.rules.find_ranked(&requested, request.capability);
            // `own` is the rule for the requested path. If it has a wildcard, its parameter
            // constraints also apply to the segments that the twin takes as parameters.
            if let Some(own) = own.filter(|own| own.pattern.contains(['*', '+'])) {
                own.restrictions.check_segments(request, twin, RuleFor::RequestedPath)?;
            }

            let own = own.map(|own| Match { pattern: &own.pattern, path: &requested });
            let rule = restricting_rule(reading, request.capability, &requested, own, segment);
            let Some(Permissions { restrictions, .. }) = rule else { return Ok(()) };

            requires_wrapping |= restrictions.requires_wrapping();
            restrictions
                .check_twin(request, &twin.selectors)
                .and_then(|()| restrictions.check_segments(request, twin, RuleFor::Twin))
                .inspect_err(|_| report_refusal(reading))
        })?;

        Ok(requires_wrapping)
    }

    /// Computes [`Grant::controls_twins`](crate::Grant::controls_twins).
    pub(super) fn controls_twins(
        &self,
        rules: &Rules,
        request: &AccessRequest<'_>,
        twins: &[Twin],
    ) -> bool {
        let mut twins = twins.iter().filter(|twin| twin.is_protecting);
        let Some(first) = twins.clone().next() else { return true };

        if self.allows_without_constraints(rules, first, request.capability)
            && twins.all(|twin| self.allows_without_constraints(rules, twin, Capability::Update))
        {
            return true;
        }

        let own = rules.permitting(&self.full_path(request.path), request.capability);
        own.is_ok_and(|own| {
            names_endpoint(
                &own.pattern,
                &self.full_path(request.path),
                &self.full_path(&first.path),
            )
        })
    }

    /// Reports whether a rule grants a capability on a twin, without constraints on parameters.
    fn allows_without_constraints(
        &self,
        rules: &Rules,
        twin: &Twin,
        capability: Capability,
    ) -> bool {
        // If the requested path ends in a slash, its twin does too. The slash is removed, because
        // the twin would otherwise miss an exact rule.
        let path = self.full_path(twin.path.trim_end_matches('/'));

        rules.permitting(&path, capability).is_ok_and(|rule| !rule.restrictions.limits_parameters())
    }
}

/// Returns the rule for one reading of a twin, if its restrictions also hold for the requested path.
/// `own` is the rule for the requested path, which makes an exception if it spells out `segment`.
fn restricting_rule<'a>(
    reading: Reading<'a>,
    capability: Capability,
    requested: &str,
    own: Option<Match<'_>>,
    segment: usize,
) -> Option<&'a Permissions> {
    let rule = reading.rules.restricting(reading.path, capability)?;
    if !rule.restrictions.limits_twins() {
        return None;
    }

    let for_twin = Match { pattern: &rule.pattern, path: reading.path };
    if own.is_some_and(|own| is_exception(own, for_twin, segment)) {
        return None;
    }

    // A rule for both paths has already judged the request, or a narrower rule replaces it.
    let matches_both = Pattern::new(&rule.pattern).matches(requested.trim_end_matches('/'));
    (!matches_both).then_some(rule)
}

/// Reports whether the `deny` for a twin is a wildcard that covers the common start of both paths.
///
/// Such a rule does not count for the twin, because it also matches the requested path. Either it
/// denies the request itself, or a more specific rule overrides it on purpose, as `sys/policy/*`
/// overrides `sys/*`.
fn covers_both_paths(denial: Match<'_>, requested: &str) -> bool {
    let shared = common_start(requested, denial.path);
    denial.pattern.ends_with('*') && Pattern::new(denial.pattern).matches(&shared)
}

/// Reports whether a pattern names only an endpoint with this number of segments, and no object. A
/// `deny` for `sys/policy/*` closes that endpoint, while one for `sys/policy/a` protects an object.
fn closes_endpoint(pattern: &str, endpoint_segments: usize) -> bool {
    let start = pattern.trim_end_matches(['*', '+', '/']);
    !start.contains('*') && start.split_terminator('/').count() <= endpoint_segments
}

/// Reports whether a pattern spells out the endpoint of the requested path. The endpoint is named by
/// the first segment that the path of its twin lacks.
fn names_endpoint(pattern: &str, requested: &str, twin: &str) -> bool {
    let pairs = requested.split('/').zip(twin.split('/'));
    let shared = pairs.take_while(|(one, other)| one == other).count();

    pattern.trim_end_matches('*').split('/').nth(shared) == requested.split('/').nth(shared)
}

/// Reports whether `own`, the rule for a request, makes an exception from the rule for a twin.
///
/// `own` must spell out the segment with the index `endpoint`, and must not also match the twin. In
/// each segment that both paths share, such as the name of a role, `own` must be at least as
/// specific as the twin's rule.
fn is_exception(own: Match<'_>, twin: Match<'_>, endpoint: usize) -> bool {
    let own_segments = || own.path.split('/').zip(spelled_lengths(own.pattern));

    let spells_endpoint =
        own_segments().nth(endpoint).is_some_and(|(word, length)| word.len() == length);
    if !spells_endpoint || Pattern::new(own.pattern).matches(twin.path.trim_end_matches('/')) {
        return false;
    }

    // `needed` and `length` count the literal bytes that each pattern has for a segment. For the
    // segment `admin`, the patterns `admin`, `ad*` and `+` have 5, 2 and 0.
    // From an inner `*` on, the segments of the pattern have no fixed place, so all bytes count.
    let star = first_inner_star(twin.pattern).unwrap_or(usize::MAX);
    let twin_segments = twin
        .path
        .split('/')
        .zip(spelled_lengths(twin.pattern))
        .enumerate()
        .map(|(index, (word, needed))| (word, if index < star { needed } else { word.len() }));
    twin_segments.filter(|(_, needed)| *needed != 0).all(|(word, needed)| {
        own_segments().all(|(own_word, length)| own_word != word || length >= needed)
    })
}

fn common_start(one: &str, other: &str) -> String {
    one.chars().zip(other.chars()).map_while(|(one, other)| (one == other).then_some(one)).collect()
}
