//! Writes batches at the end of the stored log, also on a full storage.
//!
//! Without space for their records, commits that only delete leave a gap in the log. These commits
//! get numbers, and reach secondaries from the buffer. The next activation must learn of the gap,
//! but a full storage accepts only deletions. So their batches delete the history (`history.rs`). A
//! spare copy without the history marks a gap.
//!
//! A gap takes a fixed range of numbers, because nothing can store how many it has used. Once there
//! is space, the next batch *closes* the gap: it first stores the history again, and log records
//! that cover the whole range. After a restart the keys are unknown, so each secondary gets a full
//! copy.

use std::iter;

use plugin_api::{Check, Version, Write};
use storage::{Group, RESERVE_KEY};

use super::{
    HISTORY,
    records::{self, HEAD_BYTES, RecordName},
};
use crate::{
    CommitLog, Error, Result,
    commit::{Batch, only_deletes},
    entry::OVERHEAD,
    reserve::is_rejected_as_full,
    store::Mode,
};

/// Number of commits that a gap takes. The last one changes no data. Stored logs rely on this value.
pub(super) const GAP_COMMITS: u64 = 1 << 20;
/// Maximum size of the record of a gap, in bytes.
const RECORD_BYTES_MAX: usize = 256 << 10;

/// The end of the stored log, as the sequencer has written it.
pub(super) struct Tail {
    /// Preconditions that each batch carries. They fail if the storage has lost the last writes of
    /// the stream.
    anchors: Vec<Check>,
    /// The value of the record that will close the present gap, if there is a gap.
    gap: Option<Vec<u8>>,
    /// One key that a commit in the gap has deleted, encoded as in a record. `close_gap` lists it
    /// in the record of the unused numbers.
    deleted_key: Vec<u8>,
}

/// A batch that the storage has written.
pub(super) struct SentBatch {
    pub(super) versions: Vec<Version>,
    /// The log record of the batch. `None` if the batch is part of a gap.
    pub(super) record: Option<RecordName>,
}

impl Tail {
    /// Returns the end of a log without a gap, whose last write has this key and version.
    pub(super) fn at(key: String, version: Option<&Version>) -> Self {
        Self {
            anchors: Vec::from_iter(version.map(|it| Check::VersionIs(key, *it))),
            gap: None,
            deleted_key: Vec::new(),
        }
    }
}

impl CommitLog {
    /// Closes the gap, if the log has one: stores the records of the gap, and the history. With
    /// `uses_reserve`, the batch may use the space that a full storage keeps in reserve.
    pub(super) async fn close_gap(&self, tail: &mut Tail, uses_reserve: bool) -> Result<()> {
        let Some(value) = &tail.gap else { return Ok(()) };
        let context = &self.0.context;
        let used = self.0.state.lock().unlogged;
        let first = self.0.state.lock().newest.next(used, value);

        // A second record covers the unused numbers of the gap. It repeats one key, because a
        // record without keys would force a full copy to each secondary.
        let mut unused = records::encode(first.last + 1, iter::empty());
        unused.extend_from_slice(&tail.deleted_key);
        let name = first.next(GAP_COMMITS - used, &unused);

        let mut writes =
            Vec::from_iter(uses_reserve.then(|| Write::Delete(RESERVE_KEY.to_owned())));
        writes.extend([
            self.0.history.write(context, HISTORY)?,
            context.encrypted_put(&first.key(), value)?,
            context.encrypted_put(&name.key(), &unused)?,
        ]);

        let versions = self.send(&[context.claim.check()], writes, tail).await?;
        *tail = Tail::at(name.key(), versions.last());
        self.0.state.lock().skip_to(name);
        Ok(())
    }

    /// Reports whether the storage has lost the commits of the present gap. These commits have
    /// deleted the history, so a history in the storage reveals the loss.
    pub(super) async fn has_lost_gap(&self) -> Result<bool> {
        let before = self.record_before_gap();
        if before.is_none() || self.0.context.barrier.inner.store.get(HISTORY).await?.is_none() {
            return Ok(false);
        }

        // A running batch may have closed the gap.
        let sent = self.0.state.lock().calls_sent;
        self.wait_until(|state| state.calls_ended >= sent).await?;
        Ok(self.record_before_gap() == before)
    }

    /// Returns the newest record if a gap follows it.
    fn record_before_gap(&self) -> Option<RecordName> {
        let state = self.0.state.lock();
        (state.unlogged > 0).then_some(state.newest)
    }

