//! `identity/entity`: writes, reads, lists, deletes and merges entities.

use logical::PeekView;
use sdk::{Context, Error, Flag, JsonSchema, Keys, Paging, PolicyNames, Reply, Result, Routes};
use serde::{Deserialize, Serialize};

use super::{
    ById, ByName, Listed, checks, denials, given, listed_with, page,
    shown::{self, ListedAlias, ShownAlias, ShownEntity},
};
use crate::{
    Change, Entity, IdentityBackend,
    change::Work,
    entity::{ENTITIES, NAMES, deletions_max},
    merge::{Merge, merges_max},
    store::{self, Metadata},
};

/// Warning of a request that disables or deletes an entity.
const SURVIVORS: &str = "The tokens of a disabled or deleted entity are denied, but not revoked. \
    The secrets, certificates, ID tokens and orphan tokens that they have obtained stay valid. \
    Revoke the tokens to end their leases. After a deletion, the next login creates a new entity. \
    That entity is not disabled, so also remove the user from the auth method.";

/// Key in the memo of the warnings of a merge that takes several commits.
#[derive(PartialEq)]
struct MergeWarnings;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct EntityInput {
    /// ID of the entity to change.
    id: String,
    /// Name of the entity; by default a random one.
    name: String,
    /// Key-value pairs, which replace the stored ones.
    metadata: Option<Metadata>,
    /// Policies of the entity's tokens, in addition to their own.
    #[schemars(with = "Option<PolicyNames>")]
    policies: Option<Vec<String>>,
    /// Refuses the entity's tokens and logins. The tokens are not revoked.
    disabled: Option<bool>,
}

#[derive(Deserialize, JsonSchema)]
struct BatchDelete {
    /// IDs of the entities. Unknown ones are skipped.
    #[serde(default)]
    entity_ids: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// ID of the new entity.
    id: String,
    /// Name of the new entity.
    name: String,
    /// Always null.
    aliases: Option<Vec<String>>,
}

#[derive(JsonSchema, Serialize)]
struct Summary {
    /// Name of the entity.
    name: String,
    /// Aliases of the entity.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<ListedAlias>,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("entity", "Creates an entity, or changes the one with this ID or name.")
        .ignoring_case()
        .part_of(&["entity/name/:name*"])
        .closing_alone("entity/name/:name*")
        .write(write);
    routes.at("entity/id", "Lists the entities by ID.").flags(&[Flag::OnStandbys]).list(list_ids);
    routes
        .at("entity/id/:id", "Manages an entity by its ID.")
        .flags(&[Flag::OnStandbys])
        .read(read_by_id)
        .write(write)
        .delete(delete_by_id);
    routes
        .at("entity/name", "Lists the names of the entities.")
        .flags(&[Flag::OnStandbys])
        .list(list_names);
    routes
        .at("entity/name/:name*", "Manages an entity by its name.")
        .flags(&[Flag::OnStandbys])
        .ignoring_case()
        .read(read_by_name)
        .write(write_by_name)
        .delete(delete_by_name);
    routes.at("entity/batch-delete", "Deletes several entities.").write(batch_delete);
    routes.at("entity/merge", "Merges entities into another one.").write(merge);
}

async fn write_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: EntityInput,
) -> Result<Reply<Created>> {
    // A policy that allows one name must not allow the change of other entities.
    let reply = write(backend, cx, EntityInput { id: String::new(), ..input }).await?;
    Ok(reply.ignoring(&cx.request.data, &["id"], "the path names the entity"))
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: EntityInput,
) -> Result<Reply<Created>> {
    checks::name(&input.name)?;
    let found = find(cx, &input).await?;
    if let Some(entity) = &found {
        denials::entity(cx, entity)?;
    }
    let is_new = found.is_none();
    let mut entity = found.unwrap_or_else(|| Entity::new(cx.now));
    if let Some(metadata) = input.metadata {
        entity.metadata = checks::metadata("metadata", metadata)?;
    }
    if let Some(policies) = &input.policies {
        entity.policies = checks::policies(policies)?;
    }
    entity.disabled = input.disabled.unwrap_or(entity.disabled);
    if is_new {
        entity.name = input.name;
        backend.identities.create_entity(cx.view, &mut entity).await?;
        return Reply::new(&Created { id: entity.id, name: entity.name, aliases: None });
    }
    if !input.name.is_empty() && input.name != entity.name {
        store::delete(cx.view, NAMES, &store::name_key(&entity.name))?;
        store::put(cx.view, NAMES, &store::name_key(&input.name), &entity.id)?;
        entity.name = input.name;
    }
    backend.identities.update_entity(cx.view, &mut entity, cx.now)?;
    let reply = super::updated(cx);
    Ok(if input.disabled == Some(true) { reply.with_notice(SURVIVORS) } else { reply })
}

