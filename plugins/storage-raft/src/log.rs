//! The write-ahead log of a node. It stores the log entries and the vote of the node.
//!
//! The log is a sequence of segments. A segment is a file of 16 MiB. It is filled with zeros before
//! its first use, because syncing overwritten data takes half as long as syncing appended data.
//!
//! A change of the log takes effect in memory at once (`contents.rs`). Its records join the group
//! that is written next (`queue.rs`). One thread writes a group, syncs it, and calls the callbacks
//! of its changes (`writer.rs`). Meanwhile, new changes form the next group. So all changes become
//! durable in their order, with one fdatasync per group.
//!
//! After a crash, `recovery.rs` reads all groups. An incomplete group at the end was never
//! acknowledged, so it is removed. All other damage is an error. There is one exception: if a crash
//! leaves no group after a damaged one, the damaged group looks like an incomplete one.
//! `salvage.rs` reads the rest of a damaged log.
//!
//! The crate `raft-log` is not used, because tests cannot interrupt its I/O. It also stops
//! permanently after a write error, and a full disk can prevent a restart.

use std::{
    io,
    path::Path,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use parking_lot::Mutex;

use crate::{
    disk::{Disk, Folder},
    types::{Entry, LogId, Membership, Payload},
};

mod contents;
mod error;
#[cfg(fuzzing)]
pub(crate) mod fuzz;
mod queue;
mod reader;
mod record;
mod recovery;
mod salvage;
mod segment;
mod shared;
mod storage;
#[cfg(test)]
mod tests;
mod timing;
mod writer;

pub(crate) use crate::log::{error::LogError, salvage::Salvaged, storage::VoteObserver};
use crate::log::{shared::SharedLog, writer::Writer};

/// Sizes of the files and the cache of the Raft log, in bytes. Tests use smaller ones.
#[derive(Clone, Copy, Debug)]
struct Sizes {
    segment: usize,
    /// Space at the end of each Raft log segment that commands do not use. If the disk is full, a
    /// node can still write its vote and the entries that Raft itself creates.
    reserve: usize,
    /// Total size of the newest Raft log entries that stay in memory, in bytes.
    cache: usize,
}

const SIZES: Sizes = Sizes { segment: 16 << 20, reserve: 64 << 10, cache: 4 << 20 };
/// Time without writes after which the duration of the last sync is outdated.
const IDLE_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
static SMALL_SIZES: OnceLock<Sizes> = OnceLock::new();

/// Sets the size of the segments for all logs of this process.
#[cfg(test)]
pub(crate) fn use_small_segments(segment: usize) {
    SMALL_SIZES.get_or_init(|| Sizes { segment, reserve: segment / 8, cache: segment / 4 });
}

/// The Raft log of this node. A clone uses the same log.
#[derive(Clone)]
pub(crate) struct LogStore(Arc<Handle>);

/// Shared handle that closes the Raft log when the last [`LogStore`] is dropped.
struct Handle {
    shared: Arc<SharedLog>,
    writer: Mutex<Option<thread::JoinHandle<()>>>,
    /// Cluster members that replace those in older Raft log entries during a recovery.
    new_members: OnceLock<NewMembers>,
    vote_observer: OnceLock<Box<dyn VoteObserver>>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.shared.close();
    }
}

/// A recovered Raft log whose writer does not run yet.
struct OpenedLog {
    store: LogStore,
    writer: Writer,
}

/// Cluster membership that replaces the membership in all Raft log entries up to `last`.
struct NewMembers {
    last: Option<LogId>,
    members: Membership,
}

impl NewMembers {
    /// Puts the new members into `entry`, if it is a membership entry up to `last`.
    fn replace(&self, entry: &mut Entry) {
        if let Payload::Membership(members) = &mut entry.payload
            && Some(entry.log_id) <= self.last
        {
            members.clone_from(&self.members);
        }
    }
}

