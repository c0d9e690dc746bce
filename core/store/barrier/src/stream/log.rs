//! The commit log of a cluster that takes part in replication, and its buffer of recent commits.
//!
//! The log is part of the *stream* of one activation (`stream.rs`). It uses these terms:
//!
//! - A *commit* has the writes of one transaction, and gets the next number.
//! - A *batch* is one call of the storage, which writes one or more commits (`sequencer.rs`).
//! - A *record* is the log entry of a batch. It covers a range of commit numbers (`records.rs`).
//! - A *gap* is a range of commits without a record. A full storage has no space for a record, but
//!   still accepts commits that only delete (`tail.rs`).
//!
//! The buffer holds the encrypted values that the commits have sent to the storage. So it contains no
//! plaintext, and nobody can read it after the barrier was sealed.

use std::{
    collections::VecDeque,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::Write;
use tokio::sync::Notify;

use super::{
    Context,
    followers::Followers,
    history::{History, LogStart},
    owners::Owners,
    records::{EMPTY_RECORD_BYTES, RecordName},
    sequencer::Queue,
};
use crate::{
    Barrier, Class, Classifier, Error, Position, Result, entry::OVERHEAD, keyring::Keyring,
};

/// Default size of the buffer, in bytes.
const BUFFER_BYTES_MAX: usize = 64 << 20;
/// Default size of the stored log, in bytes.
const LOG_BYTES_MAX: u64 = 128 << 20;
/// Estimated memory of a buffered commit or write besides keys and values, in bytes.
const BUFFERED_OVERHEAD: usize = 128;

/// Settings of a [`CommitLog`].
#[derive(Clone)]
pub struct LogOptions {
    /// Gives each key its class.
    pub classifier: Arc<dyn Classifier>,
    /// Widest class that a transaction may write, unless it is
    /// [`replicated`](crate::Transaction::replicated).
    pub writable: Class,
    /// Whether secondaries may follow this cluster. Otherwise the log only counts the commits.
    pub is_source: bool,
    /// Maximum size of the recent commits in memory, in bytes.
    pub buffer_bytes: usize,
    /// Maximum size of the stored log, in bytes.
    pub log_bytes: u64,
}

/// The numbered commits of a cluster. Commits that write only private keys have no number. Clones
/// share the same state.
///
/// After the end of the stream, each method that returns a `Result` fails with
/// [`Error::StreamEnded`].
#[derive(Clone)]
pub struct CommitLog(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) context: Arc<Context>,
    pub(super) options: LogOptions,
    pub(super) history: History,
    pub(super) queue: Mutex<Queue>,
    pub(super) state: Mutex<State>,
    pub(super) followers: Mutex<Arc<Followers>>,
    /// Wakes the tasks in `wait_until` after each batch.
    pub(super) advanced: Notify,
}

pub(super) struct State {
    /// The newest stored record.
    pub(super) newest: RecordName,
    /// Number of finished commits in the gap after the newest record. Zero if there is no gap.
    pub(super) unlogged: u64,
    /// The oldest stored record, if it is known.
    pub(super) oldest: Option<RecordName>,
    /// No secondary needs the commits up to this number.
    pub(super) deletable_up_to: u64,
    /// Number of batches that were sent to the storage. Each batch counts as one call.
    pub(super) calls_sent: u64,
    /// Number of batches that the storage has answered.
    pub(super) calls_ended: u64,
    /// The most recent commits, the oldest first.
    buffer: VecDeque<Arc<Buffered>>,
    buffer_bytes: usize,
}

/// A commit in the buffer.
pub(super) struct Buffered {
    time: Instant,
    bytes: usize,
    writes: Vec<(Write, Class)>,
}

/// A commit with its decrypted values, without private keys.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Commit {
    /// The position after this commit.
    pub position: Position,
    /// The writes of the commit.
    pub changes: Vec<Change>,
}

/// The state of one key. `Debug` does not show the value.
#[derive(Clone, Eq, PartialEq)]
pub struct Change {
    /// Storage key.
    pub key: String,
    /// Decrypted value, or `None` if the key is deleted.
    pub value: Option<Bytes>,
    /// Class of the key at the time of the commit or the read.
    pub class: Class,
}

/// The limits of one commit, for decrypted values.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct CommitLimits {
    /// Maximum number of writes.
    pub writes: usize,
    /// Maximum size of all keys and values, plus [`Self::WRITE_OVERHEAD`] for each write.
    pub bytes: usize,
    /// Maximum length of a key, in bytes.
    pub key_bytes: usize,
    /// Maximum length of a value, in bytes.
    pub value_bytes: usize,
}

impl CommitLimits {
    /// Number of bytes that encryption adds to a value.
    pub const WRITE_OVERHEAD: usize = OVERHEAD;

