//! Redo journal for storages without atomic batches.
//!
//! A commit with several writes first stores all of them in an encrypted record at
//! `core/journal/<id>`. Writing this entry commits them. Then the writes are applied, and the
//! record is deleted. After a crash, [`recover`] applies the writes again. Concurrent commits share
//! a record, see `turns.rs`.
//!
//! The value at `core/journal/<id>` is the *head* of the record. A record that is too long for one
//! value also has *parts* at `core/journal/<id>/<number>`, which are written first. There is at
//! most one record: each commit first completes the one before.
//!
//! `names` chooses the IDs, so that a record which arrives after another node has taken over is never
//! applied.
//!
//! A *conditional* record has an ID that ends in `-if`. Its first write commits it: the record is
//! applied only if the storage shows that write. See `root_key.rs` for the reason.

use std::{
    collections::{HashMap, HashSet},
    mem,
};

use bytes::Bytes;
use futures_util::future::join_all;
use plugin_api::{Entry, ErrorKind, Version, Write};

use self::names::RecordKind;
pub(crate) use self::recovery::{discard_outdated, recover};
use crate::{
    Error, Result,
    entry::OVERHEAD,
    keyring::Keyring,
    store::{JournalRecord, PendingWrites, Store, UnfinishedWork},
};

pub(crate) mod form;
pub(crate) mod names;
mod recovery;
#[cfg(test)]
mod tests;

/// Storage folder of the journal records.
pub const FOLDER: &str = "core/journal/";
/// Storage folder of the seal's records and the keyring, which are read before the journal.
pub(crate) const CORE: &str = "core/";
/// Maximum number of concurrent calls of the storage for one record.
pub(crate) const PARALLEL_MAX: usize = 128;
/// Maximum number of concurrent calls after a failure, whose cause may have been too many calls.
const RETRY_PARALLEL_MAX: usize = 4;

/// An encrypted journal record that is not written yet.
pub(crate) struct EncryptedRecord {
    record: JournalRecord,
    head: Bytes,
    parts: Vec<Bytes>,
}

/// Access to the barrier's redo journal during one commit.
pub(crate) struct Journal<'a> {
    pub(crate) store: &'a Store,
}

// === impl EncryptedRecord ===

impl EncryptedRecord {
    /// Encrypts a journal record of these writes.
    pub(crate) fn new(store: &Store, keyring: &Keyring, writes: &[Write]) -> Result<Self> {
        Self::of_kind(store, keyring, writes, RecordKind::Small)
    }

    /// Encrypts a record for [`Journal::commit_by_first_write`].
    pub(crate) fn conditional(store: &Store, keyring: &Keyring, writes: &[Write]) -> Result<Self> {
        Self::of_kind(store, keyring, writes, RecordKind::Conditional)
    }

    /// Encrypts a record, and divides it into parts if it does not fit into one value.
    fn of_kind(
        store: &Store,
        keyring: &Keyring,
        writes: &[Write],
        kind: RecordKind,
    ) -> Result<Self> {
        let payload = form::encode(writes);
        let room = store.limits.max_value_bytes.saturating_sub(OVERHEAD + form::HEAD_BYTES).max(1);
        let has_parts = payload.len() > room;

        let kind =
            if has_parts && kind == RecordKind::Small { RecordKind::WithParts } else { kind };
        let mut record = JournalRecord { key: store.record_names.lock().next(kind), parts: 0 };

        if !has_parts {
            let head = encrypt_entry(keyring, &record.key, &form::head(0, &payload))?;
            return Ok(Self { record, head, parts: Vec::new() });
        }

        let mut parts = Vec::new();
        for chunk in payload.chunks(room) {
            parts.push(encrypt_entry(keyring, &record.part(parts.len()), chunk)?);
        }
        record.parts = parts.len();

        let head = encrypt_entry(keyring, &record.key, &form::head(record.parts, &[]))?;
        Ok(Self { record, head, parts })
    }
}

fn encrypt_entry(keyring: &Keyring, key: &str, plaintext: &[u8]) -> Result<Bytes> {
    keyring.encrypt(key.as_bytes(), plaintext).map(Bytes::from)
}

// === impl Journal ===

