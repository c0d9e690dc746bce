//! The stored history: which activation has made the commits with which numbers.
//!
//! The entry has a version byte and the lineage of the claim (16 bytes). Each activation follows
//! with its ID (16 bytes) and the number of the last commit before it (8 bytes, big-endian).
//!
//! A history is valid only if the log has seen every commit since its start. An activation without
//! replication therefore clears it. An older release does not know the history, and cannot clear
//! it. But its claim has no lineage (a random ID, see `claim.rs`), so the next claim gets a new
//! one. A history with another lineage is not valid.

use std::{iter, sync::atomic::Ordering::SeqCst};

use plugin_api::Write;

use super::{
    Context,
    records::{self, RecordName},
    tail::{GAP_COMMITS, Tail},
};
use crate::{
    ActivationId, Corruption, Error, Position, Result, Store, claim::Lineage, entry::OVERHEAD,
    store::Mode,
};

/// Storage key of the history.
pub(crate) const HISTORY: &str = "core/history";
/// Storage key of a copy of the history. Without the history itself, it shows a gap in the log. An
/// older release ignores the copy, so its history starts again.
pub(super) const SPARE_HISTORY: &str = "core/log/history";

const VERSION: u8 = 1;
const HEAD_BYTES: usize = 1 + 16;
const ENTRY_BYTES: usize = 16 + 8;
/// Maximum number of activations in the history. Only activations with commits count.
const ENTRIES_MAX: usize = 1024;

/// The activations of a cluster, each with the number of the last commit before it. The last one is
/// the present activation.
pub(super) struct History {
    first: Position,
    later: Vec<Position>,
}

/// The stored history and log after the present activation was appended.
pub(super) struct LogStart {
    pub(super) history: History,
    pub(super) newest: RecordName,
    pub(super) tail: Tail,
}

impl History {
    /// Appends the present activation to the stored history, and closes a gap that the previous
    /// activation has left.
    pub(super) async fn append(context: &Context) -> Result<LogStart> {
        let store = &context.barrier.inner.store;
        let mut newest = records::newest(store).await?.unwrap_or_default();
        let mut last = newest.last;

        // A gap in the log (see `tail.rs`) deletes the history, and leaves only its spare copy.
        let mut stored = read(context, HISTORY).await?;
        let mut has_gap = false;
        if stored.is_none() {
            stored = read(context, SPARE_HISTORY).await?;
            has_gap = stored.is_some();
        }

        let mut entries = stored.unwrap_or_default();
        // If the history is ahead of the log, the log has lost its newest record. Commit numbers
        // would then repeat, so the history starts again.
        if entries.last().is_some_and(|entry| entry.number > last) {
            entries.clear();
        }

        let mut writes = Vec::new();
        if has_gap {
            let value = records::encode(last + 1, iter::empty());
            newest = newest.next(GAP_COMMITS, &value);
            writes.push(context.encrypted_put(&newest.key(), &value)?);
            // The new activation owns the numbers after `last`. Normally it gets only the last
            // number of the gap, because a lost commit may have closed the gap before. After a
            // rollback (`affects_log`), `last` stays before the gap, and the new activation gets
            // all its numbers. The reason is that a secondary within the gap may have deletions
            // that the storage lacks.
            if !store.rollback.affects_log.load(SeqCst) {
                last = newest.last - 1;
            }
        }

        let own = Position { activation: context.id, number: last };
        let history = Self::ending_with(entries, own, entries_max(store));
        // Only a storage with checks can get a gap, see `CommitLog::fits_gap`.
        if store.mode == Mode::Checked {
            writes.push(history.write(context, SPARE_HISTORY)?);
        }
        writes.push(history.write(context, HISTORY)?);

        let versions = context.write(writes).await?;
        store.rollback.affects_log.store(false, SeqCst);
        Ok(LogStart { history, newest, tail: Tail::at(HISTORY.to_owned(), versions.last()) })
    }

