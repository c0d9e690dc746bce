//! `identity/group`: writes, reads, lists and deletes groups.

use std::collections::BTreeSet;

use logical::PeekView;
use sdk::{
    Context, Error, Flag, JsonSchema, Keys, Paging, PolicyNames, Reply, Result, Routes, View,
};
use serde::{Deserialize, Serialize};

use super::{
    ById, ByName, Listed, checks, denials, given, listed_with, page,
    shown::{self, ListedAlias, ShownAlias, ShownGroup},
};
use crate::{
    Entity, Group, GroupType, IdentityBackend,
    group::{GROUPS, NAMES},
    members::{EXTERNAL, Members},
    profile::Graph,
    store::{self, Metadata},
};

/// Key that each commit reads and changes if it puts a group into another one. So two concurrent
/// requests cannot close a cycle that neither of them sees.
const NESTING: &str = "nesting";

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct GroupInput {
    /// ID of the group to change.
    id: String,
    /// Name of the group; by default a random one.
    name: String,
    /// `internal` (the default) or `external`. The type of a group cannot be changed.
    #[serde(rename = "type")]
    kind: String,
    /// Key-value pairs, which replace the stored ones.
    metadata: Option<Metadata>,
    /// Policies of the members.
    #[schemars(with = "Option<PolicyNames>")]
    policies: Option<Vec<String>>,
    /// IDs of all entities that are direct members of an internal group.
    member_entity_ids: Option<Vec<String>>,
    /// IDs of all groups that are direct members of an internal group.
    member_group_ids: Option<Vec<String>>,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// ID of the new group.
    id: String,
    /// Name of the new group.
    name: String,
}

#[derive(JsonSchema, Serialize)]
struct Summary {
    /// Name of the group.
    name: String,
    /// Number of entities that are direct members.
    num_member_entities: usize,
    /// Number of groups that have this group as a direct member.
    num_parent_groups: usize,
    /// Alias of an external group.
    #[serde(skip_serializing_if = "Option::is_none")]
    alias: Option<ListedAlias>,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes
        .at("group", "Creates a group, or changes the one with this ID or name.")
        .ignoring_case()
        .part_of(&["group/name/:name*"])
        .closing_alone("group/name/:name*")
        .write(write);
    routes.at("group/id", "Lists the groups by ID.").flags(&[Flag::OnStandbys]).list(list_ids);
    routes
        .at("group/id/:id", "Manages a group by its ID.")
        .flags(&[Flag::OnStandbys])
        .read(read_by_id)
        .write(write)
        .delete(delete_by_id);
    routes
        .at("group/name", "Lists the names of the groups.")
        .flags(&[Flag::OnStandbys])
        .list(list_names);
    routes
        .at("group/name/:name*", "Manages a group by its name.")
        .flags(&[Flag::OnStandbys])
        .ignoring_case()
        .read(read_by_name)
        .write(write_by_name)
        .delete(delete_by_name);
}

async fn write_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: GroupInput,
) -> Result<Reply<Created>> {
    // A policy that allows one name must not allow the change of other groups.
    let reply = write(backend, cx, GroupInput { id: String::new(), ..input }).await?;
    Ok(reply.ignoring(&cx.request.data, &["id"], "the path names the group"))
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: GroupInput,
) -> Result<Reply<Created>> {
    checks::name(&input.name)?;
    let kind = match input.kind.as_str() {
        "" => None,
        "internal" => Some(GroupType::Internal),
        "external" => Some(GroupType::External),
        other => {
            return Err(Error::invalid(format!("invalid group type {}", checks::quoted(other))));
        }
    };
    let found = find(cx, &input).await?;
    if let Some(group) = &found {
        denials::group(cx, group)?;
    }
    let is_new = found.is_none();
    let mut group = found.unwrap_or_else(|| Group::new(kind.unwrap_or_default(), cx.now));
    if kind.is_some_and(|kind| kind != group.kind) {
        return Err(Error::invalid("group type cannot be changed"));
    }
    if let Some(metadata) = input.metadata {
        group.metadata = checks::metadata("metadata", metadata)?;
    }
    if let Some(policies) = &input.policies {
        group.policies = checks::policies(policies)?;
    }
    if !input.name.is_empty() && input.name != group.name {
        if !is_new {
            store::delete(cx.view, NAMES, &store::name_key(&group.name))?;
        }
        group.name = input.name;
    }
    // `null` empties the members of an internal group. Logins set those of an external group.
    let counts = |name: &str| {
        group.kind != GroupType::External
            || cx.request.data.get(name).is_some_and(|it| !it.is_null())
    };
    let entities = input.member_entity_ids.filter(|_| counts("member_entity_ids"));
    let groups = input.member_group_ids.filter(|_| counts("member_group_ids"));
    if entities.is_some() || groups.is_some() {
        set_members(cx.view, &group, entities, groups).await?;
    }
    backend.identities.put_group(cx.view, &mut group, cx.now).await?;
    if is_new {
        Reply::new(&Created { id: group.id, name: group.name })
    } else {
        Ok(super::updated(cx))
    }
}

