//! Converts groups with their aliases and members. The entities must have moved before.

use std::collections::BTreeSet;

use bytes::Bytes;
use identity::{
    GroupType,
    import::{self, NewGroup},
};

use super::{
    buckets::{self, look},
    messages::{Alias, Group},
};
use crate::{Error, Result, part::Part, protobuf::decode};

const BUCKETS: &str = "packer/group/buckets/";

pub(super) async fn convert(part: &Part<'_>, accessors: &BTreeSet<String>) -> Result {
    buckets::each(part, BUCKETS, async |_, record| convert_group(part, accessors, record).await)
        .await?;
    // A group names its parents, which may be in a later bucket.
    buckets::each(part, BUCKETS, async |_, record| join_parents(part, &decode(record)?).await).await
}

async fn convert_group(part: &Part<'_>, accessors: &BTreeSet<String>, record: Bytes) -> Result {
    let group: Group = decode(record.clone())?;
    let named = group.named(part, &record);
    let Group { id, policies, mut entities, metadata, version, alias, kind, .. } = group;
    let moved = part
        .item(&format!("group/id/{id}"), "groups", async |target| {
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
    let mut has_logins = false;
    if let Some(record) = alias {
        let alias: Alias = decode(record.clone())?;
        has_logins = accessors.contains(&alias.mount_accessor);
        part.item(&format!("group-alias/id/{}", alias.id), "group aliases", async |target| {
            let (named, accessor) = (alias.named(&record)?, alias.mount_accessor.clone());
            Ok(import::add_group_alias(target.view, &id, named, accessor).await?)
        })
        .await?;
    }
    add_external_members(part, &id, &entities, has_logins).await
}

/// Stores each membership with the entity's alias. `has_logins` says whether the auth method of
/// the group moves.
async fn add_external_members(
    part: &Part<'_>,
    group: &str,
    entities: &[String],
    has_logins: bool,
) -> Result {
    for id in entities {
        let member =
            look(part, async |view| import::external_member(view, group, id).await).await?;
        let Some(entity) = member.filter(|_| has_logins) else {
            part.note(
                "Some memberships in external groups end, because their auth method or one of \
                 their aliases is deleted or does not move.",
            );
            continue;
        };
        let at = format!("group/id/{group}/member/{id}");
        part.item(&at, "members of external groups", async |target| {
            Ok(import::add_external_member(target.view, group, entity).await?)
        })
        .await?;
    }
    Ok(())
}

async fn join_parents(part: &Part<'_>, group: &Group) -> Result {
    for parent in &group.parents {
        // The source keeps the ID of a deleted parent.
        let both_moved = look(part, async |view| {
            Ok(import::has_group(view, parent).await? && import::has_group(view, &group.id).await?)
        });
        if both_moved.await? {
            let at = format!("group/id/{parent}/member/{}", group.id);
            part.item(&at, "subgroups", async |target| {
                Ok(import::add_member_group(target.view, parent, &group.id).await?)
            })
            .await?;
        }
    }
    Ok(())
}
