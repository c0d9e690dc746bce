//! Tells how the seal records of a snapshot differ from the present ones in the keys that they need.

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

    /// Notes the seals that the restore of `saved` brings back. They do not come from a newer
    /// configuration, so [`maintain`](Self::maintain) removes those that have no stanza.
    pub async fn expect_restore(&self, saved: &StoredKeys) {
        let present = self.seals();
        for key in saved.wrapping_keys().await.unwrap_or_default() {
            if present.iter().all(|seal| seal.name != key.seal) {
                self.configuration().note_known(key.seal);
            }
        }
    }

    /// Returns a sentence for each seal, and for the recovery keys, that other keys would open after
    /// the restore of `saved`. Keys count as changed unless they are shown to be the same.
    pub async fn changes_by(
        &self,
        saved: &StoredKeys,
        storage: &dyn Storage,
        barrier: &Barrier,
    ) -> Result<Vec<String>> {
        let then = saved.records().await?;
        let keys = StoredKeys::read(storage).await?;
        let now = match self.intact_records(&keys).await {
            Ok(records) => records,
            Err(_) => self.records().as_deref().cloned().ok_or(Error::NotInitialized)?,
        };

        let mut changes = Vec::new();
        for record in now.all() {
            let name = record.name();
            let Ok(old) = then.find(&name) else {
                changes.push(format!(
                    "The snapshot lacks the seal \"{name}\", so its keys do not open the restored data."
                ));
                continue;
            };

            let has_same_key = match self.unseal_key(&now, record, &keys, barrier) {
                _ if old.root_key == record.root_key => true,
                Some(key) => old.open_shamir(&key).is_ok(),
                None => self.has_same_provider_key(&now, record, old).await,
            };
            if !has_same_key {
                changes.push(describe_changed_key(&then, old));
            }
        }

        for name in then.all().map(Record::name).filter(|name| !now.contains(name)) {
            changes.push(format!(
                "The snapshot has the removed seal \"{name}\", so its keys unseal again."
            ));
        }

        if !have_same_recovery_keys(&then, &now) {
            changes.push(describe_changed_shares("recovery", " -target=recovery"));
        }
        Ok(changes)
    }

    /// Reports whether the KMS key of the present `record` has also wrapped the snapshot's `old` one.
    async fn has_same_provider_key(&self, now: &Records, record: &Record, old: &Record) -> bool {
        let Ok(present) = record.blob() else { return false };
        let Ok(saved) = old.blob() else { return false };

        if record.config.kind != old.config.kind || present.key_id() != saved.key_id() {
            return false;
        }
        if present.wrapped_key().is_some() && present.wrapped_key() == saved.wrapped_key() {
            return true;
        }

        // Two keys can have the same ID.
        let seals = self.configuration();
        let is_this = |found: &Record| found.name() == record.name();
        let seal = seals.enabled().find(|seal| seals.record(now, seal).is_some_and(is_this));
        let Some(seal) = seal else { return false };
        can_unwrap(&seals, seal, &saved).await == Ok(true)
    }
}

fn have_same_recovery_keys(then: &Records, now: &Records) -> bool {
    match [then, now].map(|records| records.recovery.as_ref().map(|it| &it.config)) {
        [None, None] => true,
        [Some(old), Some(new)] if old.verifier.is_some() && new.verifier.is_some() => {
            old.verifier == new.verifier
        }
        // Each rekey stores its nonce.
        [Some(old), Some(new)] => old.nonce == new.nonce,
        _ => false,
    }
}

/// Returns the sentence for a seal whose key has changed since the snapshot's record `old`.
fn describe_changed_key(then: &Records, old: &Record) -> String {
    let name = old.name();
    if !old.is_shamir() {
        let id = old.blob().map(|blob| blob.key_id().to_owned()).unwrap_or_default();
        format!(
            "The key of the seal \"{name}\" has changed since the snapshot, whose data needs the \
             key {id:?} of that time."
        )
    } else if then.is_main(old) {
        describe_changed_shares("unseal", "")
    } else {
        format!(
            "The emergency keys have changed since the snapshot (seal \"{name}\"). After the \
             restore, only the keys of that time work. Delete that seal, and create it again."
        )
    }
}

/// Returns the sentence for changed unseal keys or recovery keys.
///
/// The CLI of release 0.3.0 recognizes the words "keys have changed".
fn describe_changed_shares(kind: &str, flag: &str) -> String {
    format!(
        "The {kind} keys have changed since the snapshot. After the restore, only the keys of that \
         time work. Replace them with \"strongroom operator rekey{flag}\"."
    )
}
