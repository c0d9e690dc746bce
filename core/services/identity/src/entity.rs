//! Stored entities. The record of an entity contains its aliases.
//!
//! A merge does not rewrite the indexes of aliases or the members of groups. It leaves an entry in
//! [`MERGED`], which leads from the old ID to the new one. A deletion removes the indexes of aliases
//! later. So a reader follows merges, and checks that the entity has the alias.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use logical::{Parse, PeekView, Result, View};
use serde::{Deserialize, Serialize};

use crate::{
    Identities,
    chores::Chore,
    store::{self, Metadata},
};

/// Folder of the entities, by ID.
pub(crate) const ENTITIES: &str = "entity/id/";
/// Index from [`store::name_key`] to the ID of an entity.
pub(crate) const NAMES: &str = "entity/name/";
/// Index from the ID of a merged entity to the ID of the entity into which it was merged.
pub(crate) const MERGED: &str = "merged/";
/// Index from the ID of an alias to the ID of an entity.
pub(crate) const ALIAS_IDS: &str = "alias/id/";
/// Index from [`store::alias_key`] to the ID of an entity.
pub(crate) const ALIAS_NAMES: &str = "alias/name/";

/// Maximum number of entities that can be merged into one.
pub(crate) const MERGED_MAX: usize = 512;

/// Warning of a request that takes a login name away from a disabled entity.
pub(crate) const ALIAS_RELEASED: &str = "A disabled entity has lost an alias, and no longer blocks \
    the logins of that user. To block them, remove the user from the auth method.";

/// A person or an application, which may log in with several auth methods.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct Entity {
    /// Random ID, which never changes.
    pub id: String,
    /// Name, which is unique in the namespace regardless of case.
    pub name: String,
    /// Key-value pairs that an operator has set.
    pub metadata: Metadata,
    /// Policies of the entity itself, in the case in which they were written.
    pub policies: Vec<String>,
    /// Whether the entity's tokens and logins are refused.
    pub disabled: bool,
    /// Aliases, at most one for each auth method.
    pub aliases: Vec<EntityAlias>,
    /// IDs of all entities that were merged into this one.
    pub(crate) merged_ids: Vec<String>,
    /// Epoch of the tokens with the entity's own ID and with each merged ID, unless it is 0. See
    /// `epochs.rs`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) epochs: BTreeMap<String, u64>,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

/// The name of an entity in one auth method.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct EntityAlias {
    /// Random ID, which never changes.
    pub id: String,
    /// Name, which is unique in the auth method regardless of case.
    pub name: String,
    /// Accessor of the auth method.
    pub mount_accessor: String,
    /// Key-value pairs that the auth method has reported at the last login.
    pub metadata: Metadata,
    /// Key-value pairs that an operator has set.
    pub custom_metadata: Metadata,
    /// The external groups of the last login or renewal: for the ID of each group, the ID of the
    /// group alias that has matched. A membership ends when the group loses this alias.
    pub(crate) groups: BTreeMap<String, String>,
    /// IDs of the merged entities that had the alias before.
    pub(crate) merged_from: Vec<String>,
    /// Whether an operator has given the alias to another entity since the last login.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_moved: bool,
    /// Whether an operator, and not a login, has given this name to the entity. After an import or a
    /// release up to 0.5.0, this is unknown until a login changes the alias.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_assigned: Option<bool>,
    /// The name as a case-sensitive auth method must report it. See `spelling.rs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spelling: Option<String>,
    /// Time when an operator last wrote the existing alias, even without a change. See `successor.rs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) confirmed: Option<Timestamp>,
    /// Generation of the username at the logins with this alias. An operator's write clears it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) generation: Option<u64>,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

/// An entity with the [`store::alias_key`] of each alias.
struct KeyedEntity {
    entity: Arc<Entity>,
    alias_keys: Vec<String>,
}

impl Parse for KeyedEntity {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        let entity: Entity = sdk::decode(key, &value)?;
        let alias_keys = entity.aliases.iter().map(EntityAlias::key).collect();
        Ok(Self { entity: Arc::new(entity), alias_keys })
    }
}

// === impl Entity ===

