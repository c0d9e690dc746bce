//! SHA-256, for plugin files and for the versions of [`Entry::hashed`](crate::Entry::hashed).

use sha2::{Digest, Sha256};

/// Returns the SHA-256 digest of a value.
pub fn sha256(value: &[u8]) -> [u8; 32] {
    Sha256::digest(value).into()
}
