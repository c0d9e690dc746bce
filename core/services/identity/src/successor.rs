//! Keeps a new user from the entity of a deleted user who had the same name.
//!
//! The new user must not inherit the grants of that entity. But she may be the same person, so she
//! must not shed its restrictions either. Her login therefore fails until an administrator decides.
//! If there is nothing to decide, she gets a new entity.
//!
//! A login stores the generation of the username in its alias, so that no clock decides. Times are
//! compared only for an alias that no login has marked since an operator wrote it.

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
        if let Some(generation) = alias.generation {
            return generation != history.generation;
        }

        // Only a login of the present user can have created an alias for her. An administrator can
        // prepare one as soon as the name is free.
        let is_from_login = alias.confirmed.is_none() && alias.is_assigned == Some(false);
        let earliest =
            if is_from_login { history.created.max(history.freed) } else { history.freed };
        earliest.is_some_and(|earliest| alias.confirmed.unwrap_or(alias.created) < earliest)
    }

    /// Reports whether a login must store its generation in an alias. Users from before the upgrade
    /// have generation 0, and their logins need no write.
    pub(crate) fn must_mark(&self, alias: &EntityAlias) -> bool {
        alias.generation.is_none() && self.name_history.is_some_and(|it| it.generation > 0)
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

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use logical::NameHistory;

    use crate::{EntityAlias, Link};

    #[test]
    fn a_clock_that_goes_back_gives_no_alias_to_the_next_user() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let login = |generation, second| {
            let time = Some(at(second));
            let history = NameHistory { generation, created: time, freed: time };
            Link { name_history: Some(history), ..Link::default() }
        };

        let mut alias = EntityAlias::new("accessor", "ada", at(100));
        assert!(login(1, 90).must_mark(&alias));

        alias.generation = Some(1);
        assert!(!login(1, 90).must_mark(&alias));
        assert!(login(3, 50).succeeds(&alias));
        assert!(!login(1, 150).succeeds(&alias));
    }
}
