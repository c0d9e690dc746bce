//! Permissions that several policies define for the same path pattern.

use std::sync::Arc;

use crate::{Capability, CapabilitySet, Restrictions, Rule};

/// Combined capabilities and restrictions of all rules with the same path pattern.
#[derive(Clone, Debug, Default)]
pub(super) struct Permissions {
    pub(super) set: CapabilitySet,
    pub(super) restrictions: Restrictions,
    /// Names of the policies that grant a capability, indexed by [`Capability`].
    granting: [Option<Arc<[String]>>; Capability::ALL.len()],
}

impl Permissions {
    /// Returns permissions that deny everything.
    pub(super) fn denying() -> Self {
        Self { set: CapabilitySet::DENY, ..Self::default() }
    }

    /// Adds a policy rule. If any of the rules denies, the permissions deny everything.
    pub(super) fn add(&mut self, policy: &str, rule: &Rule) {
        self.set = self.set.union(rule.capabilities);
        if self.set.denies() {
            *self = Self::denying();
            return;
        }
        self.restrictions.merge(&rule.restrictions);
        for capability in rule.capabilities.iter() {
            if let Some(granting) = self.granting.get_mut(capability as usize) {
                add_name(granting, policy);
            }
        }
    }

    /// Returns the names of the policies that grant a capability.
    pub(super) fn granting(&self, capability: Capability) -> Option<Arc<[String]>> {
        self.granting.get(capability as usize).cloned().flatten()
    }
}

fn add_name(names: &mut Option<Arc<[String]>>, name: &str) {
    let known = names.as_deref().unwrap_or_default();
    if !known.iter().any(|known| known == name) {
        *names = Some(known.iter().cloned().chain([name.to_owned()]).collect());
    }
}
