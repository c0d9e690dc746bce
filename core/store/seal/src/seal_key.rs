//! Copies of the seals' keys inside the barrier.
//!
//! The key of a seal encrypts the root key. It is the combined unseal key of a Shamir seal, or the
//! data key of an auto-unseal, which the KMS has wrapped. With the copies, the server can replace
//! the root key without the key holders and without any KMS.

use barrier::{Barrier, Transaction};
use bytes::Bytes;
use crypto::Secret;

use crate::{
    Result,
    records::{Record, Records},
};

/// Storage key for the copy of the main seal's key. Vault has the combined unseal key there.
pub const SHAMIR_KEK: &str = "core/shamir-kek";
/// Storage folder with copies of the keys of all seals except the main seal.
pub(crate) const OTHERS_FOLDER: &str = "core/seal-keys/";

/// Reads the key of the main seal. Returns `None` if the barrier has no intact copy.
pub async fn stored_seal_key(barrier: &Barrier) -> Result<Option<Secret<Vec<u8>>>> {
    // A transaction would keep a copy of the key in memory without wiping it.
    intact(barrier.get(SHAMIR_KEK).await)
}

/// Stores the key of the main seal with the commit of a transaction.
pub fn store_seal_key(transaction: &Transaction, key: Secret<Vec<u8>>) {
    put(transaction, SHAMIR_KEK, key);
}

/// Returns the storage key for the copy of a seal's key.
pub(crate) fn path(records: &Records, record: &Record) -> String {
    if records.is_main(record) {
        SHAMIR_KEK.to_owned()
    } else {
        format!("{OTHERS_FOLDER}{}", record.name())
    }
}

/// Reads the copy of a seal's key. Returns `None` if it is missing or corrupt.
pub(crate) async fn read(transaction: &Transaction, path: &str) -> Result<Option<Secret<Vec<u8>>>> {
    // Unlike `get`, `peek` leaves no copy of the key in the transaction.
    intact(transaction.peek(path).await)
}

/// Treats a damaged copy as missing. The next unseal with its seal stores the copy again.
fn intact(read: barrier::Result<Option<Bytes>>) -> Result<Option<Secret<Vec<u8>>>> {
    match read {
        Err(error) if error.is_damage() => Ok(None),
        read => Ok(read?.map(secret)),
    }
}

pub(crate) fn put(transaction: &Transaction, path: &str, key: Secret<Vec<u8>>) {
    transaction.put(path, Bytes::from_owner(SecretBytes(key)));
}

/// Converts a decrypted value to a secret, which is wiped on drop.
pub(crate) fn secret(stored: Bytes) -> Secret<Vec<u8>> {
    // `Vec::from` does not copy here, because the buffer has no other owner.
    Secret::new(Vec::from(stored))
}

/// Wrapper that lets a secret be the value of a storage write. The secret is wiped when the last
/// reference is dropped.
struct SecretBytes(Secret<Vec<u8>>);

impl AsRef<[u8]> for SecretBytes {
    fn as_ref(&self) -> &[u8] {
        self.0.expose()
    }
}
