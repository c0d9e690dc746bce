//! Tests of the Raft log on a simulated disk.

use std::{
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use bytes::Bytes;
use conformance::Random;
use futures_util::FutureExt as _;
use openraft::storage::RaftLogStorage as _;

use crate::{
    codec::{self, LogId, Vote},
    disk::simulated::{Operation, SimulatedDisk},
    log::{LogError, LogStore, OpenedLog, Sizes, queue::Callback, record::State, writer::Writer},
};

mod damage;
mod files;
mod power;

const SMALL: Sizes = Sizes { segment: 2048, reserve: 256, cache: 600 };

/// A Raft log whose writer runs only when the test calls it. So each test run does the same.
struct TestLog {
    store: LogStore,
    writer: Writer,
}

/// Everything that a Raft log contains.
#[derive(Clone, Debug, Default, PartialEq)]
struct LogContent {
    state: State,
    entries: Vec<codec::Entry>,
}

#[derive(Clone, Debug)]
enum Change {
    Append(Vec<codec::Entry>),
    Vote(Vote),
    /// Saves the last committed Raft log entry.
    Commit(LogId),
    /// Deletes all Raft log entries from this index on.
    Truncate(u64),
    /// Deletes all Raft log entries up to this one.
    Purge(LogId),
}

impl TestLog {
    fn open(disk: &SimulatedDisk) -> Result<Self, LogError> {
        let OpenedLog { store, writer } = LogStore::open_on(Arc::new(disk.clone()), SMALL)?;
        Ok(Self { store, writer })
    }

    fn change(&self, change: Change, callback: Callback) -> Result<(), LogError> {
        let shared = &self.store.0.shared;
        match change {
            Change::Append(entries) => {
                shared.append(entries.into_iter().map(Into::into), callback)?;
            }
            Change::Vote(vote) => shared.save_vote(vote.into(), callback)?,
            Change::Commit(id) => shared.save_committed(Some(id.into())),
            Change::Truncate(from) => shared.truncate(from)?,
            Change::Purge(last) => shared.purge(last.into())?,
        }
        Ok(())
    }

    /// Writes the next group of log records. Returns `false` if there is none.
    fn write_group(&mut self) -> bool {
        let group = self.store.0.shared.with(|log| log.next_group());
        let Some(group) = group else { return false };
        self.writer.process(group, &|job| job());
        true
    }

    /// Writes the group that is due after an idle second. Returns `false` if there is none.
    fn write_after_pause(&mut self) -> bool {
        let later = Instant::now() + Duration::from_secs(1);
        self.store.0.shared.with(|log| log.store_commit_if_due(later));
        self.write_group()
    }

    /// Changes the Raft log and writes it to disk. Returns the result that the callback got.
    fn write(&mut self, change: Change) -> std::io::Result<()> {
        let (sender, result) = mpsc::channel();
        self.change(change, Box::new(move |result| sender.send(result).unwrap()))?;
        while self.write_group() {}
        result.try_recv().unwrap_or(Ok(()))
    }

    fn content(&self) -> Result<LogContent, LogError> {
        let entries = self.store.select(0..u64::MAX, usize::MAX).read()?;
        Ok(LogContent {
            state: self.store.0.shared.with(|log| log.contents.state.clone()),
            entries: entries.into_iter().map(Into::into).collect(),
        })
    }
}

impl LogContent {
    /// Applies a change to the expected Raft log. Returns the states that a crash can leave: an
    /// entry may be stored without those that are appended after it.
    fn apply(&self, change: &Change) -> Vec<Self> {
        let parts = match change {
            Change::Append(entries) => {
                entries.iter().map(|entry| Change::Append(vec![entry.clone()])).collect()
            }
            _ => vec![change.clone()],
        };
        let mut next = self.clone();
        let apply = |part| {
            next.apply_part(part);
            next.clone()
        };
        parts.iter().map(apply).collect()
    }

    fn apply_part(&mut self, change: &Change) {
        match change {
            Change::Append(entries) => self.entries.extend_from_slice(entries),
            Change::Vote(vote) => self.state.vote = Some(vote.clone()),
            Change::Commit(id) => self.state.committed = Some(*id),
            Change::Truncate(from) => self.entries.retain(|entry| entry.index < *from),
            Change::Purge(last) => {
                self.entries.retain(|entry| entry.index > last.index);
                self.state.purged = Some(*last);
            }
        }
    }

    fn term(&self) -> u64 {
        self.state.vote.as_ref().map_or(1, |vote| vote.term)
    }

    /// Returns the index of the next Raft log entry.
    fn next(&self) -> u64 {
        let last = self.entries.last().map(|entry| entry.index);
        last.or(self.state.purged.map(|id| id.index)).map_or(0, |last| last + 1)
    }

    /// Returns a random change of the Raft log that Raft could make.
    fn random_change(&self, random: &mut Random) -> Change {
        let fixed = [self.state.committed, self.state.purged].into_iter().flatten();
        let uncommitted = fixed.map(|id| id.index + 1).max().unwrap_or(0);
        let id = |entry: &codec::Entry| LogId { term: entry.term, index: entry.index };
        let (committed, open): (Vec<_>, Vec<_>) =
            self.entries.iter().map(id).partition(|id| id.index < uncommitted);
        match random.below(100) {
            0..12 => Change::Vote(vote(self.term() + 1)),
            12..20 if !open.is_empty() => {
                Change::Truncate(uncommitted + random.below(open.len()) as u64)
            }
            20..40 if !open.is_empty() => Change::Commit(open[random.below(open.len())]),
            40..55 if !committed.is_empty() => {
                Change::Purge(committed[random.below(committed.len())])
            }
            // A snapshot of the leader replaces the log.
            55..57 => {
                let index = self.next() + random.below(5) as u64;
                Change::Purge(LogId { term: self.term(), index })
            }
            // This entry is larger than a segment.
            57..59 => {
                let command = Some(Bytes::from(random.bytes(3_000)));
                let (term, index) = (self.term(), self.next());
                Change::Append(vec![codec::Entry { term, index, command, membership: None }])
            }
            _ => self.append(1 + random.below(4), random),
        }
    }

    /// Returns Raft log entries of random length that can follow the last one.
    fn append(&self, count: usize, random: &mut Random) -> Change {
        let next = self.next();
        let entry = |index| {
            let length = random.below(200);
            let command = random.percent(90).then(|| Bytes::from(random.bytes(length)));
            codec::Entry { term: self.term(), index, command, membership: None }
        };
        Change::Append((next..next + count as u64).map(entry).collect())
    }
}

fn vote(term: u64) -> Vote {
    Vote { term, node: "node-1".to_owned(), committed: term.is_multiple_of(2) }
}

#[test]
fn waiting_changes_need_one_sync() {
    let disk = SimulatedDisk::default();
    let mut log = TestLog::open(&disk).unwrap();
    log.write(Change::Vote(vote(1))).unwrap();
    let before = disk.operation_count();
    for term in 2..12 {
        log.change(Change::Vote(vote(term)), Box::new(|result| result.unwrap())).unwrap();
    }
    while log.write_group() {}
    let operations = &disk.operations()[before..];
    assert!(
        matches!(operations, [Operation::Write { .. }, Operation::SyncFile { .. }]),
        "{operations:?}"
    );
}

#[test]
fn a_commit_needs_its_own_sync_only_if_no_write_follows() {
    let disk = SimulatedDisk::default();
    let mut log = TestLog::open(&disk).unwrap();
    let commit = |log: &TestLog, index| {
        log.change(Change::Commit(LogId { term: 1, index }), Box::new(drop)).unwrap();
    };
    let stored_commit = || {
        let disk = SimulatedDisk::new(disk.image().after_power_failure(|| true));
        TestLog::open(&disk).unwrap().content().unwrap().state.committed.map(|id| id.index)
    };
    log.write(LogContent::default().append(1, &mut Random::new(1))).unwrap();

    commit(&log, 0);
    assert!(!log.write_group());
    log.write(log.content().unwrap().append(1, &mut Random::new(1))).unwrap();
    assert_eq!(stored_commit(), Some(0));
    assert!(!log.write_after_pause());

    commit(&log, 1);
    assert!(log.write_after_pause());
    assert_eq!(stored_commit(), Some(1));
    assert!(!log.write_after_pause());
}

#[test]
fn a_truncation_is_durable_when_it_returns() {
    let disk = SimulatedDisk::default();
    let mut log = TestLog::open(&disk).unwrap();
    log.write(LogContent::default().append(3, &mut Random::new(1))).unwrap();
    let mut store = log.store.clone();
    let mut truncation = Box::pin(store.truncate_after(None));
    while truncation.as_mut().now_or_never().is_none() {
        assert!(log.write_group());
    }
    let disk = SimulatedDisk::new(disk.image().after_power_failure(|| true));
    assert_eq!(TestLog::open(&disk).unwrap().content().unwrap().entries.len(), 0);
}
