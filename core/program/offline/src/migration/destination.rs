//! The destination of a migration: its marker, and all writes to it.
//!
//! If the storage supports checks, each write checks the version of the marker. A new run replaces
//! the marker. So an older run that is still alive can write nothing more, even after the marker is
//! deleted and a server has started.

use std::{sync::Arc, time::Duration};

use barrier::{MIGRATED, MIGRATION_MARKER};
use bytes::Bytes;
use plugin_api::{Capabilities, Check, ErrorKind, Storage, Version, Write};
use serde::{Deserialize, Serialize};
use server::error::{Error, Result};
use storage::{EntryScan, Foreign, KeyScan};
use tokio::{task::JoinSet, time::sleep};

use super::{
    KEYRING, Reporter, failed, op, quote_key,
    source::{Chunks, Source},
};

/// Maximum number of attempts for a batch whose result is unknown. Repeating it does no harm.
const ATTEMPTS_MAX: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Number of keys that a reset deletes at once.
const DELETIONS: usize = 1_024;
const READ: &str = "read the destination";

/// Value of the marker, which is stored as JSON.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(super) struct Marker {
    /// Fingerprint of the source. It is empty while a reset deletes the copy.
    pub(super) source: String,
    /// The last key that the next run need not copy.
    pub(super) after: String,
    /// Whether the copy is that of an import.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) import: bool,
    /// Random ID of the run that has written the marker.
    run: String,
}

/// A storage that a migration writes to.
pub(super) struct Destination {
    storage: Arc<dyn Storage>,
    /// Name of the storage backend, for errors.
    backend: String,
    parallel: usize,
    pub(super) marker: Marker,
    /// Precondition that the stored marker is the one that this run has last read or written.
    fence: Check,
}

impl Destination {
    pub(super) fn new(storage: Arc<dyn Storage>, parallel: usize) -> Self {
        let fence = Check::Absent(MIGRATION_MARKER.to_owned());
        Self { storage, backend: String::new(), parallel, marker: Marker::default(), fence }
    }

    /// Sets the name of the storage backend, for the error about an incomplete listing.
    pub(super) fn of_backend(self, name: &str) -> Self {
        Self { backend: name.to_owned(), ..self }
    }

    pub(super) fn storage(&self) -> &Arc<dyn Storage> {
        &self.storage
    }

    pub(super) fn capabilities(&self) -> Capabilities {
        self.storage.capabilities()
    }

    /// Marks an empty storage as the destination of `source`, or takes over its incomplete copy.
    pub(super) async fn begin(&mut self, source: &Source) -> Result {
        if !self.load_marker().await? {
            self.check_empty(source).await?;
        } else if self.marker.import {
            return Err(Error::new(
                "the destination has an incomplete import; finish it with \"strongroom operator \
                 import\", or delete it with -reset",
            ));
        } else if self.marker.source != source.fingerprint {
            return Err(Error::new(
                "the destination has an incomplete copy of another source, or the source has \
                 changed since then; delete that copy with -reset, and run the command again",
            ));
        }

        self.marker.source.clone_from(&source.fingerprint);
        self.save_marker().await
    }

    /// Fails if the storage has entries of its own. The error tells whether they have the source's
    /// keyring.
    async fn check_empty(&self, source: &Source) -> Result {
        let Some(key) = self.first_key().await? else { return Ok(()) };
        let keyring = self.storage.get(op(), KEYRING).await.map_err(|error| failed(READ, error))?;
        let keyring = keyring.map(|entry| entry.value);
        Err(Error::new(if keyring == source.get(KEYRING).await? {
            "the destination has data with the keys of the source, so it is the source itself or a \
             finished copy; start a server on it, or name an empty storage"
                .to_owned()
        } else {
            format!(
                "the destination has data (found {key:?}), which a migration never replaces; name \
                 an empty storage in storage_destination"
            )
        }))
    }

    /// Returns the entries of other clusters and programs.
    pub(super) async fn foreign(&self) -> Result<Foreign> {
        Foreign::find(&self.storage).await.map_err(|error| failed(READ, error))
    }

    /// Returns the first key of the storage, apart from those of other clusters and programs.
    pub(super) async fn first_key(&self) -> Result<Option<String>> {
        let mut keys = KeyScan::new(self.storage.clone(), 1).of_backend(&self.backend);
        keys.next().await.map_err(|error| failed(READ, error))
    }

    /// Reads the marker of an incomplete copy, and reports whether there is one. A damaged marker
    /// belongs to no source.
    pub(super) async fn load_marker(&mut self) -> Result<bool> {
        let stored = self.storage.get(op(), MIGRATION_MARKER).await;
        let Some(stored) = stored.map_err(|error| failed(READ, error))? else { return Ok(false) };
        // This storage is the marked source of an earlier migration, and no incomplete copy. With
        // `false`, a copy refuses it as not empty, and a reset deletes nothing.
        if stored.value == MIGRATED {
            return Ok(false);
        }

        self.marker = serde_json::from_slice(&stored.value).unwrap_or_default();
        self.fence = Check::VersionIs(MIGRATION_MARKER.to_owned(), stored.version);
        Ok(true)
    }

    /// Reports whether the storage is known to have the marker that this run has written last.
    pub(super) async fn has_own_marker(&self) -> bool {
        let Ok(Some(stored)) = self.storage.get(op(), MIGRATION_MARKER).await else { return false };
        serde_json::from_slice::<Marker>(&stored.value).is_ok_and(|it| it.run == self.marker.run)
    }

