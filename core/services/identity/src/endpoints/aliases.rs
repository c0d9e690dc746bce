//! `identity/entity-alias`, and its older paths `identity/alias` and `identity/persona`.

use logical::PeekView;
use sdk::{Context, Error, Flag, JsonSchema, Paging, Reply, Result, Routes};
use serde::Deserialize;

use super::{
    ById, Listed, WrittenAlias, checks, given, listed,
    shown::{self, AliasSummary, ShownAlias},
};
use crate::{
    Entity, EntityAlias, Identities, IdentityBackend,
    chores::Chore,
    entity::{ALIAS_IDS, ALIAS_NAMES, ALIAS_RELEASED},
    epochs::TOKENS_ENDED,
    store::{self, Metadata},
};

/// Warning of a deletion that has ended no tokens.
const TOKENS_STAY: &str = "This deletion does not revoke the tokens that were already issued. They \
    stay valid until they expire or you revoke them.";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct AliasInput {
    /// ID of the alias to update.
    id: String,
    /// Username in the auth method.
    name: String,
    /// Accessor of the auth method.
    mount_accessor: String,
    /// ID of the entity. By default a new alias gets a new entity.
    #[schemars(extend("x-aliases" = ["entity_id"]))]
    canonical_id: String,
    /// Key-value metadata. Replaces the existing metadata.
    custom_metadata: Option<Metadata>,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("entity-alias", "Creates an entity alias, or updates the one with this ID or name.")
        .formerly_at("alias")
        .formerly_at("persona")
        .write(write)
        .lacks(super::EXTERNAL_IDS);
    routes
        .at("entity-alias/id", "Lists the entity aliases by ID.")
        .formerly_at("alias/id")
        .formerly_at("persona/id")
        .flags(&[Flag::OnStandbys])
        .list(list);
    routes
        .at("entity-alias/id/:id", "Manages an entity alias by its ID.")
        .formerly_at("alias/id/:id")
        .formerly_at("persona/id/:id")
        .flags(&[Flag::OnStandbys])
        .read(read)
        .tolerates(super::shown::CHANGED_BY_WRITES)
        .write(write)
        .lacks(super::EXTERNAL_IDS)
        .delete(delete);
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: AliasInput,
) -> Result<Reply<WrittenAlias>> {
    let identities = &*backend.identities;
    checks::name(&input.name)?;

    let found = match (given(&input.id), given(&input.mount_accessor), given(&input.name)) {
        (Some(id), _, _) => {
            let found = Entity::by_alias_id(cx.view, id).await?;
            Some(found.ok_or_else(|| Error::invalid("invalid alias ID provided"))?)
        }
        (None, Some(accessor), Some(name)) => {
            checks::accessor(identities, cx.memo, accessor)?;
            Entity::by_alias_key(cx.view, &store::alias_key(accessor, name)).await?
        }
        _ => return Err(Error::invalid("'id' or 'mount_accessor' and 'name' must be provided")),
    };

    match found {
        Some((entity, alias)) => update(identities, cx, entity, alias, input).await,
        None => create(identities, cx, input).await,
    }
}

async fn create(
    identities: &Identities,
    cx: Context<'_>,
    input: AliasInput,
) -> Result<Reply<WrittenAlias>> {
    let mut alias = EntityAlias::new(&input.mount_accessor, &input.name, cx.now);
    alias.is_assigned = Some(true);
    alias.spelling = Some(input.name.clone());
    alias.custom_metadata =
        checks::metadata("custom_metadata", input.custom_metadata.unwrap_or_default())?;

    let mut entity = match given(&input.canonical_id) {
        Some(id) => {
            let found = Entity::by_id(cx.view, id).await?;
            found.ok_or_else(|| Error::invalid("invalid canonical ID"))?
        }
        None => Entity::new(cx.now),
    };

    super::denials::check_entity(cx, &entity)?;
    if entity.alias(&alias.mount_accessor).is_some() {
        return Err(Error::invalid("alias already exists for requested entity and mount accessor"));
    }

    let id = alias.id.clone();
    alias.index(cx.view, &entity)?;
    entity.set_alias(alias);
    if input.canonical_id.is_empty() {
        identities.create_entity(cx.view, &mut entity).await?;
    } else {
        identities.update_entity(cx.view, &mut entity, cx.now)?;
    }

    Reply::new(&WrittenAlias { id, canonical_id: entity.id })
}

