//! The storage engine, in synchronous code. Reads use the files, writes go through a write-ahead
//! log (the journal).
//!
//! All batches that wait at the same time are committed as a group, in four steps:
//!
//! 1. Check: evaluate the checks of each batch against the files and the earlier batches of the
//!    group.
//! 2. Stage: write the new files to a temporary folder. If the disk is full, this step fails and
//!    nothing has changed.
//! 3. Commit: append one record to the journal and sync it. From now on the group is durable.
//! 4. Place: rename and delete files under a write lock, so that readers see all changes or none.
//!
//! The files are synced only at a checkpoint, when the journal is full. If a crash loses changes of
//! the files before that, the next opening restores them from the journal.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use plugin_api::{Check, Error, ErrorKind, Op, Page, Result, Version, Write};

use crate::{
    FileError,
    engine::{
        folder::{Folder, SyncError, sync, sync_each},
        journal::Journal,
        reserve::{RESERVE_KEY, Reserve},
        staged::StagedChanges,
    },
};

mod entry;
mod folder;
mod journal;
mod layout;
mod origin;
mod reserve;
mod staged;
pub(crate) mod stopped;
#[cfg(test)]
mod tests;
mod tree;

pub(crate) use crate::engine::layout::KEY_BYTES_MAX;

/// Whether this is a WASM component. A component syncs one file at a time, and must finish a commit
/// or a replay of the journal within the server's time limit `call_time`. So its limits are lower.
pub(crate) const IS_COMPONENT: bool = cfg!(target_family = "wasm");
/// Size of the journal that triggers a checkpoint, in bytes.
const JOURNAL_BYTES_MAX: u64 = if IS_COMPONENT { 512 << 10 } else { 4 << 20 };
/// Number of unsynced files that triggers a checkpoint.
const UNSYNCED_MAX: usize = if IS_COMPONENT { 64 } else { 512 };
/// Size in bytes at which a group commit takes no further write batches.
const GROUP_BYTES_MAX: usize = 8 << 20;
/// Maximum number of names in a page of a listing.
const PAGE_MAX: usize = 100_000;

/// An open file storage: its locked folder and its journal.
pub(crate) struct Engine {
    folder: Folder,
    /// Health of the file storage. Readers hold the read lock. Moving committed files into place
    /// needs the write lock.
    health: RwLock<Health>,
    /// Commit state of the file storage, locked while a group of batches is committed.
    writer: Mutex<Writer>,
    queue: Mutex<VecDeque<PendingBatch>>,
}

/// Health of the file storage, with the cause of a failure.
enum Health {
    Healthy,
    /// The file storage failed to sync to the disk. Writes are refused, because earlier data may be
    /// missing on the disk.
    ReadOnly(String),
    /// The file storage failed to move the files of a committed group of batches into place. Reads
    /// are refused too, because they would see a part of the group.
    Stopped(String),
    Closed,
}

/// The part of the file storage's state that only commits use.
struct Writer {
    journal: Journal,
    /// The file that holds disk space for revocations.
    reserve: Reserve,
    /// Files and folders that have changed since the file storage's last checkpoint.
    unsynced: BTreeSet<PathBuf>,
}

/// The last value of each storage key in a group of batches, or `None` if the key is deleted.
type Changes = BTreeMap<String, Option<Bytes>>;

/// A batch of storage writes that waits for its commit.
struct PendingBatch {
    op: Op,
    checks: Vec<Check>,
    writes: Vec<Write>,
    /// The slot in which the thread that commits the batch leaves its result.
    result: Arc<Mutex<Option<Result<()>>>>,
}

// === impl Engine ===

impl Engine {
    /// Opens the storage folder at `path`. Applies the records of the journal that a crash has
    /// left.
    pub(crate) fn open(path: &Path) -> Result<Self, FileError> {
        let folder = Folder::open(path)?;
        let (journal, records) = Journal::open(&folder.journal())?;
        sync(&folder.internal())?;

        let mut writer =
            Writer { journal, reserve: Reserve::new(&folder), unsynced: BTreeSet::new() };
        if !records.is_empty() {
            writer.replay(&folder, &records)?;
        }

        Ok(Self {
            folder,
            health: RwLock::new(Health::Healthy),
            writer: Mutex::new(writer),
            queue: Mutex::default(),
        })
    }

