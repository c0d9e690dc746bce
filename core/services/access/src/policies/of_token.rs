//! The access control list of a token: its policies, those of its entity, and its limits.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use jiff::Timestamp;
use logical::{Delegation, Result, View};
use policy::Acl;

use crate::{
    Identity, Policies,
    policies::{Cacheable, compiled::KeptAcl},
    token::{delegation::Limit, entity::Holder},
};

impl Policies {
    /// Returns the access control list of a token. After the first request it comes from memory
    /// without a lock.
    ///
    /// This must be called at the beginning of a transaction, before other code reads policies,
    /// because the result is cached for later requests. Later in a transaction use
    /// [`acl_of_token`](Self::acl_of_token).
    pub async fn acl(
        &self,
        view: &dyn View,
        identity: &Identity,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        let Identity { caller, holder, compiled, limits, .. } = identity;
        let own = match self.kept(compiled, now) {
            Some(acl) => acl,
            None => Box::pin(self.keep(view, &caller.policies, holder, compiled, now)).await?,
        };
        if limits.is_empty() {
            return Ok(own);
        }

        let mut acl = Acl::clone(&own);
        for Limit { names, holder, compiled } in limits {
            let limit = match self.kept(compiled, now) {
                Some(acl) => acl,
                None => Box::pin(self.keep(view, names, holder, compiled, now)).await?,
            };
            acl = acl.limited_by(&limit);
        }
        Ok(Arc::new(acl))
    }

    /// Returns the access control list of a token with these policies, this entity and these
    /// limits. `entity_id` is empty for a token without one. If the entity of the token or of a
    /// creator is disabled or deleted, the list allows nothing.
    ///
    /// This adds no policy to the cache, so a transaction may call it at any time.
    pub async fn acl_of_token(
        &self,
        view: &dyn View,
        names: &[String],
        entity_id: &str,
        entity_epoch: u64,
        delegation: &Delegation,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        let holder = Holder::read(&self.identities, view, entity_id).await?;
        let holder = holder.in_epoch(entity_id, entity_epoch);
        let granting = match delegation.entity_only_refuses {
            true => names.to_vec(),
            false => holder.with_policies(names),
        };
        let own = self.uncached(view, &granting, &holder, now).await?;
        if delegation.is_empty() {
            return Ok(own);
        }

        let mut acl = Acl::clone(&own);
        let limits = Limit::read_all(&self.identities, view, names, &holder, delegation);
        for limit in Box::pin(limits).await? {
            acl = acl.limited_by(&*self.uncached(view, &limit.names, &limit.holder, now).await?);
        }
        Ok(Arc::new(acl))
    }

    /// Works like [`acl_of_token`](Self::acl_of_token) for a new token without limits from a creator.
    pub async fn acl_of(
        &self,
        view: &dyn View,
        names: &[String],
        entity_id: &str,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        self.acl_of_token(view, names, entity_id, u64::MAX, &Delegation::default(), now).await
    }

    /// Returns the list that a cached token keeps in `slot`, if the list is still current.
    fn kept(&self, slot: &ArcSwapOption<KeptAcl>, now: Timestamp) -> Option<Arc<Acl>> {
        let generation = self.cache.generation();
        slot.load().as_deref().and_then(|kept| kept.get(generation, now))
    }

    /// Compiles the named policies with the templates of `holder`, and keeps the list in `slot`.
    async fn keep(
        &self,
        view: &dyn View,
        names: &[String],
        holder: &Holder,
        slot: &ArcSwapOption<KeptAcl>,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        if holder.denies_all_requests() {
            return Ok(Arc::new(Acl::at(&[], now)));
        }

        let profile = holder.profile();
        let compiled = self.compile(view, names, profile, now, Cacheable::Yes).await?;
        slot.store(Some(Arc::new(KeptAcl::new(&compiled, profile.is_none()))));
        Ok(compiled.acl)
    }

    /// Compiles the named policies with the templates of `holder`, and adds nothing to the cache.
    async fn uncached(
        &self,
        view: &dyn View,
        names: &[String],
        holder: &Holder,
        now: Timestamp,
    ) -> Result<Arc<Acl>> {
        if holder.denies_all_requests() {
            return Ok(Arc::new(Acl::at(&[], now)));
        }
        Ok(self.compile(view, names, holder.profile(), now, Cacheable::No).await?.acl)
    }
}
