//! Lists the keys that a snapshot needs, and tests whether a seal or unseal keys open it.

use bytes::Bytes;
use config::Config;
use crypto::Secret;
use plugin_host::{Catalog, Runtime};
use seal::{Protection, SHAMIR, SealInfo, StoredKeys, UnsealOutcome};
use serde::Serialize;
use server::{
    error::{Error, Result},
    lifecycle::block_on,
    seals,
};
use snapshot::Summary;

use crate::migration::open;

/// Maximum total size of the key records of a snapshot, in bytes.
const BYTES_MAX: usize = 8 << 20;

/// The entries of a snapshot in which its seals keep the wrapped root key and recovery key.
#[derive(Default)]
pub struct SnapshotKeys {
    stored: StoredKeys,
    bytes: usize,
}

/// A KMS key that wraps a part of a snapshot. Its ID and its seal are untrusted text.
#[derive(Serialize)]
pub struct KmsKey {
    /// ID of the key version, as its seal has recorded it. Empty if it is unknown.
    pub key_id: String,
    /// The part: "root key", "recovery key" or "checksums".
    pub wraps: &'static str,
    /// Name of the seal. The checksums record none.
    pub seal: Option<String>,
}

impl SnapshotKeys {
    /// Adds an entry of the snapshot, if it is a key record. Beyond the size limit, further records
    /// are dropped, and [`list`](Self::list) fails.
    pub fn add(&mut self, key: &str, value: &Bytes) {
        if StoredKeys::includes(key) && self.bytes <= BYTES_MAX {
            self.bytes += key.len() + value.len();
            self.stored.add(key, value);
        }
    }

    /// Returns the KMS keys. Fails if the records are unreadable.
    pub fn list(&self, summary: &Summary) -> Result<Vec<KmsKey>> {
        let seals = block_on(async { self.stored()?.wrapping_keys().await.map_err(Error::of) })?;

        let mut keys = Vec::new();
        for found in seals {
            let key = |key_id, wraps| KmsKey { key_id, wraps, seal: Some(found.seal.to_string()) };
            keys.push(key(found.key_id, "root key"));
            keys.extend(found.recovery_key_id.map(|key_id| key(key_id, "recovery key")));
        }
        for key_id in seal::wrapping_key_ids(&summary.sealed) {
            keys.push(KmsKey { key_id, wraps: "checksums", seal: None });
        }
        Ok(keys)
    }

    /// Fails unless an auto-unseal of a configuration decrypts the root key.
    pub fn open_with_seals(&self, providers: &Catalog, config: &Config) -> Result {
        let catalog = open::catalog(providers, config)?;
        block_on(async {
            let plugins = Runtime::new(catalog);
            let protection = Protection::new(seals::open(&plugins, config).await?);
            let storage = self.stored()?.to_storage().await.map_err(Error::of)?;

            protection.load(storage.as_ref()).await.map_err(Error::of)?;
            protection.auto_unseal(storage.as_ref()).await.map(drop).map_err(Error::of)
        })
    }

    /// Returns the Shamir seals. A main seal comes first.
    pub fn shamir_seals(&self) -> Result<Vec<SealInfo>> {
        block_on(async {
            let protection = Protection::shamir();
            let storage = self.stored()?.to_storage().await.map_err(Error::of)?;
            match protection.load(storage.as_ref()).await {
                // Only a snapshot without a Shamir seal has this error.
                Ok(_) | Err(seal::Error::KindMismatch { .. }) => {}
                Err(error) => return Err(Error::of(error)),
            }
            Ok(protection.seals().into_iter().filter(|seal| seal.config.kind == SHAMIR).collect())
        })
    }

    /// Reports whether these keys, entered in this order, open a Shamir seal.
    pub fn opens_with_keys(&self, seal: &SealInfo, keys: &[Secret<String>]) -> Result<bool> {
        block_on(async {
            let protection = Protection::shamir();
            let storage = self.stored()?.to_storage().await.map_err(Error::of)?;
            protection.load(storage.as_ref()).await.map_err(Error::of)?;

            for key in keys {
                let Ok(key) = node::decode_key(key.expose()) else { break };
                match protection.enter_key(storage.as_ref(), Some(&seal.name), key).await {
                    Ok(UnsealOutcome::Unsealed(_)) => return Ok(true),
                    Ok(UnsealOutcome::Progress(_)) => {}
                    Err(_) => break,
                }
            }
            Ok(false)
        })
    }

    /// Returns the key records. Fails if [`add`](Self::add) has dropped some.
    fn stored(&self) -> Result<&StoredKeys> {
        if self.bytes > BYTES_MAX {
            return Err(Error::new("the records of the seals are too large"));
        }
        Ok(&self.stored)
    }
}
