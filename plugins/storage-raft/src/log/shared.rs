//! The state of the Raft log that its users share with the writer thread.

use std::{
    collections::BTreeMap,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::{Condvar, Mutex};

use crate::{
    codec,
    disk::Disk,
    log::{
        Sizes,
        contents::Contents,
        error::LogError,
        queue::{Callback, Group, Queue},
        record::RecordKind,
        segment::{Position, Segment},
        timing::SyncTimer,
    },
    types::{Entry, LogId, Payload, Vote},
};

/// Time for which the ID of the last committed entry waits for the next group of records, before it
/// gets a group of its own. So consecutive writes, as in a failover, need no additional sync.
const COMMIT_DELAY: Duration = Duration::from_millis(50);

/// The Raft log and its disk, shared with the writer thread.
pub(super) struct SharedLog {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) sizes: Sizes,
    pub(super) timer: SyncTimer,
    log: Mutex<Log>,
    /// Condition variable that wakes the Raft log's writer thread.
    changed: Condvar,
}

/// The Raft log in memory, and its segments.
pub(super) struct Log {
    pub(super) contents: Contents,
    pub(super) queue: Queue,
    /// The open Raft log segments by their numbers.
    pub(super) segments: BTreeMap<u32, Arc<Segment>>,
    pub(super) status: Status,
    /// Time at which the ID of the last committed entry must be written. `None` if a group has it.
    pub(super) commit_deadline: Option<Instant>,
}

pub(super) enum Status {
    Open,
    /// The Raft log refuses changes. The writer may still be writing earlier ones.
    Closed,
    /// The Raft log writer has stopped after this error.
    Failed(LogError),
}

impl SharedLog {
    pub(super) fn new(disk: Arc<dyn Disk>, sizes: Sizes, log: Log) -> Self {
        Self {
            disk,
            sizes,
            timer: SyncTimer::default(),
            log: Mutex::new(log),
            changed: Condvar::new(),
        }
    }

    /// Calls a function with the locked Raft log.
    pub(super) fn with<T>(&self, call: impl FnOnce(&mut Log) -> T) -> T {
        call(&mut self.log.lock())
    }

    /// Adds Raft log entries. Other threads can read them when this method returns.
    pub(super) fn append(
        &self,
        entries: impl IntoIterator<Item = Entry>,
        callback: Callback,
    ) -> Result<(), LogError> {
        self.change(Some(callback), |log| {
            entries.into_iter().try_for_each(|entry| log.append(entry))
        })
    }

    pub(super) fn save_vote(&self, vote: Vote, callback: Callback) -> Result<(), LogError> {
        self.change(Some(callback), |log| {
            log.contents.state.vote = Some(vote.into());
            Ok(())
        })
    }

    /// Sets the ID of the last committed Raft log entry. The ID is saved with the next group of
    /// records, or alone after [`COMMIT_DELAY`].
    ///
    /// A node that starts without a leader applies its log only up to the saved ID. Without the
    /// last commit, it would return to an older state, such as the unseal keys before a rekey.
    pub(super) fn save_committed(&self, committed: Option<LogId>) {
        self.with(|log| {
            log.contents.state.committed = committed.map(Into::into);
            log.commit_deadline.get_or_insert_with(|| Instant::now() + COMMIT_DELAY);
        });
    }

    /// Deletes all Raft log entries from this index on.
    pub(super) fn truncate(&self, from: u64) -> Result<(), LogError> {
        self.change(None, |log| {
            log.truncate(from);
            Ok(())
        })
    }

    /// Deletes all Raft log entries up to `last`, and the segments that only contain such entries.
    pub(super) fn purge(&self, last: LogId) -> Result<(), LogError> {
        self.change(None, |log| {
            log.purge(last.into());
            Ok(())
        })
    }

    /// Calls the callback when all previous Raft log changes are durable.
    pub(super) fn sync(&self, callback: Callback) -> Result<(), LogError> {
        self.change(Some(callback), |_| Ok(()))
    }

    /// Changes the Raft log, and calls the callback when the change is durable.
    fn change(
        &self,
        callback: Option<Callback>,
        change: impl FnOnce(&mut Log) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        self.with(|log| {
            match &log.status {
                Status::Open => change(log)?,
                Status::Closed => return Err(LogError::Closed),
                Status::Failed(error) => return Err(error.clone()),
            }
            log.queue.finish(callback, &log.contents.state);
            Ok(())
        })?;

        self.changed.notify_one();
        Ok(())
    }

    /// Refuses further changes of the Raft log. The writer stops after it has written all previous
    /// ones.
    pub(super) fn close(&self) {
        self.with(|log| {
            if matches!(log.status, Status::Open) {
                log.status = Status::Closed;
                // This last group stores the ID of the last committed entry. It also protects the
                // group before it: recovery mistakes damage for an interrupted write only in the
                // last group.
                log.queue.finish(None, &log.contents.state);
            }
        });

        self.changed.notify_one();
    }