impl Journal<'_> {
    /// Commits the writes through a journal record. Returns `Ok` once the record is written. If
    /// applying the writes fails, the next commit does it again; until then reads take the values
    /// from memory.
    pub(crate) async fn commit(
        &self,
        unfinished: &mut UnfinishedWork,
        encrypted: EncryptedRecord,
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        debug_assert!(writes.len() > 1, "a single write needs no record");

        let record = self.store_record(unfinished, encrypted).await?;
        Ok(self.apply_committed(unfinished, record, writes).await)
    }

    /// Commits the writes through a conditional record. Returns `Ok` once the first write is done.
    /// If that write fails, the next commit finds out whether it has taken effect.
    pub(crate) async fn commit_by_first_write(
        &self,
        unfinished: &mut UnfinishedWork,
        encrypted: EncryptedRecord,
        writes: &[Write],
    ) -> Result<Vec<Version>> {
        debug_assert!(
            names::is_conditional(&encrypted.record.key),
            "the name marks the record as conditional"
        );

        let head = encrypted.head.clone();
        let record = self.store_record(unfinished, encrypted).await?;

        *unfinished =
            UnfinishedWork::Undecided { record: record.clone(), head, writes: writes.to_vec() };
        if let Some(first) = writes.first() {
            self.store.write(first).await?;
        }

        Ok(self.apply_committed(unfinished, record, writes).await)
    }

    /// Applies the writes of a committed record, and returns their versions.
    async fn apply_committed(
        &self,
        unfinished: &mut UnfinishedWork,
        record: JournalRecord,
        writes: &[Write],
    ) -> Vec<Version> {
        self.store.set_pending(Some(pending_entries(writes)));
        *unfinished = UnfinishedWork::Unapplied { record: record.clone(), writes: writes.to_vec() };

        match self.apply(writes, PARALLEL_MAX).await {
            Ok(versions) => {
                self.store.set_pending(None);
                *unfinished = UnfinishedWork::Applied(record);
                versions
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "cannot copy committed writes from the journal to their storage entries; no \
                     data is lost, and the next commit retries"
                );
                writes.iter().map(pending_version).collect()
            }
        }
    }

    /// Stores a record. The head is written last, because it commits the writes.
    async fn store_record(
        &self,
        unfinished: &mut UnfinishedWork,
        encrypted: EncryptedRecord,
    ) -> Result<JournalRecord> {
        // `Uncertain` remains if the storage has rejected the shared record of a group, and then
        // also its deletion. The first commit of the group then tries its own record (`turns.rs`).
        debug_assert!(
            matches!(unfinished, UnfinishedWork::None | UnfinishedWork::Uncertain(_)),
            "the last commit is complete before the next record is stored"
        );

        let EncryptedRecord { record, head, parts } = encrypted;
        for (number, part) in parts.into_iter().enumerate() {
            if let Err(error) = self.store.put(&record.part(number), part).await {
                self.remove_parts(&record).await;
                return Err(not_applied(error));
            }
        }

        if let Err(error) = self.store.put(&record.key, head).await {
            *unfinished = UnfinishedWork::Uncertain(record);
            // After the record was deleted, it is certain that the commit had no effect.
            return match self.finish_last_commit(unfinished).await {
                Ok(()) => Err(not_applied(error)),
                Err(_) => Err(error),
            };
        }
        Ok(record)
    }

    /// Deletes the record of the last commit if its writes are applied.
    pub(crate) async fn delete_applied_record(&self, unfinished: &mut UnfinishedWork) {
        if matches!(unfinished, UnfinishedWork::Applied(_))
            && let Err(error) = self.finish_last_commit(unfinished).await
        {
            tracing::warn!(%error, "cannot delete a journal record; the next commit retries");
        }
    }

    /// Completes the journal's unfinished work from the last commit.
    pub(crate) async fn finish_last_commit(&self, unfinished: &mut UnfinishedWork) -> Result<()> {
        match unfinished {
            UnfinishedWork::None => return Ok(()),
            UnfinishedWork::Unknown => {
                let message = "this node is becoming active; retry the request";
                let error = plugin_api::Error::new(ErrorKind::Unavailable, message);
                return Err(Error::Storage(error));
            }
            UnfinishedWork::Uncertain(record) | UnfinishedWork::Applied(record) => {
                self.store.delete(&record.key).await?;
            }
            UnfinishedWork::Unapplied { record, writes } => {
                self.apply(writes, RETRY_PARALLEL_MAX).await?;
                self.store.delete(&record.key).await?;
            }
            UnfinishedWork::Undecided { record, head, writes } => {
                // The record is stored again as a fence. The write gate admits this write only when
                // the first write of the record can no longer arrive, so the following read is
                // final.
                self.store.put(&record.key, head.clone()).await?;
                if is_committed(self.store, &record.key, writes).await? {
                    self.apply(writes, RETRY_PARALLEL_MAX).await?;
                }
                self.store.delete(&record.key).await?;
            }
        }
        self.store.set_pending(None);

        if let UnfinishedWork::Uncertain(record)
        | UnfinishedWork::Unapplied { record, .. }
        | UnfinishedWork::Undecided { record, .. }
        | UnfinishedWork::Applied(record) = mem::take(unfinished)
        {
            self.remove_parts(&record).await;
        }
        Ok(())
    }

    /// Does the last write of each key, and returns the version of the key for each write. The keys
    /// below `core/` keep their order, and the others are written concurrently.
    async fn apply(&self, writes: &[Write], parallel: usize) -> Result<Vec<Version>> {
        let (ordered, others): (Vec<_>, Vec<_>) =
            last_writes(writes).into_iter().partition(|write| write.key().starts_with(CORE));

        // No call may be cancelled, because it could then take effect after a later commit.
        let (ordered, others) =
            tokio::join!(self.write_all(&ordered, 1), self.write_all(&others, parallel));

        let versions: HashMap<&str, Version> = ordered?.into_iter().chain(others?).collect();
        let version = |write: &Write| versions.get(write.key()).copied().unwrap_or(Version::NONE);
        Ok(writes.iter().map(version).collect())
    }

    /// Does `parallel` writes at a time. Returns the version of each key.
    async fn write_all<'w>(
        &self,
        writes: &[&'w Write],
        parallel: usize,
    ) -> Result<Vec<(&'w str, Version)>> {
        let mut versions = Vec::with_capacity(writes.len());
        for writes in writes.chunks(parallel) {
            let calls: Vec<_> = writes.iter().map(|write| self.store.write(write)).collect();
            for (write, version) in writes.iter().zip(join_all(calls).await) {
                versions.push((write.key(), version?));
            }
        }
        Ok(versions)
    }

    /// Deletes the parts of a journal record. Parts without a record have no effect; if this fails,
    /// the next unseal deletes them.
    async fn remove_parts(&self, record: &JournalRecord) {
        for number in 0..record.parts {
            if let Err(error) = self.store.delete(&record.part(number)).await {
                tracing::debug!(%error, "cannot delete a part of a journal record; the next unseal deletes it");
                return;
            }
        }
    }
}

