//! Compares the seal records of a snapshot with the current ones, to tell which keys unseal after a
//! restore.

use barrier::Barrier;
use plugin_api::Storage;

use super::{Protection, key_identity::can_unwrap};
use crate::{
    Error, Result, StoredKeys,
    records::{Record, Records},
};

impl Protection {
    /// Returns a digest of the loaded wrapped keys. Each change of the seals, of their keys, of the
    /// root key or of the recovery keys changes it. Returns `None` before initialization.
    pub fn digest(&self) -> Option<String> {
        let records = self.records()?;
        let root_keys = records.all().map(|record| &record.root_key);
        let recovery_key = records.recovery.iter().flat_map(|recovery| &recovery.key);

        let wrapped = Vec::from_iter(root_keys.chain(recovery_key).cloned());
        Some(crypto::hash::sha256_hex(&wrapped.concat()))
    }

    /// Lets [`maintain`](Self::maintain) remove the seals that the restore of a snapshot brings
    /// back.
    ///
    /// `maintain` normally keeps a stored seal that is unknown to this configuration, because a
    /// node with a newer configuration may have added it. The seals of a snapshot are not new, so
    /// they are removed if they have no stanza.
    pub async fn expect_restore(&self, snapshot_keys: &StoredKeys) {
        let current_seals = self.seals();
        for key in snapshot_keys.wrapping_keys().await.unwrap_or_default() {
            if current_seals.iter().all(|seal| seal.name != key.seal) {
                self.configuration().allow_removal(key.seal);
            }
        }
    }

    /// Reports whether this cluster has migrated from Shamir since it saved a snapshot. The restore
    /// must then write [`RESTORED_SHAMIR`](crate::RESTORED_SHAMIR).
    pub async fn has_left_shamir_since(&self, snapshot_keys: &StoredKeys) -> bool {
        self.is_auto() && snapshot_keys.records().await.is_ok_and(|saved| saved.main.is_shamir())
    }

    /// Describes how the restore of a snapshot changes the keys that operators need. Returns one
    /// sentence for each seal that differs, and one for changed recovery keys. Keys count as
    /// changed unless they are shown to be the same.
    pub async fn changes_by(
        &self,
        snapshot_keys: &StoredKeys,
        storage: &dyn Storage,
        barrier: &Barrier,
    ) -> Result<Vec<String>> {
        let snapshot = snapshot_keys.records().await?;
        let keys = StoredKeys::read(storage).await?;
        let current = match self.intact_records(&keys).await {
            Ok(records) => records,
            Err(_) => self.records().as_deref().cloned().ok_or(Error::NotInitialized)?,
        };

        let mut changes = Vec::new();
        for record in current.all() {
            let name = record.name();
            let Ok(snapshot_record) = snapshot.find(&name) else {
                changes.push(format!(
                    "The snapshot lacks the seal \"{name}\", so its keys do not open the restored data."
                ));
                continue;
            };

            let unseal_key = self.unseal_key(&current, record, &keys, barrier);
            let has_same_key = if snapshot_record.root_key == record.root_key {
                true
            } else if let Some(key) = unseal_key {
                snapshot_record.open_shamir(&key).is_ok()
            } else {
                self.has_same_provider_key(&current, record, snapshot_record).await
            };
            if !has_same_key {
                changes.push(describe_changed_key(&snapshot, snapshot_record));
            }
        }

        for name in snapshot.all().map(Record::name).filter(|name| !current.contains(name)) {
            let is_dropped = name == snapshot.main.name()
                && snapshot.main.is_shamir()
                && !current.main.is_shamir();
            let result = if is_dropped {
                "which the cluster removes again. Its unseal keys become the recovery keys"
            } else {
                "so its keys unseal again"
            };
            changes.push(format!("The snapshot has the removed seal \"{name}\", {result}."));
        }

        if !have_same_recovery_keys(&snapshot, &current) {
            changes.push(describe_changed_shares("recovery", " -target=recovery"));
        }
        Ok(changes)
    }

    /// Reports whether one KMS key has wrapped both the current record and the snapshot's record of
    /// a seal.
    async fn has_same_provider_key(
        &self,
        current: &Records,
        record: &Record,
        snapshot_record: &Record,
    ) -> bool {
        let Ok(current_blob) = record.blob() else { return false };
        let Ok(snapshot_blob) = snapshot_record.blob() else { return false };

        if record.config.kind != snapshot_record.config.kind
            || current_blob.key_id() != snapshot_blob.key_id()
        {
            return false;
        }
        if current_blob.wrapped_key().is_some()
            && current_blob.wrapped_key() == snapshot_blob.wrapped_key()
        {
            return true;
        }

        // Two keys can have the same ID, so the provider must also unwrap the snapshot's record.
        let seals = self.configuration();
        let is_this = |found: &Record| found.name() == record.name();
        let seal = seals.enabled().find(|seal| seals.record(current, seal).is_some_and(is_this));
        let Some(seal) = seal else { return false };
        can_unwrap(&seals, seal, &snapshot_blob).await == Ok(true)
    }
}

fn have_same_recovery_keys(snapshot: &Records, current: &Records) -> bool {
    match [snapshot, current].map(|records| records.recovery.as_ref().map(|it| &it.config)) {
        [None, None] => true,
        [Some(snapshot), Some(current)]
            if snapshot.verifier.is_some() && current.verifier.is_some() =>
        {
            snapshot.verifier == current.verifier
        }
        // Without verifiers, the nonces decide: each rekey stores a new one.
        [Some(snapshot), Some(current)] => snapshot.nonce == current.nonce,
        _ => false,
    }
}

/// Returns the sentence for a seal whose key has changed since the snapshot. *Emergency keys* are
/// the unseal keys of a Shamir seal that is not the main seal.
fn describe_changed_key(snapshot: &Records, snapshot_record: &Record) -> String {
    let name = snapshot_record.name();
    if !snapshot_record.is_shamir() {
        let id = snapshot_record.blob().map(|blob| blob.key_id().to_owned()).unwrap_or_default();
        format!(
            "The key of the seal \"{name}\" has changed since the snapshot, whose data needs the \
             key {id:?} of that time."
        )
    } else if snapshot.is_main(snapshot_record) {
        describe_changed_shares("unseal", "")
    } else {
        format!(
            "The emergency keys have changed since the snapshot (seal \"{name}\"). After the \
             restore, only the keys of that time work. Delete that seal, and create it again."
        )
    }
}

/// Returns the sentence for changed unseal keys or recovery keys.
fn describe_changed_shares(kind: &str, flag: &str) -> String {
    format!(
        "The {kind} keys have changed since the snapshot. After the restore, only the keys of that \
         time work. Replace them with \"strongroom operator rekey{flag}\"."
    )
}
