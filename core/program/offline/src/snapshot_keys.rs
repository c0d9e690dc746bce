//! Lists the KMS keys that a snapshot needs, without a configuration or a KMS call.

use bytes::Bytes;
use seal::StoredKeys;
use serde::Serialize;
use server::error::{Error, Result};
use snapshot::Summary;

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
        if self.bytes > BYTES_MAX {
            return Err(Error::new("the records of the seals are too large"));
        }

        let mut seals = Vec::new();
        server::lifecycle::block_on(async {
            seals = self.stored.wrapping_keys().await.map_err(Error::of)?;
            Ok(())
        })?;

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
}
