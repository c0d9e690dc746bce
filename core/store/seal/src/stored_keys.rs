//! A copy of the entries that an unseal reads, taken from the storage or from a snapshot.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use bytes::Bytes;
use futures_util::future::join_all;
use plugin_api::{ErrorKind, Storage};
use storage::Inmem;

use crate::{
    Error, Result, SHAMIR_KEK,
    records::{self, Records},
    seal_key,
    stored::op,
};

/// The entries with a fixed key, besides the records of the seals.
const ENCRYPTED: [&str; 3] = ["core/keyring", "core/keyring-next", SHAMIR_KEK];
/// Maximum number of times that the entries are read again, because they have changed.
const ATTEMPTS_MAX: usize = 8;

/// The records of the seals, the copies of their keys, and the keyring. All keys are encrypted.
#[derive(Default)]
pub struct StoredKeys {
    pub(crate) entries: BTreeMap<String, Bytes>,
    /// The keys of the entries that the storage reports as corrupt.
    pub(crate) corrupt: Vec<String>,
    /// The time at which the read of the storage began. `None` for the keys of a snapshot.
    pub(crate) read_at: Option<Instant>,
}

impl PartialEq for StoredKeys {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries && self.corrupt == other.corrupt
    }
}

impl StoredKeys {
    /// Reports whether the entry with this storage key belongs to the copy.
    pub fn includes(key: &str) -> bool {
        records::KEYS.contains(&key)
            || ENCRYPTED.contains(&key)
            || key.starts_with(seal_key::OTHERS_FOLDER)
    }

    /// Adds an entry of a snapshot, if it belongs to the copy.
    pub fn add(&mut self, key: &str, value: &Bytes) {
        if Self::includes(key) {
            self.entries.insert(key.to_owned(), value.clone());
        }
    }

    /// Reads the entries until two reads are equal, so that the copy has no partial commit.
    pub async fn read(storage: &dyn Storage) -> Result<Self> {
        let mut keys = Self::read_once(storage).await.map_err(Error::Storage)?;
        for _ in 0..ATTEMPTS_MAX {
            let again = Self::read_once(storage).await.map_err(Error::Storage)?;
            if again == keys {
                return Ok(keys);
            }
            keys = again;
        }
        Err(barrier::Error::Conflict.into())
    }

    async fn read_once(storage: &dyn Storage) -> plugin_api::Result<Self> {
        let mut found = Self { read_at: Some(Instant::now()), ..Self::default() };
        let others = storage.list(op(), seal_key::OTHERS_FOLDER, "", 0).await?.keys;
        let mut keys: Vec<_> =
            others.iter().map(|it| [seal_key::OTHERS_FOLDER, it].concat()).collect();
        keys.extend(records::KEYS.into_iter().chain(ENCRYPTED).map(str::to_owned));

        let reads: Vec<_> = keys.iter().map(|key| storage.get(op(), key)).collect();
        let entries = join_all(reads).await;

        for (key, entry) in keys.into_iter().zip(entries) {
            match entry {
                Err(error) if error.kind == ErrorKind::Corrupt => found.corrupt.push(key),
                entry => found.entries.extend(entry?.map(|entry| (key, entry.value))),
            }
        }
        Ok(found)
    }

    /// Parses the seal records in this copy.
    pub(crate) async fn records(&self) -> Result<Records> {
        Records::require(self.to_storage().await?.as_ref()).await
    }

    /// Returns a new storage that has only these entries.
    pub async fn to_storage(&self) -> Result<Arc<Inmem>> {
        // An unseal works without the copies of the seals' keys.
        let is_needed =
            |key: &&String| *key != SHAMIR_KEK && !key.starts_with(seal_key::OTHERS_FOLDER);
        if let Some(key) = self.corrupt.iter().find(is_needed) {
            return Err(Error::corrupt(key, "the storage cannot read it"));
        }

        let storage = Inmem::with_max_value_bytes(usize::MAX);
        for (key, value) in &self.entries {
            storage.put(op(), key, value.clone()).await.map_err(Error::Storage)?;
        }
        Ok(Arc::new(storage))
    }
}