    pub(crate) fn get(&self, key: &str) -> Result<Option<Bytes>> {
        let health = self.health.read();
        health.check_readable()?;
        Ok(tree::read(self.folder.root(), key)?)
    }

    pub(crate) fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let health = self.health.read();
        health.check_readable()?;
        let limit = if limit == 0 { PAGE_MAX } else { limit.min(PAGE_MAX) };
        Ok(tree::list(self.folder.root(), prefix, after, limit)?)
    }

    /// Commits a batch, together with other batches that wait at the same time. Returns the version
    /// of each write, which is the digest of its value.
    pub(crate) fn write(
        &self,
        op: Op,
        checks: Vec<Check>,
        writes: Vec<Write>,
    ) -> Result<Vec<Version>> {
        // The digests are computed before the lock is taken, so they do not delay the commit of the
        // group.
        let versions = writes.iter().map(version).collect();

        let result = Arc::new(Mutex::new(None));
        let batch = PendingBatch { op, checks, writes, result: result.clone() };
        self.queue.lock().push_back(batch);

        loop {
            let mut writer = self.writer.lock();
            // The previous holder of the lock may have committed this batch too.
            if let Some(result) = result.lock().take() {
                return result.map(|()| versions);
            }

            let group = self.next_group();
            if group.is_empty() {
                // Another thread has taken this batch from the queue and panicked.
                let error = Error::new(ErrorKind::Panicked, "the file storage panicked");
                return Err(error.maybe_applied());
            }
            self.commit(&mut writer, group);
        }
    }

    pub(crate) fn health(&self) -> Result<()> {
        Ok(self.health.read().check_writable()?)
    }

    /// Makes a checkpoint and unlocks the storage folder.
    pub(crate) fn close(&self) -> Result<(), FileError> {
        let mut writer = self.writer.lock();
        let healthy = self.health.read().check_writable().is_ok();
        let done = match healthy {
            true => writer.checkpoint(&self.folder).map_err(FileError::from),
            false => Ok(()),
        };

        *self.health.write() = Health::Closed;
        self.folder.unlock();
        done
    }

    /// Takes the next batches from the queue. Either all of them may use the reserved disk space,
    /// or none, because the space is released for the whole group.
    fn next_group(&self) -> Vec<PendingBatch> {
        let mut queue = self.queue.lock();
        let first_uses_reserve = queue.front().map(PendingBatch::uses_reserve);

        let mut group = Vec::new();
        let mut bytes = 0;
        while let Some(batch) = queue.pop_front() {
            bytes += batch.writes.iter().map(Write::bytes).sum::<usize>();
            group.push(batch);
            if bytes >= GROUP_BYTES_MAX
                || queue.front().map(PendingBatch::uses_reserve) != first_uses_reserve
            {
                break;
            }
        }
        group
    }

    /// Commits the batches whose checks hold, and gives each batch of the group its result.
    fn commit(&self, writer: &mut Writer, group: Vec<PendingBatch>) {
        let mut changes = Changes::new();
        let mut accepted = Vec::with_capacity(group.len());
        for batch in group {
            if let Err(error) = self.check(&batch, &changes) {
                *batch.result.lock() = Some(Err(error));
                continue;
            }

            for write in batch.writes {
                match write {
                    Write::Put(key, value) => changes.insert(key, Some(value)),
                    Write::Delete(key) => changes.insert(key, None),
                };
            }
            accepted.push(batch.result);
        }

        if changes.contains_key(RESERVE_KEY) {
            writer.reserve.release();
        }
        let outcome = self.apply(writer, &changes);
        // A closed storage accepts no batch. So this condition also keeps it from writing to its
        // folder.
        if !accepted.is_empty() {
            writer.reserve.refill();
        }

        for result in accepted {
            *result.lock() = Some(outcome.clone());
        }
    }

    /// Evaluates the checks of a storage batch. `changes` contains the earlier batches of the
    /// group.
    fn check(&self, batch: &PendingBatch, changes: &Changes) -> Result<()> {
        if batch.op.remaining().is_zero() {
            // The caller has already received a timeout and does not expect the write any more.
            let message = "the deadline passed while waiting for earlier writes";
            return Err(Error::new(ErrorKind::Timeout, message));
        }
        self.health.read().check_writable()?;

        for (index, check) in batch.checks.iter().enumerate() {
            let value = match changes.get(check.key()) {
                Some(value) => value.clone(),
                None => tree::read(self.folder.root(), check.key())?,
            };
            let present = value.map(|value| Version::of_value(&value));
            if !check.holds(present.as_ref()) {
                return Err(Error::check_failed(index));
            }
        }
        Ok(())
    }

    /// Stages, commits and places the changes of a group.
    fn apply(&self, writer: &mut Writer, changes: &Changes) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }

        let staged = StagedChanges::stage(&self.folder, changes)?;

        let record = journal::encode(changes);
        writer.journal.append(&record)?;
        if let Err(error) = writer.journal.sync() {
            let reason = error.to_string();
            *self.health.write() = Health::ReadOnly(reason.clone());
            return Err(Error::from(FileError::ReadOnly(reason)).maybe_applied());
        }

        let mut health = self.health.write();
        match staged.place() {
            Ok(touched) => writer.unsynced.extend(touched),
            Err(error) => {
                let reason = error.to_string();
                *health = Health::Stopped(reason.clone());
                return Err(Error::from(FileError::Stopped(reason)).maybe_applied());
            }
        }
        drop(health);

        if writer.needs_checkpoint()
            // Files that cannot be opened stay in the journal, and the next write tries again.
            && let Err(SyncError::Sync(error)) = writer.checkpoint(&self.folder)
        {
            // This group is durable in the journal, so it succeeds. Later groups are refused.
            *self.health.write() = Health::ReadOnly(error.to_string());
        }
        Ok(())
    }
}

