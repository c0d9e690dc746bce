//! Errors of stored entries. Clients see an internal error; the log contains the key, but no part
//! of the value.

/// Error of a stored entry.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The value cannot be parsed.
    #[error("the entry \"{key}\" is corrupt at byte {column}")]
    Corrupt {
        /// Key within the mount.
        key: String,
        /// Position of the error in the value, in bytes.
        column: usize,
    },
    /// Another entry refers to an entry that does not exist.
    #[error("the entry \"{key}\" is missing in the storage, although another entry refers to it")]
    Missing {
        /// Key within the mount.
        key: String,
    },
    /// The value cannot be serialized.
    #[error("the entry \"{key}\" cannot be encoded as JSON, so it was not stored")]
    Unencodable {
        /// Key within the mount.
        key: String,
    },
}

impl From<Error> for logical::Error {
    fn from(error: Error) -> Self {
        Self::internal(error)
    }
}
