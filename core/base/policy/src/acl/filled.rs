//! The access control list of an entity, which shares all rules without templates with other
//! entities.
//!
//! The list has two layers: the rules that templates have produced, and the shared table. No path
//! pattern is in both, so a lookup takes the most specific match of either layer.

use std::sync::Arc;

use jiff::Timestamp;

use crate::{
    Acl, Policy,
    acl::{Rules, RulesBuilder, Table},
};

impl Acl {
    /// Returns the list of `filled`, which are the policies of this list after [`Policy::fill`].
    /// Only their templates are compiled. This list must not have expired at the time `now`.
    ///
    /// Returns `None` if a filled template denies access, or results in the pattern of a rule
    /// without templates. Also returns `None` if this list has the root policy, already has two
    /// layers, or does not match `filled`. The caller then compiles all rules with [`Acl::at`].
    pub fn with_filled(&self, filled: &[Arc<Policy>], now: Timestamp) -> Option<Self> {
        let Table::Rules(shared) = &*self.table else { return None };
        if shared.shared.is_some() || filled.len() != self.policies.len() {
            return None;
        }

        let mut builder = RulesBuilder::above(shared, self.expires);
        for (before, after) in self.policies.iter().zip(filled) {
            if before.templated {
                builder.add_filled(before, after, now)?;
            }
        }

        let expires = builder.expires;
        let own = Rules { shared: Some(Arc::clone(&self.table)), ..builder.finish() };
        if own.overlaps(shared) {
            return None;
        }

        Some(Self {
            table: Arc::new(Table::Rules(own)),
            policies: filled.into(),
            prefix: self.prefix.clone(),
            compiled: now,
            expires,
            limits: self.limits.clone(),
        })
    }
}

impl RulesBuilder {
    /// Adds the rules that the templates of the policy `before` have become in `after`. Returns `None`
    /// if the policies differ in more than the templates that allow access.
    fn add_filled(&mut self, before: &Policy, after: &Policy, now: Timestamp) -> Option<()> {
        if before.rules.len() != after.rules.len() {
            return None;
        }

        for (template, rule) in before.rules.iter().zip(&after.rules) {
            // The shared table lacks the templated rules that allow access, so they are added here.
            // It already has all other rules, and is wrong for this entity if one of them has
            // changed.
            if template.is_templated() && !template.capabilities.denies() {
                self.add(&after.name, rule, now);
            } else if template.path != rule.path {
                return None;
            }
        }

        Some(())
    }
}

impl Rules {
    /// Returns this layer, followed by the shared layer if there is one.
    pub(super) fn layers(&self) -> impl Iterator<Item = &Self> {
        let shared = match self.shared.as_deref() {
            Some(Table::Rules(shared)) => Some(shared),
            Some(Table::Root(_)) | None => None,
        };
        std::iter::once(self).chain(shared)
    }

    /// Reports whether two layers have a path pattern in common. A priority includes the text of
    /// its pattern, so only equal patterns have equal priorities.
    fn overlaps(&self, other: &Self) -> bool {
        let has_prefix =
            |own: &str| other.prefixes.longest(own).is_some_and(|(found, _)| found == own);

        self.exact.keys().any(|path| other.exact.contains_key(path))
            || self.prefixes.iter().any(|(own, _)| has_prefix(own))
            || self.patterns.iter().any(|(own, _)| {
                other.patterns.iter().any(|(pattern, _)| pattern.priority() == own.priority())
            })
    }
}
