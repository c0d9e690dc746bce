//! Reads and writes storage records as JSON.

use bytes::Bytes;
use logical::{Error, Parse, Result, View};
use serde::de::DeserializeOwned;

/// A JSON record for `View::get_parsed`, which decodes it again only after a change.
pub(crate) struct Cached<T>(pub(crate) T);

impl<T: DeserializeOwned + Send + Sync + 'static> Parse for Cached<T> {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        decode(key, &value).map(Self)
    }
}

/// Reads a JSON record from the storage. If it cannot be decoded, the error names its key.
pub(crate) async fn get<T: DeserializeOwned>(view: &dyn View, key: &str) -> Result<Option<T>> {
    view.get(key).await?.map(|bytes| decode(key, &bytes)).transpose()
}

fn decode<T: DeserializeOwned>(key: &str, bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes)
        .map_err(|source| Error::internal(Corrupt { key: key.to_owned(), source }))
}

#[derive(Debug, thiserror::Error)]
#[error("the record at {key} cannot be read, because its content in the storage is invalid")]
struct Corrupt {
    key: String,
    source: serde_json::Error,
}
