//! Errors of snapshots.

use std::io;

use crate::VERSION;

/// Result of reading or writing a snapshot archive.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Error of reading or writing a snapshot archive.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The archive is damaged, or is not a snapshot.
    #[error("invalid snapshot: {0}")]
    Invalid(String),
    /// The archive ends too early.
    #[error("invalid snapshot: it is incomplete")]
    Incomplete,
    /// The archive has this format version, which only a later release reads.
    #[error(
        "invalid snapshot: it has the format version {0}, and this server reads versions up to \
         {VERSION}; restore it with a newer server"
    )]
    Newer(u64),
    /// The file that contains the snapshot archive cannot be read or written.
    #[error("cannot access the file of the snapshot: {0}")]
    Io(io::Error),
}

impl Error {
    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        Self::Invalid(reason.into())
    }
}

impl From<io::Error> for Error {
    /// Converts a decompression or file error to a snapshot error.
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Incomplete,
            io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData => {
                Self::Invalid(format!("it is not a gzip archive, or it is damaged ({error})"))
            }
            _ => Self::Io(error),
        }
    }
}
