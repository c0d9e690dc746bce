//! Replaces the entries of a storage by those of a staged snapshot, in many small writes.
//!
//! This needs no keys and no HA lock. Every node that finds the marker does it before it reads
//! anything else: at its start, before it unseals, and before it becomes active.
//!
//! Several nodes may work at the same time, because each of them writes only the final values. Each
//! write checks the marker, and the first node that is done deletes the marker. So no late write
//! changes the restored data. Behind a write gate, only the node with the HA lock works.

use std::{collections::BTreeSet, fs::File, mem, sync::Arc, time::Duration};

use activation::{ACTIVATION, LEADER, storage_calls::op};
use barrier::Store;
use bytes::Bytes;
use futures_util::future::join_all;
use ha::Lock;
use plugin_api::{Check, Entry, EntryStream, Error, ErrorKind, Result, Storage, Write};
use storage::{Cache, EntryScan, Foreign, folders_of};

use super::{
    Archives, KEYRING, PARALLEL,
    archive::{ArchiveEntries, is_skipped},
    copy::Edits,
    foreign::spared_folders,
    stage::{PARTS, RESTORE_MARKER, Stage},
};

/// Maximum number of writes in one batch.
const BATCH_WRITES_MAX: usize = 128;
/// Size at which a batch is complete, in bytes.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Time for which a sealed node waits for the HA lock before it looks at the marker again.
const LOCK_WAIT: Duration = Duration::from_secs(5);

/// What this node knows about its last write of the marker: the entry `core/restore`, which says
/// that a restore must be finished (see `stage`).
#[derive(Debug, Default, Eq, PartialEq)]
pub(super) enum Marker {
    /// The write has ended, or the next claim makes it fail.
    #[default]
    Settled,
    /// A storage without checks has not confirmed the write, which may still take effect.
    Uncertain,
}

/// How this node writes to the storage.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Writing {
    Direct,
    /// Through a write gate, which this node has opened.
    BehindGate,
}

/// An archive that this node has just uploaded, so that it needs no download.
pub(crate) struct KnownArchive {
    /// Value of the marker that describes the archive.
    pub(crate) marker: Bytes,
    pub(crate) archive: Arc<File>,
}

impl Archives {
    /// Finishes a restore, if the storage has the marker of one.
    ///
    /// A node that has just stored the marker passes its value and the file as `archive`. With
    /// `None`, the archive is downloaded from the storage.
    pub async fn finish_restore(&self, archive: Option<(Bytes, Arc<File>)>) -> Result<()> {
        // A storage without checks cannot refuse the late writes of a second attempt.
        let mut marker = self.replacing.lock().await;
        // An unconfirmed write of the marker may still take effect, after the next activation has
        // deleted the parts. So the restore is cancelled. No entry is replaced yet, because only
        // one node writes to such a storage.
        if *marker == Marker::Uncertain {
            self.storage.delete(op(), RESTORE_MARKER).await?;
            *marker = Marker::Settled;
        }

        let known = archive.map(|(marker, archive)| KnownArchive { marker, archive });
        let writing = if self.has_gate { Writing::BehindGate } else { Writing::Direct };
        finish(&self.storage, self.cache.as_deref(), known, writing).await
    }

    /// Notes that a storage without checks has not confirmed the write of the marker.
    pub async fn note_uncertain_marker(&self) {
        *self.replacing.lock().await = Marker::Uncertain;
    }

    /// Reports whether the storage is in the middle of a restore.
    pub async fn has_unfinished_restore(&self) -> Result<bool> {
        let is_possible = self.storage.clustered().is_none();
        Ok(is_possible && self.storage.get(op(), RESTORE_MARKER).await?.is_some())
    }
}

