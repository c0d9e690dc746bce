//! Changes of the keyring that a transaction records. Its commit applies them, see `rotate.rs`.

use crypto::{RootKey, sha256};
use jiff::Timestamp;
use plugin_api::{Check, Write};

use super::Transaction;
use crate::{
    Result, RotationChange, keyring::UPGRADES, root_key::RootKeyChange, rotate::KeyChange,
};

/// Maximum number of keyring upgrade entries that one transaction deletes.
const UPGRADES_MAX: usize = 64;

impl Transaction {
    /// Returns the present root key, for a new record of a seal. A commit with writes fails with a
    /// conflict if the stored keyring has another root key by then.
    pub fn root_key(&self) -> Result<RootKey> {
        let root_key = self.barrier.with_keyring(|keyring| Ok(keyring.root_key().clone()))?;
        self.state.lock().root_key_hash.get_or_insert_with(|| sha256(root_key.expose()));
        Ok(root_key)
    }

    /// Replaces the root key. `records` are the unencrypted entries from which the seal recovers
    /// the new root key. The commit fails with a conflict if one of their checks does not hold.
    ///
    /// If the commit fails, the old root key is still valid, unless the error has `maybe_applied`
    /// set.
    pub fn change_root_key(&self, root_key: RootKey, records: Vec<(Check, Write)>) {
        self.change_keys(|change| change.root_key = Some(RootKeyChange { root_key, records }));
    }

    /// Adds a new active barrier key. It encrypts all later commits; the old keys still decrypt.
    pub fn rotate(&self, now: Timestamp) {
        self.change_keys(|change| change.rotate = Some(now));
    }

    /// Changes the key rotation settings. Returns
    /// [`Error::RotationConfig`](crate::Error::RotationConfig) if a value is out of range.
    pub fn configure_rotation(&self, rotation: RotationChange) -> Result<()> {
        rotation.check()?;
        self.change_keys(|change| change.rotation = rotation);
        Ok(())
    }

    /// Stores the keyring's encryption count if it has changed. The active node calls this every
    /// few minutes.
    pub fn persist_counters(&self) -> Result<()> {
        if self.barrier.with_keyring(|keyring| Ok(keyring.has_unsaved_count()))? {
            // Every change of the keyring stores the count, even an empty change.
            self.change_keys(|_| {});
        }
        Ok(())
    }

    /// Deletes old keyring upgrade entries. The active node calls this some minutes after a
    /// rotation. A standby that has not read the entries by then reads the keyring instead.
    pub async fn remove_upgrades(&self) -> Result<()> {
        let limit = UPGRADES_MAX.min(self.writes_max());
        for name in self.list(UPGRADES, "", limit).await?.keys {
            self.delete(&format!("{UPGRADES}{name}"));
        }
        Ok(())
    }

    /// Records a keyring change that takes effect when the transaction commits.
    fn change_keys(&self, change: impl FnOnce(&mut KeyChange)) {
        change(self.state.lock().keys.get_or_insert_default());
    }
}
