//! `identity/group-alias`: the names of external groups in auth methods.

use logical::PeekView;
use sdk::{Context, Error, Flag, JsonSchema, Paging, Reply, Result, Routes};
use serde::Deserialize;

use super::{
    ById, Listed, WrittenAlias, checks, given, listed,
    shown::{self, AliasSummary, ShownAlias},
};
use crate::{
    Group, GroupAlias, GroupType, Identities, IdentityBackend, epochs::TOKENS_ENDED,
    group::ALIAS_IDS,
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct AliasInput {
    /// ID of the alias to update.
    id: String,
    /// Name of the group in the auth method.
    name: String,
    /// Accessor of the auth method.
    mount_accessor: String,
    /// ID of an external group, whose previous alias is deleted. By default a new alias gets a new
    /// group.
    canonical_id: String,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("group-alias", "Creates a group alias, or updates the one with this ID.")
        .write(write);
    routes
        .at("group-alias/id", "Lists the group aliases by ID.")
        .flags(&[Flag::OnStandbys])
        .list(list);
    routes
        .at("group-alias/id/:id", "Manages a group alias by its ID.")
        .flags(&[Flag::OnStandbys])
        .read(read)
        .tolerates(super::shown::CHANGED_BY_WRITES)
        .write(write)
        .delete(delete);
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: AliasInput,
) -> Result<Reply<WrittenAlias>> {
    let identities = &*backend.identities;
    let unknown = || Error::invalid("invalid group alias ID");
    let owner = match given(&input.id) {
        Some(id) => Some(Group::by_alias_id(cx.view, id).await?.ok_or_else(unknown)?),
        None => None,
    };

    let old = owner.as_ref().and_then(|group| group.alias.clone());
    let mut alias = validated_alias(identities, cx, &input, old.clone()).await?;

    let moves_to =
        given(&input.canonical_id).filter(|id| owner.as_ref().is_none_or(|it| it.id != *id));
    let is_unchanged = moves_to.is_none()
        && old.as_ref().is_some_and(|it| it.name == alias.name && it.key() == alias.key());

    let mut has_ended = false;
    let mut group = match (owner, moves_to) {
        (Some(_), None) if old.as_ref() == Some(&alias) => return Ok(Reply::none()),
        (Some(owner), None) => owner,
        (None, None) => Group::new(GroupType::External, cx.now),
        (owner, Some(id)) => {
            if let Some(mut owner) = owner {
                super::denials::check_group(cx, &owner)?;
                has_ended =
                    identities.replace_group_alias(cx.view, &mut owner, None, cx.now).await?;
            }
            let unknown = || Error::invalid("invalid group ID given in 'canonical_id'");
            Group::by_id(cx.view, id).await?.ok_or_else(unknown)?
        }
    };

    super::denials::check_group(cx, &group)?;
    if group.kind != GroupType::External {
        return Err(Error::invalid("alias can't be set on an internal group"));
    }

    alias.updated = cx.now;
    let id = alias.id.clone();
    has_ended |= identities.replace_group_alias(cx.view, &mut group, Some(alias), cx.now).await?;

    // The write has only set the spelling, which responses do not show.
    if is_unchanged {
        return Ok(Reply::none());
    }
    let reply = Reply::new(&WrittenAlias { id, canonical_id: group.id })?;
    Ok(reply.with_warnings(has_ended.then_some(TOKENS_ENDED)))
}

/// Returns the new or changed alias, if its name is free.
async fn validated_alias(
    identities: &Identities,
    cx: Context<'_>,
    input: &AliasInput,
    old: Option<GroupAlias>,
) -> Result<GroupAlias> {
    let name = given(&input.name).ok_or_else(|| Error::invalid("missing alias name"))?;
    let accessor = given(&input.mount_accessor);
    let accessor = accessor.ok_or_else(|| Error::invalid("missing mount_accessor"))?;
    checks::name(name)?;
    checks::accessor(identities, cx.memo, accessor)?;

    let new = || GroupAlias { id: crypto::random::uuid(), created: cx.now, ..Default::default() };
    let alias = GroupAlias {
        name: name.to_owned(),
        mount_accessor: accessor.to_owned(),
        spelling: Some(name.to_owned()),
        ..old.unwrap_or_else(new)
    };

    match Group::ids_by_alias_key(cx.view, &alias.key()).await? {
        Some((_, other)) if other != alias.id => {
            Err(Error::invalid("combination of mount and group alias name is already in use"))
        }
        Some(_) | None => Ok(alias),
    }
}

async fn read(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ById,
) -> Result<Reply<ShownAlias>> {
    shown::alias(cx, find(&backend.identities, cx, &input.id).await?)
}

async fn delete(backend: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply> {
    let Some(mut group) = Group::by_alias_id(cx.view, &input.id).await? else {
        return Ok(Reply::none());
    };
    super::denials::check_group(cx, &group)?;

    let identities = &backend.identities;
    let has_ended = identities.replace_group_alias(cx.view, &mut group, None, cx.now).await?;
    Ok(Reply::none().with_warnings(has_ended.then_some(TOKENS_ENDED)))
}

async fn list(
    backend: &IdentityBackend,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listed<AliasSummary>>> {
    let ids = cx.view.list(ALIAS_IDS, &paging.after, paging.limit()).await?.keys;
    let entries = sdk::read_each(ids, |id| async move {
        Ok(find(&backend.identities, cx, &id).await?.map(|shown| (id, shown.summary)))
    });
    listed(entries.await?)
}

async fn find(identities: &Identities, cx: Context<'_>, id: &str) -> Result<Option<ShownAlias>> {
    let Some(group) = Group::by_alias_id(&PeekView(cx.view), id).await? else { return Ok(None) };
    let alias = group.alias.filter(|alias| alias.id == id);
    Ok(alias.map(|alias| ShownAlias::of_group(identities, &group.id, alias)))
}