/// Returns the group that a write changes, or `None` if it creates one.
async fn find(cx: Context<'_>, input: &GroupInput) -> Result<Option<Group>> {
    let named = match given(&input.name) {
        Some(name) => Group::by_name(cx.view, name).await?,
        None => None,
    };
    let Some(id) = given(&input.id) else { return Ok(named) };
    let group = Group::by_id(cx.view, id).await?;
    let group = group.ok_or_else(|| Error::invalid("invalid group ID"))?;
    match named {
        Some(other) if other.id != group.id => Err(Error::invalid("group name is already in use")),
        Some(_) | None => Ok(Some(group)),
    }
}

/// Replaces the kinds of members that a request gives.
async fn set_members(
    view: &dyn View,
    group: &Group,
    entities: Option<Vec<String>>,
    groups: Option<Vec<String>>,
) -> Result<()> {
    if group.kind == GroupType::External {
        return Err(Error::invalid(match entities {
            Some(_) => "member entities can't be set manually for external groups",
            None => "member groups can't be set for external groups",
        }));
    }
    let mut members = Members::stored(view, &group.id).await?;
    if let Some(ids) = entities {
        let ids = BTreeSet::from_iter(checks::ids("member_entity_ids", ids)?);
        let added = ids.difference(&members.entities).cloned().collect();
        let unknown = store::read_each(added, |id| async move {
            Ok(Entity::by_id(&PeekView(view), &id).await?.is_none().then_some(id))
        });
        if let Some(id) = unknown.await?.first() {
            return Err(Error::invalid(format!("invalid entity ID {}", checks::quoted(id))));
        }
        members.entities = ids;
    }
    if let Some(ids) = groups {
        let ids = BTreeSet::from_iter(checks::ids("member_group_ids", ids)?);
        check_nesting(view, group, ids.difference(&members.groups).cloned().collect()).await?;
        members.groups = ids;
    }
    members.replace(view, &group.id).await
}

/// Checks that the new member groups exist, and that none of them contains the group.
async fn check_nesting(view: &dyn View, group: &Group, added: Vec<String>) -> Result<()> {
    if added.is_empty() {
        return Ok(());
    }
    view.get(NESTING).await?;
    view.put(NESTING, crypto::random::uuid().into())?;
    let view: &dyn View = &PeekView(view);
    let own = BTreeSet::from([group.id.clone()]);
    let ancestors = Graph::default().with_ancestors(view, &own).await?;
    for id in added {
        let problem = match Group::by_id(view, &id).await? {
            None => "invalid member group ID",
            Some(_) if ancestors.contains_key(&id) => {
                "cyclic relationship detected for member group ID"
            }
            Some(_) => continue,
        };
        return Err(Error::invalid(format!("{problem} {}", checks::quoted(&id))));
    }
    Ok(())
}

async fn read_by_id(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ById,
) -> Result<Reply<ShownGroup>> {
    shown::group(&backend.identities, cx, Group::by_id(cx.view, &input.id).await?).await
}

async fn read_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ByName,
) -> Result<Reply<ShownGroup>> {
    shown::group(&backend.identities, cx, Group::by_name(cx.view, &input.name).await?).await
}

async fn delete_by_id(backend: &IdentityBackend, cx: Context<'_>, input: ById) -> Result<Reply> {
    if let Some(group) = Group::by_id(cx.view, &input.id).await? {
        denials::group(cx, &group)?;
        backend.identities.delete_group(cx.view, group).await?;
    }
    Ok(Reply::none())
}

async fn delete_by_name(
    backend: &IdentityBackend,
    cx: Context<'_>,
    input: ByName,
) -> Result<Reply> {
    if let Some(group) = Group::by_name(cx.view, &input.name).await? {
        denials::group(cx, &group)?;
        backend.identities.delete_group(cx.view, group).await?;
    }
    Ok(Reply::none())
}

async fn list_ids(
    backend: &IdentityBackend,
    cx: Context<'_>,
    paging: Paging,
) -> Result<Reply<Listed<Summary>>> {
    let view: &dyn View = &PeekView(cx.view);
    let (ids, graph) = (view.list(GROUPS, &paging.after, paging.limit()).await?, &Graph::default());
    let summaries = store::read_each(ids.keys, |id| async move {
        let Some(group) = Group::by_id(view, &id).await? else { return Ok(None) };
        // The count uses the stored IDs, because a check of each member would read all entities.
        let num_member_entities = match group.kind {
            GroupType::Internal => Members::cached(view, &id).await?.entities.len(),
            GroupType::External => store::list(view, &format!("{EXTERNAL}{id}/")).await?.len(),
        };
        let num_parent_groups = graph.parents(view, &id).await?.len();
        let alias = group.alias.map(|it| ShownAlias::of_group(&backend.identities, &id, it).into());
        Ok(Some((id, Summary { name: group.name, num_member_entities, num_parent_groups, alias })))
    });
    listed_with(summaries.await?, |id, it: &Summary| {
        denials::check(cx, "group", id, &it.name).is_ok()
    })
}

async fn list_names(_: &IdentityBackend, cx: Context<'_>, paging: Paging) -> Result<Reply<Keys>> {
    let names = Group::all(cx.view).await?.into_iter().map(|group| group.name).collect();
    Ok(Reply::keys(page(names, &paging)))
}
