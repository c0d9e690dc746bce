//! Keeps a new token within the permissions of its creator.
//!
//! The record of a token names the policies and the entity of each creator that limits it. So the
//! limits need no live ancestor, and follow later changes of these policies and entities.

use arc_swap::ArcSwapOption;
use identity::Identities;
use logical::{Creator, Delegation, Error, Result, View, network};

use crate::{TokenEntry, error, policies::compiled::KeptAcl, token::entity::Holder};

/// Maximum number of different creators that limit one token.
pub(crate) const CREATORS_MAX: usize = 16;

/// Policies that must allow each request of a token, besides those that grant its access.
pub(crate) struct Limit {
    /// Sorted names of the policies.
    pub(crate) names: Vec<String>,
    /// The entity whose values fill the templates of the policies.
    pub(crate) holder: Holder,
    /// Cached access control list of the policies.
    pub(crate) compiled: ArcSwapOption<KeptAcl>,
}

impl Limit {
    /// Reads the limits of a token that has these policies and this `holder`.
    pub(crate) async fn read_all(
        identities: &Identities,
        view: &dyn View,
        policies: &[String],
        holder: &Holder,
        delegation: &Delegation,
    ) -> Result<Vec<Self>> {
        let mut limits = Vec::new();
        if delegation.entity_only_refuses && !holder.policies().is_empty() {
            limits.push(Self::new(holder.with_policies(policies), holder.clone()));
        }

        for creator in &delegation.creators {
            let holder = Holder::read(identities, view, &creator.entity_id).await?;
            let holder = holder.in_epoch(&creator.entity_id, creator.entity_epoch);
            if creator.entity_only_refuses && !holder.policies().is_empty() {
                limits.push(Self::new(creator.policies.clone(), holder.clone()));
            }
            limits.push(Self::new(holder.with_policies(&creator.policies), holder));
        }
        Ok(limits)
    }

    fn new(names: Vec<String>, holder: Holder) -> Self {
        Self { names, holder, compiled: ArcSwapOption::empty() }
    }
}

impl TokenEntry {
    /// Limits a new token to the permissions and the networks of the token that creates it. The new
    /// token must already have its policies and its entity.
    pub(super) fn limit_to(&mut self, creator: &Self) -> Result<()> {
        self.bound_cidrs = common_networks(&self.bound_cidrs, &creator.bound_cidrs)?;

        let mut creators = creator.delegation.creators.clone();
        let direct = Creator {
            policies: creator.policies.clone(),
            entity_id: creator.entity_id.clone(),
            entity_epoch: creator.entity_epoch,
            entity_only_refuses: creator.delegation.entity_only_refuses,
        };
        if !creators.contains(&direct) {
            creators.push(direct);
        }

        creators.retain(|creator| !self.has_all_limits_of(creator));
        if creators.len() > CREATORS_MAX {
            return Err(error::too_many("creators with different permissions", CREATORS_MAX));
        }
        self.delegation.creators = creators;
        Ok(())
    }

    /// Reports whether the token's own policies and entity refuse all that a creator's refuse.
    fn has_all_limits_of(&self, creator: &Creator) -> bool {
        self.policies == creator.policies
            && self.entity_id == creator.entity_id
            && self.entity_epoch == creator.entity_epoch
            && (self.delegation.entity_only_refuses || !creator.entity_only_refuses)
    }
}

/// Returns the networks of the addresses that both lists allow. An empty list allows all addresses.
fn common_networks(own: &[String], of_creator: &[String]) -> Result<Vec<String>> {
    if own.is_empty() || own == of_creator {
        return Ok(of_creator.to_vec());
    }
    if of_creator.is_empty() {
        return Ok(own.to_vec());
    }

    // Two networks overlap only if one contains the other.
    let mut common = networks_within(own, of_creator);
    common.extend(networks_within(of_creator, own));
    common.sort();
    common.dedup();

    if common.is_empty() {
        return Err(Error::invalid(
            "the role's token_bound_cidrs are outside the bound CIDRs of your token; \
             set allowed_policies in the role to create tokens for other networks",
        ));
    }
    Ok(common)
}

/// Returns the networks of `inner` that lie within a network of `outer`.
fn networks_within(inner: &[String], outer: &[String]) -> Vec<String> {
    let outer: Vec<_> = outer.iter().filter_map(|text| network::parse(text).ok()).collect();
    let is_within = |text: &&String| {
        network::parse(text).is_ok_and(|inner| outer.iter().any(|outer| outer.contains(&inner)))
    };
    inner.iter().filter(is_within).cloned().collect()
}
