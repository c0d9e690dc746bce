//! Changes of keys and seals that operators request.

use std::sync::Arc;

use barrier::{Callback, Transaction};
use crypto::{RootKey, Secret};
use plugin_api::Storage;

use super::{Protection, draft::Draft};
use crate::{
    Error, Purpose, Result, SHAMIR, SealConfig, SealName, SplitRequest, records::Records, shamir,
};

/// A replacement of a store's root key, unseal keys or recovery keys.
pub enum KeyChange {
    /// A new root key. The unseal keys and recovery keys remain valid.
    RootKey,
    /// New unseal keys of the main seal, and a new root key.
    UnsealKeys {
        /// New unseal key, before it is split into shares.
        key: Secret<Vec<u8>>,
        /// Share count, threshold and other settings of the new unseal keys.
        config: SealConfig,
    },
    /// A change that sets new recovery keys.
    RecoveryKeys {
        /// New recovery key, before it is split into shares.
        key: Secret<Vec<u8>>,
        /// Share count, threshold and other settings of the new recovery keys.
        config: SealConfig,
    },
}

impl Protection {
    /// Adds new root, unseal or recovery keys to a transaction. A new root key is encrypted for all
    /// seals, also for those whose KMS is down.
    pub async fn change_keys(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        change: KeyChange,
    ) -> Result<()> {
        let seals = self.configuration();
        let mut draft = Draft::read(storage, transaction).await?;

        // An envelope keeps its data key in this change, so it needs no call to its KMS, which may
        // be down. `maintain` afterwards renews the records whose KMS has a new key.
        self.maintain_after(transaction);

        match change {
            KeyChange::RootKey => {}
            KeyChange::UnsealKeys { key, config } => {
                let main = &mut draft.records.main;
                main.config = SealConfig { name: main.config.name.take(), ..config };
                let name = main.name();
                draft.keys.insert(name, key);
            }
            KeyChange::RecoveryKeys { key, config } => {
                let provider = seals.main_provider(&draft.records);
                let main = &draft.records.main;
                // Without the seal's key, the provider itself wraps the new recovery key.
                if let Some(provider) = provider
                    && !draft.keys.contains_key(&main.name())
                {
                    provider.check_not_replaced(main).await?;
                }

                draft.set_recovery_key(config, &key, provider).await?;
                return draft.save(self, None);
            }
        }

        let root_key = RootKey::generate();
        draft.set_root_key(&root_key, &seals).await?;
        draft.save(self, Some(root_key))
    }

    /// Adds a further Shamir seal, and returns its unseal keys.
    pub async fn add_shamir(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        name: SealName,
        request: &SplitRequest,
    ) -> Result<Vec<Secret<Vec<u8>>>> {
        let split = request.check(Purpose::Seal)?;
        let mut draft = Draft::read(storage, transaction).await?;

        let is_configured =
            self.configuration().enabled().any(|it| it.name == name && it.provider.is_some());
        if is_configured || draft.records.contains(&name) {
            return Err(Error::NameInUse(name));
        }

        let kek = shamir::generate_key();
        let shares = split.issue(&kek)?;
        let config = SealConfig { name: Some(name), ..SealConfig::new(SHAMIR, &split) };
        draft.add_shamir(config, kek, &transaction.root_key()?)?;
        draft.save(self, None)?;
        Ok(shares)
    }

    /// Removes a Shamir seal. If it is the main seal, the next [`maintain`](Self::maintain) puts
    /// the preferred seal of the configuration in its place. The old unseal keys then become
    /// recovery keys.
    pub async fn remove_shamir(
        &self,
        storage: &dyn Storage,
        transaction: &Transaction,
        name: &SealName,
    ) -> Result<()> {
        let seals = self.configuration();
        let mut draft = Draft::read(storage, transaction).await?;

        let record = draft.records.find(name)?;
        let is_main = draft.records.is_main(record);
        if !record.is_shamir() {
            return Err(Error::NotShamir(name.clone()));
        }

        if is_main {
            // The successor needs this key, which becomes its recovery key.
            if !draft.keys.contains_key(name) {
                return Err(Error::InvalidKey);
            }
            let successor = draft.successor(&seals).ok_or_else(|| Error::OnlySeal(name.clone()))?;
            successor.becomes_main = true;
        }

        if is_main || !draft.records.main.is_shamir() {
            // After the removal, the main seal is a KMS seal. So a KMS must prove now that it opens
            // the store.
            self.open(&draft.records).await?;
            draft.check_opens_after_stop_without(&seals, Some(name)).await?;
        }
        if is_main {
            return draft.save(self, None);
        }

        draft.records.others.retain(|record| record.name() != *name);
        // `maintain` removes a main seal later, and any other seal is removed here. With a new root
        // key, the removed record no longer unseals. A complete backup still reveals the keyring
        // and the keys of the other seals: see "Seals" in `config/README.md`.
        let root_key = RootKey::generate();
        draft.set_root_key(&root_key, &seals).await?;
        draft.save(self, Some(root_key))
    }

    /// Waits until the seal configuration or the stored seal records have changed, so that
    /// [`maintain`](Self::maintain) may have work to do.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Asks for a call of [`maintain`](Self::maintain) after the commit of a transaction.
    pub(super) fn maintain_after(&self, transaction: &Transaction) {
        let changed = Arc::clone(&self.changed);
        transaction.on_commit(Box::new(move || changed.notify_one()));
    }

    /// Returns a callback that caches new seal records after their commit, and logs which seals
    /// were added or removed.
    pub(super) fn commit_callback(&self, before: Records, records: Records) -> Callback {
        let state = Arc::clone(&self.state);
        let changed = Arc::clone(&self.changed);

        Box::new(move || {
            log_added_and_removed_seals(&before, &records);
            if records.others.iter().any(|record| record.becomes_main) {
                changed.notify_one();
            }
            state.lock().records = Some(Arc::new(records));
        })
    }
}

fn log_added_and_removed_seals(before: &Records, after: &Records) {
    for record in after.all().filter(|record| !before.contains(&record.name())) {
        tracing::info!(seal = %record.name(), "a seal was added and can unseal the server now");
    }

    for record in before.all().filter(|record| !after.contains(&record.name())) {
        tracing::info!(
            seal = %record.name(),
            "a seal was removed and no longer unseals the server"
        );
    }
}