/// Returns the version that a key has after a write.
fn version(write: &Write) -> Version {
    match write {
        Write::Put(_, value) => Version::of_value(value),
        Write::Delete(_) => Version::NONE,
    }
}

// === impl PendingBatch ===

impl PendingBatch {
    /// Reports whether the server has marked this batch as one that may use the reserved disk
    /// space.
    fn uses_reserve(&self) -> bool {
        self.writes.iter().any(|write| write.key() == RESERVE_KEY)
    }
}

// === impl Writer ===

impl Writer {
    /// Applies the records that a crash has left in the journal, and makes a checkpoint.
    fn replay(&mut self, folder: &Folder, records: &[Changes]) -> Result<(), FileError> {
        // After a killed process, a record may be only in the page cache. It must be durable before
        // any of its files is, or a power failure could leave a part of its batch.
        self.journal.sync()?;

        for changes in records {
            let staged = StagedChanges::stage(folder, changes)?;
            self.unsynced.extend(staged.place()?);
        }
        Ok(self.checkpoint(folder)?)
    }

    fn needs_checkpoint(&self) -> bool {
        self.journal.bytes() >= JOURNAL_BYTES_MAX || self.unsynced.len() >= UNSYNCED_MAX
    }

    /// Syncs all changed files and folders, and then clears the journal.
    fn checkpoint(&mut self, folder: &Folder) -> Result<(), SyncError> {
        let files: Vec<&Path> = self.unsynced.iter().map(PathBuf::as_path).collect();
        sync_each(&files)?;

        // A new or deleted name is durable only after its folder is synced.
        let folders = files.iter().flat_map(|path| {
            path.ancestors().skip(1).take_while(|it| it.starts_with(folder.root()))
        });
        sync_each(&Vec::from_iter(folders.collect::<BTreeSet<_>>()))?;

        // If writing the header fails, the next opening may use the old or the new one, and could
        // ignore later records. So the store must become read-only.
        self.journal.clear().map_err(SyncError::Sync)?;
        self.unsynced.clear();
        Ok(())
    }
}

// === impl Health ===

impl Health {
    fn check_readable(&self) -> Result<(), FileError> {
        match self {
            Self::Healthy | Self::ReadOnly(_) => Ok(()),
            Self::Stopped(reason) => Err(FileError::Stopped(reason.clone())),
            Self::Closed => Err(FileError::Closed),
        }
    }

    fn check_writable(&self) -> Result<(), FileError> {
        match self {
            Self::ReadOnly(reason) => Err(FileError::ReadOnly(reason.clone())),
            _ => self.check_readable(),
        }
    }
}
