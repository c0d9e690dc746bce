//! The sequencer: it merges waiting commits, and sends one batch at a time to the storage.
//!
//! The versions of the storage reveal no order, so only the writer can give commits an order. A
//! commit that finds the sequencer idle writes its own batch. A task writes the commits that had to
//! wait.
//!
//! A *candidate* is a waiting commit that may join the next batch. An *owner* is an entry that
//! decides the class of other keys (`class.rs`). `tail.rs` explains *gaps*.

use std::{
    iter, mem,
    sync::Arc,
    time::{Duration, Instant},
};

use plugin_api::{Check, ErrorKind, Version, Write};
use storage::{Group, GroupMember};
use tokio::sync::oneshot;

use super::{
    Ending,
    followers::{self, Followers},
    log::Buffered,
    owners::Owners,
    records::{self, EMPTY_RECORD_BYTES, KEY_BYTES, RecordName},
    tail::{SentBatch, Tail},
};
use crate::{
    Class, CommitLog, Error, Result, Rule,
    commit::{Batch, convert_error_under_claim},
    detached::unknown_outcome,
    entry::OVERHEAD,
};

/// Maximum time for which a commit waits for its batch.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum number of waiting commits that the sequencer considers for one batch.
const CANDIDATES_MAX: usize = 1024;
/// Maximum size of a log record, in bytes.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// The commits that wait for the sequencer.
pub(super) struct Queue {
    waiting: Vec<WaitingCommit>,
    /// The state of the sequencer while it is idle. Whoever takes it writes the next batch.
    idle: Option<Box<Sequencer>>,
}

/// A commit that has no result yet.
struct WaitingCommit {
    /// The first check is that of the claim.
    checks: Vec<Check>,
    writes: Vec<Write>,
    rules: Vec<Rule>,
    /// The class of each write. Empty until the commit is a candidate for a batch.
    classes: Vec<Class>,
    /// Widest class that the commit may write.
    writable: Class,
    /// The limits of the secondaries. `None` for a commit that comes from the primary cluster,
    /// which has accepted it already.
    followers: Option<Arc<Followers>>,
    /// Whether the commit can change the class of other keys. It then has a batch of its own.
    writes_owner: bool,
    deadline: Instant,
    result: oneshot::Sender<Result<Vec<Version>>>,
}

/// The state that the sequencer keeps from one batch to the next.
struct Sequencer {
    owners: Owners,
    /// Commits that were taken from the queue, the oldest first.
    taken: Vec<WaitingCommit>,
    /// Maximum number of commits in the next batch.
    group_max: usize,
    tail: Tail,
}

/// Guard that ends the stream if the sequencer is interrupted, for example by a panic.
struct InterruptionGuard(Option<CommitLog>);

/// The commits of one batch, and the value of their log record.
struct MergedBatch<'a> {
    group: Group<'a>,
    value: Vec<u8>,
}

/// What the storage's answer means for the candidates of a batch.
struct BatchOutcome {
    /// The result of each candidate, or `None` if it must be sent again.
    results: Vec<Option<Result<Vec<Version>>>>,
    /// The record of the batch, if the batch was written with one.
    record: Option<RecordName>,
}

impl Queue {
    /// Creates an empty queue.
    pub(super) fn new(owners: Owners, tail: Tail) -> Self {
        let sequencer = Sequencer { owners, taken: Vec::new(), group_max: usize::MAX, tail };
        Self { waiting: Vec::new(), idle: Some(Box::new(sequencer)) }
    }
}

// === impl CommitLog ===

impl CommitLog {
    /// Returns the rule of each write, or `None` if all keys are private and need no number.
    pub(crate) fn rules(&self, writes: &[Write]) -> Option<Vec<Rule>> {
        let classifier = &self.0.options.classifier;
        let rules: Vec<_> = writes.iter().map(|write| classifier.rule(write.key())).collect();
        rules.iter().any(|rule| rule.class != Class::Private).then_some(rules)
    }

