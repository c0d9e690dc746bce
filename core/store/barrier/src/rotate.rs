//! Changes of the keyring in a transaction: rotation, rotation settings, numbers of encryptions,
//! and the root key (`root_key.rs`).
//!
//! A transaction only notes the change. Its commit applies the change to the keyring that is stored
//! at that time, in the same batch as the other writes. So a handler that is retried rotates only
//! once, and concurrent changes of different settings are all kept.

use crypto::{RootKey, sha256};
use jiff::Timestamp;
use plugin_api::Write;

use crate::{
    Barrier, Error, KeyInfo, Result, RotationChange, RotationConfig, RotationReason,
    commit::{Batch, put},
    entry::Entry,
    keyring::ROOT_KEY,
    root_key::RootKeyChange,
};

/// Change of the keyring in a transaction. Every change also stores the numbers of encryptions.
#[derive(Default)]
pub(crate) struct KeyChange {
    /// Creation time of the barrier's new encryption key, if the key is rotated.
    pub(crate) rotate: Option<Timestamp>,
    pub(crate) rotation: RotationChange,
    pub(crate) root_key: Option<RootKeyChange>,
}

impl Barrier {
    /// Reports whether this is the root key of the barrier. The comparison takes constant time.
    pub fn verify_root_key(&self, root_key: &RootKey) -> Result<bool> {
        self.with_keyring(|keyring| Ok(keyring.root_key() == root_key))
    }

    /// Returns the metadata of the active barrier key.
    pub fn key_info(&self) -> Result<KeyInfo> {
        self.with_keyring(|keyring| Ok(keyring.info()))
    }

    /// Returns the time at which a rotation has replaced the key that has encrypted a blob. Returns
    /// `None` for the active key, and for a blob that names no key of this barrier.
    pub fn rotation_time_of(&self, blob: &[u8]) -> Result<Option<Timestamp>> {
        let Ok(entry) = Entry::parse(blob) else { return Ok(None) };
        self.with_keyring(|keyring| Ok(keyring.replacement_time(entry.term)))
    }

    /// Returns when the barrier's encryption key is to be rotated.
    pub fn rotation_config(&self) -> Result<RotationConfig> {
        self.with_keyring(|keyring| Ok(keyring.rotation()))
    }

    /// Returns the reason why the barrier's active encryption key must be rotated now, or `None` if
    /// no rotation is due.
    pub fn rotation_due(&self, now: Timestamp) -> Result<Option<RotationReason>> {
        self.with_keyring(|keyring| Ok(keyring.rotation().due(&keyring.info(), now)))
    }

    /// Commits a batch with an optional keyring change. Fails with a conflict if the root key does
    /// not match `root_key_hash`. No other change of the keyring runs on this node meanwhile.
    pub(crate) async fn commit_keys(
        &self,
        change: Option<KeyChange>,
        root_key_hash: Option<[u8; 32]>,
        mut batch: Batch,
    ) -> Result<()> {
        let mut keys = self.lock_keyring().await?;
        let present = sha256(keys.keyring()?.root_key().expose());
        if root_key_hash.is_some_and(|hash| hash != present) {
            return Err(Error::Conflict);
        }

        let Some(KeyChange { rotate, rotation, root_key }) = change else {
            return self.commit(batch).await.map(drop);
        };

        let mut next = self.with_keyring(|keyring| {
            let config = rotation.applied_to(keyring.rotation());
            Ok(keyring.with_rotation(config))
        })?;
        if let Some(now) = rotate {
            let rotated = next.rotated(now)?;
            let upgrade = rotated.encrypted_upgrade(&next)?;
            batch.writes.push(Write::Put(upgrade.key, upgrade.value));
            next = rotated;
        }

        if let Some(change) = root_key {
            return self.commit_root_key(keys, &next, change, batch).await;
        }

        // The entry of the root key is encrypted again, because `Barrier::has_stored_keys` relies
        // on the newest key having encrypted it.
        if rotate.is_some() {
            batch.writes.push(put(ROOT_KEY, next.encrypted_root_key()?));
        }
        keys.replace(next, batch).await
    }
}
