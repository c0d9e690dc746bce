//! Decides requests before and after a change, for a token with one or two policies.

use std::sync::Arc;

use jiff::Timestamp;
use logical::{Data, Operation};
use policy::{Acl, Capability, Effect, Policy, Refusal};

use super::{
    area::{Area, Renamed, Target},
    values::Values,
};

/// A `deny` that a change would lift.
pub(super) struct Lift {
    pub(super) policy: String,
    pub(super) line: u32,
    /// The pattern as it is written, with its templates.
    pub(super) pattern: String,
    /// The policy whose grant wins at the new path, if a `deny` would otherwise hold there.
    pub(super) exception: Option<String>,
}

/// The denials of a policy, and possibly one policy with grants that a token also has.
pub(super) struct Suspect<'p> {
    /// The policies with their templates. The one with the `deny` comes first.
    sources: Vec<&'p Policy>,
    filled: Vec<Arc<Policy>>,
    /// Whether templates have got values.
    has_values: bool,
    acl: Acl,
    now: Timestamp,
}

impl<'p> Suspect<'p> {
    pub(super) fn new(
        area: &Area,
        sources: Vec<&'p Policy>,
        values: &Values,
        now: Timestamp,
    ) -> Self {
        let filled: Vec<_> = sources.iter().map(|it| Arc::new(values.fill(it))).collect();
        let has_values =
            matches!(values, Values::Given(_)) && sources.iter().any(|it| it.templated);
        let acl = Acl::at(&filled, now).below(&area.prefix);
        Self { sources, filled, has_values, acl, now }
    }

    /// Returns the `deny` that the change lifts from a stored secret or folder, if any.
    pub(super) fn lift_at(&self, area: &Area, name: &str) -> Option<Lift> {
        let path = format!("{}{name}", area.old);
        if !self.has_values {
            return self.lift_at_path(area, name, &path);
        }

        let entities = Values::fitting(self.sources.iter().copied(), &path);
        entities.iter().find_map(|values| {
            Self::new(area, self.sources.clone(), values, self.now).lift_at_path(area, name, &path)
        })
    }

    /// `path` is the old path of `name`, as the policies name it.
    fn lift_at_path(&self, area: &Area, name: &str, path: &str) -> Option<Lift> {
        let (capability, operations) = if path.ends_with('/') {
            (Capability::List, [Operation::List].as_slice())
        } else {
            (Capability::Read, [Operation::Read, Operation::Update].as_slice())
        };
        // This test spares most secrets the requests to all their new endpoints.
        if !self.acl.denies(path.strip_prefix(&area.prefix)?, capability) {
            return None;
        }
        self.find_lift(area, &area.requests(name, operations))
    }

    /// Returns the `deny` that refuses one of the requests before the change, and not afterwards.
    pub(super) fn find_lift(&self, area: &Area, requests: &[Renamed]) -> Option<Lift> {
        let Renamed { capability, old, new } = requests.iter().find(|it| {
            is_denied(&self.acl, &it.old, it.capability)
                && !is_denied(&self.acl, &it.new, it.capability)
        })?;

        let parameters = Data::new();
        let [before, after] = [old, new].map(|target| {
            let request = target.request(*capability, &parameters);
            self.acl.explain(&request, &target.spellings, self.now).rules
        });
        let exception = after
            .iter()
            .find(|it| !it.rule.capabilities.denies())
            .filter(|_| is_denied(&self.without_grants(area), new, *capability));

        // The explanation has the filled rule, so its line and its path lead to the written one.
        let denial = before.iter().find(|it| it.effect == Effect::Denies);
        let rules = self.sources.iter().flat_map(|it| it.rules.iter().map(move |rule| (*it, rule)));
        let denials = rules.filter(|(_, rule)| rule.capabilities.denies());
        let (policy, rule) = denials.min_by_key(|(policy, rule)| {
            denial.map(|it| {
                (it.policy != policy.name, it.rule.line != rule.line, it.rule.path != rule.path)
            })
        })?;

        Some(Lift {
            policy: policy.name.clone(),
            line: rule.line,
            pattern: rule.path.clone(),
            exception: exception.map(|it| it.policy.to_owned()),
        })
    }

    fn without_grants(&self, area: &Area) -> Acl {
        let policies = self.filled.iter().map(|policy| {
            let mut policy = Policy::clone(policy);
            policy.rules.retain(|rule| rule.capabilities.denies());
            Arc::new(policy)
        });
        Acl::at(&policies.collect::<Vec<_>>(), self.now).below(&area.prefix)
    }
}

fn is_denied(acl: &Acl, target: &Target, capability: Capability) -> bool {
    let parameters = Data::new();
    let decision = acl.would_allow(&target.request(capability, &parameters), &target.spellings);
    matches!(decision, Err(Refusal::Denied))
}
