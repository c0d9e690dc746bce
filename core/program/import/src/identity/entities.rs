//! Converts entities and their aliases.

use std::{cell::RefCell, collections::BTreeSet};

use bytes::Bytes;
use identity::import::{self, NewAlias, NewEntity};

use super::{
    buckets::{self, read_moved},
    messages::{Alias, Entity, LocalAliases},
};
use crate::{Error, Result, part::Part, protobuf::decode, report::ItemKind, shown, target::Target};

/// The conversion of the entities of one namespace.
struct Entities<'a> {
    part: &'a Part<'a>,
    /// Accessors of the auth methods that move.
    accessors: &'a BTreeSet<String>,
    /// IDs of the disabled entities. Only an import with `-skip` collects them.
    disabled: RefCell<BTreeSet<String>>,
}

pub(super) async fn convert(part: &Part<'_>, accessors: &BTreeSet<String>) -> Result {
    let entities = Entities { part, accessors, disabled: RefCell::default() };
    buckets::each(part, "packer/buckets/", async |_, record| entities.convert_entity(record).await)
        .await?;

    buckets::each(part, "packer/local-aliases/buckets/", async |entity, record| {
        // An item for any other ID belongs to a deleted entity, or is a cache.
        if part.is_skipped(&format!("entity/id/{entity}"))
            || read_moved(part, async |view| import::has_entity(view, entity).await).await?
        {
            entities.convert_aliases(entity, decode::<LocalAliases>(record)?.aliases).await?;
        }
        Ok(())
    })
    .await
}

impl Entities<'_> {
    /// Converts an entity, and then its MFA keys and its aliases.
    async fn convert_entity(&self, record: Bytes) -> Result {
        let part = self.part;
        let entity: Entity = decode(record.clone())?;
        // An error here is reported below, as a problem of this item.
        let named = entity.named(part, &record);
        let Entity { id, aliases, metadata, merged_ids, policies, mfa_secrets, disabled, .. } =
            entity;
        if disabled && !part.run.options.skips.is_empty() {
            self.disabled.borrow_mut().insert(id.clone());
        }

        let at = format!("entity/id/{id}");
        let all_ids = [std::slice::from_ref(&id), &merged_ids].concat();
        let is_skipped = self.check_skip(&at, &id)?;
        let moved = part
            .item(&at, ItemKind::Entity, async |target| {
                let new = NewEntity { named: named?, metadata, policies, disabled, merged_ids };
                Ok(import::add_entity(target.view, new).await?)
            })
            .await?;

        if moved.is_some() && !mfa_secrets.is_empty() {
            let convert = async |target: &Target<'_>| {
                super::mfa::keys(part, &all_ids, mfa_secrets, target).await
            };
            part.item(&format!("mfa/entity/{id}"), ItemKind::MfaKey, convert).await?;
        }

        // The report counts the aliases of a skipped entity as skipped.
        if moved.is_some() || is_skipped {
            self.convert_aliases(&id, aliases).await?;
        }
        Ok(())
    }

    /// Converts the aliases of the entity with the ID `entity`, or counts them as skipped with it.
    async fn convert_aliases(&self, entity: &str, records: Vec<Bytes>) -> Result {
        let part = self.part;
        if part.is_skipped(&format!("entity/id/{entity}")) {
            let path = format!("{}entity/id/{entity}", part.path);
            for _ in &records {
                part.run.report().add_skipped(&part.path, ItemKind::EntityAlias, &path);
            }
            return Ok(());
        }

        for record in records {
            let alias: Alias = decode(record.clone())?;
            let named = alias.named(&record);
            let Alias { id, mount_accessor, metadata, custom_metadata, merged_from, .. } = alias;

            let at = format!("entity-alias/id/{id}");
            if self.accessors.contains(&mount_accessor) {
                self.check_skip(&at, entity)?;
            } else {
                part.note(
                    "Some aliases belong to auth methods that are disabled or do not move. They \
                     stay with their entities, but no login uses them.",
                );
            }

            part.item(&at, ItemKind::EntityAlias, async |target| {
                let named = named?;
                let new =
                    NewAlias { named, mount_accessor, metadata, custom_metadata, merged_from };
                Ok(import::add_alias(target.view, entity, new).await?)
            })
            .await?;
        }
        Ok(())
    }

    /// Reports whether `-skip` names an entity or an alias. Ends the import if the entity is
    /// disabled, because the next login of its user would create a new entity.
    fn check_skip(&self, at: &str, entity: &str) -> Result<bool> {
        if !self.part.is_skipped(at) {
            return Ok(false);
        }
        if self.disabled.borrow().contains(entity) {
            return Err(Error::fatal(format!(
                "-skip cannot leave {} behind: the entity is disabled, and its user could log in \
                 again. Change or delete it in the source",
                shown(&format!("{}{at}", self.part.path))
            )));
        }

        self.part.note(
            "The user of a skipped entity or alias gets a new entity at the next login. The \
             policies of the old entity and its groups no longer apply, also those that deny.",
        );
        Ok(true)
    }
}
