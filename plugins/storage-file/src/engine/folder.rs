//! The root folder: creation and locks.
//!
//! ```text
//! <root>/               one file per key (layout.rs)
//! <root>/_/lock         locked while the store is open, like <root> itself
//! <root>/_/layout       version of the layout
//! <root>/_/journal      write-ahead log (journal.rs)
//! <root>/_/reserve      disk space for revocations (reserve.rs)
//! <root>/_/new/         staged files, and in `t` staged folders (staged.rs)
//! ```

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, Write as _},
    panic::resume_unwind,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use parking_lot::Mutex;

use crate::{
    FileError,
    engine::{
        IS_COMPONENT,
        layout::{INTERNAL, ROOT_BYTES_MAX},
        origin::{self, LAYOUT},
        tree::{self, make_folders},
    },
};

/// Number of attempts to lock the storage folder. A server that is stopping may hold the lock a
/// little longer.
const LOCK_TRIES: u32 = 25;
const LOCK_PAUSE: Duration = Duration::from_millis(20);
/// Maximum number of threads that sync the files of a checkpoint.
const SYNC_THREADS_MAX: usize = 16;
/// Minimum number of syncs for each thread. Fewer syncs do not justify starting a thread.
const SYNCS_PER_THREAD_MIN: usize = 16;

/// The reason why a file or folder could not be synced.
#[derive(Debug)]
pub(crate) enum SyncError {
    /// The path to sync could not be opened, for example because no file descriptor was free. The
    /// sync can be repeated.
    Open(FileError),
    /// The fsync call failed. The kernel may have dropped the unwritten data, so that a second
    /// fsync succeeds although the data is lost.
    Sync(FileError),
}

impl From<SyncError> for FileError {
    fn from(error: SyncError) -> Self {
        match error {
            SyncError::Open(error) | SyncError::Sync(error) => error,
        }
    }
}

/// The locked root folder of an open store.
pub(crate) struct Folder {
    root: PathBuf,
    locks: Mutex<Vec<File>>,
}

impl Folder {
    /// Locks the storage folder for this process. Creates it if it does not exist.
    pub(crate) fn open(path: &Path) -> Result<Self, FileError> {
        if path.exists() && !path.is_dir() {
            return Err(FileError::NotAFolder(path.to_owned()));
        }
        origin::check(path)?;

        let is_new = !path.exists();
        make_folders(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotADirectory => FileError::NotAFolder(path.to_owned()),
            _ => FileError::io("make the folder", path, error),
        })?;

        let root = path.canonicalize().map_err(|error| FileError::io("open", path, error))?;
        let length = root.as_os_str().len();
        if length > ROOT_BYTES_MAX {
            return Err(FileError::PathTooLong { length, limit: ROOT_BYTES_MAX });
        }

        let internal = root.join(INTERNAL);
        make_folders(&internal).map_err(|error| FileError::io("make a folder in", &root, error))?;
        let mut locks = vec![lock(&root, &internal.join("lock"))?];
        locks.extend(lock_folder(&root)?);

        let folder = Self { root, locks: Mutex::new(locks) };
        folder.write_layout()?;
        folder.clear_staging_folder()?;

        sync(&folder.root)?;
        if is_new && let Some(parent) = folder.root.parent() {
            // Without permission to read the parent folder, it cannot be synced.
            match sync(parent) {
                Err(SyncError::Open(FileError::Denied { .. })) => (),
                synced => synced?,
            }
        }
        Ok(folder)
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the folder for the file storage's internal files.
    pub(crate) fn internal(&self) -> PathBuf {
        self.root.join(INTERNAL)
    }

    pub(crate) fn journal(&self) -> PathBuf {
        self.internal().join("journal")
    }

    /// Returns the folder for staged files. It is in the same file system as the root folder, so
    /// that a rename can place the files.
    pub(crate) fn new_files(&self) -> PathBuf {
        self.internal().join("new")
    }

    /// Returns the folder in which new folders are prepared. Its name is short, because the longest
    /// path must fit.
    pub(crate) fn new_folders(&self) -> PathBuf {
        self.new_files().join("t")
    }

    /// Releases this process's locks on the storage folder.
    pub(crate) fn unlock(&self) {
        self.locks.lock().clear();
    }

    /// Writes the file that names the version of the layout, if it is missing.
    fn write_layout(&self) -> Result<(), FileError> {
        if origin::has_layout(&self.root)? {
            return Ok(());
        }

        let path = self.internal().join("layout");
        let new = self.internal().join("layout.new");
        write_synced(&new, LAYOUT.as_bytes())?;
        fs::rename(&new, &path).map_err(|error| FileError::io("write", &path, error))?;
        Ok(sync(&self.internal())?)
    }

