//! The errors of the Raft log.

use std::{io, path::PathBuf, sync::Arc};

use thiserror::Error;

/// Advice for the operator of a node whose Raft log has lost data.
const REMEDY: &str = "remove this node from the cluster, delete its folder and let it join again, \
                      or restore a snapshot";

/// An error of the Raft log.
#[derive(Clone, Debug, Error)]
pub(crate) enum LogError {
    /// Raft log data that was synced cannot be read any more.
    #[error("the Raft log {} is damaged at byte {offset}; {REMEDY}", file.display())]
    Damaged { file: PathBuf, offset: u64 },
    /// A Raft log segment that was in use has lost its end.
    #[error("the Raft log {} is cut off at byte {length}; {REMEDY}", file.display())]
    Truncated { file: PathBuf, length: usize },
    /// Raft log segments with entries that are needed do not exist.
    #[error("files of the Raft log are missing before {}; {REMEDY}", file.display())]
    Missing { file: PathBuf },
    /// A file in the Raft log's folder has an unknown name, or belongs to the log of another node.
    #[error("the file {} does not belong to this Raft log; move it to another folder", .0.display())]
    Foreign(PathBuf),
    /// A Raft log record is intact, but has an unknown meaning.
    #[error("a newer version of the server has written {}; use that version", .0.display())]
    Newer(PathBuf),
    /// The file system is full.
    #[error(
        "no space is left for {}; free some space in its file system and restart the server",
        .0.display()
    )]
    Full(PathBuf),
    /// A file system error that has no more specific variant.
    #[error("could not {operation} {}: {source}", path.display())]
    Io { operation: &'static str, path: PathBuf, source: Arc<io::Error> },
    /// An appended entry would leave a gap in the indexes of the Raft log.
    #[error("cannot append to the Raft log: entry {index} cannot follow entry {last}")]
    Gap { last: u64, index: u64 },
    /// The Raft log was closed.
    #[error("the Raft log is closed and accepts no more writes")]
    Closed,
}

impl LogError {
    /// Reports whether synced records are lost.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::Truncated { .. } | Self::Missing { .. })
    }

    /// Returns the text of the error without the remedy for damage.
    pub(crate) fn finding(&self) -> String {
        self.to_string().replace(&format!("; {REMEDY}"), "")
    }

    /// Converts an error of the operating system. `operation` is a verb.
    pub(super) fn io(operation: &'static str, path: PathBuf, source: io::Error) -> Self {
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full(path),
            _ => Self::Io { operation, path, source: Arc::new(source) },
        }
    }
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        let kind = match &error {
            LogError::Full(_) => io::ErrorKind::StorageFull,
            error if error.is_damage() => io::ErrorKind::InvalidData,
            LogError::Io { source, .. } => source.kind(),
            _ => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}