impl Entity {
    /// Creates an entity without a name, which is not stored yet.
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { id: crypto::random::uuid(), created: now, updated: now, ..Self::default() }
    }

    /// Reads an entity. The ID of a merged entity finds nothing.
    pub(crate) async fn by_id(view: &dyn View, id: &str) -> Result<Option<Self>> {
        store::get(view, ENTITIES, id).await
    }

    /// Reads the entity with an ID, or the one into which it was merged.
    pub(crate) async fn follow(view: &dyn View, id: &str) -> Result<Option<Self>> {
        let mut id = id.to_owned();
        for _ in 0..=MERGED_MAX {
            // A commit can check only a few values for conflicts. So only the final entity is read
            // with such a check, and the merges are read through a `PeekView`.
            if let Some(next) = store::get(&PeekView(view), MERGED, &id).await? {
                id = next;
                continue;
            }
            if let Some(entity) = Self::by_id(view, &id).await? {
                return Ok(Some(entity));
            }

            // A merge may have been committed between the two reads.
            let Some(next) = store::get(&PeekView(view), MERGED, &id).await? else { break };
            id = next;
        }

        Ok(None)
    }

    pub(crate) async fn by_name(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let id: Option<String> = store::get(view, NAMES, &store::name_key(name)).await?;
        Self::by_id(view, &id.unwrap_or_default()).await
    }

    /// Reads the alias with an ID, and its entity.
    pub(crate) async fn by_alias_id(
        view: &dyn View,
        id: &str,
    ) -> Result<Option<(Self, EntityAlias)>> {
        let entity: Option<String> = store::get(view, ALIAS_IDS, id).await?;
        Self::with_alias(view, entity, |alias| alias.id == id).await
    }

    /// Reads the alias with a [`store::alias_key`], and its entity.
    pub(crate) async fn by_alias_key(
        view: &dyn View,
        key: &str,
    ) -> Result<Option<(Self, EntityAlias)>> {
        let entity: Option<String> = store::get(view, ALIAS_NAMES, key).await?;
        Self::with_alias(view, entity, |alias| alias.key() == key).await
    }

    /// Works like [`by_alias_key`](Self::by_alias_key), but decodes an unchanged entity only once.
    pub(crate) async fn of_login(
        view: &dyn View,
        key: &str,
    ) -> Result<Option<(Arc<Self>, EntityAlias)>> {
        let id: Option<String> = store::get(view, ALIAS_NAMES, key).await?;
        let Some(id) = id.filter(|id| store::is_id(id)) else { return Ok(None) };

        let Some(cached) = view.get_parsed::<KeyedEntity>(&[ENTITIES, &id].concat()).await? else {
            // The entity may have been merged into another one.
            let merged = Box::pin(Self::with_alias(view, Some(id), |alias| alias.key() == key));
            return Ok(merged.await?.map(|(entity, alias)| (Arc::new(entity), alias)));
        };

        let mut aliases = cached.entity.aliases.iter().zip(&cached.alias_keys);
        let found = aliases.find(|(_, own)| *own == key);
        Ok(found.map(|(alias, _)| (Arc::clone(&cached.entity), alias.clone())))
    }

    /// Reads the entity with an ID, following merges, and returns it if it has the wanted alias.
    async fn with_alias(
        view: &dyn View,
        id: Option<String>,
        is_wanted: impl Fn(&EntityAlias) -> bool,
    ) -> Result<Option<(Self, EntityAlias)>> {
        let Some(entity) = Self::follow(view, &id.unwrap_or_default()).await? else {
            return Ok(None);
        };

        let alias = entity.aliases.iter().find(|alias| is_wanted(alias)).cloned();
        Ok(alias.map(|alias| (entity, alias)))
    }

    /// Reads all entities. The commit checks none of them.
    pub(crate) async fn all(view: &dyn View) -> Result<Vec<Self>> {
        let ids = store::list(view, ENTITIES).await?;
        sdk::read_each(ids, |id| async move { Self::by_id(&PeekView(view), &id).await }).await
    }

    /// Reports whether an ID is that of this entity, or of one that was merged into it.
    pub fn has_id(&self, id: &str) -> bool {
        self.id == id || self.merged_ids.iter().any(|merged| merged == id)
    }

    /// Returns the entity's alias in an auth method.
    pub fn alias(&self, mount_accessor: &str) -> Option<&EntityAlias> {
        self.aliases.iter().find(|alias| alias.mount_accessor == mount_accessor)
    }

    /// Adds an alias, or replaces the one with the same ID. The indexes do not change.
    pub(crate) fn set_alias(&mut self, alias: EntityAlias) {
        match self.aliases.iter_mut().find(|known| known.id == alias.id) {
            Some(known) => *known = alias,
            None => self.aliases.push(alias),
        }
    }
}

