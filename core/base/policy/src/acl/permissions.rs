//! Permissions that several policies define for the same path pattern.

use std::sync::{Arc, OnceLock};

use crate::{Capability, CapabilitySet, Restrictions, Rule};

/// Combined capabilities and restrictions of all rules with the same path pattern.
#[derive(Clone, Debug, Default)]
pub(super) struct Permissions {
    /// The pattern as it was written in the rules, which identifies them in explanations. A `deny`
    /// that was copied from `a/` to `a` keeps the pattern `a/`.
    pub(super) pattern: Box<str>,
    pub(super) set: CapabilitySet,
    pub(super) restrictions: Restrictions,
    /// Names of the policies that grant a capability, indexed by [`Capability`].
    granting: [Option<Box<GrantingPolicies>>; Capability::ALL.len()],
}

/// Names of the policies that grant one capability.
#[derive(Clone, Debug, Default)]
struct GrantingPolicies {
    names: Vec<String>,
    /// Copy of `names` that all grants share. The first grant creates it.
    shared: OnceLock<Arc<[String]>>,
}

impl Permissions {
    /// Returns permissions that deny everything.
    pub(super) fn denying(pattern: &str) -> Self {
        Self { pattern: pattern.into(), set: CapabilitySet::DENY, ..Self::default() }
    }

    /// Reports whether the permissions have a capability, and do not deny.
    pub(super) fn allows(&self, capability: Capability) -> bool {
        !self.set.denies() && self.set.contains(capability)
    }

    /// Adds a policy rule. If any of the rules denies, the permissions deny everything.
    pub(super) fn add(&mut self, policy: &str, pattern: &str, rule: &Rule) {
        self.pattern = pattern.into();
        self.set = self.set.union(rule.capabilities);
        if self.set.denies() {
            *self = Self::denying(pattern);
            return;
        }

        self.restrictions.merge(&rule.restrictions);

        for capability in rule.capabilities.iter() {
            let Some(granting) = self.granting.get_mut(capability as usize) else { continue };
            let names = &mut granting.get_or_insert_default().names;

            // The rules of a policy are added one after the other.
            if names.last().is_none_or(|last| last != policy) {
                names.push(policy.to_owned());
            }
        }
    }

    /// Returns the names of the policies that grant a capability.
    pub(super) fn granting(&self, capability: Capability) -> Option<Arc<[String]>> {
        let granting = self.granting.get(capability as usize)?.as_ref()?;
        Some(Arc::clone(granting.shared.get_or_init(|| granting.names.as_slice().into())))
    }
}
