//! The seals in the configuration, and the rules that assign the stored seal records to them.
//!
//! A *record* has the root key as one seal has wrapped it. The *main* record is in Vault's entries,
//! and the *others* are in `core/seals` (`records.rs`). The *owner* of a record is the configured
//! seal to which it belongs.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::{
    AutoSeal, BlobInfo, Error, KeyMismatch, Result, SHAMIR, SealName,
    records::{Record, Records},
};

#[cfg(test)]
mod tests;

/// A seal in the configuration.
#[derive(Clone)]
pub struct ConfiguredSeal {
    /// Name of the seal. The default is its type.
    pub name: SealName,
    /// Priority of the seal. Seals with lower numbers are tried first.
    pub priority: u64,
    /// Whether the seal is disabled, so that another seal replaces it. It still decrypts the root
    /// key until it is replaced.
    pub is_disabled: bool,
    /// Auto-unseal provider, or `None` for a Shamir seal.
    pub provider: Option<AutoSeal>,
}

/// All seals in the configuration.
pub(crate) struct Configuration {
    /// The configured seals. The preferred seal comes first, and disabled ones come last.
    seals: Vec<ConfiguredSeal>,
    /// Seals that the store had when the configuration was read, or that a restore has brought back.
    /// Only these can be renamed or removed: others come from a node with a newer configuration.
    removable: Mutex<Option<BTreeSet<SealName>>>,
    /// Whether the provider of a seal decrypts a wrapped data key, as far as this was tested.
    pub(crate) unwrap_results: Mutex<BTreeMap<UnwrapTest, bool>>,
    /// The last result of [`compare_key`](crate::Protection::compare_key) for each seal.
    pub(crate) key_comparisons: Mutex<BTreeMap<SealName, KeyComparison>>,
}

/// A seal, and a value that its provider was asked to unwrap.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct UnwrapTest {
    pub(crate) seal: SealName,
    /// The wrapped data key of an envelope, or else the whole ciphertext.
    pub(crate) wrapped: Vec<u8>,
}

/// Result of comparing the key of a seal's provider with the key of its record.
pub(crate) struct KeyComparison {
    /// The wrapped root key of the seal at the time of the comparison.
    pub(crate) stored: Option<BlobInfo>,
    /// How the provider's key differed. `None` if it matched.
    pub(crate) mismatch: Option<KeyMismatch>,
}

// === impl ConfiguredSeal ===

impl ConfiguredSeal {
    /// Creates a Shamir seal with the default name.
    pub fn shamir() -> Self {
        Self::with_provider(None)
    }

    /// Creates a seal for auto-unseal with the default name.
    pub fn auto(provider: AutoSeal) -> Self {
        Self::with_provider(Some(provider))
    }

    fn with_provider(provider: Option<AutoSeal>) -> Self {
        let name = SealName::of_kind(provider.as_ref().map_or(SHAMIR, AutoSeal::kind));
        Self { name, priority: 1, is_disabled: false, provider }
    }

    /// Returns the type of the seal: `shamir`, or the type of its provider.
    pub fn kind(&self) -> &str {
        self.provider.as_ref().map_or(SHAMIR, AutoSeal::kind)
    }

    /// Reports whether a stored seal record has the name and type of this configured seal.
    fn matches(&self, record: &Record) -> bool {
        self.name == record.name() && self.kind() == record.config.kind
    }
}

// === impl Configuration ===

impl Configuration {
    /// Creates the seal configuration, with the seals sorted by preference. Without an enabled
    /// seal, the store has a Shamir seal.
    pub(crate) fn new(mut seals: Vec<ConfiguredSeal>) -> Self {
        if seals.iter().all(|seal| seal.is_disabled) {
            seals.push(ConfiguredSeal::shamir());
        }
        seals.sort_by_key(|seal| (seal.is_disabled, seal.provider.is_none(), seal.priority));

        Self {
            seals,
            removable: Mutex::default(),
            unwrap_results: Mutex::default(),
            key_comparisons: Mutex::default(),
        }
    }

    /// Remembers which seals the storage contains.
    pub(crate) fn note_records(&self, records: &Records) {
        self.removable.lock().get_or_insert_with(|| records.all().map(Record::name).collect());
    }

    /// Lets this configuration rename or remove a stored seal.
    pub(crate) fn allow_removal(&self, seal: SealName) {
        if let Some(names) = self.removable.lock().as_mut() {
            names.insert(seal);
        }
    }

    /// Reports whether the last comparison has found that the key of a seal matches this record.
    pub(crate) fn has_matched(&self, seal: &SealName, stored: Option<&BlobInfo>) -> bool {
        let comparisons = self.key_comparisons.lock();
        let last = comparisons.get(seal);
        last.is_some_and(|last| last.mismatch.is_none() && last.stored.as_ref() == stored)
    }

    /// Discards the comparisons that have found a match, so that these keys are compared again.
    pub(crate) fn forget_matches(&self) {
        self.key_comparisons.lock().retain(|_, comparison| comparison.mismatch.is_some());
    }

    /// Fails if this configuration could open none of the stored records.
    pub(crate) fn check_usable(&self, records: &Records) -> Result<()> {
        if records.all().any(|it| it.is_shamir() || self.owner(records, it).is_some()) {
            return Ok(());
        }

        let configured = self.preferred().kind().to_owned();
        if configured == records.main.config.kind {
            return Err(Error::NotConfigured(records.main.name()));
        }
        Err(Error::KindMismatch { stored: records.main.config.kind.clone(), configured })
    }

    /// Returns the enabled seals, the preferred one first.
    pub(crate) fn enabled(&self) -> impl Iterator<Item = &ConfiguredSeal> {
        self.seals.iter().filter(|seal| !seal.is_disabled)
    }

