//! Writes entities, aliases and groups with given IDs and times, for the import from another server.
//!
//! All functions take the view of the identity mount. They write complete indexes and leave no
//! tasks. No server may run on the storage, because they do not update its caches.

use std::collections::BTreeMap;

use jiff::Timestamp;
use logical::{Error, PeekView, Result, View};

pub use crate::oidc::{
    import::{NewKey, NewPair, add_key},
    provider::clients::add_client,
};
use crate::{
    Entity, EntityAlias, Group, GroupAlias, GroupType,
    entity::{self, ENTITIES, MERGED},
    group::{self, GROUPS},
    members::{self, Members},
    store,
};

/// The fields that entities, aliases and groups have in common.
pub struct Named {
    /// The ID: a UUID, optionally with a dot and the ID of the namespace.
    pub id: String,
    /// The name.
    pub name: String,
    /// Time of the creation.
    pub created: Timestamp,
    /// Time of the last change.
    pub updated: Timestamp,
}

/// An entity without its aliases.
pub struct NewEntity {
    /// ID, name and times.
    pub named: Named,
    /// Key-value pairs that an operator has set.
    pub metadata: BTreeMap<String, String>,
    /// Policies of the entity itself.
    pub policies: Vec<String>,
    /// Whether the entity's tokens and logins are refused.
    pub disabled: bool,
    /// IDs of all entities that were merged into this one.
    pub merged_ids: Vec<String>,
}

/// An alias of an entity.
pub struct NewAlias {
    /// ID, name and times.
    pub named: Named,
    /// Accessor of the auth method.
    pub mount_accessor: String,
    /// Key-value pairs that the auth method has reported at the last login.
    pub metadata: BTreeMap<String, String>,
    /// Key-value pairs that an operator has set.
    pub custom_metadata: BTreeMap<String, String>,
    /// IDs of the merged entities that had the alias before.
    pub merged_from: Vec<String>,
}

/// A group without its alias and its members.
pub struct NewGroup {
    /// ID, name and times.
    pub named: Named,
    /// Who decides about the members.
    pub kind: GroupType,
    /// Key-value pairs that an operator has set.
    pub metadata: BTreeMap<String, String>,
    /// Policies of the members.
    pub policies: Vec<String>,
    /// Number of writes of the group.
    pub version: u64,
}

/// Stores an entity. Fails if its name is taken.
pub async fn add_entity(view: &dyn View, new: NewEntity) -> Result<()> {
    let NewEntity { named, metadata, policies, disabled, merged_ids } = new;
    let Named { id, name, created, updated } = named;
    merged_ids.iter().chain([&id]).try_for_each(|id| check_id(id))?;

    if let Some(other) = Entity::by_name(view, &name).await? {
        return Err(Error::invalid(format!(
            "the entity {} has the same name, regardless of case; rename one, or merge them",
            other.id
        )));
    }

    // Otherwise the tokens of one entity would get the policies of another.
    for known in merged_ids.iter().chain([&id]) {
        if let Some(other) = Entity::follow(view, known).await? {
            return Err(Error::invalid(format!(
                "its merge with the entity {} is incomplete; delete one of the two",
                other.id
            )));
        }
    }

    for merged in merged_ids.iter().filter(|merged| **merged != id) {
        store::put(view, MERGED, merged, &id)?;
    }
    store::put(view, entity::NAMES, &store::name_key(&name), &id)?;

    let entity = Entity {
        id,
        name,
        metadata,
        policies,
        disabled,
        merged_ids,
        created,
        updated,
        ..Entity::default()
    };
    store::put(view, ENTITIES, &entity.id, &entity)
}

/// Reports whether an entity is stored.
pub async fn has_entity(view: &dyn View, id: &str) -> Result<bool> {
    Ok(Entity::by_id(&PeekView(view), id).await?.is_some())
}

