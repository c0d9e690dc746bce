//! Updates the stored seal records so that they match the configuration.

use barrier::Transaction;
use crypto::{Hmac, RootKey, Secret};
use plugin_api::Storage;

use super::{Protection, draft::Draft, key_identity::seals_with_shared_key};
use crate::{
    BlobInfo, Error, Result, SealConfig, SealName,
    configured::Configuration,
    records::{ROOT_KEY, Record, Records},
    retired::{OnRetired, has_same_key},
};

/// Barrier entry that identifies a root key which a removed seal has protected. The removal writes
/// it, so the root key is replaced even after a crash.
const RETIRED_ROOT_KEY: &str = "core/retired-root-key";

/// Barrier entry that marks a main Shamir seal which only a restore has brought back. While it
/// exists, [`Protection::maintain`] replaces that seal, because its keys would unseal without the KMS.
/// The restore writes it together with the data, so it survives a crash.
pub const RESTORED_SHAMIR: &str = "core/seals-restored-shamir";

/// Result of updating the seal records with [`Protection::maintain`].
pub struct MaintenanceOutcome {
    /// Seals that could not be updated or removed. Their records are unchanged.
    pub failures: Vec<(SealName, Error)>,
    /// Pairs of seals whose records the same key has wrapped. The log has a warning for each pair.
    pub shared_keys: Vec<(SealName, SealName)>,
    /// Step that the caller must take after it commits the updated seal records.
    pub next: NextStep,
}

/// What the caller must do after it has committed the seal maintenance of [`Protection::maintain`].
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum NextStep {
    /// The seals need no maintenance until the configuration or a KMS key changes.
    Wait,
    /// Call [`Protection::maintain`] again. A new seal exists, and can now replace another one.
    Repeat,
    /// The caller must replace the root key, because a removed seal has protected it. Then call
    /// [`Protection::maintain`] again.
    NewRootKey,
}

impl Protection {
    /// Updates the records of all seals, and adds the changes to a transaction:
    ///
    /// 1. Each enabled provider gets a record. If its KMS has a new key, the record is renewed.
    /// 2. Providers that the configuration no longer has are removed, if a remaining seal works.
    ///
    /// Operators migrate to another seal by entering the keys of the main seal. `entered` is their
    /// combined key. The new seal then replaces the main seal.
    ///
    /// These are separate commits. So after a crash at any time, the old or the new seal opens the
    /// store, also on a storage without atomic batches.
    pub async fn maintain(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        entered: Option<&Secret<Vec<u8>>>,
    ) -> Result<MaintenanceOutcome> {
        let root_key = transaction.root_key()?;
        let mut draft = Draft::read(storage, transaction).await?;
        self.detect_completed_migration(&draft.records).await?;
        let seals = self.configuration();
        seals.note_records(&draft.records);

        // A later commit than the removal deletes the marker, because a commit may not be atomic.
        // It also goes if the configuration asks for a Shamir seal, which must then stay.
        let has_marker = has_restore_marker(transaction).await?;
        let removes_shamir = has_marker && draft.records.main.is_shamir() && !seals.has_shamir();
        if has_marker && !removes_shamir {
            transaction.delete(RESTORED_SHAMIR);
        }

        draft.repair(&root_key)?;
        draft.confirm_verifier(&seals).await;

        // In a migration, the key holders have chosen the new seal, so its key is accepted even if
        // it is retired. Elsewhere an operator accepts a retired key with `rewrap`, but that could
        // not finish a migration.
        if entered.is_some() && self.is_migrating() {
            draft.on_retired = OnRetired::Reinstate;
        }
        let mut failures = draft.renew_all(&seals, &root_key).await;
        if let Some(key) = entered {
            draft.begin_migration(&seals, key, &root_key).await?;
        }

        // No commit both adds and removes a seal, so the new record is stored before the old one goes.
        let has_new_seal = draft.records.others.len() > draft.before.others.len();
        // A configuration with a retired key is outdated, and may lack the seal that other nodes need.
        let is_outdated = failures
            .iter()
            .any(|(_, error)| matches!(error, Error::RetiredKey(_) | Error::RemovedSeal));
        if !has_new_seal && !is_outdated {
            // The removal is tried on a copy, and counts only if the remaining seals open the
            // store.
            let mut reduced = draft.clone();
            if removes_shamir {
                reduced.replace_restored_shamir(&seals);
            }
            reduced.remove_obsolete(&seals).await?;
            if let Some(seal) = removed_seal(&draft.records, &reduced.records)
                && let Err(error) = self.check_opens(&reduced, &seals, &root_key).await
            {
                failures.push((seal, Error::StillNeeded(Box::new(error))));
            } else {
                draft = reduced;
            }
        }

        let has_removal = removed_seal(&draft.before, &draft.records).is_some();
        let after_removal = update_retirement(transaction, &root_key, has_removal).await?;
        let next = if has_new_seal { NextStep::Repeat } else { after_removal };

        let shared_keys = seals_with_shared_key(&seals, &draft.records).await;
        draft.save(self, None)?;
        Ok(MaintenanceOutcome { failures, shared_keys, next })
    }

