//! Archive format of snapshots: all entries of a storage in one file.
//!
//! The format is Vault's, a gzip-compressed tar archive with these members in this order:
//!
//! | member              | content                                                             |
//! |---------------------|---------------------------------------------------------------------|
//! | `meta.json`         | index and term of the last write, and the size of the next member   |
//! | `state.bin`         | the entries as length-delimited Protocol Buffers, ordered by key     |
//! | `SHA256SUMS`        | the checksums of both                                               |
//! | `SHA256SUMS.sealed` | the checksums again, encrypted by the seals and by the keyring      |
//!
//! A [`Writer`] creates an archive, and [`read`] checks one and returns its entries. Neither holds
//! more than one entry in memory. Both block, so async code calls them on a thread of its own.
//! Start with `writer.rs`, then read `reader.rs`.

use bytes::Bytes;
use prost::Message;

mod error;
mod file;
mod reader;
mod tar;
#[cfg(test)]
mod tests;
mod writer;

pub use crate::{
    error::{Error, Result},
    file::{NamedFile, file_error, temporary_file},
    reader::{START_BYTES, Summary, check_start, read, read_any_keys},
    writer::{PendingArchive, Writer},
};

/// Format version of snapshot archives, in `meta.json`.
const VERSION: u64 = 1;
const META: &str = "meta.json";
const STATE: &str = "state.bin";
const CHECKSUMS: &str = "SHA256SUMS";
const SEALED_CHECKSUMS: &str = "SHA256SUMS.sealed";

/// A storage entry in a snapshot's `state.bin`.
#[derive(Clone, Message, PartialEq)]
struct StoredEntry {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// A second copy of the checksums, encrypted with the barrier's keyring. It follows the seal's
/// message in `SHA256SUMS.sealed`.
///
/// Concatenated Protocol Buffers parse as one message, so readers of the seal's message skip the
/// copy as an unknown field.
#[derive(Message)]
struct KeyringCopy {
    #[prost(bytes = "vec", tag = "1001")]
    checksums: Vec<u8>,
}

/// Returns the content of `SHA256SUMS.sealed`. `sealed` has the checksums as the seals have
/// encrypted them, and `checksums` as the keyring has encrypted them.
pub fn with_keyring_copy(sealed: Vec<u8>, checksums: Vec<u8>) -> Vec<u8> {
    [sealed, KeyringCopy { checksums }.encode_to_vec()].concat()
}

impl Summary {
    /// Returns the checksums that the keyring has encrypted. They are empty in older snapshots.
    pub fn keyring_copy(&self) -> Vec<u8> {
        KeyringCopy::decode(self.sealed.as_slice()).unwrap_or_default().checksums
    }
}

/// Returns the lines of a snapshot's `SHA256SUMS`, given the digests of `meta.json` and
/// `state.bin`.
fn checksums(meta: &[u8], state: &[u8]) -> [String; 2] {
    [(meta, META), (state, STATE)].map(|(hash, name)| format!("{}  {name}", hex::encode(hash)))
}
