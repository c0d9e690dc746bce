//! Retired keys: the KMS keys that the seals no longer use. A node with an outdated stanza must not
//! return to a retired key, because operators may disable it at any time.
//!
//! An ID does not identify a key: for example, each transit key has a version `v1`. So the list
//! stores the last value that each retired key has wrapped. A provider has a retired key if the IDs
//! are equal and the provider unwraps that value.

use barrier::Transaction;
use bytes::Bytes;
use prost::Message;

use crate::{AutoSeal, BlobInfo, Result};

/// Barrier entry with the list. The list is not part of the seal records, for two reasons. An older
/// release would drop it when it writes the records. And the barrier does not encrypt the records,
/// so a retired key could unwrap the listed values.
pub(crate) const RETIRED_KEYS: &str = "core/seals-retired";
/// Maximum number of keys in the list. The oldest key is dropped first.
const KEYS_MAX: usize = 32;
/// Maximum size of the encoded list, in bytes.
const BYTES_MAX: usize = 32 << 10;

/// What happens if a provider wraps with a retired key.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum OnRetired {
    Reject,
    /// An operator has chosen the key, so it is no longer retired.
    Reinstate,
}

/// The retired keys, oldest first.
#[derive(Clone, Message)]
pub(crate) struct RetiredKeys {
    #[prost(message, repeated, tag = "1")]
    blobs: Vec<BlobInfo>,
}

impl RetiredKeys {
    /// Parses the result of a read. A corrupt list counts as empty, so that a rewrap replaces it.
    pub(crate) fn parse(read: barrier::Result<Option<Bytes>>) -> Result<Self> {
        match read {
            Err(error) if error.is_damage() => Ok(Self::default()),
            read => Ok(Self::decode(read?.unwrap_or_default()).unwrap_or_default()),
        }
    }

    pub(crate) fn save(&self, transaction: &Transaction) {
        if self.blobs.is_empty() {
            transaction.delete(RETIRED_KEYS);
        } else {
            transaction.put(RETIRED_KEYS, self.encode_to_vec());
        }
    }

    /// Reports whether `new` in place of `stored` would be a return to a retired key. A seal that
    /// already uses such a key, as after a restore, may keep it.
    pub(crate) async fn is_return_to_retired_key(
        &self,
        provider: &AutoSeal,
        stored: Option<&BlobInfo>,
        new: &BlobInfo,
    ) -> Result<bool> {
        for retired in &self.blobs {
            if has_same_key(provider, retired, new).await? {
                let Some(stored) = stored else { return Ok(true) };
                return Ok(!has_same_key(provider, stored, new).await?);
            }
        }
        Ok(false)
    }

    /// Retires the key that has wrapped `stored`.
    pub(crate) fn add(&mut self, stored: BlobInfo) {
        if !self.blobs.contains(&stored) {
            self.blobs.push(stored);
        }
        while self.blobs.len() > KEYS_MAX || self.encoded_len() > BYTES_MAX {
            self.blobs.remove(0);
        }
    }

    /// Removes the key that has wrapped `new` from the list. Also removes a key with the same ID if
    /// the provider has a temporary error.
    pub(crate) async fn reinstate(&mut self, provider: &AutoSeal, new: &BlobInfo) {
        for retired in std::mem::take(&mut self.blobs) {
            if has_same_key(provider, &retired, new).await == Ok(false) {
                self.blobs.push(retired);
            }
        }
    }
}

/// Reports whether one key has wrapped both values. `new` comes from the provider's current key.
pub(crate) async fn has_same_key(
    provider: &AutoSeal,
    old: &BlobInfo,
    new: &BlobInfo,
) -> Result<bool> {
    Ok(old.global_key_id() == new.global_key_id() && provider.can_unwrap(old).await?)
}
