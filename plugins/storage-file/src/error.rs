//! The errors of the file storage, and their conversion to `plugin_api::Error`.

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
    /// The configured storage path is not a folder.
    #[error("the setting \"path\" names {}, which is not a folder; give a folder", .0.display())]
    NotAFolder(PathBuf),
    /// The configured path is too long for the files of the longest keys.
    #[error("the setting \"path\" is {length} bytes long, the limit is {limit}; use a shorter one")]
    PathTooLong {
        /// Length of the storage folder's absolute path, in bytes.
        length: usize,
        /// Maximum length of the storage folder's path, in bytes.
        limit: usize,
    },
    /// Another process uses the storage folder.
    #[error(
        "the folder {} is in use by another process; stop that process, or set another \"path\"",
        .0.display()
    )]
    InUse(PathBuf),
    /// The storage folder contains data of Vault or OpenBao.
    #[error(
        "the folder {} contains data of Vault or OpenBao (found {}), which this server cannot use; \
         nothing was changed; set \"path\" to an empty folder, and move the data there with \
         \"strongroom operator import\"",
        path.display(),
        file.display()
    )]
    Foreign {
        /// Root folder of the storage.
        path: PathBuf,
        /// File that only Vault and OpenBao write, relative to the root folder.
        file: PathBuf,
    },
    /// The storage folder has an unknown layout, written by a newer server version.
    #[error(
        "the folder {} has the unknown layout {found:?}; use a newer version of the server",
        path.display()
    )]
    Layout {
        /// Root folder of the storage whose layout is unknown.
        path: PathBuf,
        /// Unknown content found in the storage's layout file.
        found: String,
    },
    /// The file system is full.
    #[error("no space is left for {}; free some space in its file system", .0.display())]
    Full(PathBuf),
    /// The file is not accessible, or the file system is read-only.
    #[error(
        "no permission to {operation} {}; give the server's user the right to it, on a writable \
         file system",
        path.display()
    )]
    Denied {
        /// File operation that was denied, as a verb.
        operation: &'static str,
        /// File or folder to which access was denied.
        path: PathBuf,
    },
    /// A file system error that has no more specific variant.
    #[error("could not {operation} {}: {source}", path.display())]
    Io {
        /// File operation that failed, as a verb.
        operation: &'static str,
        /// File or folder on which the I/O operation failed.
        path: PathBuf,
        /// Operating system error that made the file operation fail.
        source: io::Error,
    },
    /// The file of a storage key cannot be decoded.
    #[error("the entry {key:?} is corrupt: {reason}; restore it from a backup")]
    CorruptEntry {
        /// Key of the corrupt storage entry.
        key: String,
        /// Reason why the storage entry's file cannot be decoded.
        reason: &'static str,
    },
    /// The file storage's journal cannot be decoded.
    #[error("the journal {} is corrupt: {reason}; restore the folder from a backup", path.display())]
    CorruptJournal {
        /// Path of the corrupt journal file.
        path: PathBuf,
        /// Reason why the journal cannot be decoded.
        reason: &'static str,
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
    pub(crate) fn io(operation: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full(path),
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                Self::Denied { operation, path }
            }
            _ => Self::Io { operation, path, source },
        }
    }

    fn kind(&self) -> ErrorKind {
        match self {
            Self::NotAFolder(_)
            | Self::PathTooLong { .. }
            | Self::Foreign { .. }
            | Self::Layout { .. } => ErrorKind::ConfigInvalid,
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