    /// Writes the marker, and makes all later writes of this run depend on its new version.
    pub(super) async fn save_marker(&mut self) -> Result {
        // Some storages derive the version from the value, so each value must be new.
        self.marker.run = crypto::random::uuid();
        let value = serde_json::to_vec(&self.marker).map_err(Error::of)?;
        let version = self.put_marker(value.into()).await.map_err(write_error)?;
        self.fence = Check::VersionIs(MIGRATION_MARKER.to_owned(), version);
        Ok(())
    }

    async fn put_marker(&self, value: Bytes) -> plugin_api::Result<Version> {
        let write = Write::Put(MIGRATION_MARKER.to_owned(), value.clone());
        match apply(self.storage.clone(), self.fence_checks(), vec![write]).await {
            Ok(versions) => Ok(versions.first().copied().unwrap_or(Version::NONE)),
            // An attempt without an answer may have written the marker, so that the next one failed.
            Err(error) => match self.storage.get(op(), MIGRATION_MARKER).await {
                Ok(Some(stored)) if stored.value == value => Ok(stored.version),
                _ => Err(error),
            },
        }
    }

    /// Deletes the marker. From now on, a server can open the storage.
    pub(super) async fn finish(self) -> Result {
        let write = Write::Delete(MIGRATION_MARKER.to_owned());
        self.storage
            .apply(op(), &self.fence_checks(), &[write])
            .await
            .map(drop)
            .map_err(write_error)
    }

    /// Applies writes of different keys, in batches that the storage accepts.
    pub(super) async fn write(&self, writes: Vec<Write>) -> Result {
        let mut batches = batches(writes, &self.capabilities()).into_iter();
        let mut running = JoinSet::new();
        loop {
            for batch in batches.by_ref().take(self.parallel.saturating_sub(running.len())) {
                running.spawn(apply(self.storage.clone(), self.fence_checks(), batch));
            }
            let Some(done) = running.join_next().await else { return Ok(()) };
            done.map_err(|error| failed("write to the destination", error))?
                .map_err(write_error)?;
        }
    }

    /// Returns all entries except the marker.
    pub(super) fn chunks(&self) -> Chunks {
        let scan = EntryScan::new(self.storage.clone(), self.parallel).of_backend(&self.backend);
        Chunks::new(scan, |key| key == MIGRATION_MARKER, READ)
    }

    /// Deletes an incomplete copy, and reports whether there was one.
    pub(super) async fn reset(mut self, reporter: &Reporter<'_>) -> Result<bool> {
        if !self.load_marker().await? {
            return Ok(false);
        }

        reporter.step("deleting the incomplete copy");
        // If the reset is interrupted, no run may continue the rest of the copy.
        self.marker = Marker::default();
        self.save_marker().await?;
        self.delete_entries(reporter).await?;
        self.finish().await.map(|()| true)
    }

    /// Deletes all entries except the marker.
    pub(super) async fn delete_entries(&self, reporter: &Reporter<'_>) -> Result {
        let mut keys = KeyScan::new(self.storage.clone(), self.parallel).tolerating_omissions();
        let mut deletions = Vec::new();
        let mut count = 0;

        while let Some(key) = keys.next().await.map_err(|error| failed(READ, error))? {
            if key != MIGRATION_MARKER {
                deletions.push(Write::Delete(key));
            }
            if deletions.len() == DELETIONS {
                self.write(std::mem::take(&mut deletions)).await?;
                count += DELETIONS;
                reporter.progress(&format!("deleted {count} entries"));
            }
        }
        self.write(deletions).await
    }

    /// Returns the check of the marker, if the storage supports checks.
    fn fence_checks(&self) -> Vec<Check> {
        if self.capabilities().checks { vec![self.fence.clone()] } else { Vec::new() }
    }
}

/// Splits writes into as few batches as the limits of a storage allow.
fn batches(writes: Vec<Write>, limits: &Capabilities) -> Vec<Vec<Write>> {
    let mut batches: Vec<Vec<Write>> = Vec::new();
    // The size of the last batch.
    let mut bytes = 0;

    for write in writes {
        bytes += write.bytes();
        match batches.last_mut() {
            Some(batch)
                if batch.len() < limits.max_batch_ops && bytes <= limits.max_batch_bytes =>
            {
                batch.push(write);
            }
            _ => {
                bytes = write.bytes();
                batches.push(vec![write]);
            }
        }
    }
    batches
}

/// Applies a batch, and repeats it after a temporary error.
pub(super) async fn apply(
    storage: Arc<dyn Storage>,
    checks: Vec<Check>,
    writes: Vec<Write>,
) -> plugin_api::Result<Vec<Version>> {
    for _ in 1..ATTEMPTS_MAX {
        match storage.apply(op(), &checks, &writes).await {
            Err(error) if error.retryable => {
                tracing::warn!(%error, "cannot write to the storage, retrying");
                sleep(RETRY_PAUSE).await;
            }
            // An object storage also limits the length of a key after escaping it.
            Err(error) if error.kind == ErrorKind::TooLarge => {
                let key = quote_key(writes.first().map_or("", Write::key));
                let message = format!("the batch that begins with {key} is refused: {error}");
                return Err(plugin_api::Error { message, ..error });
            }
            done => return done,
        }
    }

    storage.apply(op(), &checks, &writes).await
}

fn write_error(error: plugin_api::Error) -> Error {
    match error.kind {
        ErrorKind::Conflict if error.failed_check.is_some() => Error::new(
            "another migration has taken over the destination, or an import has, so this command \
             ends; wait for the other one",
        ),
        _ => failed("write to the destination", error),
    }
}
