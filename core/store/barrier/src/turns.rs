//! Commits on a storage without checks. They take turns, and the store does their checks.
//!
//! Each commit joins a queue, and then waits for the lock of the store. The commit that gets the
//! lock also writes other commits in the queue. One such round is a *turn*. It writes only one of
//! two kinds of commits:
//!
//! - Commits with a journal record (`journal.rs`) form a *group*, which shares one record.
//! - Commits without a record run concurrently. The storage applies each of them in one call.
//!
//! A commit with a single write never joins a group. If the storage rejected that write, the shared
//! record could not be applied, and would block all later commits. The write may also change the
//! seal's records or the keyring, which an unseal reads before the journal.

use std::{
    collections::{HashMap, HashSet},
    mem,
};

use futures_util::future::{join_all, try_join_all};
use plugin_api::{Check, ErrorKind, Version, Write};
use storage::{Group, GroupMember};
use tokio::sync::{
    OnceCell,
    oneshot::{self, error::TryRecvError},
};

use crate::{
    Error, Result,
    commit::PreparedBatch,
    detached::unknown_outcome,
    journal::{EncryptedRecord, Journal, PARALLEL_MAX, not_applied},
    store::{Mode, Store, UnfinishedWork, op},
};

/// Maximum number of writes in a shared journal record.
const GROUP_WRITES_MAX: usize = 1024;

/// A commit that waits for its turn.
pub(crate) struct WaitingCommit {
    batch: PreparedBatch,
    result: oneshot::Sender<Result<Vec<Version>>>,
}

/// The results of a turn, in the order of the waiting commits. The list may be shorter than the
/// queue. A commit whose result is `None` or missing must wait for another turn.
type TurnResults = Vec<Option<Result<Vec<Version>>>>;

/// The stored versions of the keys that a turn checks. Each one is read at most once.
struct StoredVersions<'a> {
    store: &'a Store,
    versions: HashMap<&'a str, OnceCell<Result<Option<Version>>>>,
}

// === impl Store ===

impl Store {
    /// Does all writes of a batch if its checks hold. A failed check is an [`Error::Storage`].
    pub(crate) async fn apply_in_turn(&self, batch: PreparedBatch) -> Result<Vec<Version>> {
        let (result, mut receiver) = oneshot::channel();
        self.waiting.lock().push(WaitingCommit { batch, result });

        // The holder of the lock may write this commit too.
        let mut unfinished = tokio::select! {
            biased;
            result = &mut receiver => return result.unwrap_or_else(|_| Err(unknown_outcome())),
            unfinished = self.commits.lock() => unfinished,
        };

        loop {
            match receiver.try_recv() {
                Ok(result) => return result,
                Err(TryRecvError::Closed) => return Err(unknown_outcome()),
                Err(TryRecvError::Empty) => self.take_turn(&mut unfinished).await,
            }
        }
    }

    /// Answers at least one of the waiting commits.
    async fn take_turn(&self, unfinished: &mut UnfinishedWork) {
        let mut waiting = self.take_waiting();

        // A turn writes only commits of the same kind as the first: with or without a record. The
        // stable sort moves these commits to the front, because `false` sorts before `true`.
        let is_journaled = waiting.first().is_some_and(WaitingCommit::has_record);
        waiting.sort_by_key(|commit| commit.has_record() != is_journaled);
        let same_kind_count = waiting.partition_point(|commit| commit.has_record() == is_journaled);
        let other_kind_count = waiting.len() - same_kind_count;
        let same_kind = waiting.get_mut(..same_kind_count).unwrap_or_default();

        let results = match (Journal { store: self }).finish_last_commit(unfinished).await {
            // The previous commit could not be completed, so nothing of the waiting commits was
            // written.
            Err(error) => vec![Some(Err(not_applied(error))); same_kind_count],
            Ok(()) if is_journaled => self.write_journaled(unfinished, same_kind).await,
            Ok(()) => self.write_directly(same_kind).await,
        };

        debug_assert!(
            waiting.is_empty() || results.iter().any(Option::is_some),
            "each turn answers a commit"
        );
        let mut unanswered = send_results(waiting, results);
        // `results` covers at most the commits in `same_kind`. So all commits of the other kind are
        // unanswered, and are at the end of the list. They move to the front, so that the two kinds
        // alternate and a backlog of one kind cannot starve the other.
        unanswered.rotate_right(other_kind_count);
        self.waiting.lock().splice(0..0, unanswered);

        // The callers have their results, so their next commits gather meanwhile.
        Journal { store: self }.delete_applied_record(unfinished).await;
    }