// === impl EntityAlias ===

impl EntityAlias {
    pub(crate) fn new(mount_accessor: &str, name: &str, now: Timestamp) -> Self {
        Self {
            id: crypto::random::uuid(),
            name: name.to_owned(),
            mount_accessor: mount_accessor.to_owned(),
            created: now,
            updated: now,
            ..Self::default()
        }
    }

    /// Reports whether a login under this name uses the alias.
    pub fn has_name(&self, name: &str) -> bool {
        store::folded(&self.name) == store::folded(name)
    }

    /// Reports whether the alias existed at a time, under any name and in any entity.
    pub fn existed_at(&self, time: Timestamp) -> bool {
        self.created <= time
    }

    pub(crate) fn key(&self) -> String {
        store::alias_key(&self.mount_accessor, &self.name)
    }

    /// Points both indexes of the alias to an entity.
    pub(crate) fn index(&self, view: &dyn View, entity: &Entity) -> Result<()> {
        store::put(view, ALIAS_IDS, &self.id, &entity.id)?;
        store::put(view, ALIAS_NAMES, &self.key(), &entity.id)
    }

    /// Returns the work that removes the indexes of the alias after its deletion.
    pub(crate) fn chores(&self) -> impl Iterator<Item = Chore> {
        let external = |group: &String| Chore::External(group.clone(), self.id.clone());
        [Chore::AliasId(self.id.clone()), Chore::AliasName(self.key())]
            .into_iter()
            .chain(self.groups.keys().map(external))
    }
}

// === impl Identities ===

impl Identities {
    /// Stores a new entity. Without a name, the entity gets a random one.
    pub(crate) async fn create_entity(&self, view: &dyn View, entity: &mut Entity) -> Result<()> {
        if entity.name.is_empty() {
            entity.name = store::free_name(view, NAMES, "entity").await?;
        }

        store::put(view, NAMES, &store::name_key(&entity.name), &entity.id)?;
        self.entity_created(view, &entity.id);
        store::put(view, ENTITIES, &entity.id, &*entity)
    }

    /// Replaces the record of an entity. The indexes do not change.
    pub(crate) fn update_entity(
        &self,
        view: &dyn View,
        entity: &mut Entity,
        now: Timestamp,
    ) -> Result<()> {
        entity.updated = now;
        self.invalidate_on_commit(view, ENTITIES, &entity.id);
        store::put(view, ENTITIES, &entity.id, &*entity)
    }

    /// Deletes the record and the name of an entity, with two writes.
    pub(crate) fn remove_entity(&self, view: &dyn View, entity: &Entity) -> Result<()> {
        self.invalidate_on_commit(view, ENTITIES, &entity.id);
        store::delete(view, NAMES, &store::name_key(&entity.name))?;
        store::delete(view, ENTITIES, &entity.id)
    }

    /// Deletes as many entities as one commit allows, and returns the IDs that remain.
    pub(crate) async fn delete_entities<'i>(
        &self,
        view: &dyn View,
        ids: &'i [String],
    ) -> Result<&'i [String]> {
        let (batch, remaining) = ids.split_at(ids.len().min(deletions_max(view)));

        let mut chores = Vec::new();
        for id in batch {
            let Some(entity) = Entity::by_id(view, id).await? else { continue };
            self.remove_entity(view, &entity)?;

            chores.extend(entity.aliases.iter().flat_map(EntityAlias::chores));
            chores.push(Chore::Member(entity.id));
            for merged in entity.merged_ids {
                chores.extend([Chore::Member(merged.clone()), Chore::Merged(merged)]);
            }
        }

        Chore::schedule(view, chores)?;
        Ok(remaining)
    }
}

/// Returns the number of entities that one commit can delete. Each needs two writes, and the task
/// with the chores needs one.
pub(crate) fn deletions_max(view: &dyn View) -> usize {
    (view.writes_max().saturating_sub(1) / 2).max(1)
}
