//! Errors of stored entries. Clients see an internal error; the log contains the key, but no part
//! of the value.

/// Error of a storage entry of the KV or cubbyhole engine.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The value of a storage entry cannot be parsed.
    #[error("the entry \"{key}\" is corrupt at byte {column}")]
    Corrupt {
        /// Storage key of the corrupt entry, relative to the mount.
        key: String,
        /// Position of the parse error in the stored value, in bytes.
        column: usize,
    },
    /// A storage entry is missing, although another entry refers to it.
    #[error("the entry \"{key}\" is missing in the storage, although another entry refers to it")]
    Missing {
        /// Storage key of the missing entry, relative to the mount.
        key: String,
    },
    /// The value for a storage entry cannot be serialized.
    #[error("the entry \"{key}\" cannot be encoded as JSON, so it was not stored")]
    Unencodable {
        /// Storage key of the entry that cannot be serialized, relative to the mount.
        key: String,
    },
}

impl From<Error> for logical::Error {
    fn from(error: Error) -> Self {
        Self::internal(error)
    }
}
