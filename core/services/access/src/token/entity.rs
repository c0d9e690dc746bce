//! The entities of tokens: how a token gets one, and the policies that it gets from it.

use std::sync::Arc;

use identity::{Entity, Link, Profile};
use logical::{Alias, Auth, Call, Error, Result, View};

use crate::{TokenEntry, Tokens};

/// What the entity of a token contributes to its permissions.
#[derive(Clone, Debug)]
pub(crate) enum Holder {
    /// The token has no entity.
    Anonymous,
    /// The entity, which may be disabled.
    Entity(Arc<Profile>),
    /// The entity has ended the token, because a change would have lifted a `deny`.
    Ended(Arc<Profile>),
    /// The entity was deleted. It never comes back, because IDs are random.
    Deleted,
}

impl Holder {
    /// Reads the entity with an ID, which is empty for a token without one.
    pub(crate) async fn read(
        identities: &identity::Identities,
        view: &dyn View,
        id: &str,
    ) -> Result<Self> {
        if id.is_empty() {
            return Ok(Self::Anonymous);
        }
        Ok(identities.profile(view, id).await?.map_or(Self::Deleted, Self::Entity))
    }

    /// Returns the holder of a token that has this entity ID and epoch.
    pub(crate) fn in_epoch(self, id: &str, epoch: u64) -> Self {
        match self {
            Self::Entity(profile) if profile.has_ended(id, epoch) => Self::Ended(profile),
            other => other,
        }
    }

    pub(crate) fn profile(&self) -> Option<&Profile> {
        match self {
            Self::Entity(profile) | Self::Ended(profile) => Some(profile),
            Self::Anonymous | Self::Deleted => None,
        }
    }

    /// Reports whether all requests of the token are denied.
    pub(crate) fn denies_all_requests(&self) -> bool {
        match self {
            Self::Anonymous => false,
            Self::Entity(profile) => profile.entity.disabled,
            Self::Ended(_) | Self::Deleted => true,
        }
    }

    /// Returns the policies of the entity and its groups.
    pub(crate) fn policies(&self) -> &[String] {
        self.profile().map_or(&[], |profile| &profile.policies)
    }

    /// Returns the policies of a token together with those of its entity, sorted.
    pub(crate) fn with_policies(&self, own: &[String]) -> Vec<String> {
        let mut all: Vec<String> = own.iter().chain(self.policies()).cloned().collect();
        all.sort();
        all.dedup();
        all
    }
}

impl Tokens {
    /// Returns the entity that has an alias in `auth/token`. Fails if the
    /// node must first apply an [`identity::Change`].
    pub(crate) async fn entity_of_alias(&self, call: &Call<'_>, name: &str) -> Result<Arc<Entity>> {
        let link = link(&call.mount.accessor, name, &[]);
        let entity = self.identities.link(call.view, call.memo, link).await?;

        match entity {
            Some(entity) if !entity.disabled => Ok(entity),
            Some(_) | None => Err(Error::invalid("entity from given entity alias is disabled")),
        }
    }

    /// Updates the external groups of a token's user to the groups in its entry.
    pub(super) async fn refresh_groups(&self, call: &Call<'_>, entry: &TokenEntry) -> Result<()> {
        let (Some(accessor), Some(alias)) = (&entry.mount_accessor, &entry.alias) else {
            return Ok(());
        };
        let link = Link { creates: false, ..link(accessor, &alias.name, &entry.groups) };
        self.identities.link(call.view, call.memo, link).await.map(drop)
    }

    /// Adds the policies of its entity to a new or renewed token in a response, if they grant access.
    pub async fn add_identity_policies(&self, view: &dyn View, auth: &mut Auth) -> Result<()> {
        if auth.entity_only_refuses {
            return Ok(());
        }

        let holder = self.holder(view, &auth.entity_id).await?;
        if let Some(profile) = holder.profile() {
            auth.identity_policies = Arc::clone(&profile.policies);
        }
        Ok(())
    }

    pub(super) async fn holder(&self, view: &dyn View, entity_id: &str) -> Result<Holder> {
        Holder::read(&self.identities, view, entity_id).await
    }
}

fn link(mount_accessor: &str, name: &str, groups: &[Alias]) -> Link {
    Link {
        mount_accessor: mount_accessor.to_owned(),
        name: name.to_owned(),
        groups: groups.iter().map(|group| group.name.clone()).collect(),
        creates: true,
        ..Link::default()
    }
}
