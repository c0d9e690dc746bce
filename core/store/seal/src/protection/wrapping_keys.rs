//! Tells which KMS keys the stored records need, and whether this node's providers have other keys.

use barrier::Barrier;
use crypto::random;

use super::Protection;
use crate::{
    BlobInfo, Error, Result, SealName, StoredKeys,
    configured::KeyComparison,
    records::{Record, Records},
    retired::{RETIRED_KEYS, RetiredKeys},
};

/// The KMS keys that the stored records of one seal need.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct WrappingKey {
    /// Name of the seal.
    pub seal: SealName,
    /// Type of the seal.
    pub kind: String,
    /// ID of the key version that wraps the root key. Empty if the record has none.
    pub key_id: String,
    /// ID of the key version that wraps the recovery key, if this seal wraps one.
    pub recovery_key_id: Option<String>,
}

/// A seal whose provider on this node does not wrap with the key of the stored record.
#[derive(Clone, Debug)]
pub struct KeyMismatch {
    /// Name of the seal.
    pub seal: SealName,
    /// Whether the key of the provider is retired, or the cluster has removed the seal.
    pub is_retired: bool,
    /// The ID of the provider's key, and the remedy.
    pub message: String,
}

impl StoredKeys {
    /// Returns the KMS keys that these entries need, the main seal's first. Calls no KMS.
    pub async fn wrapping_keys(&self) -> Result<Vec<WrappingKey>> {
        Ok(wrapping_keys(&self.records().await?))
    }
}

impl Protection {
    /// Returns the KMS keys that the loaded records need, the main seal's first. Calls no KMS.
    pub fn wrapping_keys(&self) -> Vec<WrappingKey> {
        self.records().as_deref().map(wrapping_keys).unwrap_or_default()
    }

    /// Returns what [`compare_key`](Self::compare_key) has found for the loaded records.
    pub fn key_mismatches(&self) -> Vec<KeyMismatch> {
        let Some(records) = self.records() else { return Vec::new() };
        let seals = self.configuration();
        let comparisons = seals.key_comparisons.lock();

        // A comparison is outdated if the record has changed since then.
        let current = seals.enabled().filter_map(|seal| {
            let KeyComparison { stored, mismatch } = comparisons.get(&seal.name)?;
            mismatch.clone().filter(|_| *stored == seals.blob(&records, seal))
        });
        current.collect()
    }

    /// Compares the key of a seal's provider with the key of its record. After a match, this calls
    /// the KMS again only for another record or configuration.
    pub async fn compare_key(&self, name: &SealName, barrier: &Barrier) -> Result<()> {
        let seals = self.configuration();
        let Some(seal) = seals.enabled().find(|seal| seal.name == *name) else { return Ok(()) };
        let Some(provider) = &seal.provider else { return Ok(()) };

        let record = self.records().and_then(|records| seals.record(&records, seal).cloned());
        let stored = record.as_ref().and_then(|record| record.blob().ok());
        if seals.has_matched(name, stored.as_ref()) {
            return Ok(());
        }

        let retired = RetiredKeys::parse(barrier.get(RETIRED_KEYS).await)?;
        // The status of a plugin may name a cached version.
        let new = provider.wrap(&random::secret(32)).await?;
        let refusal = if retired.is_return_to_retired_key(provider, stored.as_ref(), &new).await? {
            Some(Error::retired(stored.as_ref(), &new))
        } else if retired.is_return_of_removed_seal(seal, provider, record.as_ref()).await? {
            Some(Error::RemovedSeal)
        } else {
            None
        };

        let is_retired = refusal.is_some();
        let message = refusal.map(|error| error.to_string());
        let message = message.or_else(|| mismatch_message(stored.as_ref(), &new));
        let mismatch =
            message.map(|message| KeyMismatch { seal: name.clone(), is_retired, message });
        seals.key_comparisons.lock().insert(name.clone(), KeyComparison { stored, mismatch });
        Ok(())
    }
}

/// Describes how the key that has wrapped `new` differs from the key of the stored record. Returns
/// `None` if operators have nothing to correct.
fn mismatch_message(stored: Option<&BlobInfo>, new: &BlobInfo) -> Option<String> {
    let stored = stored.filter(|stored| stored.global_key_id() != new.global_key_id())?;
    Some(format!(
        "a failover to this node would move the root key from the key {:?} to {:?}; give all nodes \
         the same key",
        stored.shown_key_id(),
        new.shown_key_id()
    ))
}

fn wrapping_keys(records: &Records) -> Vec<WrappingKey> {
    let kms_records = records.all().filter(|record| !record.is_shamir());
    kms_records.map(|record| wrapping_key(records, record)).collect()
}

fn wrapping_key(records: &Records, record: &Record) -> WrappingKey {
    WrappingKey {
        seal: record.name(),
        kind: record.config.kind.clone(),
        key_id: record.blob().map(|blob| blob.shown_key_id()).unwrap_or_default(),
        recovery_key_id: records.recovery_blob(record).map(|blob| blob.shown_key_id()),
    }
}
