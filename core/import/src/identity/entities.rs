//! Converts entities and their aliases.

use std::collections::BTreeSet;

use bytes::Bytes;
use identity::import::{self, NewAlias, NewEntity};

use super::{
    buckets::{self, look},
    messages::{Alias, Entity, LocalAliases},
};
use crate::{Error, Result, part::Part, protobuf::decode};

pub(super) async fn convert(part: &Part<'_>, accessors: &BTreeSet<String>) -> Result {
    buckets::each(part, "packer/buckets/", async |_, record| {
        convert_entity(part, accessors, record).await
    })
    .await?;
    buckets::each(part, "packer/local-aliases/buckets/", async |entity, record| {
        // Other items belong to an entity that is deleted or does not move, or they are a cache.
        if !look(part, async |view| import::has_entity(view, entity).await).await? {
            return Ok(());
        }
        convert_aliases(part, accessors, entity, decode::<LocalAliases>(record)?.aliases).await
    })
    .await
}

async fn convert_entity(part: &Part<'_>, accessors: &BTreeSet<String>, record: Bytes) -> Result {
    let entity: Entity = decode(record.clone())?;
    let named = entity.named(part, &record);
    let Entity { id, aliases, metadata, merged_ids, policies, mfa_secrets, disabled, .. } = entity;
    let moved = part
        .item(&format!("entity/id/{id}"), "entities", async |target| {
            let new = NewEntity { named: named?, metadata, policies, disabled, merged_ids };
            Ok(import::add_entity(target.view, new).await?)
        })
        .await?;
    if moved.is_none() {
        return Ok(());
    }
    if !mfa_secrets.is_empty() {
        let error = Error::item("Strongroom has no multi-factor authentication");
        let at = format!("mfa/entity/{id}");
        part.item(&at, "MFA secrets", async |_| Err::<(), _>(error)).await?;
    }
    convert_aliases(part, accessors, &id, aliases).await
}

async fn convert_aliases(
    part: &Part<'_>,
    accessors: &BTreeSet<String>,
    entity: &str,
    records: Vec<Bytes>,
) -> Result {
    for record in records {
        let alias: Alias = decode(record.clone())?;
        let named = alias.named(&record);
        let Alias { id, mount_accessor, metadata, custom_metadata, merged_from, .. } = alias;
        if !accessors.contains(&mount_accessor) {
            part.note(
                "Some aliases belong to auth methods that are disabled or do not move. They stay \
                 with their entities, but no login uses them.",
            );
        }
        part.item(&format!("entity-alias/id/{id}"), "entity aliases", async |target| {
            let named = named?;
            let new = NewAlias { named, mount_accessor, metadata, custom_metadata, merged_from };
            Ok(import::add_alias(target.view, entity, new).await?)
        })
        .await?;
    }
    Ok(())
}