/// Finishes a restore on a sealed node. Behind a write gate, this competes for the HA lock until any
/// node has finished it.
pub async fn finish_in_turn(store: &Store, lock: &Lock, cache: Option<&Cache>) -> Result<()> {
    let storage = store.storage();
    if !store.has_gate() {
        return finish(storage, cache, None, Writing::Direct).await;
    }

    let mut is_logged = false;
    while storage.get(op(), RESTORE_MARKER).await?.is_some() {
        let Some(held) = lock.acquire(LOCK_WAIT).await? else {
            if !is_logged {
                is_logged = true;
                tracing::info!(
                    "waiting until the node with the HA lock has finished a restore; if no node \
                     can get that lock, start one node once without ha_storage"
                );
            }
            continue;
        };

        let finished = match store.take_over().await {
            Ok(()) => finish(storage, cache, None, Writing::BehindGate).await,
            Err(error) => Err(error),
        };
        held.release().await;
        // Another node may have taken over, and be restoring.
        finished.map_err(|it| Error {
            retryable: it.retryable || it.kind == ErrorKind::Unavailable,
            ..it
        })?;
    }
    Ok(())
}

/// Finishes a restore, if the storage has the marker of one.
pub(crate) async fn finish(
    storage: &Arc<dyn Storage>,
    cache: Option<&Cache>,
    known: Option<KnownArchive>,
    writing: Writing,
) -> Result<()> {
    if storage.clustered().is_some() {
        return Ok(());
    }
    let Some(marker) = storage.get(op(), RESTORE_MARKER).await? else { return Ok(()) };

    // An outdated cache entry could hide a difference.
    if let Some(cache) = cache {
        cache.purge();
    }
    let Err(error) = replace_entries(storage, &marker, known, writing).await else { return Ok(()) };

    // Another node may have been faster, and may have deleted the parts.
    if storage.get(op(), RESTORE_MARKER).await?.is_none() {
        return Ok(());
    }
    let message = format!("cannot finish the restore of a snapshot: {}", error.message);
    Err(Error { message, ..error })
}

/// Replaces all entries by those of the archive that a marker describes, and deletes the marker.
async fn replace_entries(
    storage: &Arc<dyn Storage>,
    marker: &Entry,
    known: Option<KnownArchive>,
    writing: Writing,
) -> Result<()> {
    let stage = Stage::parse(&marker.value)?;
    let archive = match known.filter(|known| known.marker == marker.value) {
        Some(known) => known.archive,
        None => {
            tracing::warn!("finishing the restore of a snapshot, which may take some time");
            stage.download(storage.as_ref()).await?
        }
    };

    let fence = Check::VersionIs(RESTORE_MARKER.to_owned(), marker.version);
    let mut output = BatchWriter::new(storage.as_ref(), fence);
    let edits = Edits::default().with_undo_window(stage.opens_undo_window);
    write_differences(storage, archive, edits, &mut output).await?;

    // The snapshot of a crashed cluster can contain the journal record of an interrupted commit.
    // The node that takes over completes that commit only if no later claim exists, so the present
    // claim is deleted.
    if writing == Writing::BehindGate && output.has_journal {
        output.last.push(Write::Delete(ACTIVATION.to_owned()));
    }
    output.end().await
}

/// Passes the differences between the storage and the edited archive to `output`. Both are read in the
/// order of their keys.
async fn write_differences(
    storage: &Arc<dyn Storage>,
    archive: Arc<File>,
    edits: Edits,
    output: &mut BatchWriter<'_>,
) -> Result<()> {
    let foreign = Foreign::find(storage).await?;
    let spared = spared_folders(&foreign, Arc::clone(&archive)).await?;

    let mut wanted = ArchiveEntries::edited(archive, edits);
    // A restore that stopped here would leave a mixture, which no server can use.
    let mut scan = EntryScan::new(Arc::clone(storage), PARALLEL).tolerating_faults();
    let mut stored = next_stored(storage, &mut scan).await?;
    loop {
        let batch = wanted.next().await?;
        if batch.is_empty() {
            break;
        }
        for (key, value) in batch {
            output.has_journal |= key.starts_with(barrier::JOURNAL_FOLDER);

            // Advances through the stored entries up to `key`. The archive lacks the earlier ones.
            let mut is_stored = false;
            while let Some((old_key, old_value)) = stored.take_if(|(old_key, _)| *old_key <= key) {
                if old_key == key {
                    is_stored = old_value == value;
                } else if !is_spared(&spared, &old_key) {
                    output.add(Write::Delete(old_key)).await?;
                }
                stored = next_stored(storage, &mut scan).await?;
            }

            if foreign.has_cluster_at(&key) {
                tracing::warn!(
                    key,
                    "an entry is not restored, because another cluster has its path"
                );
            } else if !is_stored {
                output.add(Write::Put(key, value)).await?;
            }
        }
    }

    // The archive has none of the remaining keys.
    while let Some((key, _)) = stored {
        if !is_spared(&spared, &key) {
            output.add(Write::Delete(key)).await?;
        }
        stored = next_stored(storage, &mut scan).await?;
    }
    Ok(())
}