    /// Waits for the next group of Raft log records. Returns `None` when the writer must stop.
    pub(super) fn next_group(&self) -> Option<Group> {
        let mut log = self.log.lock();
        loop {
            let now = Instant::now();
            log.store_commit_if_due(now);

            let group = log.next_group();
            if group.is_some() || !matches!(log.status, Status::Open) {
                return group;
            }

            // The writer looks for a new deadline itself, so that a commit need not wake it.
            let deadline = log.commit_deadline.unwrap_or(now + COMMIT_DELAY);
            self.changed.wait_until(&mut log, deadline);
        }
    }

    /// Stops the Raft log after an error of its writer, and reports the error to all waiting
    /// callers.
    pub(super) fn fail(&self, error: &LogError, callbacks: Vec<Callback>) {
        tracing::error!(
            "storage \"raft\": cannot write the Raft log, so this node accepts no writes until it \
             is restarted: {error}"
        );

        let waiting = self.with(|log| {
            log.status = Status::Failed(error.clone());
            log.queue.cancel()
        });
        for callback in callbacks.into_iter().chain(waiting) {
            callback(Err(error.clone().into()));
        }
    }

    pub(super) fn failure(&self) -> Option<LogError> {
        self.with(|log| match &log.status {
            Status::Failed(error) => Some(error.clone()),
            Status::Open | Status::Closed => None,
        })
    }

    /// Returns the number of bytes from the first entry after this index to the end of the Raft
    /// log.
    pub(super) fn bytes_since(&self, index: u64) -> u64 {
        let size = self.sizes.segment as u64;
        let offset =
            |position: Position| u64::from(position.segment) * size + u64::from(position.offset);

        self.with(|log| {
            let start = log.contents.position_after(index);
            start.map_or(0, |start| offset(log.queue.end()).saturating_sub(offset(start)))
        })
    }
}

impl Log {
    /// Adds an entry to the contents in memory, and its record to the write queue. A command must
    /// not use the reserve at the end of a segment (see [`Queue::add`]).
    fn append(&mut self, entry: Entry) -> Result<(), LogError> {
        let record = codec::Entry::from(entry.clone());
        let id = codec::LogId { term: record.term, index: record.index };
        if let Some(last) = self.contents.last()
            && id.index != last.index + 1
        {
            return Err(LogError::Gap { last: last.index, index: id.index });
        }

        let is_command = matches!(entry.payload, Payload::Normal(_));
        let location = self.queue.add(RecordKind::Entry, &record, is_command, &self.contents.state);
        self.contents.push(id, location, Some(entry));
        Ok(())
    }

    fn truncate(&mut self, from: u64) {
        self.contents.truncate(from);
        let is_command = false;
        self.queue.add(RecordKind::Truncation, &from, is_command, &self.contents.state);
    }

    /// Deletes the entries up to `last`, and lets the writer delete the segments that are no longer
    /// needed.
    fn purge(&mut self, last: codec::LogId) {
        self.contents.purge(last);
        debug_assert!(
            self.contents.state.purged.is_some_and(|purged| purged.index >= last.index),
            "the state of the log records each purge"
        );

        let first = self.contents.position_after(last.index);
        if first.is_none() {
            // The log is empty now, and the next entry does not have to follow the deleted ones,
            // for example after a snapshot was installed. The truncation record lets recovery
            // accept that gap.
            self.truncate(0);
        }

        let first_needed = first.unwrap_or(self.queue.end());
        self.queue.release_before(first_needed.segment);
    }

    /// Queues a group for the ID of the last committed entry, if its deadline has passed.
    pub(super) fn store_commit_if_due(&mut self, now: Instant) {
        let is_due = self.commit_deadline.is_some_and(|deadline| deadline <= now);
        if is_due && matches!(self.status, Status::Open) {
            self.queue.finish(None, &self.contents.state);
        }
    }

    /// Returns the next group of Raft log records for the writer thread.
    pub(super) fn next_group(&mut self) -> Option<Group> {
        let group = self.queue.next(&self.contents.state)?;
        // This group has the current state, or a waiting group will get it.
        self.commit_deadline = None;
        Some(group)
    }

    /// Removes and returns all Raft log segments before this one.
    pub(super) fn remove_before(&mut self, segment: u32) -> BTreeMap<u32, Arc<Segment>> {
        debug_assert!(
            self.contents.position_after(0).is_none_or(|first| first.segment >= segment),
            "only segments without entries are deleted"
        );

        let needed = self.segments.split_off(&segment);
        debug_assert!(self.segments.is_empty() || !needed.is_empty(), "the newest segment stays");
        mem::replace(&mut self.segments, needed)
    }
}