async fn update(
    identities: &Identities,
    cx: Context<'_>,
    mut entity: Entity,
    old: EntityAlias,
    input: AliasInput,
) -> Result<Reply<WrittenAlias>> {
    super::denials::check_entity(cx, &entity)?;

    let moves_to = given(&input.canonical_id).filter(|id| *id != entity.id);
    let mut alias = old.clone();
    given(&input.name).unwrap_or(&old.name).clone_into(&mut alias.name);
    if let Some(accessor) = given(&input.mount_accessor).filter(|it| *it != old.mount_accessor) {
        checks::accessor(identities, cx.memo, accessor)?;
        accessor.clone_into(&mut alias.mount_accessor);
    }
    if let Some(pairs) = input.custom_metadata {
        alias.custom_metadata = checks::metadata("custom_metadata", pairs)?;
    }

    // Even a write without a change says that the alias is meant for the name's present user.
    let is_unchanged = alias == old && moves_to.is_none();
    alias.confirmed = Some(cx.now);
    alias.generation = None;
    if let Some(name) = given(&input.name) {
        alias.spelling = Some(name.to_owned());
    }
    if is_unchanged {
        entity.set_alias(alias);
        let updated = entity.updated;
        return identities.update_entity(cx.view, &mut entity, updated).map(|()| Reply::none());
    }

    let is_renamed = alias.key() != old.key();
    if is_renamed || moves_to.is_some() {
        alias.is_assigned = Some(true);
    }
    if is_renamed {
        rename(cx, &old, &mut alias).await?;
    }
    alias.updated = cx.now;

    let was_disabled = entity.disabled;
    let mut has_ended = false;
    if let Some(id) = moves_to {
        alias.is_moved = true;
        has_ended = identities.replace_alias(cx.view, &mut entity, &old.id, None, cx.now).await?;

        let unknown = || Error::invalid("given 'canonical_id' is not associated with an entity");
        entity = Entity::by_id(cx.view, id).await?.ok_or_else(unknown)?;
        super::denials::check_entity(cx, &entity)?;
    }

    if entity.alias(&alias.mount_accessor).is_some_and(|other| other.id != alias.id) {
        return Err(Error::invalid(
            "alias cannot be updated as the given entity already has an alias for this mount",
        ));
    }

    alias.index(cx.view, &entity)?;
    if moves_to.is_none() && (is_renamed || alias.name != old.name) {
        has_ended =
            identities.replace_alias(cx.view, &mut entity, &old.id, Some(alias), cx.now).await?;
    } else {
        entity.set_alias(alias);
        identities.update_entity(cx.view, &mut entity, cx.now)?;
    }

    // The login name no longer leads to a disabled entity, so its user can log in again.
    let is_released = was_disabled && (is_renamed || !entity.disabled);
    let reply = Reply::new(&WrittenAlias { id: old.id, canonical_id: entity.id })?;
    Ok(reply
        .with_warnings(is_released.then_some(ALIAS_RELEASED))
        .with_warnings(has_ended.then_some(TOKENS_ENDED)))
}

/// Frees the old name of an alias. The alias stands for another user now, so it loses what the
/// logins of the previous user have reported.
async fn rename(cx: Context<'_>, old: &EntityAlias, alias: &mut EntityAlias) -> Result<()> {
    if Entity::by_alias_key(cx.view, &alias.key()).await?.is_some() {
        let text = "alias with combination of mount accessor and name already exists";
        return Err(Error::invalid(text));
    }

    store::delete(cx.view, ALIAS_NAMES, &old.key())?;
    alias.metadata.clear();
    let groups = std::mem::take(&mut alias.groups).into_keys();
    Chore::schedule(cx.view, groups.map(|group| Chore::External(group, old.id.clone())).collect())
}

async fn read(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ById,
) -> Result<Reply<ShownAlias>> {
    let found = Entity::by_alias_id(cx.view, &input.id).await?;
    let identities = &backend.identities;
    let found = found.map(|(entity, alias)| ShownAlias::of_entity(identities, &entity.id, alias));
    shown::alias(cx, found)
}

async fn delete(backend: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply> {
    let Some((mut entity, alias)) = Entity::by_alias_id(cx.view, &input.id).await? else {
        return Ok(Reply::none());
    };
    super::denials::check_entity(cx, &entity)?;

    let identities = &backend.identities;
    let has_ended = identities.replace_alias(cx.view, &mut entity, &alias.id, None, cx.now).await?;
    Chore::schedule(cx.view, alias.chores().collect())?;

    let reply = Reply::none().with_warnings(entity.disabled.then_some(ALIAS_RELEASED));
    Ok(reply.with_warning(if has_ended { TOKENS_ENDED } else { TOKENS_STAY }))
}

async fn list(
    backend: &IdentityBackend,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listed<AliasSummary>>> {
    let limit = paging.limit();
    let mut after = paging.after;
    let mut entries = Vec::new();

    // The index may still have deleted aliases, which must not make the page shorter.
    loop {
        let ids = cx.view.list(ALIAS_IDS, &after, limit.saturating_sub(entries.len())).await?.keys;
        let Some(last) = ids.last() else { break };
        after.clone_from(last);

        let found =
            sdk::read_each(
                ids,
                |id| async move { Entity::by_alias_id(&PeekView(cx.view), &id).await },
            );

        for (entity, alias) in found.await? {
            let shown = ShownAlias::of_entity(&backend.identities, &entity.id, alias);
            entries.push((shown.id, shown.summary));
        }

        if entries.len() >= limit {
            break;
        }
    }

    listed(entries)
}