    pub(super) fn of(barrier: &Barrier) -> Self {
        let limits = &barrier.inner.store.limits;
        Self {
            writes: limits.max_batch_ops.saturating_sub(1),
            bytes: limits.max_batch_bytes.saturating_sub(EMPTY_RECORD_BYTES),
            key_bytes: limits.max_key_bytes,
            value_bytes: limits.max_value_bytes.saturating_sub(OVERHEAD),
        }
    }
}

impl LogOptions {
    /// Returns settings with a buffer of 64 MiB and a log of 128 MiB.
    pub fn new(classifier: Arc<dyn Classifier>, writable: Class, is_source: bool) -> Self {
        Self {
            classifier,
            writable,
            is_source,
            buffer_bytes: BUFFER_BYTES_MAX,
            log_bytes: LOG_BYTES_MAX,
        }
    }
}

impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = if self.value.is_some() { "put" } else { "delete" };
        write!(f, "{action} {:?} ({:?})", self.key, self.class)
    }
}

// === impl CommitLog ===

impl CommitLog {
    /// Reads the last number, and appends the activation to the history.
    pub(super) async fn open(context: &Arc<Context>, options: LogOptions) -> Result<Self> {
        let LogStart { history, newest, tail } = History::append(context).await?;
        let queue = Queue::new(Owners::new(&context.barrier, &options.classifier), tail);

        let state = State {
            newest,
            unlogged: 0,
            oldest: None,
            deletable_up_to: if options.is_source { 0 } else { u64::MAX },
            calls_sent: 0,
            calls_ended: 0,
            buffer: VecDeque::new(),
            buffer_bytes: 0,
        };

        Ok(Self(Arc::new(Inner {
            context: Arc::clone(context),
            options,
            history,
            queue: Mutex::new(queue),
            state: Mutex::new(state),
            followers: Mutex::default(),
            advanced: Notify::new(),
        })))
    }

    /// Returns the position after the last finished commit. A commit has finished before its
    /// transaction returns.
    pub fn position(&self) -> Position {
        self.0.history.position(self.0.state.lock().last())
    }

    /// Returns a random ID that stays the same across activations. It changes after an older release
    /// was active, which ignores replication, and after a restore that deletes the claim.
    pub fn lineage(&self) -> [u8; 16] {
        self.0.context.claim.lineage
    }

    /// Reports whether the data of this cluster has been at a position.
    pub fn contains(&self, position: Position) -> bool {
        (self.0.history.start()..=self.position().number).contains(&position.number)
            && self.0.history.position(position.number) == position
    }

    /// Waits until a commit with a higher number has finished.
    pub async fn wait_beyond(&self, number: u64) -> Result<()> {
        self.wait_until(|state| state.last() > number).await
    }

    /// Waits for the batch that the storage is writing now, and returns the position after it. This
    /// position includes everything that an earlier read of the storage can have seen.
    ///
    /// Ends the stream if the storage has lost commits, because those reads may then be outdated.
    pub async fn settled(&self) -> Result<Position> {
        let sent = self.0.state.lock().calls_sent;
        self.wait_until(|state| state.calls_ended >= sent).await?;

        // There are two signs of lost commits. The first is that the newest record is missing.
        // `last` is 0 if the log has no record yet.
        let newest = self.0.state.lock().newest;
        let is_missing = newest.last > 0
            && self.0.context.barrier.inner.store.get(&newest.key()).await?.is_none();
        // A batch may have added a record during the read, so `newest` is compared again. The
        // missing record then proves nothing, because `trim` may delete all but the newest one. On
        // a storage with checks, the new batch has itself verified the previous record.
        //
        // The second sign concerns the commits of a gap, which have no record. They have deleted
        // the history entry, so `has_lost_gap` tests whether that entry is back.
        if (is_missing && self.0.state.lock().newest == newest) || self.has_lost_gap().await? {
            return Err(self.lost_commits());
        }

        self.check()?;
        Ok(self.position())
    }

    /// Returns the commits after a number, or `None` if the buffer lacks the first of them. Only the
    /// first commit may exceed `bytes_max`.
    pub fn buffered(&self, after: u64, bytes_max: usize) -> Result<Option<Vec<Commit>>> {
        self.check()?;

        // The commits are decrypted outside the lock, which the sequencer needs for each batch.
        let Some(buffered) = self.0.state.lock().commits_after(after, bytes_max) else {
            return Ok(None);
        };

        let numbered = buffered.iter().zip(after + 1..);
        let commits = numbered.map(|(commit, number)| self.decrypt(commit, number));
        commits.collect::<Result<_>>().map(Some)
    }

    /// Returns the time since a commit, while it is in the buffer.
    pub fn age(&self, number: u64) -> Option<Duration> {
        let state = self.0.state.lock();
        let index = state.index_after(number.checked_sub(1)?)?;
        Some(state.buffer.get(index)?.time.elapsed())
    }