    /// Checks that a KMS returns the root key from the records of a draft, unless the main seal is a
    /// Shamir seal. The copies of the seals' keys prove nothing, because a sealed server cannot
    /// read them. One seal must also work while the cluster is stopped.
    async fn check_opens(
        &self,
        draft: &Draft<'_>,
        seals: &Configuration,
        root_key: &RootKey,
    ) -> Result<()> {
        let records = &draft.records;
        if records.main.is_shamir() || self.open(records).await?.root_key == *root_key {
            return draft.check_opens_after_stop(seals).await;
        }
        Err(Error::corrupt(ROOT_KEY, "a seal decrypts it to a root key that is not the one in use"))
    }
}

/// Returns the name of a removed seal: one that has a record in `before`, but not in `after`.
fn removed_seal(before: &Records, after: &Records) -> Option<SealName> {
    before.all().map(Record::name).find(|name| !after.contains(name))
}

/// Reports whether the entry [`RESTORED_SHAMIR`] exists, even if it is damaged.
async fn has_restore_marker(transaction: &Transaction) -> Result<bool> {
    match transaction.peek(RESTORED_SHAMIR).await {
        Err(error) if error.is_damage() => Ok(true),
        read => Ok(read?.is_some()),
    }
}

/// Updates [`RETIRED_ROOT_KEY`], the marker of a root key that a removed seal has protected.
/// Returns [`NextStep::NewRootKey`] while that key is in use.
async fn update_retirement(
    transaction: &Transaction,
    root_key: &RootKey,
    has_removal: bool,
) -> Result<NextStep> {
    let tag = Hmac::new(root_key.expose()).sign_hex(RETIRED_ROOT_KEY.as_bytes());
    if has_removal {
        transaction.put(RETIRED_ROOT_KEY, tag);
        return Ok(NextStep::NewRootKey);
    }

    match transaction.get(RETIRED_ROOT_KEY).await? {
        Some(retired) if retired == tag => return Ok(NextStep::NewRootKey),
        Some(_) => transaction.delete(RETIRED_ROOT_KEY),
        None => {}
    }
    Ok(NextStep::Wait)
}

impl Draft<'_> {
    /// Marks the preferred seal as the successor of a main Shamir seal.
    fn replace_restored_shamir(&mut self, seals: &Configuration) {
        // The key of a Shamir seal becomes the recovery key of its successor.
        if self.keys.contains_key(&self.records.main.name())
            && let Some(successor) = self.successor(seals)
        {
            successor.becomes_main = true;
        }
    }

    /// Removes the seals that the configuration no longer has, and retires their keys.
    async fn remove_obsolete(&mut self, seals: &Configuration) -> Result<()> {
        let records = self.records.clone();
        if seals.has_removed(&records, &records.main)
            && let Some(successor) = self.successor(seals)
        {
            successor.becomes_main = true;
        }

        let removed = records.others.iter().filter(|record| seals.has_removed(&records, record));
        let removed: Vec<SealName> = removed.map(Record::name).collect();
        self.records.others.retain(|record| !removed.contains(&record.name()));

        if let Some(successor) = self.records.others.iter().position(|record| record.becomes_main) {
            self.promote(successor, seals).await?;
        }

        for record in records.all().filter(|record| !record.is_shamir()) {
            if self.records.contains(&record.name()) {
                continue;
            }

            self.retired_keys().await?.add_seal(record);
            let blob = record.blob()?;
            if !self.uses_key(seals, &blob).await {
                self.retired_keys().await?.add(blob);
            }
        }
        Ok(())
    }

    /// Reports whether the key that has wrapped a blob also wraps the record of an enabled seal.
    ///
    /// A KMS that is down counts as no user, because its outage must not delay the removal of
    /// another seal. A seal may keep a retired key that it already uses.
    async fn uses_key(&self, seals: &Configuration, blob: &BlobInfo) -> bool {
        for seal in seals.enabled() {
            if let Some(provider) = &seal.provider
                && let Some(stored) = seals.blob(&self.records, seal)
                && has_same_key(provider, blob, &stored).await == Ok(true)
            {
                return true;
            }
        }
        false
    }

    /// Returns the record of the preferred seal as the successor of the main seal. Returns `None`
    /// if it has no record or already is the main seal.
    pub(super) fn successor(&mut self, seals: &Configuration) -> Option<&mut Record> {
        let preferred = seals.preferred();
        self.records.others.iter_mut().find(|record| record.name() == preferred.name)
    }

    /// Marks the preferred seal as the next main seal. If it is a Shamir seal, the recovery keys
    /// become its unseal keys. Does nothing if an enabled seal already had a record before this
    /// draft, because the entered keys were then for an ordinary unseal.
    async fn begin_migration(
        &mut self,
        seals: &Configuration,
        entered: &Secret<Vec<u8>>,
        root_key: &RootKey,
    ) -> Result<()> {
        let preferred = seals.preferred();
        let is_migrating = seals.enabled().all(|seal| seals.record(&self.before, seal).is_none());
        if !is_migrating {
            return Ok(());
        }

        if preferred.provider.is_none()
            && let Some(recovery) = &self.records.recovery
        {
            let config = SealConfig {
                name: Some(preferred.name.clone()),
                verifier: None,
                ..recovery.config.clone()
            };
            // The sealed server could compare this key only with the unencrypted verifier.
            self.verify_recovery_key(entered, seals).await?;
            self.add_shamir(config, entered.clone(), root_key)?;
        }

        if let Some(record) = self.successor(seals) {
            record.becomes_main = true;
        }
        Ok(())
    }
}
