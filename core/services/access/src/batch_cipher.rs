//! Encryption of batch tokens, which clients store for the server.

use std::sync::Arc;

use barrier::Barrier;
use crypto::Secret;
use jiff::Timestamp;
use logical::{Namespace, Result};

use crate::{BatchKeys, token::batch};

/// Encrypts the records of batch tokens, which are not stored in the barrier.
pub trait BatchCipher: Send + Sync {
    /// Encrypts the record of a batch token.
    fn encrypt(&self, record: &[u8]) -> Result<Vec<u8>>;

    /// Decrypts the record of a batch token. Returns `None` if this server has not encrypted it.
    fn decrypt(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>>;

    /// Decrypts the record of a batch token that Vault or OpenBao has encrypted with the keyring
    /// of this server. Returns `None` for any other blob.
    fn decrypt_imported(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>>;

    /// Returns the time at which a rotation has replaced the key that decrypts a blob. Returns
    /// `None` if that key is still active, or is a former key of a move.
    fn rotation_time(&self, _blob: &[u8]) -> Result<Option<Timestamp>> {
        Ok(None)
    }
}

/// Associated data, so that other blobs are not accepted as batch tokens.
const PURPOSE: &str = "batch token";

/// Position of the version byte in an imported batch token.
const IMPORTED_VERSION_POSITION: usize = 4;

/// The only accepted version of an imported batch token. Nothing authenticates the version byte, so
/// a client could give its token a second valid text if version 1 were accepted too.
const IMPORTED_VERSION: u8 = 2;

/// Encrypts batch tokens so that only one namespace accepts them. Uses the shared keys if the
/// cluster has some, and otherwise the keys of the barrier.
pub struct NamespaceCipher {
    barrier: Barrier,
    shared: Arc<BatchKeys>,
    purpose: String,
}

impl NamespaceCipher {
    /// Creates the cipher of a namespace.
    pub fn new(barrier: Barrier, shared: Arc<BatchKeys>, namespace: &Namespace) -> Self {
        Self { barrier, shared, purpose: format!("{PURPOSE}{}", namespace.uuid) }
    }

    /// Reports whether a token is a batch token that this cipher of the root namespace has encrypted.
    /// The token may still be invalid.
    pub fn has_encrypted(&self, token: &str) -> Result<bool> {
        batch::blob(token, "").map_or(Ok(false), |blob| Ok(self.decrypt(&blob)?.is_some()))
    }
}

impl BatchCipher for NamespaceCipher {
    fn encrypt(&self, record: &[u8]) -> Result<Vec<u8>> {
        let purpose = self.purpose.as_bytes();
        let own = || self.barrier.encrypt_blob(purpose, record).map_err(translate);
        self.shared.encrypt(purpose, record).unwrap_or_else(own)
    }

    fn decrypt(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>> {
        let purpose = self.purpose.as_bytes();
        if let Some(record) = self.shared.decrypt(purpose, blob) {
            return Ok(Some(record));
        }

        // Tokens from before the shared keys need the keys of the barrier that has issued them.
        // That is this cluster's barrier, or the copy of its keys that a former primary has
        // exported.
        if !self.shared.accepts_older_tokens() {
            return Ok(self
                .shared
                .decrypt_with_former_keys(|keys| keys.decrypt_blob(purpose, blob)));
        }

        match self.barrier.decrypt_blob(purpose, blob) {
            Ok(record) => Ok(Some(Secret::new(record))),
            Err(barrier::Error::Blob) => Ok(None),
            Err(error) => Err(translate(error)),
        }
    }

    fn decrypt_imported(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>> {
        if blob.get(IMPORTED_VERSION_POSITION) != Some(&IMPORTED_VERSION) {
            return Ok(None);
        }

        // These tokens have no associated data, so they decrypt like an entry with the empty key.
        if !self.shared.accepts_older_tokens() {
            return Ok(self.shared.decrypt_with_former_keys(|keys| keys.decrypt_entry("", blob)));
        }

        match self.barrier.decrypt_entry("", blob) {
            Ok(record) => Ok(Some(Secret::new(record.into()))),
            Err(error @ barrier::Error::Sealed) => Err(translate(error)),
            Err(_) => Ok(None),
        }
    }

    fn rotation_time(&self, blob: &[u8]) -> Result<Option<Timestamp>> {
        if let Some(time) = self.shared.rotation_time_of(blob) {
            return Ok(Some(time));
        }

        // The former keys of a move belong to another barrier, and have their own expiry.
        if !self.shared.accepts_older_tokens() {
            return Ok(None);
        }
        self.barrier.rotation_time_of(blob).map_err(translate)
    }
}

fn translate(error: barrier::Error) -> logical::Error {
    match error {
        barrier::Error::Sealed => logical::Error::sealed(),
        other => logical::Error::internal(other),
    }
}