    /// Sends a batch with its record, which has this value.
    pub(super) async fn send_logged(
        &self,
        group: &Group<'_>,
        value: &[u8],
        tail: &mut Tail,
    ) -> Result<SentBatch> {
        let name = self.0.state.lock().newest.next(group.len() as u64, value);
        let key = name.key();
        let record = self.0.context.encrypted_put(&key, value)?;
        let writes = group.writes().iter().cloned().chain([record]).collect();

        let versions = self.send(group.checks(), writes, tail).await?;
        *tail = Tail::at(key, versions.last());
        Ok(SentBatch { versions, record: Some(name) })
    }

    /// Reports whether a batch that has failed with this error may be sent without its record.
    pub(super) fn fits_gap(&self, group: &Group<'_>, error: &Error) -> bool {
        matches!(error, Error::Storage(cause) if is_rejected_as_full(cause))
            && self.0.context.barrier.inner.store.mode == Mode::Checked
            && only_deletes(group.writes())
            && self.0.state.lock().unlogged + (group.len() as u64) < GAP_COMMITS
    }

    /// Sends a batch of deletions without its record, and adds the record's keys to those of the gap.
    pub(super) async fn send_unlogged(
        &self,
        group: &Group<'_>,
        value: &[u8],
        tail: &mut Tail,
    ) -> Result<SentBatch> {
        let writes = group.writes().iter().cloned().chain([Write::Delete(HISTORY.to_owned())]);
        let versions = self.send(group.checks(), writes.collect(), tail).await?;

        self.add_to_gap(value, tail);
        Ok(SentBatch { versions, record: None })
    }

    /// Adds the keys of a record with this value to the gap. Begins a gap if there is none.
    fn add_to_gap(&self, value: &[u8], tail: &mut Tail) {
        // A record of only `HEAD_BYTES` lists no keys. An existing gap with such a record has
        // already dropped its keys, and must not begin a new, incomplete list.
        let lacks_keys = tail.gap.as_ref().is_some_and(|record| record.len() == HEAD_BYTES);
        let record = tail.gap.get_or_insert_with(|| {
            // The batch has deleted the history, so its return would show a lost commit.
            tail.anchors.retain(|check| check.key() != HISTORY);
            tail.anchors.push(Check::Absent(HISTORY.to_owned()));
            records::encode(self.0.state.lock().newest.last + 1, iter::empty())
        });

        let keys = value.get(HEAD_BYTES..).unwrap_or_default();
        if let Some(key) = keys.split_inclusive(|byte| *byte == 0).next() {
            key.clone_into(&mut tail.deleted_key);
        }

        // A record lists either all keys of its commits or none, which stands for any key.
        let limits = self.limits();
        let room = RECORD_BYTES_MAX.min(limits.value_bytes).min(limits.bytes / 2);
        if lacks_keys || keys.is_empty() || record.len() + keys.len() + OVERHEAD > room {
            record.truncate(HEAD_BYTES);
        } else {
            record.extend_from_slice(keys);
        }
    }

    /// Sends a batch, and ends the stream if the storage has lost the end of the log. If one of
    /// `checks` fails, the error is an [`Error::Storage`] with its index.
    async fn send(
        &self,
        checks: &[Check],
        writes: Vec<Write>,
        tail: &Tail,
    ) -> Result<Vec<Version>> {
        debug_assert!(
            checks.first() == Some(&self.0.context.claim.check()),
            "each batch checks the claim first"
        );

        let barrier = &self.0.context.barrier;
        let store = &barrier.inner.store;

        // The checks in `tail.anchors` come last, so the indexes of the caller's checks stay the
        // same.
        let first_anchor = checks.len();
        let mut checks = checks.to_vec();
        if store.mode == Mode::Checked {
            let room = store.limits.max_batch_ops.saturating_sub(first_anchor);
            checks.extend(tail.anchors.iter().take(room).cloned());
        }

        let batch = Batch { checks, writes, ..Batch::default() };
        let prepared = barrier.with_keyring(|keyring| store.prepare(batch, Some(keyring)))?;
        match store.apply(prepared).await {
            Err(Error::Storage(error))
                if error.failed_check.is_some_and(|index| index as usize >= first_anchor) =>
            {
                Err(self.lost_commits())
            }
            result => result,
        }
    }
}
