//! Applies a `deny` for the name of an entity or group to its ID, and the reverse.
//!
//! For example, a `deny` for `identity/entity/name/alice` also rejects requests that name this
//! entity by its ID.

use logical::PeekView;
use sdk::{Context, Error, Result};

use crate::{Entity, Group};

/// The kind of object that a policy denies.
#[derive(Clone, Copy)]
pub(super) enum ObjectKind {
    Entity,
    Group,
}

impl ObjectKind {
    /// Returns the first segment of the paths of such objects.
    const fn segment(self) -> &'static str {
        match self {
            Self::Entity => "entity",
            Self::Group => "group",
        }
    }
}

/// Fails if a policy denies an entity by its ID or name.
pub(super) fn check_entity(cx: Context<'_>, entity: &Entity) -> Result<()> {
    check(cx, ObjectKind::Entity, &entity.id, &entity.name)
}

/// Fails if a policy denies a group by its ID or name.
pub(super) fn check_group(cx: Context<'_>, group: &Group) -> Result<()> {
    check(cx, ObjectKind::Group, &group.id, &group.name)
}

/// Fails if a policy denies one of the entities with these IDs.
pub(super) async fn check_entities(cx: Context<'_>, ids: &[String]) -> Result<()> {
    if cx.grant.has_denials() {
        let checks = sdk::read_each(ids.to_vec(), |id| async move {
            let found = Entity::by_id(&PeekView(cx.view), &id).await?;
            found.map(|it| check_entity(cx, &it)).transpose()
        });
        checks.await?;
    }
    Ok(())
}

/// Fails if a policy denies the object by its ID or by its name.
///
/// There is one exception. A request by ID passes if a rule allows this very ID, and a request by
/// name if a rule allows this very name.
pub(super) fn check(cx: Context<'_>, kind: ObjectKind, id: &str, name: &str) -> Result<()> {
    if !cx.grant.has_denials() {
        return Ok(());
    }

    let mount = &cx.mount.path;
    let paths = [("id", id), ("name", name)]
        .map(|(form, reference)| (format!("{mount}{}/{form}/", kind.segment()), reference));

    let is_denied = cx.grant.denies_in_any_case(&format!("{mount}{}", cx.path), &paths);
    if is_denied { Err(Error::denied()) } else { Ok(()) }
}
