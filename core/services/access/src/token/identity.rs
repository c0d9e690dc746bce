//! The caller of a request, as its token identifies it.

use std::{net::IpAddr, sync::Arc};

use arc_swap::ArcSwapOption;
use crypto::Secret;
use hcl::network::{self, IpNet};
use identity::Profile;
use jiff::Timestamp;
use logical::Caller;

use crate::{
    TokenEntry,
    policies::compiled::KeptAcl,
    token::{delegation::Limit, entity::Holder},
};

/// Caller of a request, with the entry of its token.
pub struct Identity {
    token: Secret<String>,
    /// Record of the token, with its policies and lifetime.
    pub entry: TokenEntry,
    /// Details of the token holder that backends receive.
    pub caller: Caller,
    /// When the token or the first of its ancestors expires unless renewed; `None` means never.
    until: Option<Timestamp>,
    /// Networks from which the token may be used; `None` means all.
    bound_networks: Option<Vec<IpNet>>,
    /// The token's entity, as of the time when the token was read.
    pub(crate) holder: Holder,
    /// Cached access control list of the token's policies.
    pub(crate) compiled: ArcSwapOption<KeptAcl>,
    /// Further policies that must allow each request.
    pub(crate) limits: Vec<Limit>,
}

impl Identity {
    pub(crate) fn new(token: &str, id: &str, entry: TokenEntry, until: Option<Timestamp>) -> Self {
        let caller = entry.caller(id);

        // A text that is not a network permits no address.
        let networks = entry.bound_cidrs.iter().filter_map(|text| network::parse(text).ok());
        let bound_networks = (!entry.bound_cidrs.is_empty()).then(|| networks.collect());

        Self {
            token: Secret::new(token.to_owned()),
            entry,
            caller,
            until,
            bound_networks,
            holder: Holder::Anonymous,
            compiled: ArcSwapOption::empty(),
            limits: Vec::new(),
        }
    }

    /// Adds the token's entity with its policies, and the token's limits.
    pub(crate) fn held_by(mut self, holder: Holder, limits: Vec<Limit>) -> Self {
        if !holder.policies().is_empty() && !self.entry.delegation.entity_only_refuses {
            self.caller.policies = holder.with_policies(&self.caller.token_policies);
            self.caller.identity_policies = holder.policies().to_vec();
        }
        if let Holder::Entity(profile) = &holder {
            self.caller.identity = Some(Arc::<Profile>::clone(profile));
        }
        Self { holder, limits, ..self }
    }

    /// Reports whether the profiles of the token's entity and of its creators' entities pass a test.
    pub(crate) fn all_profiles(&self, test: impl Fn(&Profile) -> bool) -> bool {
        self.holder.profile().is_none_or(&test)
            && self.limits.iter().all(|limit| limit.holder.profile().is_none_or(&test))
    }

    /// Returns the memory size of the policy names that the identity holds.
    pub(crate) fn bytes_of_names(&self) -> usize {
        let of_limits = self.limits.iter().map(|limit| Profile::bytes_of_names(&limit.names));
        Profile::bytes_of_names(&self.caller.policies) + of_limits.sum::<usize>()
    }

    /// Reports whether a client at this address may use the token.
    pub fn allows(&self, address: IpAddr) -> bool {
        let networks = self.bound_networks.as_ref();
        networks.is_none_or(|networks| network::any_contains(networks, address))
    }

    /// Reports whether neither the token nor one of its ancestors has expired.
    pub fn is_live(&self, now: Timestamp) -> bool {
        self.until.is_none_or(|end| end > now)
    }

    /// Reports whether the token or a creator that limits it has this entity, or one that was merged
    /// into it.
    pub fn has_entity(&self, id: &str) -> bool {
        self.entry.entity_id == id
            || self.entry.delegation.creators.iter().any(|creator| creator.entity_id == id)
            || !self.all_profiles(|it| it.entity.id != id)
    }

    /// Reports whether this caller identity belongs to `token`. The comparison takes constant time.
    pub(crate) fn has_token(&self, token: &str) -> bool {
        crypto::ct_eq(self.token.expose().as_bytes(), token.as_bytes())
    }
}