    /// Returns the history of `entries` and `own`, without the oldest activations beyond `count_max`.
    fn ending_with(mut entries: Vec<Position>, own: Position, count_max: usize) -> Self {
        // The previous activation is dropped if it has made no commit, because no position refers
        // to it. The first entry stays, because it names the position at the start of the history.
        if entries.len() > 1 && entries.last().is_some_and(|entry| entry.number == own.number) {
            entries.pop();
        }
        entries.push(own);
        entries.drain(..entries.len().saturating_sub(count_max));

        let mut entries = entries.into_iter();
        Self { first: entries.next().unwrap_or(own), later: entries.collect() }
    }

    /// Returns the write that stores this history at a key.
    pub(super) fn write(&self, context: &Context, key: &str) -> Result<Write> {
        let entries = [&[self.first][..], &self.later].concat();
        context.encrypted_put(key, &encode(context.claim.lineage, &entries))
    }

    /// Returns the lowest commit number whose position the history knows.
    pub(super) const fn start(&self) -> u64 {
        self.first.number
    }

    /// Returns the position after the commit with this number.
    pub(super) fn position(&self, number: u64) -> Position {
        // Each entry has the number of the last commit before its activation. So a commit belongs
        // to the newest entry with a lower number.
        let entry = self.later.iter().rfind(|entry| entry.number < number);
        Position { activation: entry.unwrap_or(&self.first).activation, number }
    }
}

/// Returns the number of activations that a history on this store can have.
fn entries_max(store: &Store) -> usize {
    // One batch may contain the history, its spare copy and a record.
    let value_bytes = store.limits.max_value_bytes.min(store.limits.max_batch_bytes / 3);
    let room = value_bytes.saturating_sub(OVERHEAD + HEAD_BYTES) / ENTRY_BYTES;
    room.clamp(2, ENTRIES_MAX)
}

/// Empties the stored history before an activation commits without a log. Reports whether the
/// storage has a history. The empty entry stays until the log is deleted.
pub(super) async fn clear(context: &Context) -> Result<bool> {
    let store = &context.barrier.inner.store;
    if store.get(HISTORY).await?.is_none() && store.get(SPARE_HISTORY).await?.is_none() {
        return Ok(false);
    }

    let empty = context.encrypted_put(HISTORY, &encode(Lineage::default(), &[]))?;
    context.write(vec![empty]).await?;
    Ok(true)
}

/// Returns the activations that are stored at a key. The list is empty if they are not valid.
async fn read(context: &Context, key: &str) -> Result<Option<Vec<Position>>> {
    let Some(stored) = context.barrier.inner.store.get(key).await? else { return Ok(None) };
    let value = match context.barrier.with_keyring(|it| it.decrypt(key, &stored.value)) {
        Err(Error::Corrupt { .. } | Error::UnknownTerm { .. }) => Default::default(),
        value => value?,
    };

    if let Some(&version) = value.first().filter(|version| **version > VERSION) {
        return Err(Error::corrupt(key, Corruption::Version(version)));
    }

    match decode(&value) {
        Some(StoredHistory { lineage, entries })
            if lineage == context.claim.lineage || entries.is_empty() =>
        {
            Ok(Some(entries))
        }
        _ => {
            tracing::warn!(
                "the replication history starts again, because a snapshot was restored, an older \
                 release was active, or the entry is damaged; each secondary needs a full copy, \
                 which its endpoint reindex permits"
            );
            Ok(Some(Vec::new()))
        }
    }
}

fn encode(lineage: Lineage, entries: &[Position]) -> Vec<u8> {
    let mut value = vec![VERSION];
    value.extend(lineage);
    for entry in entries {
        value.extend(entry.activation.0);
        value.extend(entry.number.to_be_bytes());
    }
    value
}

/// The content of a history entry.
struct StoredHistory {
    lineage: Lineage,
    entries: Vec<Position>,
}

fn decode(value: &[u8]) -> Option<StoredHistory> {
    let (&lineage, entries) = value.strip_prefix(&[VERSION])?.split_first_chunk()?;
    let entries = entries.chunks(ENTRY_BYTES).map(decode_entry).collect::<Option<_>>()?;
    Some(StoredHistory { lineage, entries })
}

fn decode_entry(bytes: &[u8]) -> Option<Position> {
    let (id, number) = bytes.split_first_chunk()?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some(Position { activation: ActivationId(*id), number })
}
