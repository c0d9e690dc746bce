//! Retired keys: the KMS keys that the seals no longer use. A node with an outdated stanza must not
//! return to a retired key, because operators may disable it at any time.
//!
//! An ID does not identify a key: for example, each transit key has a version `v1`. So the list
//! stores the last value that each retired key has wrapped. A provider has a retired key if the IDs
//! are equal and the provider unwraps that value.
//!
//! The list also has the names of the removed seals. Their keys do not identify them: a rotation in
//! the KMS gives an outdated stanza a new key, and operators may disable the retired one.

use barrier::Transaction;
use bytes::Bytes;
use prost::Message;

use crate::{AutoSeal, BlobInfo, ConfiguredSeal, Result, records::Record};

/// Barrier entry with the list. The list is not part of the seal records, for two reasons. An older
/// release would drop it when it writes the records. And the barrier does not encrypt the records,
/// so a retired key could unwrap the listed values.
pub(crate) const RETIRED_KEYS: &str = "core/seals-retired";
/// Maximum number of keys in the list, and of removed seals. The oldest one is dropped first.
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

/// The retired keys and the removed seals, oldest first.
#[derive(Clone, Message)]
pub(crate) struct RetiredKeys {
    #[prost(message, repeated, tag = "1")]
    blobs: Vec<BlobInfo>,
    #[prost(message, repeated, tag = "2")]
    seals: Vec<RemovedSeal>,
}

#[derive(Clone, Message, PartialEq)]
struct RemovedSeal {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    kind: String,
}

impl RemovedSeal {
    fn is(&self, seal: &ConfiguredSeal) -> bool {
        self.name == seal.name.as_str() && self.kind == seal.kind()
    }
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
        if self.blobs.is_empty() && self.seals.is_empty() {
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

    /// Reports whether a new record for a seal would bring back a removed seal. `record` is the
    /// record that the seal would replace.
    pub(crate) async fn is_return_of_removed_seal(
        &self,
        seal: &ConfiguredSeal,
        provider: &AutoSeal,
        record: Option<&Record>,
    ) -> Result<bool> {
        if !self.seals.iter().any(|removed| removed.is(seal)) {
            return Ok(false);
        }

        // A remaining seal may take over the name, as after a migration between unnamed seals.
        let Some(record) = record else { return Ok(true) };
        Ok(record.name() != seal.name && !provider.can_unwrap(&record.blob()?).await?)
    }

    /// Remembers that the seal of this record is removed.
    pub(crate) fn add_seal(&mut self, record: &Record) {
        let seal =
            RemovedSeal { name: record.name().to_string(), kind: record.config.kind.clone() };
        self.seals.retain(|removed| *removed != seal);
        self.seals.push(seal);
        self.seals.drain(..self.seals.len().saturating_sub(KEYS_MAX));
    }

    /// Forgets the removal of a seal, because the seal has a record again.
    pub(crate) fn reinstate_seal(&mut self, seal: &ConfiguredSeal) {
        self.seals.retain(|removed| !removed.is(seal));
    }

    /// Retires the key that has wrapped `stored`.
    pub(crate) fn add(&mut self, stored: BlobInfo) {
        if !self.blobs.contains(&stored) {
            self.blobs.push(stored);
        }
        while !self.blobs.is_empty()
            && (self.blobs.len() > KEYS_MAX || self.encoded_len() > BYTES_MAX)
        {
            self.blobs.remove(0);
        }
    }

    /// Removes the key that has wrapped `new` from the list. Fails and changes nothing if the
    /// provider has a temporary error.
    pub(crate) async fn reinstate(&mut self, provider: &AutoSeal, new: &BlobInfo) -> Result<()> {
        let mut others = Vec::new();
        for retired in &self.blobs {
            if !has_same_key(provider, retired, new).await? {
                others.push(retired.clone());
            }
        }

        self.blobs = others;
        Ok(())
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
