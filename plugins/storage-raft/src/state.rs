//! The state machine of a Raft node: its storage entries with their versions, and its position in
//! the log.
//!
//! Log entries change only memory, because the log already has them. A checkpoint writes all
//! changes to a redb database, in one transaction. After a crash, the log is applied again from
//! there.
//!
//! Reads and writes do not wait for a checkpoint, except after a change of the members. Writing each
//! group of log entries to redb without a sync took ten times as long. All writes then waited for up
//! to 0.4 seconds during a checkpoint.
//!
//! redb reuses the pages that the last checkpoint has freed, and removes free space at the end of
//! the file. So the file has at most twice the size of the largest content, and about 100 MiB for
//! the changes of running checkpoints. It is not compacted, because this would delay the start.

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use parking_lot::{Mutex, RwLock};
use plugin_api::{Entry, Page};
use redb::{
    Database, Durability, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition,
    WriteTransaction, backends::FileBackend,
};

use self::{
    blocking::catch_panic,
    changes::{Checkpoint, UnsavedChanges, VersionedValue},
    damage::{ReadFailure, confirm_absence},
    list::Listing,
    paced::PacedFile,
    position::POSITION,
};
pub(crate) use self::{
    blocking::{blocking, blocking_stream},
    error::{StateError, with_full_path},
    format::check as check_format,
    position::Position,
    preview::Preview,
    record::Record,
    view::View,
};

mod apply;
mod blocking;
mod changes;
mod damage;
mod error;
mod format;
mod list;
mod paced;
mod position;
mod preview;
pub(crate) mod record;
#[cfg(test)]
pub(crate) mod tests;
mod view;

/// A database table that maps storage keys to versions and values.
pub(crate) type Table = TableDefinition<'static, &'static str, &'static [u8]>;

/// Database table of the storage entries that reads return.
pub(crate) const ENTRIES: Table = TableDefinition::new("entries");
/// Database table that holds the entries of an operator's snapshot until all of them have arrived.
pub(crate) const STAGED: Table = TableDefinition::new("staged");
/// Database table that holds the entries of another node's snapshot until it is installed.
pub(crate) const RECEIVED: Table = TableDefinition::new("received");
/// The staged entries of another node's snapshot, until it is installed.
pub(crate) const RECEIVED_STAGED: Table = TableDefinition::new("received-staged");

/// Size of the Raft state database's page cache, in bytes. The cache of the operating system has
/// the other pages.
const CACHE_BYTES: usize = 8 << 20;
/// Number of changes after which a checkpoint lets other threads run. Without this, a request on a
/// busy processor waits several times for the whole time slice of the checkpoint.
const CHANGES_PER_YIELD: usize = 32;
/// Number of deleted keys that a listing may pass before it asks for a checkpoint, which removes
/// them. Otherwise each step of emptying a large folder would take longer than the one before.
const SKIPPED_KEYS_MAX: usize = 4_000;

/// The data of a node's Raft state machine. Cloning it is cheap.
#[derive(Clone)]
pub(crate) struct State(Arc<Inner>);

struct Inner {
    /// Database that contains the Raft state machine as of the last checkpoint.
    db: Arc<Database>,
    /// Folder of the database, if that is a file which this state changes.
    folder: OnceLock<PathBuf>,
    /// The changes since the last checkpoint. Reads look here before they look in the database.
    unsaved: RwLock<UnsavedChanges>,
    /// Lock that is held while the state database advances to a later position in the Raft log.
    saving: Mutex<()>,
    /// Locked while a snapshot is received, until it is installed.
    receiving: Arc<tokio::sync::Mutex<()>>,
    read_failure: ReadFailure,
    /// Whether a listing has asked for a checkpoint.
    wants_checkpoint: AtomicBool,
    /// Whether checkpoints write at full speed, see [`PacedFile`].
    is_urgent: Arc<AtomicBool>,
}

impl State {
    /// Opens the Raft state database in a folder, or creates it. Only one process may do this at a
    /// time.
    pub(crate) fn open(folder: &Path) -> Result<Self, StateError> {
        let path = folder.join("state.redb");
        if !path.try_exists()? {
            Self::create_database(folder, &path)?;
        }

        let file = File::options().read(true).write(true).open(&path)?;
        // redb would create a new database in the file.
        if file.metadata()?.len() == 0 {
            return Err(StateError::Damaged("the file is empty".to_owned()));
        }

        let state = Self::with_backend(FileBackend::new(file), CACHE_BYTES)?;
        state.0.folder.get_or_init(|| folder.to_owned());
        Ok(state)
    }