    /// Empties the queue, and returns the commits whose callers still wait, in a fair order.
    fn take_waiting(&self) -> Vec<WaitingCommit> {
        let mut waiting = mem::take(&mut *self.waiting.lock());
        waiting.retain(|commit| !commit.result.is_closed());

        // These limits remove no commit. They only decide when the queue is long enough for
        // `order_fairly` to sort it by tenant. The limit in bytes is the same as for a group.
        let limits = self.limits.with_batches(PARALLEL_MAX, self.limits.max_value_bytes / 2);
        storage::order_fairly(&mut waiting, &limits);
        waiting
    }

    /// Writes the commits that depend on no earlier one, each with its own call of the storage.
    async fn write_directly(&self, waiting: &[WaitingCommit]) -> TurnResults {
        let waiting = waiting.get(..PARALLEL_MAX).unwrap_or(waiting);
        let stored = StoredVersions::new(self, waiting.iter().flat_map(WaitingCommit::checks));

        let calls: Vec<_> = waiting
            .iter()
            .zip(find_independent(waiting))
            .map(|(commit, is_independent)| {
                self.write_if_independent(commit, is_independent, &stored)
            })
            .collect();
        join_all(calls).await
    }

    /// Does the checks and the writes of one commit. Returns `None` if it must wait for another turn.
    async fn write_if_independent(
        &self,
        commit: &WaitingCommit,
        is_independent: bool,
        stored: &StoredVersions<'_>,
    ) -> Option<Result<Vec<Version>>> {
        debug_assert!(
            self.mode == Mode::Batched || commit.writes().len() <= 1,
            "a commit without a record is atomic in the storage"
        );

        if !is_independent {
            return None;
        }

        Some(match stored.verify(commit.checks()).await {
            Ok(()) if commit.writes().is_empty() => Ok(Vec::new()),
            Ok(()) => self.storage.apply(op(), &[], commit.writes()).await.map_err(Error::Storage),
            Err(error) => Err(error),
        })
    }

    /// Writes a group of commits with a shared journal record. If no commit gets a result from
    /// that, writes only the first commit, with its own record. This happens in two cases:
    ///
    /// - `shared_record` has returned `None`, so the list of results is empty.
    /// - The group has failed, and the error does not show which commit is the cause.
    async fn write_journaled(
        &self,
        unfinished: &mut UnfinishedWork,
        waiting: &mut [WaitingCommit],
    ) -> TurnResults {
        let results = self.write_group(unfinished, waiting).await;
        if results.iter().all(Option::is_none)
            && let Some(WaitingCommit { batch, .. }) = waiting.first_mut()
            && let Some(record) = batch.record.take()
        {
            let result = self.write_record(unfinished, &batch.checks, &batch.writes, record).await;
            return vec![Some(result)];
        }
        results
    }

    /// Writes a group of commits with one shared journal record. Returns an empty list, and writes
    /// nothing, if `shared_record` returns `None`.
    async fn write_group(
        &self,
        unfinished: &mut UnfinishedWork,
        waiting: &[WaitingCommit],
    ) -> TurnResults {
        // The keys and values of a group may fill half of one storage value. So the shared record,
        // with its lengths and its encryption, normally fits into one value and needs no parts.
        let limits = self.limits.with_batches(GROUP_WRITES_MAX, self.limits.max_value_bytes / 2);
        let group = Group::new(waiting, &limits, usize::MAX);
        let Some(record) = self.shared_record(waiting, &group) else { return Vec::new() };

        let result = self.write_record(unfinished, group.checks(), group.writes(), record).await;
        let result = result.map_err(into_storage_error);

        let results = group.results(waiting, &result).into_iter();
        results.map(|result| result.map(|result| result.map_err(Error::Storage))).collect()
    }