/// Adds an alias to an entity, or replaces its alias with the same ID. Fails if a login could not
/// tell the alias from another one.
pub async fn add_alias(view: &dyn View, entity: &str, new: NewAlias) -> Result<()> {
    let NewAlias { named, mount_accessor, metadata, custom_metadata, merged_from } = new;
    let Named { id, name, created, updated } = named;
    check_id(&id)?;

    let alias = EntityAlias {
        id,
        name,
        mount_accessor,
        metadata,
        custom_metadata,
        merged_from,
        created,
        updated,
        ..EntityAlias::default()
    };

    let mut entity = Entity::by_id(view, entity).await?.ok_or_else(missing)?;
    if let Some(other) = entity.alias(&alias.mount_accessor).filter(|other| other.id != alias.id) {
        return Err(Error::invalid(format!(
            "its entity also has the alias {} in this auth method; delete one of the two",
            other.id
        )));
    }

    let same_name = Entity::by_alias_key(view, &alias.key()).await?;
    if let Some((_, other)) = same_name.filter(|(owner, _)| owner.id != entity.id) {
        return Err(alias_taken(&other.id));
    }

    alias.index(view, &entity)?;
    entity.set_alias(alias);
    store::put(view, ENTITIES, &entity.id, &entity)
}

/// Stores a group. Fails if its name is taken.
pub async fn add_group(view: &dyn View, new: NewGroup) -> Result<()> {
    let NewGroup { named, kind, metadata, policies, version } = new;
    let Named { id, name, created, updated } = named;
    check_id(&id)?;

    if let Some(other) = Group::by_name(view, &name).await? {
        return Err(Error::invalid(format!(
            "the group {} has the same name, regardless of case; rename one of the two",
            other.id
        )));
    }

    store::put(view, group::NAMES, &store::name_key(&name), &id)?;
    let group =
        Group { id, name, kind, metadata, policies, version, created, updated, ..Group::default() };
    store::put(view, GROUPS, &group.id, &group)
}

/// Reports whether a group is stored.
pub async fn has_group(view: &dyn View, id: &str) -> Result<bool> {
    Ok(Group::by_id(view, id).await?.is_some())
}

/// Gives an external group its alias. Fails if the name is taken in the auth method.
pub async fn add_group_alias(
    view: &dyn View,
    group: &str,
    named: Named,
    mount_accessor: String,
) -> Result<()> {
    let Named { id, name, created, updated } = named;
    check_id(&id)?;

    let alias = GroupAlias { id, name, mount_accessor, spelling: None, created, updated };
    if let Some((_, other)) = Group::ids_by_alias_key(view, &alias.key()).await? {
        return Err(alias_taken(&other));
    }

    let mut group = Group::by_id(view, group).await?.ok_or_else(missing)?;
    group.set_alias(view, Some(alias))?;
    store::put(view, GROUPS, &group.id, &group)
}

/// Adds entities to an internal group. An ID without a stored entity has no effect.
pub async fn add_members(view: &dyn View, group: &str, entities: Vec<String>) -> Result<()> {
    let mut members = Members::default();
    for id in entities {
        if has_entity(view, &id).await? {
            members.entities.insert(id);
        }
    }

    members.add_at_once(view, group).await
}

/// Makes a group a member of an internal group.
pub async fn add_member_group(view: &dyn View, group: &str, member: &str) -> Result<()> {
    Members { groups: [member.to_owned()].into(), ..Members::default() }
        .add_at_once(view, group)
        .await
}

/// Returns an entity if it can be a member of an external group. A member needs an alias in the
/// auth method of the group's alias.
pub async fn external_member(view: &dyn View, group: &str, id: &str) -> Result<Option<Entity>> {
    let Some(alias) = Group::by_id(view, group).await?.and_then(|group| group.alias) else {
        return Ok(None);
    };

    let entity = Entity::by_id(view, id).await?;
    Ok(entity.filter(|entity| entity.alias(&alias.mount_accessor).is_some()))
}

/// Adds a result of [`external_member`] to the group, as a login does.
pub async fn add_external_member(view: &dyn View, group: &str, mut entity: Entity) -> Result<()> {
    let matched = Group::by_id(view, group).await?.and_then(|it| it.alias).ok_or_else(missing)?;
    let mut alias = entity.alias(&matched.mount_accessor).cloned().ok_or_else(missing)?;

    members::index_external(view, group, &alias.id, true)?;
    alias.groups.insert(group.to_owned(), matched.id);
    entity.set_alias(alias);
    store::put(view, ENTITIES, &entity.id, &entity)
}

fn check_id(id: &str) -> Result<()> {
    if store::is_id(id) { Ok(()) } else { Err(Error::invalid("it has an ID that is no UUID")) }
}

fn alias_taken(other: &str) -> Error {
    Error::invalid(format!(
        "the alias {other} has the same name in this auth method, regardless of case; delete one \
         of the two"
    ))
}

fn missing() -> Error {
    Error::invalid("the entity or group to which it belongs is missing")
}
