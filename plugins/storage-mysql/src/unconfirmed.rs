//! Keeps reads from returning a write that a crash of the database can still undo.
//!
//! Without a binary log, InnoDB shows a commit to readers before the commit is on disk. So a read
//! waits until the database has answered the running batches that write its keys. The writes of
//! other nodes need no such care: the first commit of a new active node flushes all earlier ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    sync::Arc,
};

use parking_lot::Mutex;
use plugin_api::{Op, Result, Write};
use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

use crate::error::Failure;

/// The batches of a storage instance that the database has not answered yet.
#[derive(Default)]
pub(crate) struct Unconfirmed(Mutex<State>);

#[derive(Default)]
struct State {
    running: BTreeMap<u64, RunningBatch>,
    /// Number of batches that have started.
    started: u64,
    /// Number of batches that have ended without a confirmed outcome.
    unknown_outcomes: u64,
}

struct RunningBatch {
    keys: BTreeSet<String>,
    /// A channel that closes at the end of the batch.
    end: watch::Sender<()>,
}

/// The registration of a running batch. Dropping it lets the waiting reads continue.
pub(crate) struct Running {
    all: Arc<Unconfirmed>,
    number: u64,
    /// Whether the database has committed or refused the batch.
    pub(crate) is_confirmed: bool,
}

/// The keys that a read depends on.
#[derive(Clone, Copy)]
pub(crate) enum Keys<'a> {
    One(&'a str),
    WithPrefix(&'a str),
}

impl Keys<'_> {
    fn overlap(self, written: &BTreeSet<String>) -> bool {
        match self {
            Self::One(key) => written.contains(key),
            Self::WithPrefix(prefix) => {
                let mut rest = written.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
                rest.next().is_some_and(|key| key.starts_with(prefix))
            }
        }
    }
}

impl Unconfirmed {
    /// Registers a batch before it is sent.
    pub(crate) fn begin(self: &Arc<Self>, writes: &[Write]) -> Running {
        let keys = writes.iter().map(|write| write.key().to_owned()).collect();
        let mut state = self.0.lock();
        let number = state.started;
        state.started += 1;
        state.running.insert(number, RunningBatch { keys, end: watch::Sender::new(()) });
        Running { all: self.clone(), number, is_confirmed: false }
    }

    /// Runs a read, and then waits for the running batches that it may have seen. Repeats the read
    /// if any batch has ended with an unknown outcome meanwhile.
    pub(crate) async fn read<T, F>(&self, op: Op, keys: Keys<'_>, read: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        loop {
            let unknown_outcomes = self.0.lock().unknown_outcomes;
            let found = read().await?;

            for mut end in self.writers_of(keys) {
                // Nothing is ever sent, so the wait ends when the channel closes.
                let waited = timeout_at(Instant::from_std(op.deadline), end.changed()).await;
                let _closed = waited.map_err(|_elapsed| Failure::Unanswered)?;
            }

            if self.0.lock().unknown_outcomes == unknown_outcomes {
                return Ok(found);
            }
        }
    }

    /// Returns a channel for each running batch that writes one of the keys. It closes when the
    /// batch ends.
    fn writers_of(&self, keys: Keys<'_>) -> Vec<watch::Receiver<()>> {
        let state = self.0.lock();
        let writers = state.running.values().filter(|batch| keys.overlap(&batch.keys));
        writers.map(|batch| batch.end.subscribe()).collect()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut state = self.all.0.lock();
        if !self.is_confirmed {
            state.unknown_outcomes += 1;
        }
        state.running.remove(&self.number);
    }
}
