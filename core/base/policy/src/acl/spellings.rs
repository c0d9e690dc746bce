//! Checks a request against all spellings of the path that lead to its object.
//!
//! The rules must allow the path as it was sent, as in Vault. They must also allow the path as the
//! endpoint reads it: without a final slash, and in lower case if the endpoint ignores case. Each
//! of these forms is a [`Reading`].
//!
//! A [`Twin`] is the path of another endpoint that reaches the same object. No rule may deny a
//! twin, and the request must meet the restrictions for twins with the same handler.

use crate::{
    AccessRequest, Acl, Capability, Grant, Refusal, Spellings, Twin,
    acl::{
        Rules, RulesBuilder, Table, case, deny_pattern::first_inner_star, matched_path,
        permissions::Permissions,
    },
    grant::Denials,
};

/// One spelling of a path, with the rules in the same spelling.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) rules: &'a Rules,
    pub(super) path: &'a str,
    /// Number of segments after which the path and the rules are in lower case.
    pub(super) folded_after: Option<usize>,
    /// In the report of a refusal: the `deny` for this path that has refused a request to another path.
    pub(super) denial: Option<&'a Permissions>,
}

impl<'a> Reading<'a> {
    /// Returns the permissions on the path of this reading.
    pub(super) fn find(&self, capability: Capability) -> Option<&'a Permissions> {
        self.denial.or_else(|| self.rules.find(self.path, capability))
    }

    /// Returns the permissions of the most specific pattern, even if a `deny` overrides them.
    pub(super) fn find_ranked(&self, capability: Capability) -> Option<&'a Permissions> {
        self.rules.find_ranked(self.path, capability)
    }

    /// Converts a path or a pattern to the case of this reading.
    pub(super) fn spell(&self, path: &str) -> String {
        self.folded_after.map_or_else(|| path.to_owned(), |kept| case::fold(path, kept))
    }
}

impl Acl {
    /// Decides a request to a path that needs a token. Both real decisions and explanations come
    /// from here.
    pub(super) fn evaluate_own(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
    ) -> Result<Grant, Refusal> {
        self.evaluate_and_report(request, spellings, |_| ())
    }

    /// Decides a request, and passes readings to `report` for an explanation. The last reported
    /// reading is the one that has decided.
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

        if rules.has_denials {
            self.check_secret(path, capability, spellings, &mut report)?;
        }

        let mut grant = self.grant_each_reading(request, spellings, &mut report)?;

        if rules.limits_twins {
            for twin in &spellings.twins {
                grant.requires_wrapping |=
                    self.check_restrictions(request, twin, spellings, &mut report)?;
            }
        }

        grant.controls_twins = self.controls_twins(rules, request, &spellings.twins);
        if rules.has_denials || rules.limits_twins {
            // The handler may check other names of the object.
            grant.denials = vec![Denials { acl: self.clone(), capability, violated: Vec::new() }];
        }

        Ok(grant)
    }

    /// Checks that the rules allow each spelling of the requested path, and returns the grant for the
    /// last spelling. The grant requires response wrapping if any spelling does.
    fn grant_each_reading(
        &self,
        request: &AccessRequest<'_>,
        spellings: &Spellings,
        mut report: impl FnMut(Reading<'_>),
    ) -> Result<Grant, Refusal> {
        let mut last = None;
        let mut requires_wrapping = false;

        self.each_reading(request.path, request.capability, spellings, |reading| {
            report(reading);
            let grant = reading.rules.grant(&AccessRequest { path: reading.path, ..*request })?;
            requires_wrapping |= grant.requires_wrapping;
            last = Some(grant);
            Ok(())
        })?;

        let mut grant = last.ok_or(Refusal::NoRule)?;
        grant.requires_wrapping = requires_wrapping;
        Ok(grant)
    }

    /// Reports whether a capability that [`capabilities`](Self::capabilities) names also holds in
    /// the other spellings of the path, and no rule denies a twin.
    pub(super) fn own_keeps(
        &self,
        path: &str,
        capability: Capability,
        spellings: &Spellings,
    ) -> bool {
        // `kind` selects how the rule is looked up. A path that can only name a folder is looked up
        // as for a list request, and has all capabilities of the rule for that folder.
        let kind = if spellings.keeps_final_slash { Capability::List } else { capability };

        let is_open = |twin: &Twin| self.check_twin(path, twin, kind, spellings, |_| ()).is_ok();
        if !spellings.twins.iter().all(is_open)
            || self.check_secret(path, capability, spellings, |_| ()).is_err()
        {
            return false;
        }

        let check = |reading: Reading<'_>| match reading.find(kind) {
            Some(rule) if rule.allows(capability) => Ok(()),
            Some(_) | None => Err(Refusal::Denied),
        };
        self.each_reading(path, kind, spellings, check).is_ok()
    }

    /// Calls `check` for each spelling of a path, until it fails. The root policy needs no check.
    pub(super) fn each_reading(
        &self,
        path: &str,
        capability: Capability,
        spellings: &Spellings,
        mut check: impl FnMut(Reading<'_>) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let Table::Rules(rules) = &*self.table else { return Ok(()) };

        let path = &*self.full_path(path);
        let as_sent = Reading { rules, path, folded_after: None, denial: None };
        check_with_and_without_slash(as_sent, capability, spellings, &mut check)?;

        let Some(kept) = spellings.ignores_case_after else { return Ok(()) };
        if !rules.has_capitals && !case::may_have_capitals(path) {
            return Ok(());
        }

        let kept = kept + self.namespace_depth();
        let rules = &self.compile_in_lower_case(path, kept);
        let path = &case::fold(path, kept);
        let in_lower_case = Reading { rules, path, folded_after: Some(kept), denial: None };
        check_with_and_without_slash(in_lower_case, capability, spellings, &mut check)
    }

    /// Compiles the rules that may match a path, in lower case after `kept` segments.
    fn compile_in_lower_case(&self, path: &str, kept: usize) -> Rules {
        let mut builder = RulesBuilder::default();

        for policy in self.policies.iter() {
            for rule in &policy.rules {
                let Some(pattern) = matched_path(rule) else { continue };
                let star = first_inner_star(&pattern).filter(|_| rule.capabilities.denies());
                if star.is_some() || case::may_match(&pattern, path) {
                    builder.add_at(&case::fold(&pattern, kept), &policy.name, rule, self.compiled);
                }

                // A `*` may stand for the rest of the mount's path, so that names follow at once.
                if let Some(star) = star.filter(|star| *star < kept) {
                    builder.add_at(&case::fold(&pattern, star), &policy.name, rule, self.compiled);
                }
            }
        }

        builder.finish()
    }
}

/// Calls `check` for a reading, and again without its final slash if the endpoint drops the slash.
fn check_with_and_without_slash(
    reading: Reading<'_>,
    capability: Capability,
    spellings: &Spellings,
    check: &mut impl FnMut(Reading<'_>) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    check(reading)?;

    let Some(bare) = reading.path.strip_suffix('/') else { return Ok(()) };
    let is_list = matches!(capability, Capability::List | Capability::Scan);
    if is_list || spellings.keeps_final_slash {
        return Ok(());
    }

    // A rule for `a/` clearly means the object `a`, so it is enough. A rule for `a/*` also matches
    // `a/`, but means only the contents of the folder. Then `a` needs its own check.
    if reading.find_ranked(capability).is_some_and(|rule| rule.pattern.ends_with('/')) {
        return Ok(());
    }

    check(Reading { path: bare, ..reading })
}