    /// Gives a commit its number and writes it. This future must not be dropped.
    pub(crate) async fn commit(&self, batch: Batch, rules: Vec<Rule>) -> Result<Vec<Version>> {
        debug_assert_eq!(rules.len(), batch.writes.len(), "each write has a rule");

        let (sender, receiver) = oneshot::channel();
        let waiting = WaitingCommit {
            checks: iter::once(self.0.context.claim.check()).chain(batch.checks).collect(),
            writes: batch.writes,
            classes: Vec::new(),
            writable: if batch.is_replicated { Class::Shared } else { self.0.options.writable },
            followers: (!batch.is_replicated).then(|| Arc::clone(&self.0.followers.lock())),
            writes_owner: rules.iter().any(|rule| rule.is_owner),
            rules,
            deadline: Instant::now() + WAIT_MAX,
            result: sender,
        };

        // The limits are checked now, because an oversized commit would make its whole batch fail.
        self.0.context.barrier.inner.store.check_limits(&waiting.checks, &waiting.writes)?;

        let idle = {
            let mut queue = self.0.queue.lock();
            // This check runs under the lock, so no commit joins after an interruption has emptied the
            // queue.
            self.check()?;
            queue.waiting.push(waiting);
            queue.idle.take()
        };
        if let Some(sequencer) = idle {
            let running = InterruptionGuard(Some(self.clone()));
            match self.write_next_batch(sequencer).await {
                Some(sequencer) => drop(tokio::spawn(self.clone().drain(sequencer, running))),
                None => running.finish(),
            }
        }

        receiver.await.unwrap_or_else(|_dropped| Err(unknown_outcome()))
    }

    /// Writes batches until no commit waits.
    async fn drain(self, mut sequencer: Box<Sequencer>, running: InterruptionGuard) {
        while let Some(next) = self.write_next_batch(sequencer).await {
            sequencer = next;
            // A storage in memory never waits, so this task could keep its thread for ever.
            tokio::task::coop::consume_budget().await;
        }
        running.finish();
    }

    /// Writes one batch. Returns the sequencer if further commits wait, and else becomes idle.
    async fn write_next_batch(&self, mut sequencer: Box<Sequencer>) -> Option<Box<Sequencer>> {
        sequencer.taken.append(&mut self.0.queue.lock().waiting);
        let candidates = self.take_candidates(&mut sequencer).await;
        if !candidates.is_empty() {
            self.0.state.lock().calls_sent += 1;
            let outcome = self.write(&mut sequencer, &candidates).await;
            self.publish(&mut sequencer, candidates, outcome);
        }

        // One lock covers the test and the change, so no commit stays in the queue of an idle sequencer.
        let mut queue = self.0.queue.lock();
        if sequencer.taken.is_empty() && queue.waiting.is_empty() {
            queue.idle = Some(sequencer);
            return None;
        }
        Some(sequencer)
    }

    /// Takes the candidates for the next batch, and answers the commits that are refused.
    ///
    /// No commit overtakes one that writes an owner. So the classes of a commit are those at its
    /// place in the order.
    async fn take_candidates(&self, sequencer: &mut Sequencer) -> Vec<WaitingCommit> {
        let first = sequencer.taken.iter().take(CANDIDATES_MAX);
        // Takes the commits before the first one that writes an owner. If that one is at the front,
        // takes it alone.
        let count = first.take_while(|commit| !commit.writes_owner).count().max(1);
        let later = sequencer.taken.split_off(count.min(sequencer.taken.len()));

        let mut candidates = Vec::with_capacity(count);
        let now = Instant::now();
        for mut commit in mem::replace(&mut sequencer.taken, later) {
            let admitted = match self.check() {
                Ok(()) if commit.deadline < now => Err(busy()),
                Ok(()) => commit.classify(&mut sequencer.owners).await,
                Err(error) => Err(error),
            };
            match admitted {
                Ok(()) => candidates.push(commit),
                Err(error) => commit.answer(Err(error)),
            }
        }

        storage::order_fairly(&mut candidates, &self.0.context.barrier.inner.store.limits);
        candidates
    }

