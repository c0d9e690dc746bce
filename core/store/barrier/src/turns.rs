//! Commits on a storage without checks. They take turns, and the store does their checks.
//!
//! Each commit joins a queue, and then waits for the lock of the store. Whoever gets the lock also
//! writes the commits behind it: those with a journal record share one, and those that the storage
//! can apply in one call run concurrently.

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
    store::{Store, UnfinishedWork, op},
};

/// Maximum number of writes in a shared journal record.
const GROUP_WRITES_MAX: usize = 1024;

/// A commit that waits for its turn.
pub(crate) struct Waiting {
    batch: PreparedBatch,
    result: oneshot::Sender<Result<Vec<Version>>>,
}

/// The result of each waiting commit after a turn, or `None` if it must wait for another turn.
type Results = Vec<Option<Result<Vec<Version>>>>;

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
        self.waiting.lock().push(Waiting { batch, result });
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
        let mut waiting = mem::take(&mut *self.waiting.lock());
        waiting.retain(|commit| !commit.result.is_closed());
        let limits = self.limits.with_batches(PARALLEL_MAX, self.limits.max_value_bytes / 2);
        storage::order_fairly(&mut waiting, &limits);
        let is_journaled = waiting.first().is_some_and(Waiting::has_record);
        waiting.sort_by_key(|commit| commit.has_record() != is_journaled);
        let count = waiting.partition_point(|commit| commit.has_record() == is_journaled);
        let others = waiting.len() - count;
        let alike = waiting.get_mut(..count).unwrap_or_default();
        let results = match (Journal { store: self }).settle(unfinished).await {
            // This error belongs to the last commit.
            Err(error) => vec![Some(Err(not_applied(error))); count],
            Ok(()) if is_journaled => self.write_journaled(unfinished, alike).await,
            Ok(()) => self.write_directly(alike).await,
        };
        let (mut results, mut rest) = (results.into_iter(), Vec::new());
        for commit in waiting {
            match results.next().flatten() {
                // If this fails, the process is stopping.
                Some(result) => drop(commit.result.send(result)),
                None => rest.push(commit),
            }
        }
        // Commits with and without a record alternate, so a backlog of one kind cannot starve the other.
        rest.rotate_right(others);
        self.waiting.lock().splice(0..0, rest);
        // The callers have their results, so their next commits gather meanwhile.
        Journal { store: self }.tidy(unfinished).await;
    }

    /// Writes the commits that depend on no earlier one, each with its own call of the storage.
    async fn write_directly(&self, waiting: &[Waiting]) -> Results {
        let waiting = waiting.get(..PARALLEL_MAX).unwrap_or(waiting);
        let stored = StoredVersions::new(self, waiting.iter().flat_map(Waiting::checks));
        let write = async |(commit, is_independent): (&Waiting, bool)| {
            if !is_independent {
                return None;
            }
            Some(match stored.verify(commit.checks()).await {
                Ok(()) if commit.writes().is_empty() => Ok(Vec::new()),
                Ok(()) => {
                    self.storage.apply(op(), &[], commit.writes()).await.map_err(Error::Storage)
                }
                Err(error) => Err(error),
            })
        };
        let calls: Vec<_> = waiting.iter().zip(independent(waiting)).map(write).collect();
        join_all(calls).await
    }

    /// Writes commits with a shared journal record, or else the first one with its own.
    async fn write_journaled(
        &self,
        unfinished: &mut UnfinishedWork,
        waiting: &mut [Waiting],
    ) -> Results {
        let results = self.write_group(unfinished, waiting).await;
        if results.iter().all(Option::is_none)
            && let Some(Waiting { batch, .. }) = waiting.first_mut()
            && let Some(record) = batch.record.take()
        {
            let result = self.write_record(unfinished, &batch.checks, &batch.writes, record).await;
            return vec![Some(result)];
        }
        results
    }

    async fn write_group(&self, unfinished: &mut UnfinishedWork, waiting: &[Waiting]) -> Results {
        let value_bytes = self.limits.max_value_bytes;
        let limits = self.limits.with_batches(GROUP_WRITES_MAX, value_bytes / 2);
        let group = Group::new(waiting, &limits, usize::MAX);
        // The keyring is gone after a rotation or the sealing. The first commit then uses its own record.
        let keyring = waiting.first().filter(|_| group.len() > 1).map(|it| &it.batch.keyring);
        let record = keyring.and_then(|keyring| {
            EncryptedRecord::new(self, &*keyring.upgrade()?, group.writes()).ok()
        });
        let Some(record) = record else { return Vec::new() };
        let result = self.write_record(unfinished, group.checks(), group.writes(), record).await;
        let result = result.map_err(|error| match error {
            Error::Storage(error) => error,
            other => plugin_api::Error::new(ErrorKind::Internal, other.to_string()),
        });
        let results = group.results(waiting, &result).into_iter();
        results.map(|result| result.map(|result| result.map_err(Error::Storage))).collect()
    }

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

/// Reports for each commit whether its order among the earlier ones makes no difference.
fn independent(waiting: &[Waiting]) -> Vec<bool> {
    let (mut checked, mut written) = (HashSet::new(), HashSet::new());
    let mut results = Vec::new();
    for commit in waiting {
        let checks = commit.checks().iter().map(Check::key);
        let writes = commit.writes().iter().map(Write::key);
        results.push(
            checks.clone().chain(writes.clone()).all(|key| !written.contains(key))
                && writes.clone().all(|key| !checked.contains(key)),
        );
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
        Ok(check.holds(cell.get_or_init(read).await.clone()?.as_ref()))
    }
}

// === impl Waiting ===

impl Waiting {
    /// Reports whether the commit needs a journal record.
    ///
    /// A single write never goes through one. The storage may refuse it, which would block the
    /// journal. It may also belong to the seal or the keyring, which are read before the journal.
    fn has_record(&self) -> bool {
        self.batch.record.is_some()
    }
}

impl GroupMember for Waiting {
    fn checks(&self) -> &[Check] {
        &self.batch.checks
    }

    fn writes(&self) -> &[Write] {
        &self.batch.writes
    }
}