    /// Reports whether a Shamir seal is enabled, by its stanza or because there is no other seal.
    pub(crate) fn has_shamir(&self) -> bool {
        self.enabled().next().is_none() || self.enabled().any(|seal| seal.provider.is_none())
    }

    /// Returns the preferred seal. An initialization or a migration makes it the main seal.
    pub(crate) fn preferred(&self) -> ConfiguredSeal {
        self.enabled().next().cloned().unwrap_or_else(ConfiguredSeal::shamir)
    }

    /// Returns the configured seal to which the main seal record belongs, if there is one.
    ///
    /// Seals and records are matched by name. But Vault's records have no name, and the only seal
    /// may have been renamed. Such a record belongs to a seal of its type that has no other record.
    /// A disabled seal comes first, then the seal with the default name, and then the first one.
    pub(crate) fn main(&self, records: &Records) -> Option<&ConfiguredSeal> {
        let config = &records.main.config;
        let has_name = |seal: &ConfiguredSeal| config.name.as_ref() == Some(&seal.name);
        let is_other = |seal: &ConfiguredSeal| records.others.iter().any(|it| seal.matches(it));
        // The main seal counts as renamed only if no configured seal has one of the other records.
        let has_new_name =
            !self.seals.iter().any(is_other) && self.may_rename_or_remove(&records.main);

        let candidates = self.seals.iter().filter(|seal| {
            seal.kind() == config.kind
                && !is_other(seal)
                && (has_name(seal) || config.name.is_none() || has_new_name)
        });

        // `false` sorts first. So the order of preference is: the seal with the stored name, a
        // disabled seal, the seal with the default name.
        candidates.min_by_key(|seal| {
            (!has_name(seal), !seal.is_disabled, seal.name.as_str() != config.kind)
        })
    }

    /// Returns an enabled seal that seems to have no record, but may have wrapped the main record.
    /// This happens in a migration between two unnamed seals of one type. Either that seal or the
    /// main record has the default name, and the other has a temporary name (see
    /// [`SealName::is_temporary`]).
    pub(crate) fn possible_main(&self, records: &Records) -> Option<&ConfiguredSeal> {
        let stored = records.main.name();
        let kind = records.main.config.kind.as_str();
        let default = SealName::of_kind(kind);

        let owner = self.main(records);
        let is_disabled = owner.is_some_and(|it| it.is_disabled && it.name == default);
        let is_unknown = owner.is_none() && !self.may_rename_or_remove(&records.main);

        self.enabled().find(|seal| {
            // If the record has the default name, its owner must be the disabled old seal, and the
            // new seal has the temporary name. If the record has the temporary name, a node with a
            // newer configuration must have written it, and the new seal has the default name here.
            let has_other_name = if stored == default {
                is_disabled && seal.name.is_temporary(kind)
            } else {
                is_unknown && stored.is_temporary(kind) && seal.name == default
            };
            has_other_name && seal.kind() == kind && self.record(records, seal).is_none()
        })
    }

    /// Returns the configuration after a migration to the seal `new`, which has wrapped `main`. This
    /// seal gets the default name, and the disabled seal with that name is dropped.
    pub(crate) fn after_migration(&self, new: &ConfiguredSeal, main: &Record) -> Self {
        let default = SealName::of_kind(new.kind());
        let mut seals = self.seals.clone();
        seals.retain(|seal| !seal.is_disabled || seal.name != default);
        for seal in seals.iter_mut().filter(|seal| seal.name == new.name) {
            seal.name.clone_from(&default);
        }

        let migrated = Self { removable: self.removable.lock().clone().into(), ..Self::new(seals) };
        migrated.allow_removal(main.name());
        migrated
    }

    /// Returns the provider of the main seal, even if it is disabled.
    pub(crate) fn main_provider(&self, records: &Records) -> Option<&AutoSeal> {
        self.main(records)?.provider.as_ref()
    }

    /// Reports whether this configuration may rename or remove a stored seal.
    fn may_rename_or_remove(&self, record: &Record) -> bool {
        self.removable.lock().as_ref().is_none_or(|names| names.contains(&record.name()))
    }

    /// Reports whether the seal of a stored record is disabled or was removed from the
    /// configuration. Always false for a Shamir seal: nobody could create it again, so only
    /// operators remove it.
    pub(crate) fn has_removed(&self, records: &Records, record: &Record) -> bool {
        let is_enabled = self.owner(records, record).is_some_and(|seal| !seal.is_disabled);
        !record.is_shamir() && !is_enabled && self.may_rename_or_remove(record)
    }

    /// Returns the seal to which a stored seal record belongs, if that seal is in the
    /// configuration.
    pub(crate) fn owner(&self, records: &Records, record: &Record) -> Option<&ConfiguredSeal> {
        if records.is_main(record) {
            self.main(records)
        } else {
            self.seals.iter().find(|seal| seal.matches(record))
        }
    }

    /// Returns the root key as a seal has wrapped it, if the seal has a readable record.
    pub(crate) fn blob(&self, records: &Records, seal: &ConfiguredSeal) -> Option<BlobInfo> {
        self.record(records, seal)?.blob().ok()
    }

    /// Returns the stored record of a seal, if the store has one.
    pub(crate) fn record<'r>(
        &self,
        records: &'r Records,
        seal: &ConfiguredSeal,
    ) -> Option<&'r Record> {
        let is_owner = |record: &&Record| {
            self.owner(records, record).is_some_and(|owner| owner.name == seal.name)
        };
        // A crash can leave the main record half replaced. The other record is then complete.
        records.others.iter().chain([&records.main]).find(is_owner)
    }
}
