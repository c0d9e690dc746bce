//! Atomic commits on any storage, depending on its capabilities:
//!
//! | [`Mode`]    | capabilities       | commit                                                  |
//! |-------------|--------------------|---------------------------------------------------------|
//! | `Checked`   | batches and checks | one batch with all checks                               |
//! | `Batched`   | batches            | the store does the checks, then one batch (`turns.rs`)  |
//! | `Journaled` | no batches         | the store does the checks, then the journal (`turns.rs`)|
//!
//! A *check* is a precondition on the version of an entry. The *claim* is the fencing token of the
//! active node (`claim.rs`).

use std::{slice, sync::Weak, time::Duration};

use backoff::Moment;
use bytes::Bytes;
use plugin_api::{Check, Entry, ErrorKind, Version, Write};
use tokio::sync::MutexGuard;

use crate::{
    CommitLog, Error, Result,
    journal::{EncryptedRecord, Journal, names::RecordNames},
    keyring::{KEYRING, Keyring},
    old_values::OldValues,
    store::{Mode, Store, UnfinishedWork, op},
};

/// Position of the claim's check in a batch under a claim. The checks of entries follow it.
const CLAIM_CHECK: u32 = 0;
/// Duration of a commit after which a store that does its own checks reads the claim again. A
/// migration removes the claim, and waits twice as long before it compares its copy.
const SLOW_COMMIT: Duration = Duration::from_secs(storage::TAKEOVER_WAIT.as_secs() / 2);

/// The checks and writes of one storage commit.
#[derive(Clone, Default)]
pub(crate) struct Batch {
    /// Precondition that the claim (fencing token) of this node is still stored.
    pub(crate) claim: Option<Check>,
    pub(crate) checks: Vec<Check>,
    pub(crate) writes: Vec<Write>,
    /// The log that numbers this commit, if the cluster takes part in replication.
    pub(crate) log: Option<CommitLog>,
    /// Whether the writes come from a primary cluster.
    pub(crate) is_replicated: bool,
}

/// A batch of storage writes that is ready to be committed. In journal mode a batch with several
/// writes has a journal record.
pub(crate) struct PreparedBatch {
    pub(crate) checks: Vec<Check>,
    /// Whether the batch's first precondition verifies the claim (fencing token) of this node.
    has_claim: bool,
    pub(crate) writes: Vec<Write>,
    pub(crate) record: Option<EncryptedRecord>,
    /// The keyring that encrypts a journal record which this batch shares with later batches.
    /// `Barrier::prepare` sets it in journal mode. Without it, the batch uses its own `record`.
    pub(crate) keyring: Weak<Keyring>,
}