    /// Encrypts the journal record of a group. Returns `None` if the group has only one commit, or
    /// if the record cannot be encrypted.
    fn shared_record(
        &self,
        waiting: &[WaitingCommit],
        group: &Group<'_>,
    ) -> Option<EncryptedRecord> {
        if group.len() <= 1 {
            return None;
        }

        // The keyring is gone after a rotation or the sealing. The first commit then uses its own record.
        let keyring = waiting.first()?.batch.keyring.upgrade()?;
        EncryptedRecord::new(self, &keyring, group.writes()).ok()
    }

    /// Does the checks of a commit or a group, and then commits its writes through the journal.
    async fn write_record(
        &self,
        unfinished: &mut UnfinishedWork,
        checks: &[Check],
        writes: &[Write],
        record: EncryptedRecord,
    ) -> Result<Vec<Version>> {
        StoredVersions::new(self, checks).verify(checks).await?;
        Journal { store: self }.commit(unfinished, record, writes).await
    }
}

/// Sends each result to its commit. Returns the commits without a result, in their order.
fn send_results(waiting: Vec<WaitingCommit>, results: TurnResults) -> Vec<WaitingCommit> {
    let mut results = results.into_iter();
    let mut unanswered = Vec::new();
    for commit in waiting {
        match results.next().flatten() {
            // If this fails, the process is stopping.
            Some(result) => drop(commit.result.send(result)),
            None => unanswered.push(commit),
        }
    }
    unanswered
}

fn into_storage_error(error: Error) -> plugin_api::Error {
    match error {
        Error::Storage(error) => error,
        other => plugin_api::Error::new(ErrorKind::Internal, other.to_string()),
    }
}

/// Reports for each commit whether it can run at the same time as all earlier commits. Such a
/// commit uses no key that an earlier commit writes, and writes no key that one checks.
fn find_independent(waiting: &[WaitingCommit]) -> Vec<bool> {
    let mut checked = HashSet::new();
    let mut written = HashSet::new();
    let mut results = Vec::new();

    for commit in waiting {
        let checks = commit.checks().iter().map(Check::key);
        let writes = commit.writes().iter().map(Write::key);

        let uses_written_key =
            checks.clone().chain(writes.clone()).any(|key| written.contains(key));
        let writes_checked_key = writes.clone().any(|key| checked.contains(key));
        results.push(!uses_written_key && !writes_checked_key);

        checked.extend(checks);
        written.extend(writes);
    }
    results
}

// === impl StoredVersions ===

impl<'a> StoredVersions<'a> {
    fn new(store: &'a Store, checks: impl IntoIterator<Item = &'a Check>) -> Self {
        let versions = checks.into_iter().map(|check| (check.key(), OnceCell::new())).collect();
        Self { store, versions }
    }

    /// Fails with the index of the first check that does not hold.
    async fn verify(&self, checks: &[Check]) -> Result<()> {
        let mut held = Vec::new();
        for checks in checks.chunks(PARALLEL_MAX) {
            held.extend(try_join_all(checks.iter().map(|check| self.holds(check))).await?);
        }

        match held.iter().position(|holds| !holds) {
            Some(number) => Err(Error::Storage(plugin_api::Error::check_failed(number))),
            None => Ok(()),
        }
    }

    async fn holds(&self, check: &Check) -> Result<bool> {
        let Some(cell) = self.versions.get(check.key()) else {
            return self.store.holds(check).await;
        };

        let read = || async { Ok(self.store.get(check.key()).await?.map(|entry| entry.version)) };
        let version = cell.get_or_init(read).await.clone()?;
        Ok(check.holds(version.as_ref()))
    }
}

// === impl WaitingCommit ===

impl WaitingCommit {
    /// Reports whether the commit has a journal record.
    ///
    /// `Store::prepare` creates a record only for several writes on a storage without batches.
    fn has_record(&self) -> bool {
        self.batch.record.is_some()
    }
}

impl GroupMember for WaitingCommit {
    fn checks(&self) -> &[Check] {
        &self.batch.checks
    }

    fn writes(&self) -> &[Write] {
        &self.batch.writes
    }
}