impl LogStore {
    /// Opens the Raft log in a folder, which must contain no other files. Creates the folder if it
    /// does not exist. `lock` makes sure that only one process uses the folder, and is dropped
    /// after the last write.
    pub(crate) fn open(folder: &Path, lock: impl Send + 'static) -> Result<Self, LogError> {
        let failed = |operation| move |error| LogError::io(operation, folder.to_owned(), error);
        let disk = Folder::open(folder).map_err(failed("open the folder"))?;

        let sizes = SIZES;
        #[cfg(test)]
        let sizes = SMALL_SIZES.get().copied().unwrap_or(sizes);
        let OpenedLog { store, writer } = Self::open_on(Arc::new(disk), sizes)?;

        let builder = thread::Builder::new().name("raft-log".to_owned());
        let thread = builder.spawn(|| {
            writer.run();
            drop(lock);
        });
        let thread = thread.map_err(failed("start the thread for"))?;
        *store.0.writer.lock() = Some(thread);
        Ok(store)
    }

    /// Opens the Raft log for reading. Changes of this log never reach the disk.
    pub(crate) fn open_without_writer(disk: Arc<dyn Disk>) -> Result<Self, LogError> {
        Self::open_on(disk, SIZES).map(|opened| opened.store)
    }

    /// Opens the Raft log on a disk. The caller runs the writer.
    fn open_on(disk: Arc<dyn Disk>, sizes: Sizes) -> Result<OpenedLog, LogError> {
        let log = recovery::recover(&*disk, sizes)?;
        let shared = Arc::new(SharedLog::new(disk, sizes, log));
        let writer = Writer::new(shared.clone());

        let handle = Handle {
            shared,
            writer: Mutex::default(),
            new_members: OnceLock::new(),
            vote_observer: OnceLock::new(),
        };
        Ok(OpenedLog { store: Self(Arc::new(handle)), writer })
    }

    /// Closes the Raft log. Returns when everything is written and the files are not used any more.
    pub(crate) async fn close(&self) {
        self.0.shared.close();
        let writer = self.0.writer.lock().take();
        if let Some(writer) = writer {
            tokio::task::spawn_blocking(|| writer.join()).await.ok();
        }
    }

    /// Returns the ID of the last Raft log entry.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.0.shared.with(|log| log.contents.last()).map(Into::into)
    }

    /// Returns the term of this node's vote.
    pub(crate) fn vote_term(&self) -> u64 {
        self.0.shared.with(|log| log.contents.state.vote.as_ref().map_or(0, |vote| vote.term))
    }

    /// Replaces the cluster membership that readers see in the Raft log entries up to `last`. The
    /// log files do not change.
    pub(crate) fn replace_members(&self, last: Option<LogId>, members: Membership) {
        self.0.new_members.get_or_init(|| NewMembers { last, members });
    }

    /// Returns the error that has stopped the Raft log writer. The log then refuses all changes,
    /// and the server must be restarted.
    pub(crate) fn failure(&self) -> Option<LogError> {
        self.0.shared.failure()
    }

    /// Sets the observer that runs while each later vote is synced. The observer is not called if a
    /// vote only records that the candidate of the stored vote has won.
    pub(crate) fn observe_votes(&self, observer: impl VoteObserver) {
        self.0.vote_observer.get_or_init(|| Box::new(observer));
    }

    /// Returns how long the disk takes for a sync. The time grows while a sync hangs.
    pub(crate) fn sync_time(&self) -> Duration {
        self.0.shared.timer.sync_time()
    }

    /// Begins a sync if there was none for a while, so that `sync_time` is up to date.
    pub(crate) fn sync_if_idle(&self) {
        if self.0.shared.timer.idle_time() > IDLE_MAX {
            // `failure` reports the errors of the log.
            self.0.shared.sync(Box::new(drop)).ok();
        }
    }

    /// Returns the free space in the file system of the Raft log, in bytes. If there is no space
    /// for the next segment, the log fails when the current one is full.
    pub(crate) fn free_space(&self) -> io::Result<u64> {
        self.0.shared.disk.free_space()
    }

    /// Returns the size of the Raft log after the entry with this index, in bytes. A node makes a
    /// checkpoint when the log has grown too much since the last one.
    pub(crate) fn bytes_since(&self, index: u64) -> u64 {
        self.0.shared.bytes_since(index)
    }
}