/// Reports whether the writes of a stored record must be applied.
async fn is_committed(store: &Store, key: &str, writes: &[Write]) -> Result<bool> {
    if !names::is_conditional(key) {
        return Ok(true);
    }
    let Some(first) = writes.first() else { return Ok(true) };

    let stored = store.get(first.key()).await?;
    Ok(match first {
        Write::Put(_, value) => stored.is_some_and(|entry| entry.value == *value),
        Write::Delete(_) => stored.is_none(),
    })
}

/// Returns the last write of each key, in their order.
fn last_writes(writes: &[Write]) -> Vec<&Write> {
    let mut seen = HashSet::new();
    let mut last: Vec<_> = writes.iter().rev().filter(|write| seen.insert(write.key())).collect();
    last.reverse();
    last
}

/// Returns the entries that reads must find until the writes are applied.
fn pending_entries(writes: &[Write]) -> PendingWrites {
    writes.iter().map(|write| (write.key().to_owned(), pending_entry(write))).collect()
}

fn pending_entry(write: &Write) -> Option<Entry> {
    match write {
        Write::Put(_, value) => Some(Entry::hashed(value.clone())),
        Write::Delete(_) => None,
    }
}

/// Returns a provisional version for a write that is pending in the journal. The storage may assign
/// another version later. A commit that checks the provisional version then fails, and its request
/// runs again.
fn pending_version(write: &Write) -> Version {
    match write {
        Write::Put(_, value) => Version::of_value(value),
        Write::Delete(_) => Version::NONE,
    }
}

/// Clears `maybe_applied` in the error of a write that is now known to have had no effect.
pub(crate) fn not_applied(error: Error) -> Error {
    match error {
        Error::Storage(error) => {
            Error::Storage(plugin_api::Error { maybe_applied: false, ..error })
        }
        other => other,
    }
}