    /// Merges candidates, and writes them together with their log record.
    async fn write(&self, sequencer: &mut Sequencer, candidates: &[WaitingCommit]) -> BatchOutcome {
        debug_assert!(
            candidates.len() == 1 || candidates.iter().all(|commit| !commit.writes_owner),
            "a commit that writes an owner has a batch of its own"
        );

        // The gap is closed before the merge, because this changes the number of the next commit.
        let uses_reserve = candidates.first().is_some_and(|it| storage::uses_reserve(&it.writes));
        let gap_closed = self.close_gap(&mut sequencer.tail, uses_reserve).await;
        let MergedBatch { group, value } = self.merge(candidates, sequencer.group_max);

        let logged = match gap_closed {
            Ok(()) => self.send_logged(&group, &value, &mut sequencer.tail).await,
            Err(error) => Err(error),
        };
        let sent = match logged {
            Err(error) if self.fits_gap(&group, &error) => {
                self.send_unlogged(&group, &value, &mut sequencer.tail).await
            }
            logged => logged,
        };

        self.outcome(sequencer, candidates, &group, sent)
    }

    /// Divides the result of a batch among its candidates. Also sets the size of the next batch, and
    /// ends the stream if the error requires it.
    fn outcome(
        &self,
        sequencer: &mut Sequencer,
        candidates: &[WaitingCommit],
        group: &Group<'_>,
        sent: Result<SentBatch>,
    ) -> BatchOutcome {
        let record = sent.as_ref().ok().and_then(|sent| sent.record);
        let result = match sent {
            Ok(sent) => Ok(sent.versions),
            Err(Error::Storage(error)) => Err(error),
            Err(error) => {
                let results = candidates.iter().map(|_| Some(Err(error.clone()))).collect();
                return BatchOutcome { results, record: None };
            }
        };
        let results = group.results(candidates, &result);

        // If the storage has rejected the batch and no commit has a result, any of them may be the
        // cause. The next batch is half as large, until the faulty commit is alone.
        let is_refused = results.iter().all(Option::is_none);
        sequencer.group_max = if is_refused { group.len().div_ceil(2) } else { usize::MAX };

        let convert = |error| convert_error_under_claim(Error::Storage(error));
        let results = results.into_iter().map(|it| it.map(|it| it.map_err(convert))).collect();
        if let Some(ending) = result.err().and_then(|error| Ending::after(&convert(error))) {
            self.0.context.lifetime.end(ending);
        }
        BatchOutcome { results, record }
    }