/// Returns the entity that a write changes, or `None` if it creates one.
async fn find(cx: Context<'_>, input: &EntityInput) -> Result<Option<Entity>> {
    let named = match given(&input.name) {
        Some(name) => Entity::by_name(cx.view, name).await?,
        None => None,
    };
    let Some(id) = given(&input.id) else { return Ok(named) };
    let Some(entity) = Entity::by_id(cx.view, id).await? else {
        return Err(Error::invalid(format!("entity not found from id: {}", checks::quoted(id))));
    };
    match named {
        Some(other) if other.id != entity.id => {
            Err(Error::invalid(format!("entity name '{}' is already in use", input.name)))
        }
        Some(_) | None => Ok(Some(entity)),
    }
}

async fn read_by_id(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ById,
) -> Result<Reply<ShownEntity>> {
    shown::entity(&backend.identities, cx, Entity::by_id(cx.view, &input.id).await?).await
}

async fn read_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ByName,
) -> Result<Reply<ShownEntity>> {
    shown::entity(&backend.identities, cx, Entity::by_name(cx.view, &input.name).await?).await
}

async fn delete_by_id(backend: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply> {
    let Some(entity) = Entity::by_id(cx.view, &input.id).await? else {
        return Ok(Reply::unmatched("entity"));
    };
    denials::entity(cx, &entity)?;
    backend.identities.delete_entities(cx.view, &[input.id]).await?;
    Ok(Reply::none().with_notice(SURVIVORS))
}

async fn delete_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ByName,
) -> Result<Reply> {
    match Entity::by_name(cx.view, &input.name).await? {
        Some(entity) => delete_by_id(backend, cx, ById { id: entity.id }).await,
        None => Ok(Reply::unmatched("entity")),
    }
}

async fn batch_delete(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: BatchDelete,
) -> Result<Reply> {
    let ids = checks::ids("entity_ids", input.entity_ids)?;
    if ids.is_empty() {
        return Err(Error::invalid("missing entity ids to delete"));
    }
    denials::entities(cx, &ids).await?;
    let reply = Reply::none().with_notice(SURVIVORS);
    if ids.len() <= deletions_max(cx.view) {
        backend.identities.delete_entities(cx.view, &ids).await?;
        return Ok(reply);
    }
    let change = Change(Work::Delete(ids));
    if change.is_confirmed(cx.memo) { Ok(reply) } else { Err(change.request(cx.memo)) }
}

async fn merge(backend: &IdentityBackend, cx: Context<'_>, mut input: Merge) -> Result<Reply> {
    input.from_entity_ids = checks::ids("from_entity_ids", input.from_entity_ids)?;
    if input.to_entity_id.is_empty() {
        return Err(Error::invalid("missing entity id to merge to"));
    }
    if input.from_entity_ids.is_empty() {
        return Err(Error::invalid("missing entity ids to merge from"));
    }
    if input.from_entity_ids.contains(&input.to_entity_id) {
        return Err(Error::invalid("to_entity_id should not be present in from_entity_ids"));
    }
    denials::entities(cx, &input.from_entity_ids).await?;
    denials::entities(cx, std::slice::from_ref(&input.to_entity_id)).await?;
    let reply = |warnings: Vec<String>| -> Reply {
        warnings.iter().fold(Reply::none(), |reply, text| reply.with_notice(text))
    };
    let change = Change(Work::Merge(input.clone()));
    if change.is_confirmed(cx.memo) {
        return Ok(reply(cx.memo.get(&MergeWarnings).unwrap_or_default()));
    }
    // The whole merge is checked before its first commit.
    let warnings = input
        .plan(&PeekView(cx.view), usize::MAX)
        .await?
        .warnings(cx.grant.is_root(), &crate::backend::namespace_flag(&cx));
    if input.from_entity_ids.len() <= merges_max(cx.view) {
        backend.identities.merge(cx.view, &input, cx.now).await?;
        return Ok(reply(warnings));
    }
    cx.memo.insert(MergeWarnings, warnings);
    Err(change.request(cx.memo))
}

async fn list_ids(
    backend: &IdentityBackend,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listed<Summary>>> {
    let ids = cx.view.list(ENTITIES, &paging.after, paging.limit()).await?.keys;
    let summaries = store::read_each(ids, |id| async move {
        let Some(entity) = Entity::by_id(&PeekView(cx.view), &id).await? else { return Ok(None) };
        let aliases = entity.aliases.into_iter();
        let aliases = aliases.map(|it| ShownAlias::of_entity(&backend.identities, &id, it).into());
        let summary = Summary { name: entity.name, aliases: aliases.collect() };
        Ok(Some((id, summary)))
    });
    listed_with(summaries.await?, |id, it: &Summary| {
        denials::check(cx, "entity", id, &it.name).is_ok()
    })
}

async fn list_names(_: &IdentityBackend, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    let names = store::read_each(store::list(cx.view, ENTITIES).await?, |id| async move {
        Ok(Entity::by_id(&PeekView(cx.view), &id).await?.map(|entity| entity.name))
    });
    Ok(Reply::keys(page(names.await?, &paging)))
}
