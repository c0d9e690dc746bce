//! Assignments: the entities and groups that may log in to a client.

use logical::PeekView;
use sdk::{
    Changes, Collection, Context, Error, JsonSchema, Keys, Nothing, Reply, Result, Routes, View,
    WriteTarget,
};
use serde::{Deserialize, Serialize};

use super::{Named, check_unused, clients, normalize};
use crate::{IdentityBackend, Profile};

const ASSIGNMENTS: Collection<Assignment> = Collection::new("oidc/assignment/");
/// Name of the assignment that always exists, and admits all entities.
const ALLOW_ALL: &str = "allow_all";

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Assignment {
    /// IDs of the entities.
    entity_ids: Vec<String>,
    /// IDs of the groups, including their indirect members.
    group_ids: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the assignment.
    name: String,
    #[serde(flatten)]
    changes: Changes<Assignment>,
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes.at("oidc/assignment", "Lists the assignments of the OIDC provider.").list(list);
    routes
        .at("oidc/assignment/:name", "Manages a list of entities and groups that may use a client.")
        .exists(exists)
        .read(read)
        .write(write)
        .delete(delete);
}

pub(super) async fn get(view: &dyn View, name: &str) -> Result<Option<Assignment>> {
    match name {
        ALLOW_ALL => {
            Ok(Some(Assignment { entity_ids: vec!["*".into()], group_ids: vec!["*".into()] }))
        }
        name => ASSIGNMENTS.get(view, name).await,
    }
}

/// Reports whether one of these assignments admits an entity. As in Vault, `*` counts only in `allow_all`.
pub(super) async fn admit(view: &dyn View, names: &[String], profile: &Profile) -> Result<bool> {
    for name in names {
        let Assignment { entity_ids, group_ids } =
            get(&PeekView(view), name).await?.unwrap_or_default();
        if name == ALLOW_ALL
            || entity_ids.contains(&profile.entity.id)
            || profile.groups.iter().any(|group| group_ids.contains(&group.id))
        {
            return Ok(true);
        }
    }

    Ok(false)
}

/// Reports whether any assignment lists an entity.
pub(crate) async fn any_lists(view: &dyn View, entity_id: &str) -> Result<bool> {
    let all = ASSIGNMENTS.records(view, "", 0).await?;
    Ok(all.iter().any(|(_, it)| it.entity_ids.iter().any(|id| id == entity_id)))
}

async fn list(_: &IdentityBackend, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    let mut names = ASSIGNMENTS.page(cx.view, "", 0).await?.keys;
    names.push(ALLOW_ALL.to_owned());
    names.sort();
    Ok(Reply::keys(names))
}

async fn exists(_: &IdentityBackend, at: WriteTarget<'_>, input: Named) -> Result<bool> {
    Ok(input.name == ALLOW_ALL || ASSIGNMENTS.contains(at.view, &input.name).await?)
}

async fn read(_: &IdentityBackend, cx: Context<'_>, input: Named) -> Result<Reply<Assignment>> {
    Reply::found(get(cx.view, &input.name).await?)
}

async fn write(
    _: &IdentityBackend,
    cx: Context<'_>,
    Write { name, changes }: Write,
) -> Result<Reply> {
    if name == ALLOW_ALL {
        return Err(Error::invalid(format!("modification of assignment {name:?} not allowed")));
    }

    let mut assignment = changes.apply(ASSIGNMENTS.get(cx.view, &name).await?.as_ref())?;
    normalize("entity_ids", &mut assignment.entity_ids)?;
    normalize("group_ids", &mut assignment.group_ids)?;

    super::put(cx.view, ASSIGNMENTS, &name, &assignment).await.map(|()| Reply::none())
}

async fn delete(_: &IdentityBackend, cx: Context<'_>, Named { name }: Named) -> Result<Reply> {
    if name == ALLOW_ALL {
        return Err(Error::invalid(format!("deletion of assignment {name:?} not allowed")));
    }

    let users =
        clients::names(cx.view, |client| client.settings.assignments.contains(&name)).await?;
    check_unused("assignment", &name, "clients", users)?;
    ASSIGNMENTS.delete(cx.view, &name).map(|()| Reply::none())
}