    /// Keeps the stored records of the commits after `number`, within the size of the log, and
    /// permits the deletion of the others. A later call may lower the number.
    pub fn keep_after(&self, number: u64) {
        self.0.state.lock().deletable_up_to = number;
    }

    /// Returns the limits of one commit, without the share of its log record.
    pub fn limits(&self) -> CommitLimits {
        CommitLimits::of(&self.0.context.barrier)
    }

    /// Reports whether a key never leaves its cluster.
    pub fn is_private(&self, key: &str) -> bool {
        self.0.options.classifier.rule(key).class == Class::Private
    }

    /// Returns the present class of a key.
    pub async fn class_of(&self, key: &str) -> Result<Class> {
        self.check()?;
        self.owners().class(&self.0.options.classifier.rule(key), &[]).await
    }

    /// Returns a new, empty cache for finding the classes of keys. The class of a key can depend on
    /// other entries, its *owners*, such as the record of its mount (`class.rs`).
    pub(super) fn owners(&self) -> Owners {
        Owners::new(&self.0.context.barrier, &self.0.options.classifier)
    }

    pub(super) fn check(&self) -> Result<()> {
        self.0.context.lifetime.check()
    }

    /// Waits until the state fulfills a condition. Fails if the stream has ended.
    pub(super) async fn wait_until(&self, is_reached: impl Fn(&State) -> bool) -> Result<()> {
        loop {
            // Created before the check, so that no batch is missed.
            let advanced = self.0.advanced.notified();
            if is_reached(&self.0.state.lock()) {
                return self.check();
            }
            tokio::select! {
                biased;
                () = advanced => {}
                _ = self.0.context.lifetime.ended() => return Err(Error::StreamEnded),
            }
        }
    }

    fn decrypt(&self, commit: &Buffered, number: u64) -> Result<Commit> {
        let changes = self.0.context.barrier.with_keyring(|keyring| {
            commit
                .writes
                .iter()
                .map(|(write, class)| decrypt_write(keyring, write, *class))
                .collect()
        })?;
        Ok(Commit { position: self.0.history.position(number), changes })
    }
}

fn decrypt_write(keyring: &Keyring, write: &Write, class: Class) -> Result<Change> {
    let value = match write {
        Write::Put(key, stored) => Some(keyring.decrypt(key, stored)?),
        Write::Delete(_) => None,
    };
    Ok(Change { key: write.key().to_owned(), value, class })
}

// === impl State ===

impl State {
    /// Returns the number of the last finished commit.
    const fn last(&self) -> u64 {
        self.newest.last + self.unlogged
    }

    /// Moves the end of the log to the record that closes a gap (see `tail.rs`). The buffer is
    /// emptied, because it cannot skip numbers.
    pub(super) fn skip_to(&mut self, record: RecordName) {
        debug_assert!(record.last > self.last(), "the end of a gap lies after its commits");

        self.newest = record;
        self.unlogged = 0;
        self.buffer_bytes = 0;
        self.buffer.clear();
    }

    /// Appends the commits of a batch to the buffer, and drops the oldest ones beyond `bytes_max`.
    pub(super) fn append(&mut self, commits: Vec<Arc<Buffered>>, bytes_max: usize) {
        self.buffer_bytes += commits.iter().map(|commit| commit.bytes).sum::<usize>();
        self.buffer.extend(commits);
        while self.buffer_bytes > bytes_max
            && let Some(oldest) = self.buffer.pop_front()
        {
            self.buffer_bytes -= oldest.bytes;
        }
    }

    /// Returns the commits after a number, or `None` if the buffer lacks the first of them. Only the
    /// first commit may exceed `bytes_max`.
    fn commits_after(&self, number: u64, bytes_max: usize) -> Option<Vec<Arc<Buffered>>> {
        let first = self.index_after(number)?;

        let mut commits = Vec::new();
        let mut bytes = 0;
        for commit in self.buffer.range(first..) {
            bytes += commit.bytes;
            if bytes > bytes_max && !commits.is_empty() {
                break;
            }
            commits.push(Arc::clone(commit));
        }
        Some(commits)
    }

    /// Returns the index in the buffer of the commit that follows a number.
    fn index_after(&self, number: u64) -> Option<usize> {
        // The buffer ends with the commit `last()`. If that is 10 and `number` is 7, the result is
        // the third index from the end.
        let later = usize::try_from(self.last().checked_sub(number)?).ok()?;
        self.buffer.len().checked_sub(later)
    }
}

impl Buffered {
    pub(super) fn new(mut writes: Vec<(Write, Class)>, time: Instant) -> Arc<Self> {
        writes.retain(|(_, class)| *class != Class::Private);
        let bytes: usize = writes.iter().map(|(write, _)| BUFFERED_OVERHEAD + write.bytes()).sum();
        Arc::new(Self { time, bytes: BUFFERED_OVERHEAD + bytes, writes })
    }
}
