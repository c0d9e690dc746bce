//! Keeps a new user from the entity of a deleted user who had the same name.
//!
//! The new user must not inherit the grants of that entity. But she may be the same person, so she
//! must not shed its restrictions either. Her login therefore fails until an administrator decides.
//! If there is nothing to decide, she gets a new entity.

use jiff::Timestamp;
use logical::{Error, PeekView, Result, View};

use crate::{
    Entity, EntityAlias, Identities, Link, Profile, chores::Chore, oidc::provider::assignments,
    profile::Graph,
};

impl Link {
    /// Reports whether an alias was made for an earlier user with this name.
    pub(crate) fn succeeds(&self, alias: &EntityAlias) -> bool {
        let Some(history) = self.name_history else { return false };

        // Only a login of the present user can have created an alias for her. An administrator can
        // prepare one as soon as the name is free.
        let is_from_login = alias.confirmed.is_none() && alias.is_assigned == Some(false);
        let earliest =
            if is_from_login { history.created.max(history.freed) } else { history.freed };
        earliest.is_some_and(|earliest| alias.confirmed.unwrap_or(alias.created) < earliest)
    }

    /// Returns a new alias for the user. Another cluster with a slower clock may store it, and the
    /// alias must not seem older than the user.
    pub(crate) fn new_alias(&self, now: Timestamp) -> EntityAlias {
        let earliest = self.name_history.and_then(|it| it.created.max(it.freed));
        EntityAlias::new(&self.mount_accessor, &self.name, earliest.map_or(now, |it| it.max(now)))
    }

    /// Returns the error for a login that needs the decision of an administrator.
    pub(crate) fn name_was_used(&self, alias: &EntityAlias) -> Error {
        let arguments = format!("{} identity/entity-alias/id/{}", self.namespace_flag, alias.id);
        self.refusal(format!(
            "permission denied: the name {:?} still leads to the entity of a deleted user. If you \
             are the same person, an administrator can run \"strongroom write -f{arguments}\". \
             Otherwise \"strongroom delete{arguments}\" gives you a new entity.",
            self.name
        ))
    }
}

impl Identities {
    /// Reports whether an entity has nothing that grants or restricts, and only one alias.
    pub(crate) async fn is_blank(&self, view: &dyn View, entity: &Entity) -> Result<bool> {
        let has_one_bare_alias = matches!(
            entity.aliases.as_slice(),
            [alias] if alias.metadata.is_empty() && alias.custom_metadata.is_empty()
        );
        if !has_one_bare_alias
            || entity.disabled
            || !entity.policies.is_empty()
            || !entity.metadata.is_empty()
        {
            return Ok(false);
        }

        let view: &dyn View = &PeekView(view);
        let profile = Profile::in_any_cluster(view, &Graph::default(), entity.clone()).await?;
        Ok(profile.groups.is_empty()
            && !self.has_mfa(view, &profile).await?
            && !assignments::any_lists(view, &entity.id).await?)
    }

    /// Takes the alias from the blank entity of a deleted user, and ends the tokens of that entity.
    pub(crate) async fn release_name(
        &self,
        view: &dyn View,
        link: &Link,
        mut entity: Entity,
        alias: &EntityAlias,
        now: Timestamp,
    ) -> Result<()> {
        if !self.is_blank(view, &entity).await? {
            return Err(link.name_was_used(alias));
        }

        entity.aliases.clear();
        entity.end_tokens();
        self.update_entity(view, &mut entity, now)?;
        Chore::schedule(view, alias.chores().collect())
    }
}
