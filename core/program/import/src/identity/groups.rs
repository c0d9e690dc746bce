//! Converts groups with their aliases and members. The entities must have moved before.

use std::collections::BTreeSet;

use bytes::Bytes;
use identity::{
    GroupType,
    import::{self, NewGroup},
};

use super::{
    buckets::{self, read_moved},
    messages::{Alias, Group},
};
use crate::{Error, Result, part::Part, protobuf::decode, report::ItemKind};

const BUCKETS: &str = "packer/group/buckets/";

/// Whether the auth method that fills an external group moves.
#[derive(Clone, Copy, Eq, PartialEq)]
enum GroupMethod {
    Moves,
    /// The group has no alias, or the method of its alias is disabled or does not move.
    Missing,
}

pub(super) async fn convert(part: &Part<'_>, accessors: &BTreeSet<String>) -> Result {
    buckets::each(part, BUCKETS, async |_, record| convert_group(part, accessors, record).await)
        .await?;
    // Parents are linked in a second pass, because a group's parent may be in a later bucket.
    buckets::each(part, BUCKETS, async |_, record| {
        let group = decode(record)?;
        refuse_other_namespaces(part, &group).await?;
        join_parents(part, &group).await
    })
    .await
}

/// Converts a group with its member entities, and the alias of an external group.
async fn convert_group(part: &Part<'_>, accessors: &BTreeSet<String>, record: Bytes) -> Result {
    let group: Group = decode(record.clone())?;
    let named = group.named(part, &record);
    let at = format!("group/id/{}", group.id);
    if part.is_skipped(&at) {
        part.note("The members of a skipped group lose what its policies allow and deny.");
    }

    let Group { id, policies, mut entities, metadata, version, alias, kind, .. } = group;
    let moved = part
        .item(&at, ItemKind::Group, async |target| {
            let kind = match kind.as_str() {
                "" | "internal" => GroupType::Internal,
                "external" => GroupType::External,
                _ => return Err(Error::item("it has an unknown type")),
            };
            let new = NewGroup { named: named?, kind, metadata, policies, version };
            import::add_group(target.view, new).await?;
            if kind == GroupType::Internal {
                import::add_members(target.view, &id, std::mem::take(&mut entities)).await?;
            }
            Ok(kind)
        })
        .await?;
    if moved != Some(GroupType::External) {
        return Ok(());
    }

    let method = match alias {
        Some(record) => convert_alias(part, accessors, &id, record).await?,
        None => GroupMethod::Missing,
    };
    add_external_members(part, &id, &entities, method).await
}

/// Converts the alias of an external group.
async fn convert_alias(
    part: &Part<'_>,
    accessors: &BTreeSet<String>,
    group: &str,
    record: Bytes,
) -> Result<GroupMethod> {
    let alias: Alias = decode(record.clone())?;
    let accessor = &alias.mount_accessor;
    part.item(&format!("group-alias/id/{}", alias.id), ItemKind::GroupAlias, async |target| {
        let named = alias.named(&record)?;
        Ok(import::add_group_alias(target.view, group, named, accessor.clone()).await?)
    })
    .await?;

    Ok(if accessors.contains(accessor) { GroupMethod::Moves } else { GroupMethod::Missing })
}

/// Adds the members of an external group. A member needs an alias in the group's auth method, and
/// that method must move.
async fn add_external_members(
    part: &Part<'_>,
    group: &str,
    entities: &[String],
    method: GroupMethod,
) -> Result {
    for id in entities {
        let member =
            read_moved(part, async |view| import::external_member(view, group, id).await).await?;

        match member {
            Some(entity) if method == GroupMethod::Moves => {
                let at = format!("group/id/{group}/member/{id}");
                part.item(&at, ItemKind::ExternalGroupMember, async |target| {
                    Ok(import::add_external_member(target.view, group, entity).await?)
                })
                .await?;
            }
            Some(_) | None => part.note(
                "Some memberships in external groups end, because their auth method or one of \
                 their aliases is deleted or does not move.",
            ),
        }
    }
    Ok(())
}

/// Reports each member and each parent of a group that is in another namespace.
async fn refuse_other_namespaces(part: &Part<'_>, group: &Group) -> Result {
    for (relation, ids) in [("member", &group.entities), ("parent", &group.parents)] {
        for id in ids.iter().filter(|id| namespace_of(id) != namespace_of(&group.id)) {
            let is_here = read_moved(part, async |view| {
                Ok(import::has_entity(view, id).await? || import::has_group(view, id).await?)
            });
            if is_here.await? {
                continue;
            }

            let error = Error::item(
                "it is in another namespace than the group, which Strongroom does not allow; \
                 without this membership, the policies that it gives no longer allow or deny",
            );
            let at = format!("group/id/{}/{relation}/{id}", group.id);
            part.refuse_item(&at, ItemKind::CrossNamespaceMembership, error).await?;
        }
    }
    Ok(())
}

/// Returns the namespace in the ID of an entity or a group. In OpenBao, an ID ends in a dot and the
/// ID of its namespace, except in the root namespace.
fn namespace_of(id: &str) -> Option<&str> {
    id.split_once('.').map(|(_, namespace)| namespace)
}

/// Makes a group a member of each of its parents that has moved.
async fn join_parents(part: &Part<'_>, group: &Group) -> Result {
    for parent in &group.parents {
        // The source keeps the ID of a deleted parent.
        let both_moved = read_moved(part, async |view| {
            Ok(import::has_group(view, parent).await? && import::has_group(view, &group.id).await?)
        });
        if both_moved.await? {
            let at = format!("group/id/{parent}/member/{}", group.id);
            part.item(&at, ItemKind::Subgroup, async |target| {
                Ok(import::add_member_group(target.view, parent, &group.id).await?)
            })
            .await?;
        }
    }
    Ok(())
}
