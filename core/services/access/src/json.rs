//! Reads and writes storage records as JSON.

use logical::{Result, View};
use serde::{Serialize, de::DeserializeOwned};

use crate::Error;

/// Reads a JSON record from the storage. If it cannot be decoded, the error names its key.
pub(crate) async fn get<T: DeserializeOwned>(view: &dyn View, key: &str) -> Result<Option<T>> {
    let Some(bytes) = view.get(key).await? else { return Ok(None) };
    match serde_json::from_slice(&bytes) {
        Ok(record) => Ok(Some(record)),
        Err(source) => Err(Error::Corrupt { key: key.to_owned(), source }.into()),
    }
}

/// Writes a record to the storage as JSON.
pub(crate) fn put<T: Serialize + DeserializeOwned>(
    view: &dyn View,
    key: &str,
    record: &T,
) -> Result<()> {
    view.put_record(key, record)
}
