//! The merge of entities. The remaining entity gets the aliases, groups and tokens of the others,
//! but not their policies and metadata. It is disabled if any of them was.
//!
//! A merge is rejected if it would drop a restriction that an administrator can move to the remaining
//! entity. If it lifts another one, such as a `deny` with an entity's ID, the affected tokens end.

use jiff::Timestamp;
use logical::{Error, Result, View};
use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Entity, EntityAlias, Identities,
    chores::Chore,
    entity::{ALIAS_RELEASED, MERGED, MERGED_MAX},
    epochs::{Comparison, TOKENS_ENDED},
    store,
};

/// The parameters of a merge.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub(crate) struct Merge {
    /// IDs of the entities to merge. They are deleted afterward.
    pub(crate) from_entity_ids: Vec<String>,
    /// ID of the entity to merge into.
    pub(crate) to_entity_id: String,
    /// IDs of the aliases to keep when two entities have an alias in the same auth method.
    conflicting_alias_ids_to_keep: Vec<String>,
    /// Has no effect. If several entities have a secret for the same MFA method, the target
    /// entity's is kept.
    force: bool,
}

/// The result of a merge, which is not stored yet.
pub(crate) struct Merged {
    to: Entity,
    /// The remaining entity before the merge.
    target: Entity,
    from: Vec<Entity>,
    dropped: Vec<EntityAlias>,
}

/// The way in which an error shows the restrictions that a merge would drop.
#[derive(Clone, Copy)]
pub(crate) enum Detail {
    Names,
    /// Only their number, because the caller of a merge may have no right to read entities.
    Count,
}

impl Detail {
    fn show(self, names: &[&str]) -> String {
        match self {
            Self::Names => format!("{names:?}"),
            Self::Count => names.len().to_string(),
        }
    }
}

impl Merged {
    /// Fails if the next login of a merged user would lack a restriction of her entity. Otherwise
    /// returns warnings that describe how the merge changes the access of users.
    pub(crate) async fn check(
        mut self,
        comparison: &Comparison<'_>,
        detail: Detail,
        namespace_flag: &str,
    ) -> Result<Vec<String>> {
        let command = format!("strongroom write{namespace_flag} identity/entity/id/{}", self.to.id);
        let after = comparison.variants(&self.to).await?.base;

        for entity in &self.from {
            let before = comparison.variants(entity).await?.base;
            let refuse = |what: &str, names: &[&str], field: &str| {
                Err(Error::invalid(format!(
                    "the merge would drop {what} ({}) of the entity {}. Add them to the remaining \
                     entity with \"{command} {field}=...\", or remove them from the merged entity first.",
                    detail.show(names),
                    entity.id
                )))
            };

            let policies = comparison.lost_policies(&before, &after);
            if !policies.is_empty() {
                return refuse("restricting policies", &policies, "policies");
            }

            let templates = comparison.changed_templates(&before, &after).into_iter();
            let keys: Vec<&str> =
                templates.filter_map(|it| it.strip_prefix("identity.entity.metadata.")).collect();
            if !keys.is_empty() {
                return refuse("metadata values that deny rules use", &keys, "metadata");
            }
        }

        let mut warnings = Vec::new();
        if self.to.disabled {
            warnings.push(format!(
                "One of the entities was disabled, so the remaining entity is disabled. To allow \
                 the tokens and logins of all of them, run \"{command} disabled=false\"."
            ));
            warnings.extend((!self.dropped.is_empty()).then(|| ALIAS_RELEASED.to_owned()));
        }
        if self.merge_epochs(comparison).await? {
            warnings.push(TOKENS_ENDED.to_owned());
        }
        Ok(warnings)
    }

    /// Gives the remaining entity the epochs of all entities. Ends the tokens of each entity that
    /// loses a restriction, and reports whether there is one.
    async fn merge_epochs(&mut self, comparison: &Comparison<'_>) -> Result<bool> {
        let after = comparison.variants(&self.to).await?;

        let mut ends = false;
        for entity in self.from.iter_mut().chain([&mut self.target]) {
            if comparison.lifts(&comparison.variants(entity).await?, &after) {
                entity.end_tokens();
                ends = true;
            }
            self.to.epochs.append(&mut entity.epochs);
        }
        Ok(ends)
    }
}

