//! Conversion between stored values and types. Errors contain the key, but no part of the value.

use bytes::Bytes;
use logical::Result;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::value::{RawValue, to_raw_value};

use crate::Error;

/// Initial capacity for a serialized value, in bytes. A buffer that grows is copied and wiped.
const VALUE_BYTES: usize = 1024;

/// Parses a stored JSON value of a secrets engine.
pub(crate) fn decode<T: DeserializeOwned>(key: &str, value: &[u8]) -> Result<T> {
    // The text of a JSON error may quote the value, so only the position is reported.
    let corrupt = |column| Error::Corrupt { key: key.to_owned(), column };
    // One check of the whole value is faster than the parser's check of each string.
    let text = str::from_utf8(value).map_err(|error| corrupt(error.valid_up_to() + 1))?;
    Ok(serde_json::from_str(text).map_err(|error| corrupt(error.column()))?)
}

/// Serializes a value for the store.
pub(crate) fn encode<T: Serialize>(key: &str, content: &T) -> Result<Bytes> {
    let mut value = Vec::with_capacity(VALUE_BYTES);
    serde_json::to_writer(&mut value, content).map_err(|_| unencodable(key))?;
    Ok(value.into())
}

/// Serializes a part of a storage entry as JSON.
pub(crate) fn raw<T: Serialize>(key: &str, content: &T) -> Result<Box<RawValue>> {
    to_raw_value(content).map_err(|_| unencodable(key).into())
}

fn unencodable(key: &str) -> Error {
    Error::Unencodable { key: key.to_owned() }
}
