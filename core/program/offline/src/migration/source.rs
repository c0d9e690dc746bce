//! The source of a migration: checks that its data is complete and unused, and reads it.

use std::{sync::Arc, time::Duration};

use barrier::{Barrier, MIGRATION_MARKER, Store};
use bytes::Bytes;
use config::HA_LOCK_TTL_MAX;
use node::{HEARTBEAT_KEY, HEARTBEAT_PERIOD, LOCK_CLUSTER_MARKER, RESTORE_MARKER};
use plugin_api::{ErrorKind, Storage, digest};
use server::error::{Error, Result};
use storage::{EntryScan, Foreign};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::{KEYRING, Reporter, failed, op};

/// Entry that each activation replaces.
const CLAIM: &str = barrier::CLAIM_KEY;
/// Entry in which a closed source keeps its claim. Snapshots and replication skip keys that begin
/// with `core/check-`.
pub(super) const SAVED_CLAIM: &str = "core/check-migrated-claim";
/// Entries about the nodes that have used the source, and those of a closed source. The nodes of the
/// destination write their own.
const LEFT_OUT: [&str; 6] = [
    HEARTBEAT_KEY,
    LEADER,
    LOCK_CLUSTER_MARKER,
    "core/cluster/local/nodes",
    MIGRATION_MARKER,
    SAVED_CLAIM,
];
/// Entry with the address of the active node. Only nodes with an HA lock write it.
const LEADER: &str = "core/leader";
/// Entry that exists while an initialization is incomplete.
const UNFINISHED_INITIALIZATION: &str = "core/init-unfinished";
/// Time between two looks at the heartbeat of a server.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of entries in a chunk.
const CHUNK_ENTRIES_MAX: usize = 1_024;
/// Size of the keys and values at which a chunk is complete, in bytes.
const CHUNK_BYTES: usize = 2 << 20;

/// Consecutive entries of a storage, in the order of their keys.
pub(super) type Chunk = Vec<(String, Bytes)>;

/// A storage that a migration reads.
pub(crate) struct Source {
    storage: Arc<dyn Storage>,
    /// Name of the storage backend, for errors.
    backend: String,
    parallel: usize,
    /// The [`fingerprint`] at the start of this run. It identifies the data, as long as only servers
    /// write it.
    pub(super) fingerprint: String,
    /// Whether an earlier run has closed the source.
    pub(super) was_closed: bool,
}

/// What [`Source::new`] has found, while the storage is being opened again for writing.
pub(super) struct CheckedSource {
    backend: String,
    parallel: usize,
    fingerprint: String,
    was_closed: bool,
}

/// The entries of a storage, which a task reads one chunk in advance.
pub(super) struct Chunks {
    receiver: mpsc::Receiver<plugin_api::Result<Chunk>>,
    /// Completes the error "cannot …".
    action: &'static str,
}

// === impl Source ===

impl Source {
    /// Checks that a storage has complete data, and that no server is active on it. This waits if
    /// the storage has the heartbeat of a server, which may have crashed. A closed storage passes.
    pub(super) async fn new(
        storage: Arc<dyn Storage>,
        parallel: usize,
        reporter: &Reporter<'_>,
    ) -> Result<Self> {
        let source = Self::with_complete_data(storage, parallel).await?;
        if !source.was_closed {
            check_no_server_is_active(source.storage.as_ref(), "source", reporter).await?;
        }
        Ok(source)
    }

    /// Works like [`new`](Self::new), but does not look for a server.
    pub(super) async fn with_complete_data(
        storage: Arc<dyn Storage>,
        parallel: usize,
    ) -> Result<Self> {
        let fingerprint = fingerprint(storage.as_ref()).await?;
        let mut source =
            Self { storage, backend: String::new(), parallel, fingerprint, was_closed: false };
        source.check_data().await?;
        Ok(source)
    }

    /// Sets the name of the storage backend, for the error about an incomplete listing.
    pub(super) fn of_backend(self, name: &str) -> Self {
        Self { backend: name.to_owned(), ..self }
    }

    /// Drops the storage, so that it can be opened again.
    pub(super) fn detach(self) -> CheckedSource {
        let Self { backend, parallel, fingerprint, was_closed, .. } = self;
        CheckedSource { backend, parallel, fingerprint, was_closed }
    }

    pub(super) fn storage(&self) -> &Arc<dyn Storage> {
        &self.storage
    }

    /// Fails unless the data is complete. Notes whether the source is closed.
    async fn check_data(&mut self) -> Result {
        let store = Store::new(self.storage.clone());
        let problem = match Barrier::is_initialized(&store).await {
            Ok(true) if self.get(RESTORE_MARKER).await?.is_some() => {
                "the restore of a snapshot was interrupted in the source; start a server on it, \
                 which finishes the restore, and stop the server"
            }
            Ok(true) if self.get(UNFINISHED_INITIALIZATION).await?.is_none() => return Ok(()),
            Ok(_) => {
                "the source is not initialized, so there is nothing to copy; use the settings of \
                 the server's storage stanza in storage_source"
            }
            Err(barrier::Error::Foreign(_)) => {
                "the source contains data of Vault or OpenBao, which this server cannot use; \
                 convert it with \"strongroom operator import\""
            }
            Err(barrier::Error::UnfinishedMigration) => {
                "the source is the incomplete copy of another migration; finish that migration first"
            }
            Err(barrier::Error::Migrated) => {
                self.was_closed = true;
                return Ok(());
            }
            Err(barrier::Error::UnfinishedImport) => {
                "the source is an incomplete import; run \"strongroom operator import\" again first"
            }
            Err(error) => return Err(failed("read the source", error)),
        };
        Err(Error::new(problem))
    }

