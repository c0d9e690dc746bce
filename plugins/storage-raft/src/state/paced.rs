//! A database file that is synced in small steps while a checkpoint writes it.
//!
//! The Raft log shares the disk with the database. If a checkpoint syncs all its pages at once, the
//! next write of the log waits for all of them, and so do all clients. With small steps, it waits
//! for one step at most.
//!
//! The additional syncs do not affect the recovery of redb, because the kernel may write any page
//! at any time.

use std::{
    io,
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

#[cfg(test)]
mod tests;

/// Number of written bytes after which the file is synced. Steps of half this size lower the write
/// throughput by a tenth, and shorten the slowest writes only a little.
pub(super) const STEP_BYTES: usize = 1 << 20;
/// Duration of a sync at which the next step becomes twice as large. On a disk with slow syncs,
/// small steps would prolong a checkpoint too much.
const SLOW_STEP: Duration = Duration::from_millis(20);

/// A backend of redb that limits the number of bytes that are written but not synced.
#[derive(Debug)]
pub(super) struct PacedFile<B> {
    file: B,
    /// Size of a step on a fast disk, in bytes.
    step_min: usize,
    /// Whether the additional syncs are suspended. A checkpoint without them takes a third of the
    /// time.
    is_urgent: Arc<AtomicBool>,
    /// Locked during each sync, because Linux reports a failure to only one of two concurrent syncs.
    progress: Mutex<Progress>,
}

#[derive(Debug)]
struct Progress {
    unsynced_bytes: usize,
    step_bytes: usize,
    /// Message of the first failed sync.
    failure: Option<String>,
}

impl<B: StorageBackend> PacedFile<B> {
    pub(super) fn new(file: B, step_bytes: usize, is_urgent: Arc<AtomicBool>) -> Self {
        let progress = Progress { unsynced_bytes: 0, step_bytes, failure: None };
        Self { file, step_min: step_bytes, is_urgent, progress: Mutex::new(progress) }
    }

    /// Syncs the file, unless an earlier sync has failed. The kernel may then have dropped pages,
    /// and redb ignores the errors of some writes.
    fn sync(&self, progress: &mut Progress) -> Result<(), BackendError> {
        if let Some(failure) = &progress.failure {
            return Err(io::Error::other(format!("an earlier sync has failed: {failure}")).into());
        }

        self.file.sync_data().inspect_err(|error| progress.failure = Some(error.to_string()))?;
        progress.unsynced_bytes = 0;
        Ok(())
    }

    /// Returns the size of the next step. It doubles after a slow sync, and otherwise halves, down
    /// to `step_min`.
    fn next_step_bytes(&self, step_bytes: usize, duration: Duration) -> usize {
        if duration < SLOW_STEP {
            self.step_min.max(step_bytes / 2)
        } else {
            step_bytes.saturating_mul(2)
        }
    }
}

impl<B: StorageBackend> StorageBackend for PacedFile<B> {
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.file.write(offset, data)?;

        let mut progress = self.progress.lock();
        progress.unsynced_bytes += data.len();
        let is_step_complete = progress.unsynced_bytes >= progress.step_bytes;
        if is_step_complete && !self.is_urgent.load(Ordering::Relaxed) {
            let start = Instant::now();
            self.sync(&mut progress)?;
            progress.step_bytes = self.next_step_bytes(progress.step_bytes, start.elapsed());
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.sync(&mut self.progress.lock())
    }

    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.file.set_len(length)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}