    /// Returns as many candidates as fit into a batch together with their log record, and the value
    /// of this record. If the keys of a single commit do not fit, the record has none.
    fn merge<'a>(&self, candidates: &'a [WaitingCommit], mut group_max: usize) -> MergedBatch<'a> {
        let storage = self.0.context.barrier.inner.store.limits;
        let limits = storage.with_batches(self.limits().writes, self.limits().bytes);
        let first = self.0.state.lock().newest.last + 1;
        let without_keys = || records::encode(first, iter::empty());

        loop {
            let group = Group::new(candidates, &limits, group_max);
            if !self.0.options.is_source {
                return MergedBatch { group, value: without_keys() };
            }

            let members =
                candidates.iter().zip(group.members()).filter(|(_, is_member)| **is_member);
            let value =
                records::encode(first, members.flat_map(|(commit, _)| commit.logged_keys()));

            // `free` is the space for the whole record: what the group leaves, plus the size of a
            // record without keys, which `limits` has set aside. `room` is the space for the
            // record's encrypted value.
            let free = limits.max_batch_bytes.saturating_sub(group.bytes()) + EMPTY_RECORD_BYTES;
            let room = (free - KEY_BYTES).min(storage.max_value_bytes).min(RECORD_BYTES_MAX);
            if value.len() + OVERHEAD <= room {
                return MergedBatch { group, value };
            }
            if group.len() <= 1 {
                return MergedBatch { group, value: without_keys() };
            }

            group_max = group.len() / 2;
        }
    }

    /// Ends the stream, because the storage no longer has its last write. The next activation
    /// continues at the storage's last number, so a secondary that is ahead notices the loss.
    pub(super) fn lost_commits(&self) -> Error {
        tracing::error!(
            "the storage has lost commits that it had confirmed, for example by a failover to a \
             lagging replica; the server reloads its state; a secondary may hold the lost data"
        );
        self.0.context.lifetime.end(Ending::Outdated);
        Error::StreamEnded
    }

    /// Advances the position, and then answers the candidates that have a result.
    fn publish(
        &self,
        sequencer: &mut Sequencer,
        candidates: Vec<WaitingCommit>,
        outcome: BatchOutcome,
    ) {
        let mut again = Vec::new();
        let mut answers = Vec::new();
        let mut written = Vec::new();
        let now = Instant::now();

        for (commit, result) in candidates.into_iter().zip(outcome.results) {
            let Some(result) = result else {
                again.push(commit);
                continue;
            };

            if commit.writes_owner {
                commit.writes.iter().for_each(|write| sequencer.owners.forget(write.key()));
            }
            if result.is_ok() && self.0.options.is_source {
                let writes = commit.writes.into_iter().zip(commit.classes).collect();
                written.push(Buffered::new(writes, now));
            }
            answers.push((commit.result, result));
        }
        sequencer.taken.splice(0..0, again);

        let mut state = self.0.state.lock();
        state.calls_ended += 1;
        debug_assert_eq!(
            state.calls_ended, state.calls_sent,
            "the storage gets one batch at a time"
        );
        debug_assert!(
            outcome.record.is_none() || state.unlogged == 0,
            "no record follows an open gap"
        );
        debug_assert!(
            outcome.record.is_none_or(|record| {
                let count = answers.iter().filter(|(_, result)| result.is_ok()).count();
                record.last == state.newest.last + count as u64
            }),
            "each successful commit takes one number"
        );

        match outcome.record {
            Some(record) => state.newest = record,
            None => state.unlogged += answers.iter().filter(|(_, it)| it.is_ok()).count() as u64,
        }
        state.append(written, self.0.options.buffer_bytes);
        drop(state);

        // The answers come last, so that the position includes a commit when its caller continues.
        for (sender, result) in answers {
            // If this fails, the process is stopping.
            drop(sender.send(result));
        }
        self.0.advanced.notify_waiters();
    }
}

fn busy() -> Error {
    let message = "the storage is busy: too many writes are waiting for it";
    Error::Storage(plugin_api::Error::new(ErrorKind::Timeout, message))
}

// === impl WaitingCommit ===

impl WaitingCommit {
    /// Finds the classes of the writes. Fails if the commit may not write one of them.
    async fn classify(&mut self, owners: &mut Owners) -> Result<()> {
        let changed: &[Write] = if self.writes_owner { &self.writes } else { &[] };

        // A commit that was a candidate for an earlier batch has its classes already.
        for (write, rule) in self.writes.iter().zip(&self.rules).skip(self.classes.len()) {
            let class = owners.class(rule, changed).await?;
            if class > self.writable {
                return Err(Error::Replicated(write.key().to_owned()));
            }
            if let Some(followers) = &self.followers {
                followers::check(followers, write, class)?;
            }
            self.classes.push(class);
        }
        Ok(())
    }

    /// Returns the keys for the log record.
    fn logged_keys(&self) -> impl Iterator<Item = (&str, Class)> {
        let keys = self.writes.iter().map(Write::key).zip(self.classes.iter().copied());
        keys.filter(|(_, class)| *class != Class::Private)
    }

    fn answer(self, result: Result<Vec<Version>>) {
        // If this fails, the process is stopping.
        drop(self.result.send(result));
    }
}

impl GroupMember for WaitingCommit {
    fn checks(&self) -> &[Check] {
        &self.checks
    }

    fn writes(&self) -> &[Write] {
        &self.writes
    }
}

// === impl InterruptionGuard ===

impl InterruptionGuard {
    fn finish(mut self) {
        self.0 = None;
    }
}

impl Drop for InterruptionGuard {
    fn drop(&mut self) {
        let Some(log) = &self.0 else { return };
        log.0.context.lifetime.end(Ending::Outdated);
        let waiting = mem::take(&mut log.0.queue.lock().waiting);
        waiting.into_iter().for_each(|commit| commit.answer(Err(Error::StreamEnded)));
    }
}