    /// Fails if a server has been active on the source since the migration began.
    pub(super) async fn check_unchanged(&self) -> Result {
        // An object storage reports in its health that another process has written to it.
        let health = self.storage.health(op()).await;
        let is_taken = health.is_err_and(|error| error.kind == ErrorKind::Conflict);
        if !is_taken && fingerprint(self.storage.as_ref()).await? == self.fingerprint {
            return Ok(());
        }
        Err(Error::new(
            "a server has started on the source during the migration; stop it, delete the \
             incomplete copy with -reset, and run the command again",
        ))
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        read(self.storage.as_ref(), key).await
    }

    /// Returns the claim, if closing the source has moved it.
    pub(super) async fn moved_claim(&self) -> Result<Option<Bytes>> {
        match self.get(CLAIM).await? {
            Some(_) => Ok(None),
            None => self.get(SAVED_CLAIM).await,
        }
    }

    /// Returns the entries of other clusters and programs.
    pub(super) async fn foreign(&self) -> Result<Foreign> {
        Foreign::find(&self.storage).await.map_err(|error| failed("read the source", error))
    }

    /// Returns the entries to copy whose keys come after `after`.
    pub(super) fn chunks(&self, after: &str) -> Chunks {
        let scan = EntryScan::after(self.storage.clone(), self.parallel, after);
        Chunks::new(scan.of_backend(&self.backend), is_left_out, "read the source")
    }
}

// === impl CheckedSource ===

impl CheckedSource {
    /// Returns the source with its storage, which was opened again.
    pub(super) fn attach(self, storage: Arc<dyn Storage>) -> Source {
        let Self { backend, parallel, fingerprint, was_closed } = self;
        Source { storage, backend, parallel, fingerprint, was_closed }
    }
}

/// Fails if a server is active on a storage, which the messages call `role`.
///
/// A stored heartbeat may stem from a crashed server, so this function watches for changes. It
/// waits for two and a half heartbeat periods. If the servers use an HA lock, it waits until a
/// standby would have taken over.
pub(crate) async fn check_no_server_is_active(
    storage: &dyn Storage,
    role: &str,
    reporter: &Reporter<'_>,
) -> Result {
    if read(storage, HEARTBEAT_KEY).await?.is_none() {
        return Ok(());
    }

    let before = fingerprint(storage).await?;
    let silence = match read(storage, LEADER).await? {
        Some(_) => HA_LOCK_TTL_MAX + HEARTBEAT_PERIOD,
        None => HEARTBEAT_PERIOD * 5 / 2,
    };
    reporter.step(&format!(
        "a server is running on the {role} or was not stopped cleanly; waiting up to {} s for its \
         next heartbeat",
        silence.as_secs()
    ));

    let end = Instant::now() + silence;
    while Instant::now() < end {
        sleep(POLL_INTERVAL).await;
        if fingerprint(storage).await? != before {
            return Err(Error::new(format!(
                "the {role} is in use by a running server; stop all its servers, and run the \
                 command again"
            )));
        }
    }
    Ok(())
}

/// Reports whether a migration leaves out this entry of the source.
pub(super) fn is_left_out(key: &str) -> bool {
    LEFT_OUT.contains(&key)
}

pub(super) async fn read(storage: &dyn Storage, key: &str) -> Result<Option<Bytes>> {
    let entry = storage.get(op(), key).await.map_err(|error| failed("read the source", error))?;
    Ok(entry.map(|entry| entry.value))
}

/// Returns a digest of the entries that a server changes when it becomes active, runs, or changes
/// its keys. Closing the storage does not change it.
async fn fingerprint(storage: &dyn Storage) -> Result<String> {
    let claim = match read(storage, CLAIM).await? {
        None => read(storage, SAVED_CLAIM).await?,
        claim => claim,
    };

    let mut digests = Vec::new();
    for value in [claim, read(storage, HEARTBEAT_KEY).await?, read(storage, KEYRING).await?] {
        digests.extend(digest::sha256(&value.unwrap_or_default()));
    }
    Ok(hex::encode(digest::sha256(&digests)))
}

// === impl Chunks ===

impl Chunks {
    /// Starts to read all entries of a scan, except those for which `skips` returns `true`.
    pub(super) fn new(mut scan: EntryScan, skips: fn(&str) -> bool, action: &'static str) -> Self {
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            let last = loop {
                let chunk = next_chunk(&mut scan, skips).await;
                if !chunk.as_ref().is_ok_and(|chunk| !chunk.is_empty()) {
                    break chunk;
                }
                if sender.send(chunk).await.is_err() {
                    return;
                }
            };

            // After the last chunk, the caller may open the storage again, which needs its file lock.
            drop(scan);
            drop(sender.send(last).await);
        });
        Self { receiver, action }
    }

    /// Returns the next entries. An empty chunk is the last one.
    pub(super) async fn next(&mut self) -> Result<Chunk> {
        match self.receiver.recv().await {
            Some(chunk) => chunk.map_err(|error| failed(self.action, error)),
            None => Err(failed(self.action, "the reading has ended too early")),
        }
    }
}

async fn next_chunk(scan: &mut EntryScan, skips: fn(&str) -> bool) -> plugin_api::Result<Chunk> {
    let mut chunk = Chunk::new();
    let mut bytes = 0;
    while chunk.len() < CHUNK_ENTRIES_MAX && bytes < CHUNK_BYTES {
        let Some((key, value)) = scan.next_entry().await? else { break };
        if !skips(&key) {
            bytes += key.len() + value.len();
            chunk.push((key, value));
        }
    }
    Ok(chunk)
}
