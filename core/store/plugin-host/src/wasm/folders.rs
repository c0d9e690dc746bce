//! Exclusive locks on the folders that an opened plugin may write to.
//!
//! WASI has no file locks, so a guest cannot keep other writers away itself. The host locks the
//! folder, not a file in it: the plugin's files stay untouched, and the plugin cannot remove the
//! lock.

use std::{
    fs::{File, TryLockError},
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use plugin_api::{Error, ErrorKind, Result};
use tracing::Level;

use crate::{telemetry::PluginTelemetry, wasm::grants::Folder};

/// Number of attempts to lock a folder that a plugin writes to. A plugin that was just closed may
/// hold its lock for a moment.
const TRIES: u32 = 25;
/// Time between two attempts to lock a folder.
const PAUSE: Duration = Duration::from_millis(20);

/// Locks on the folders that a plugin may write to. They are released when this value is dropped.
#[derive(Debug, Default)]
pub(crate) struct FolderLocks {
    _files: Vec<File>,
}

impl FolderLocks {
    /// Locks all writable folders of a plugin, or none. The error `Conflict` means that a folder is
    /// in use.
    pub(crate) async fn acquire(folders: &[&Folder], telemetry: &PluginTelemetry) -> Result<Self> {
        let mut locked: Vec<PathBuf> = Vec::new();
        let mut files = Vec::new();

        for folder in folders {
            let path = folder.path.canonicalize().map_err(|why| unavailable(folder, &why))?;
            // Two grants may name the same folder.
            if locked.contains(&path) {
                continue;
            }

            match lock(&path).await {
                Ok(file) => files.push(file),
                Err(TryLockError::WouldBlock) => return Err(in_use(folder)),
                // Some file systems do not support locks. The operator must then exclude writers.
                Err(TryLockError::Error(why)) => warn_not_locked(folder, &why, telemetry),
            }
            locked.push(path);
        }
        Ok(Self { _files: files })
    }
}

/// Locks a folder, with up to [`TRIES`] attempts. The lock lasts until the returned file is closed.
async fn lock(path: &Path) -> Result<File, TryLockError> {
    let file = File::open(path).map_err(TryLockError::Error)?;
    for _ in 1..TRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => tokio::time::sleep(PAUSE).await,
            other => return other.map(|()| file),
        }
    }
    file.try_lock().map(|()| file)
}

fn warn_not_locked(folder: &Folder, why: &io::Error, telemetry: &PluginTelemetry) {
    let line = format!(
        "the folder {} cannot be locked ({why}); make sure that nothing else writes there",
        folder.path.display()
    );
    telemetry.log(Level::WARN, &line, &[]);
}

fn unavailable(folder: &Folder, why: &io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("the folder {}: {why}", folder.path.display()))
}

fn in_use(folder: &Folder) -> Error {
    let message = format!(
        "the folder {} of the grant \"dir\" \"{}\" is in use by another server or plugin; close \
         that one first, or grant another folder",
        folder.path.display(),
        folder.name
    );
    Error::new(ErrorKind::Conflict, message)
}