impl Store {
    /// Waits for the commit that is under way and completes its unfinished work. While the caller
    /// holds the returned guard, no other commit begins, except on a storage with checks.
    pub(crate) async fn finish_and_lock_commits(&self) -> Result<MutexGuard<'_, UnfinishedWork>> {
        let mut unfinished = self.commits.lock().await;
        Journal { store: self }.finish_last_commit(&mut unfinished).await?;
        Ok(unfinished)
    }

    /// Prepares the store for an initialization. Drops unfinished work of an earlier store whose
    /// entries were deleted. Fails if the storage has a keyring.
    pub(crate) async fn reset(&self) -> Result<()> {
        let mut unfinished = self.commits.lock().await;
        if self.storage.get(op(), KEYRING).await?.is_some() {
            return Err(Error::AlreadyInitialized);
        }

        *unfinished = UnfinishedWork::None;
        self.set_pending(None);
        self.forget_commits();
        *self.record_names.lock() = RecordNames::default();
        Ok(())
    }

    /// Checks the limits of a batch, and encrypts its journal record if it needs one. The commit
    /// then needs no key, so the barrier can be sealed at any time.
    pub(crate) fn prepare(
        &self,
        mut batch: Batch,
        keyring: Option<&Keyring>,
    ) -> Result<PreparedBatch> {
        // The claim is the first check, so that its failure can be distinguished from a conflict.
        let has_claim = batch.claim.is_some();
        batch.checks.splice(0..0, batch.claim.take());
        self.check_limits(&batch.checks, &batch.writes)?;

        // A single write is atomic without a journal.
        let record = if self.mode == Mode::Journaled && batch.writes.len() > 1 {
            let keyring = keyring.ok_or(Error::Sealed)?;
            Some(EncryptedRecord::new(self, keyring, &batch.writes)?)
        } else {
            None
        };

        let Batch { checks, writes, .. } = batch;
        Ok(PreparedBatch { checks, has_claim, writes, record, keyring: Weak::new() })
    }

    /// Checks that a batch is within the limits of the storage or the journal.
    pub(crate) fn check_limits(&self, checks: &[Check], writes: &[Write]) -> Result<()> {
        let explain = |error| self.explain(error);
        if self.mode != Mode::Journaled {
            // Without the storage's checks, the store does them, without a limit.
            let checks = if self.mode == Mode::Checked { checks } else { &[] };
            return Ok(self.limits.check_batch(checks, writes).map_err(explain)?);
        }

        // A record with a write that the storage rejects would block all later commits.
        let single = self.limits.with_batches(1, self.storage.capabilities().max_batch_bytes);
        for write in writes {
            single.check_batch(&[], slice::from_ref(write)).map_err(explain)?;
        }
        Ok(self.limits.check_batch(&[], writes)?)
    }

    /// Does all writes if every check holds, else none. Returns the versions of the written keys.
    pub(crate) async fn commit(&self, prepared: PreparedBatch) -> Result<Vec<Version>> {
        let convert = if prepared.has_claim { convert_error_under_claim } else { convert_error };
        self.apply(prepared).await.map_err(convert)
    }

    /// Commits like [`commit`](Self::commit), but returns a failed check as an [`Error::Storage`]
    /// with its index.
    pub(crate) async fn apply(&self, prepared: PreparedBatch) -> Result<Vec<Version>> {
        let PreparedBatch { checks, writes, .. } = &prepared;

        // This guard is held until the commit ends, so that no snapshot begins in the middle of it.
        let snapshot = self.old_values.read().await;
        if let Some(old_values) = snapshot.upgrade() {
            Box::pin(self.keep_old_values(&old_values, writes)).await?;
        }

        if self.mode == Mode::Checked {
            let applied = match self.rollback.writer.load_full() {
                Some(writer) => Box::pin(writer.apply(self, checks, writes)).await,
                None => self.storage.apply(op(), checks, writes).await,
            };
            return applied.map_err(|error| Error::Storage(self.explain(error)));
        }

        // Callers must see a write that the gate has rejected as a failed check of the claim.
        let has_claim = prepared.has_claim;
        let is_gate_shut = || self.gate.as_ref().is_some_and(|gate| !gate.is_open());
        match Box::pin(self.apply_and_confirm(prepared)).await {
            Err(Error::Storage(error)) if has_claim && !error.maybe_applied && is_gate_shut() => {
                Err(Error::Storage(deposed()))
            }
            Err(Error::Storage(error)) => Err(Error::Storage(self.explain(error))),
            applied => applied,
        }
    }

    /// Commits on a storage without checks. The process may be paused between the check of its
    /// claim and the write. So without a write gate, a slow commit needs the claim at its end too.
    async fn apply_and_confirm(&self, prepared: PreparedBatch) -> Result<Vec<Version>> {
        let is_exposed = prepared.has_claim && !self.has_gate();
        let claim = prepared.checks.first().filter(|_| is_exposed).cloned();

        let start = Moment::now();
        let versions = self.apply_in_turn(prepared).await?;

        if let Some(claim) = claim
            && start.elapsed() >= SLOW_COMMIT
            && !self.holds(&claim).await.unwrap_or(false)
        {
            let text =
                "cannot confirm that this server was still active at the end of a slow write";
            let error = plugin_api::Error::new(ErrorKind::Unavailable, text);
            return Err(Error::Storage(error.maybe_applied()));
        }
        Ok(versions)
    }

    /// Passes the values that a commit will replace to a running snapshot.
    pub(crate) async fn keep_old_values(
        &self,
        old_values: &OldValues,
        writes: &[Write],
    ) -> Result<()> {
        for key in writes.iter().map(Write::key) {
            if old_values.wait_if_needed(key).await {
                old_values.keep(key, self.get(key).await?.map(|entry| entry.value));
            }
        }
        Ok(())
    }
}

/// The failed check because of which the storage has rejected a batch under a claim.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum FailedCheck {
    Claim,
    /// The index counts only the checks after that of the claim.
    Entry(usize),
}

impl FailedCheck {
    /// Returns `None` if the batch was applied, may have been applied, or has another error.
    pub(crate) fn of<T>(result: &plugin_api::Result<T>) -> Option<Self> {
        let error = result.as_ref().err().filter(|error| !error.maybe_applied)?;
        Some(match error.failed_check? {
            CLAIM_CHECK => Self::Claim,
            position => Self::Entry(position as usize - 1),
        })
    }
}

/// Returns the error that ends an activation: the storage has lost one of its commits, or the write
/// gate no longer admits this node. The error looks like a failed check of the claim, so callers
/// get [`Error::Deposed`].
pub(crate) fn deposed() -> plugin_api::Error {
    plugin_api::Error::check_failed(CLAIM_CHECK as usize)
}

/// Converts a failed check of [`Store::apply`] to [`Error::Conflict`].
fn convert_error(error: Error) -> Error {
    match error {
        Error::Storage(cause) => cause.into(),
        other => other,
    }
}

/// Works like [`convert_error`], but converts a failed check of the claim to [`Error::Deposed`].
pub(crate) fn convert_error_under_claim(error: Error) -> Error {
    match error {
        Error::Storage(plugin_api::Error {
            kind: ErrorKind::Conflict,
            failed_check: Some(CLAIM_CHECK),
            ..
        }) => Error::Deposed,
        other => convert_error(other),
    }
}

/// Returns the check that an entry has not changed since it was read.
pub(crate) fn check_unchanged(key: String, found: Option<&Entry>) -> Check {
    match found {
        None => Check::Absent(key),
        Some(entry) => Check::VersionIs(key, entry.version),
    }
}

pub(crate) fn only_deletes(writes: &[Write]) -> bool {
    writes.iter().all(|write| matches!(write, Write::Delete(_)))
}

pub(crate) fn put(key: &str, value: Bytes) -> Write {
    Write::Put(key.to_owned(), value)
}