/// Reports whether a key lies in one of the folders in which the restore deletes nothing.
fn is_spared(spared: &BTreeSet<String>, key: &str) -> bool {
    folders_of(key).any(|folder| spared.contains(folder))
}

/// Returns the next stored entry that the restore replaces or deletes.
async fn next_stored(
    storage: &Arc<dyn Storage>,
    scan: &mut EntryScan,
) -> Result<Option<(String, Bytes)>> {
    loop {
        match scan.next_entry().await? {
            Some((key, _)) if key.starts_with(PARTS) => {
                // This skips the parts without reading them. Their names are IDs, which sort before
                // `~`.
                let after = key.max(format!("{PARTS}~"));
                *scan = EntryScan::after(Arc::clone(storage), PARALLEL, &after).tolerating_faults();
            }
            Some((key, _)) if is_skipped(&key) => {}
            entry => return Ok(entry),
        }
    }
}

/// Collects the writes of a restore in batches, and sends several batches at the same time.
struct BatchWriter<'a> {
    storage: &'a dyn Storage,
    /// The check that the marker is unchanged.
    fence: Check,
    /// Batches that wait to be sent.
    complete: Vec<Vec<Write>>,
    /// The batch that is being filled.
    batch: Vec<Write>,
    batch_bytes: usize,
    /// Writes that come after all others. Until then, standbys find the active node, and no node
    /// finds a keyring.
    last: Vec<Write>,
    /// Whether the archive has a journal record.
    has_journal: bool,
}

impl<'a> BatchWriter<'a> {
    fn new(storage: &'a dyn Storage, fence: Check) -> Self {
        Self {
            storage,
            fence,
            complete: Vec::new(),
            batch: Vec::new(),
            batch_bytes: 0,
            last: Vec::new(),
            has_journal: false,
        }
    }

    async fn add(&mut self, write: Write) -> Result<()> {
        if [KEYRING, LEADER].contains(&write.key()) {
            self.last.push(write);
            return Ok(());
        }

        let limits = self.storage.capabilities();
        let is_full = self.batch.len() >= limits.max_batch_ops.min(BATCH_WRITES_MAX)
            || self.batch_bytes + write.bytes() > limits.max_batch_bytes.min(BATCH_BYTES_MAX);
        if is_full {
            self.complete_batch();
        }

        self.batch_bytes += write.bytes();
        self.batch.push(write);
        if self.complete.len() >= PARALLEL { self.send().await } else { Ok(()) }
    }

    /// Sends the remaining writes, and then deletes the marker.
    async fn end(&mut self) -> Result<()> {
        self.complete_batch();
        self.send().await?;

        let last = mem::take(&mut self.last);
        for write in last.into_iter().chain([Write::Delete(RESTORE_MARKER.to_owned())]) {
            self.complete.push(vec![write]);
            self.send().await?;
        }
        Ok(())
    }

    fn complete_batch(&mut self) {
        if !self.batch.is_empty() {
            self.complete.push(mem::take(&mut self.batch));
            self.batch_bytes = 0;
        }
    }

    /// Sends the complete batches. Waits for all of them, also after an error.
    async fn send(&mut self) -> Result<()> {
        let mut checks = std::slice::from_ref(&self.fence);
        // A storage without checks cannot test the marker with the writes, so this reads it first.
        if !self.storage.capabilities().checks {
            let marker = self.storage.get(op(), RESTORE_MARKER).await?;
            if !self.fence.holds(marker.as_ref().map(|marker| &marker.version)) {
                return Err(Error::check_failed(0));
            }
            checks = &[];
        }

        let batches = mem::take(&mut self.complete);
        let calls: Vec<_> =
            batches.iter().map(|batch| self.storage.apply(op(), checks, batch)).collect();
        join_all(calls).await.into_iter().try_for_each(|applied| applied.map(drop))
    }
}
