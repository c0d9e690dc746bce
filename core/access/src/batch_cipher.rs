//! Encryption of batch tokens, which clients store for the server.

use crypto::Secret;
use logical::Result;

/// Encrypts the records of batch tokens, which are not stored in the barrier.
pub trait BatchCipher: Send + Sync {
    /// Encrypts the record of a batch token.
    fn encrypt(&self, record: &[u8]) -> Result<Vec<u8>>;

    /// Decrypts the record of a batch token. Returns `None` if this server has not encrypted it.
    fn decrypt(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>>;
}

/// Associated data, so that other blobs are not accepted as batch tokens.
const PURPOSE: &[u8] = b"batch token";

impl BatchCipher for barrier::Barrier {
    fn encrypt(&self, record: &[u8]) -> Result<Vec<u8>> {
        self.encrypt_blob(PURPOSE, record).map_err(translate)
    }

    fn decrypt(&self, blob: &[u8]) -> Result<Option<Secret<Vec<u8>>>> {
        match self.decrypt_blob(PURPOSE, blob) {
            Ok(record) => Ok(Some(Secret::new(record))),
            Err(barrier::Error::Blob) => Ok(None),
            Err(error) => Err(translate(error)),
        }
    }
}

fn translate(error: barrier::Error) -> logical::Error {
    match error {
        barrier::Error::Sealed => logical::Error::new(logical::Code::Sealed, "Vault is sealed"),
        other => logical::Error::internal(other),
    }
}
