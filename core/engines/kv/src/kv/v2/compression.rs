//! Compresses a record that has outgrown its storage entry.
//!
//! The metadata of a secret grows with each version and deletion. JSON text never uses all byte values,
//! so compression makes room for the metadata even beside random data.

use std::{borrow::Cow, io::Read};

use bytes::Bytes;
use exact_json::with_reserved_keys_last;
use flate2::{
    Compression,
    bufread::{GzDecoder, GzEncoder},
};
use sdk::{Error, Result};
use serde::de::DeserializeOwned;

use crate::kv::v2::record::Record;

/// The first bytes of the gzip format. No JSON text begins with them.
pub(super) const MAGIC: &[u8] = b"\x1f\x8b";
/// Maximum size of a compressed record before its compression, in bytes.
const RECORD_BYTES_MAX: usize = 128 << 20;

/// Returns the compressed form of an encoded record. A record that [`expand`] would cut off stays
/// uncompressed.
pub(super) fn compress(json: Bytes) -> Result<Bytes> {
    if json.len() > RECORD_BYTES_MAX {
        return Ok(json);
    }
    let mut value = Vec::new();
    let mut encoder = GzEncoder::new(&json[..], Compression::default());
    encoder.read_to_end(&mut value).map_err(Error::internal)?;
    Ok(value.into())
}

/// Parses a stored record, which may be compressed.
pub(super) fn decode<D: DeserializeOwned>(key: &str, value: &[u8]) -> Result<Record<D>> {
    let json = expand(value)?;
    match Record::from_canonical(&json) {
        Some(record) => Ok(record),
        None => sdk::decode(key, &with_reserved_keys_last(&json)),
    }
}

/// Returns the JSON text of a stored record, which may be compressed.
pub(super) fn expand(value: &[u8]) -> Result<Cow<'_, [u8]>> {
    if !value.starts_with(MAGIC) {
        return Ok(Cow::Borrowed(value));
    }

    let mut json = Vec::new();
    let mut decoder = GzDecoder::new(value).take(RECORD_BYTES_MAX as u64);
    decoder.read_to_end(&mut json).map_err(Error::internal)?;
    Ok(Cow::Owned(json))
}