    /// Deletes staged files of batches that were never acknowledged.
    fn clear_staging_folder(&self) -> Result<(), FileError> {
        let path = self.new_files();
        tree::remove_folder(&path)?;
        make_folders(&path).map_err(|error| FileError::io("make the folder", &path, error))
    }
}

/// Returns the options for a new file that only the server's user can access.
pub(crate) fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Writes a file and syncs it.
pub(crate) fn write_synced(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let write = || {
        let mut file = private_file_options().open(path)?;
        file.write_all(content)?;
        file.sync_all()
    };
    write().map_err(|error| FileError::io("write", path, error))
}

/// Syncs many paths with several threads, because a disk completes concurrent syncs together.
pub(crate) fn sync_each(paths: &[&Path]) -> Result<(), SyncError> {
    let run = |part: &[&Path]| part.iter().try_for_each(|path| sync(path));
    if IS_COMPONENT || paths.len() <= SYNCS_PER_THREAD_MIN {
        return run(paths);
    }

    let size = paths.len().div_ceil(SYNC_THREADS_MAX).max(SYNCS_PER_THREAD_MIN);
    let errors: Vec<SyncError> = thread::scope(|scope| {
        // If a thread cannot be started, this thread syncs its part.
        let start =
            |part| thread::Builder::new().spawn_scoped(scope, move || run(part)).or(Err(part));
        let threads: Vec<_> = paths.chunks(size).map(start).collect();
        let results = threads.into_iter().map(|started| match started {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(part) => run(part),
        });
        results.filter_map(Result::err).collect()
    });

    // A failed fsync must not be repeated, so that error takes precedence over a path that could
    // not be opened.
    errors.into_iter().max_by_key(|error| matches!(error, SyncError::Sync(_))).map_or(Ok(()), Err)
}

/// Syncs a file or folder. Succeeds if it does not exist, because syncing its parent is then
/// enough.
pub(crate) fn sync(path: &Path) -> Result<(), SyncError> {
    match File::open(path) {
        Ok(file) => {
            file.sync_all().map_err(|error| SyncError::Sync(FileError::io("sync", path, error)))
        }
        Err(error) if tree::is_missing(&error) => Ok(()),
        Err(error) => Err(SyncError::Open(FileError::io("open", path, error))),
    }
}

/// Opens or creates the lock file at `path`, and locks it. `root` names the storage in errors.
fn lock(root: &Path, path: &Path) -> Result<File, FileError> {
    let file = private_file_options().truncate(false).open(path);
    lock_file(root, path, file.map_err(|error| FileError::io("open", path, error))?)
}

/// Takes the locks of a storage folder without creating a file.
pub(crate) fn lock_unchanged(root: &Path) -> Result<Vec<File>, FileError> {
    let path = root.join(INTERNAL).join("lock");
    let mut locks = match File::open(&path) {
        Ok(file) => vec![lock_file(root, &path, file)?],
        Err(error) if tree::is_missing(&error) => Vec::new(),
        Err(error) => return Err(FileError::io("open", &path, error)),
    };
    locks.extend(lock_folder(root)?);
    Ok(locks)
}

/// Locks an open lock file. Fails if another process holds the lock.
fn lock_file(root: &Path, path: &Path, file: File) -> Result<File, FileError> {
    match lock_with_retries(&file) {
        Ok(()) => Ok(file),
        // The file system has no locks. The operator must make sure that only one server uses it.
        Err(TryLockError::Error(error)) if error.kind() == io::ErrorKind::Unsupported => Ok(file),
        Err(TryLockError::Error(error)) => Err(FileError::io("lock", path, error)),
        Err(TryLockError::WouldBlock) => Err(FileError::InUse(root.to_owned())),
    }
}

/// Locks the root folder itself. The server locks this folder for a WASM component, which cannot
/// lock files. Returns `None` if folders cannot be locked; the lock file must then suffice.
fn lock_folder(root: &Path) -> Result<Option<File>, FileError> {
    let Ok(folder) = File::open(root) else { return Ok(None) };
    match lock_with_retries(&folder) {
        Ok(()) => Ok(Some(folder)),
        Err(TryLockError::Error(_)) => Ok(None),
        Err(TryLockError::WouldBlock) => Err(FileError::InUse(root.to_owned())),
    }
}

fn lock_with_retries(file: &File) -> Result<(), TryLockError> {
    for _ in 1..LOCK_TRIES {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => thread::sleep(LOCK_PAUSE),
            other => return other,
        }
    }
    file.try_lock()
}
