//! The seal contract: encryption of small secrets with a key that never leaves the provider.

use async_trait::async_trait;

use crate::{Op, Result, Secret};

/// An open seal provider.
///
/// The server passes only small secrets, such as a 32-byte data key. It encrypts larger data itself
/// with such a data key. A new release of a provider must unwrap the blobs of all earlier releases.
///
/// An error has `maybe_applied` set if the service responded, and not if no connection was made.
/// With the flag, a sealed server waits longer before it retries.
#[async_trait]
pub trait Seal: Send + Sync {
    /// Returns the health of the seal and the current version of its key.
    async fn status(&self, op: Op) -> Result<SealStatus>;

    /// Encrypts a secret with the seal's key. The `key_id` of the blob is the one that
    /// [`status`](Self::status) reports.
    ///
    /// A seal must never repeat a nonce, even after a restart or on another node.
    ///
    /// A seal must accept secrets of up to 64 bytes, and may return `too_large` for longer ones.
    ///
    /// A seal should authenticate the additional data `aad` together with the secret. If the
    /// service does not support this, the seal must always ignore `aad`.
    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob>;

    /// Decrypts a blob, which may be encrypted with an earlier version of the key. If the seal
    /// authenticates `aad`, fails if it differs from the one passed to [`wrap`](Self::wrap).
    /// Fails if the ciphertext or the nonce was changed.
    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>>;
}

/// The status of a seal.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SealStatus {
    /// Whether the seal can encrypt and decrypt.
    pub healthy: bool,
    /// ID of the seal's key version that encrypts new blobs.
    pub key_id: String,
    /// Reason for the operator if the seal is not healthy.
    pub detail: String,
}

/// A secret that a seal has encrypted, with its nonce and key ID.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Blob {
    /// Ciphertext of the secret that the seal has wrapped.
    pub ciphertext: Vec<u8>,
    /// Nonce with which the seal encrypted the secret, or empty if the ciphertext contains the
    /// nonce.
    pub iv: Vec<u8>,
    /// ID of the seal's key version that encrypted the secret.
    pub key_id: String,
    /// Number with which the seal provider identifies the encryption method.
    pub mechanism: u64,
}