    /// Creates an empty database at `path`. It is written under another name first, so that a crash
    /// leaves no incomplete file with the final name.
    fn create_database(folder: &Path, path: &Path) -> Result<(), StateError> {
        let new = folder.join("state.redb.new");
        let file = File::options().read(true).write(true).create(true).truncate(true).open(&new)?;
        drop(Self::with_backend(FileBackend::new(file), CACHE_BYTES)?);
        Ok(atomic_file::rename(&new, path)?)
    }

    /// Opens an existing Raft state database. All changes stay in memory.
    pub(crate) fn open_unchanged(folder: &Path) -> Result<Self, StateError> {
        format::check(folder)?;
        Self::with_backend(format::UnchangedFile::open(&folder.join("state.redb"))?, CACHE_BYTES)
    }

    /// Opens the database on a backend, with a page cache of `cache` bytes, and loads the position
    /// in the log.
    fn with_backend(backend: impl StorageBackend, cache: usize) -> Result<Self, StateError> {
        // `PacedFile` syncs after each `step` bytes. The tests with power cuts use a small cache,
        // and so get small steps too.
        let step = paced::STEP_BYTES.min(cache / 2);
        let is_urgent = Arc::default();
        let backend = PacedFile::new(backend, step, Arc::clone(&is_urgent));

        catch_panic(|| {
            let db = Database::builder().set_cache_size(cache).create_with_backend(backend)?;
            let state = Self(Arc::new(Inner {
                db: Arc::new(db),
                folder: OnceLock::new(),
                unsaved: RwLock::default(),
                saving: Mutex::default(),
                receiving: Arc::default(),
                read_failure: ReadFailure::default(),
                wants_checkpoint: AtomicBool::new(false),
                is_urgent,
            }));

            state.write(prepare_tables)?;
            state.0.unsaved.write().position = state.view()?.position;
            Ok(state)
        })
    }

    /// Returns the value of a storage key and its version.
    pub(crate) fn get(&self, key: &str) -> Result<Option<Entry>, StateError> {
        if let Some(change) = self.0.unsaved.read().get(key) {
            return Ok(change.clone().map(VersionedValue::into_entry));
        }

        self.0.read_failure.watch(format_args!("the entry {key:?}"), || {
            let table = self.0.db.begin_read()?.open_table(ENTRIES)?;
            let Some(stored) = table.get(key)? else {
                return confirm_absence(&table, key).map(|()| None);
            };
            let saved = record::decode(key, stored.value())?;
            Ok(Some(saved.into_entry()))
        })
    }

    /// Lists the children of a folder, as [`plugin_api::Storage::list`] describes.
    pub(crate) fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page, StateError> {
        self.0.read_failure.watch(format_args!("the folder {prefix:?}"), || {
            let mut listing = Listing::new(prefix, after, limit);

            // While this lock is held, a checkpoint cannot remove the changes.
            let unsaved = self.0.unsaved.read();
            let saved = self.0.db.begin_read()?.open_table(ENTRIES)?;
            listing.add_saved(&saved, &unsaved)?;
            listing.add_unsaved(&unsaved)?;

            // A running checkpoint removes the deleted keys, so no new one is requested.
            if listing.skipped > SKIPPED_KEYS_MAX && unsaved.saving.is_empty() {
                self.0.wants_checkpoint.store(true, Ordering::Relaxed);
            }
            Ok(listing.page())
        })
    }

    /// Returns the error message of the first read that found the Raft state database damaged or
    /// unreadable.
    pub(crate) fn read_failure(&self) -> Option<&str> {
        self.0.read_failure.message()
    }

    /// Returns how far the Raft log is applied.
    pub(crate) fn position(&self) -> Position {
        self.0.unsaved.read().position.clone()
    }

    /// Returns the index of the last log entry whose changes reads see, or 0.
    pub(crate) fn applied_index(&self) -> u64 {
        self.0.unsaved.read().position.applied.as_ref().map_or(0, |id| id.index)
    }

    /// Returns the size of the Raft state machine's changes that the next checkpoint writes.
    pub(crate) fn unsaved_bytes(&self) -> usize {
        self.0.unsaved.read().bytes
    }

    /// Reports whether a listing has asked for a checkpoint since the last one began.
    pub(crate) fn wants_checkpoint(&self) -> bool {
        self.0.wants_checkpoint.load(Ordering::Relaxed)
    }

    /// Sets whether checkpoints write at full speed, although this delays the writes of the log.
    pub(crate) fn set_urgent(&self, is_urgent: bool) {
        self.0.is_urgent.store(is_urgent, Ordering::Relaxed);
    }

