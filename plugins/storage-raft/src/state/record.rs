//! Encoding of storage entries in the Raft state database and in snapshots.

use bytes::Bytes;
use plugin_api::Entry;
use prost::Message;

use super::StateError;

/// A storage entry with its version, as snapshots contain it.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Record {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    /// Index of the Raft log entry that wrote the value.
    #[prost(uint64, tag = "2")]
    pub(crate) version: u64,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) value: Bytes,
}

/// Encodes a version and a value for the database: the version (8 bytes), a CRC-32 (4 bytes), and
/// the value. Numbers are big-endian. The checksum also covers the key. It is needed because redb
/// does not check the pages that it reads.
pub(crate) fn encode(key: &str, version: u64, value: &[u8]) -> Vec<u8> {
    let checksum = checksum(key, version, value).to_be_bytes();
    [version.to_be_bytes().as_slice(), &checksum, value].concat()
}

/// A version and a value that have passed the checksum test. The value borrows from the database.
pub(super) struct Decoded<'a> {
    pub(super) version: u64,
    pub(super) value: &'a [u8],
}

impl Decoded<'_> {
    pub(super) fn into_entry(self) -> Entry {
        Entry { value: Bytes::copy_from_slice(self.value), version: self.version.into() }
    }
}

/// Decodes the result of [`encode`]. Fails if the checksum is wrong.
pub(super) fn decode<'a>(key: &str, stored: &'a [u8]) -> Result<Decoded<'a>, StateError> {
    if let Some((version, rest)) = stored.split_first_chunk()
        && let Some((expected, value)) = rest.split_first_chunk()
    {
        let version = u64::from_be_bytes(*version);
        if checksum(key, version, value) == u32::from_be_bytes(*expected) {
            return Ok(Decoded { version, value });
        }
    }
    Err(StateError::Damaged(format!("the checksum of the entry {key:?} is wrong")))
}

fn checksum(key: &str, version: u64, value: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&version.to_be_bytes());
    crc.update(key.as_bytes());
    crc.update(value);
    crc.finalize()
}
