//! The errors of the file storage, and their conversion to the errors of the contract.

use std::{
    io,
    path::{Path, PathBuf},
};

use plugin_api::{Error, ErrorKind};
use thiserror::Error;

/// An error of the file storage.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FileError {
    /// The configured path is not a folder.
    #[error("the setting \"path\" names {}, which is not a folder; give a folder", .0.display())]
    NotAFolder(PathBuf),
    /// The configured path is too long for the files of the longest keys.
    #[error("the setting \"path\" is {length} bytes long, the limit is {limit}; use a shorter one")]
    PathTooLong {
        /// Length of the absolute path, in bytes.
        length: usize,
        /// Maximum length, in bytes.
        limit: usize,
    },
    /// Another process uses the folder.
    #[error(
        "the folder {} is in use by another process; stop that process, or set another \"path\"",
        .0.display()
    )]
    InUse(PathBuf),
    /// A newer version has written the folder.
    #[error(
        "the folder {} has the unknown layout {found:?}; use a newer version of the server",
        path.display()
    )]
    Layout {
        /// Root folder.
        path: PathBuf,
        /// Content of the layout file.
        found: String,
    },
    /// The file system is full.
    #[error("no space is left for {}; free some space in its file system", .0.display())]
    Full(PathBuf),
    /// The file is not accessible, or the file system is read-only.
    #[error(
        "no permission to {doing} {}; give the server's user the right to it, on a writable file \
         system",
        path.display()
    )]
    Denied {
        /// Operation that failed, as a verb.
        doing: &'static str,
        /// File or folder.
        path: PathBuf,
    },
    /// Another error of the file system.
    #[error("could not {doing} {}: {source}", path.display())]
    Io {
        /// Operation that failed, as a verb.
        doing: &'static str,
        /// File or folder.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The file of a key cannot be decoded.
    #[error("the entry {key:?} is corrupt: {why}; restore it from a backup")]
    CorruptEntry {
        /// Key of the entry.
        key: String,
        /// Description of the damage.
        why: &'static str,
    },
    /// The journal cannot be decoded.
    #[error("the journal {} is corrupt: {why}; restore the folder from a backup", path.display())]
    CorruptJournal {
        /// File of the journal.
        path: PathBuf,
        /// Description of the damage.
        why: &'static str,
    },
    /// An fsync has failed, so data may be missing on the disk.
    #[error(
        "the file storage refuses writes after an error: {0}; fix the cause and restart the server"
    )]
    ReadOnly(String),
    /// A committed batch could not be written to all of its files.
    #[error(
        "the file storage has stopped after an error: {0}; fix the cause and restart the server"
    )]
    Stopped(String),
    /// The storage was closed.
    #[error("the file storage is closed")]
    Closed,
}

impl FileError {
    /// Converts an error of the operating system. Full disks and missing permissions get their own
    /// variants, because the operator can fix them.
    pub(crate) fn io(doing: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full(path),
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                Self::Denied { doing, path }
            }
            _ => Self::Io { doing, path, source },
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::NotAFolder(_) | Self::PathTooLong { .. } | Self::Layout { .. } => {
                ErrorKind::ConfigInvalid
            }
            // When the configuration is reloaded, the server then closes its old instance first.
            Self::InUse(_) => ErrorKind::Conflict,
            Self::Full(_) => ErrorKind::Full,
            Self::Denied { .. } => ErrorKind::PermissionDenied,
            // The server exits if `health` returns this kind.
            Self::ReadOnly(_) | Self::Stopped(_) => ErrorKind::Corrupt,
            Self::CorruptEntry { .. } | Self::CorruptJournal { .. } => ErrorKind::Corrupt,
            Self::Io { .. } => ErrorKind::Internal,
            Self::Closed => ErrorKind::Cancelled,
        }
    }
}

impl From<FileError> for Error {
    fn from(error: FileError) -> Self {
        let mut converted = Self::new(error.kind(), error.to_string());
        // None of these errors disappears without the operator, not even a full disk.
        converted.retryable = false;
        converted
    }
}