    /// Makes all applied Raft log entries durable in the state database.
    pub(crate) fn checkpoint(&self) -> Result<View, StateError> {
        let _saving = self.0.saving.lock();
        self.save()?;
        self.view()
    }

    /// Makes a checkpoint of the Raft state on the thread pool for blocking work.
    pub(crate) async fn checkpoint_async(&self) -> Result<View, StateError> {
        let state = self.clone();
        blocking(move || state.checkpoint()).await
    }

    /// Writes the unsaved changes of the Raft state to the database. The caller has locked
    /// `saving`.
    fn save(&self) -> Result<(), StateError> {
        let checkpoint = self.0.unsaved.write().begin_checkpoint();
        self.0.wants_checkpoint.store(false, Ordering::Relaxed);

        self.write(|write| write_checkpoint(write, &checkpoint))?;

        // Reads find these changes in the database only after the commit.
        self.0.unsaved.write().saving = Arc::default();
        Ok(())
    }

    /// Runs a durable write transaction on the state database.
    fn write<T>(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<T, StateError>,
    ) -> Result<T, StateError> {
        self.write_with(Durability::Immediate, change)
    }

    /// Runs a write transaction on the state database. A transaction without durability becomes
    /// durable with the next durable transaction.
    pub(crate) fn write_with<T>(
        &self,
        durability: Durability,
        change: impl FnOnce(&WriteTransaction) -> Result<T, StateError>,
    ) -> Result<T, StateError> {
        let mut write = self.0.db.begin_write()?;
        write.set_durability(durability)?;
        // redb also stores which pages are free, so that it need not read the file after a crash.
        write.set_quick_repair(true);

        let result = change(&write)?;
        write.commit()?;
        Ok(result)
    }

    /// Returns a read-only view of the Raft state machine at the last checkpoint.
    pub(crate) fn view(&self) -> Result<View, StateError> {
        catch_panic(|| {
            let read = self.0.db.begin_read()?;
            let position = Position::load(&read.open_table(POSITION)?)?;
            let read_failure = self.0.read_failure.clone();
            Ok(View { position, read, read_failure, _db: self.0.db.clone() })
        })
    }

    /// Replaces the whole Raft state machine with the received snapshot, which has this log
    /// position.
    pub(crate) fn install_received(&self, position: Position) -> Result<(), StateError> {
        let _saving = self.0.saving.lock();
        self.write(|write| {
            replace(write, ENTRIES, RECEIVED)?;
            replace(write, STAGED, RECEIVED_STAGED)?;
            position.store(write)
        })?;

        *self.0.unsaved.write() = UnsavedChanges { position, ..UnsavedChanges::default() };
        Ok(())
    }

    /// Waits until no other Raft snapshot is being received. Returns a guard that makes further
    /// incoming snapshots wait.
    pub(crate) async fn lock_receiving(&self) -> tokio::sync::OwnedMutexGuard<()> {
        self.0.receiving.clone().lock_owned().await
    }
}

/// Creates the missing tables of a database that was just opened. Deletes the rest of a snapshot
/// transfer that was not installed.
fn prepare_tables(write: &WriteTransaction) -> Result<(), StateError> {
    write.open_table(ENTRIES)?;
    write.open_table(STAGED)?;
    write.open_table(POSITION)?;
    format::store(write)?;

    clear(write, RECEIVED)?;
    clear(write, RECEIVED_STAGED)
}

/// Writes the changes and the log position of a checkpoint.
fn write_checkpoint(write: &WriteTransaction, checkpoint: &Checkpoint) -> Result<(), StateError> {
    let mut table = write.open_table(ENTRIES)?;
    for (number, (key, change)) in checkpoint.changes.iter().enumerate() {
        if number.is_multiple_of(CHANGES_PER_YIELD) {
            thread::yield_now();
        }

        match change {
            Some(VersionedValue { version, value }) => {
                let stored = record::encode(key, *version, value);
                table.insert(key.as_str(), stored.as_slice())?;
            }
            None => drop(table.remove(key.as_str())?),
        }
    }

    checkpoint.position.store(write)
}

/// Replaces the entries of a database table by those of the table `new`, which is empty afterwards.
fn replace(write: &WriteTransaction, table: Table, new: Table) -> Result<(), StateError> {
    write.delete_table(table)?;
    write.rename_table(new, table)?;
    write.open_table(new)?;
    Ok(())
}

/// Deletes all entries of a table, which need not exist. This reads its pages, but changes none.
pub(crate) fn clear(write: &WriteTransaction, table: Table) -> Result<(), StateError> {
    write.delete_table(table)?;
    write.open_table(table)?;
    Ok(())
}