impl Merge {
    /// Reads the entities, and merges the first `count` ones in memory.
    pub(crate) async fn plan(&self, view: &dyn View, count: usize) -> Result<Merged> {
        let to = Entity::by_id(view, &self.to_entity_id).await?;
        let to = to.ok_or_else(|| Error::invalid("entity id to merge to is invalid"))?;

        let mut merged = Merged { target: to.clone(), to, from: Vec::new(), dropped: Vec::new() };
        for id in self.from_entity_ids.iter().take(count) {
            let from = Entity::by_id(view, id).await?;
            let from = from.ok_or_else(|| Error::invalid("entity id to merge from is invalid"))?;

            for alias in &from.aliases {
                self.move_alias(&mut merged, &from, alias.clone())?;
            }

            merged.to.merged_ids.extend(from.merged_ids.iter().chain([id]).cloned());
            if merged.to.merged_ids.len() > MERGED_MAX {
                return Err(Error::invalid(format!(
                    "from_entity_ids: at most {MERGED_MAX} entities can be merged into one; move \
                     the aliases of further entities instead"
                )));
            }

            // Otherwise the tokens and logins of a disabled entity would work again.
            merged.to.disabled |= from.disabled;
            merged.from.push(from);
        }

        Ok(merged)
    }

    /// Gives an alias to the remaining entity. If that entity already has an alias in the same auth
    /// method, the request must name exactly one of the two to keep.
    fn move_alias(&self, merged: &mut Merged, from: &Entity, mut alias: EntityAlias) -> Result<()> {
        if let Some(other) = merged.to.alias(&alias.mount_accessor).cloned() {
            let keeps =
                |alias: &EntityAlias| self.conflicting_alias_ids_to_keep.contains(&alias.id);
            if keeps(&alias) == keeps(&other) {
                return Err(Error::invalid(format!(
                    "toEntity and at least one fromEntity have aliases with the same mount accessor \
                     {}; name exactly one of the aliases {} and {} in conflicting_alias_ids_to_keep",
                    alias.mount_accessor, other.id, alias.id
                )));
            }

            if keeps(&other) {
                merged.dropped.push(alias);
                return Ok(());
            }
            merged.to.aliases.retain(|known| known.id != other.id);
            merged.dropped.push(other);
        }

        alias.merged_from.push(from.id.clone());
        merged.to.aliases.push(alias);
        Ok(())
    }
}

impl Identities {
    /// Merges as many entities as one commit allows, and returns the rest of the merge.
    pub(crate) async fn merge(
        &self,
        view: &dyn View,
        merge: &Merge,
        now: Timestamp,
    ) -> Result<Option<Merge>> {
        let mut merged = merge.plan(view, merges_max(view)).await?;
        merged.merge_epochs(&self.comparison(view).await?).await?;
        let Merged { mut to, from, dropped, .. } = merged;

        for entity in &from {
            self.remove_entity(view, entity)?;
            self.invalidate_on_commit(view, MERGED, &entity.id);
            store::put(view, MERGED, &entity.id, &to.id)?;
        }

        self.update_entity(view, &mut to, now)?;
        Chore::schedule(view, dropped.iter().flat_map(EntityAlias::chores).collect())?;

        let rest: Vec<String> = merge.from_entity_ids.iter().skip(from.len()).cloned().collect();
        Ok((!rest.is_empty()).then(|| Merge { from_entity_ids: rest, ..merge.clone() }))
    }
}

/// Returns the number of entities that one commit can merge into another. Each needs three writes.
/// The remaining entity and the task with the chores need one each.
pub(crate) fn merges_max(view: &dyn View) -> usize {
    (view.writes_max().saturating_sub(2) / 3).max(1)
}
