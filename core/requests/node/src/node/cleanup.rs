//! Cleanup after a failed initialization: removes every entry that it has written.
//!
//! Nobody has received the keys of a failed initialization, so its data is useless and would block
//! the next attempt. A marker entry identifies an initialization that a crash interrupted. The
//! marker is written first and removed last.
//!
//! Without an HA lock, the server that wrote a marker may still be running. So a cleanup first
//! replaces the marker, and each deletion checks the new marker. An initialization can finish only
//! with its own marker. Thus either the cleanup or the initialization takes effect, never both.

use std::{collections::BTreeSet, sync::Arc};

use activation::{
    ACTIVATION,
    storage_calls::{op, storage_error},
};
use barrier::Transaction;
use plugin_api::{Bytes, Check, Error, ErrorKind, Result, Storage, Version, Write};
use storage::{Foreign, KeyScan};

const KEYRING: &str = "core/keyring";
/// Storage key of the marker of an unfinished initialization. Its value is a random ID and the list
/// of keys that existed before the initialization.
const MARKER: &str = "core/init-unfinished";
/// Maximum number of attempts of a cleanup that conflicts with the writes of another server.
const ATTEMPTS_MAX: usize = 3;

/// Identifies the storage entries that an initialization writes, so that they can be removed if it
/// fails.
pub(crate) struct Cleanup {
    /// Storage keys that existed before the initialization.
    older_keys: BTreeSet<String>,
    /// The writes that store the initialization's marker entry and the seal records, in the order
    /// in which they are applied.
    records: Vec<Write>,
    /// Value of the marker while this cleanup runs.
    cleanup_marker: Bytes,
}

/// The result of [`Cleanup::prepare`].
pub(crate) struct PreparedCleanup {
    pub(crate) cleanup: Cleanup,
    /// Warnings for the operator about foreign entries in the storage.
    pub(crate) warnings: Vec<String>,
}

/// The result of a scan of the whole storage.
struct StoredKeys {
    /// All keys of this cluster.
    own: BTreeSet<String>,
    foreign: Foreign,
}

impl Cleanup {
    /// Prepares the cleanup in case an initialization fails: lists the existing storage keys, and
    /// inserts a marker entry before the seal records. Call this before the first write. Keys can
    /// exist only if an older version was interrupted during initialization.
    ///
    /// Fails if the cluster would overlap another one.
    pub(crate) async fn prepare(
        storage: &Arc<dyn Storage>,
        records: &mut Vec<Write>,
    ) -> logical::Result<PreparedCleanup> {
        let StoredKeys { own: mut older_keys, foreign } =
            scan_keys(storage).await.map_err(storage_error)?;
        if let Some(overlap) = foreign.overlap() {
            return Err(logical::Error::invalid(overlap));
        }

        if !older_keys.is_empty() {
            // The keys of another server's attempt must not count as older data, which a cleanup
            // keeps. So an older key must be in both scans, and there are none if the second scan
            // finds a keyring. The seal records of this attempt replace older ones, and do not
            // count either.
            let again = scan_keys(storage).await.map_err(storage_error)?.own;
            older_keys.retain(|key| !again.contains(KEYRING) && again.contains(key));
            older_keys.retain(|key| records.iter().all(|record| record.key() != key));
        }

        let marker = new_marker(&older_keys).map_err(storage_error)?;
        records.insert(0, Write::Put(MARKER.to_owned(), marker));
        let cleanup_marker = new_marker(&older_keys).map_err(storage_error)?;

        let cleanup = Self { cleanup_marker, older_keys, records: records.clone() };
        Ok(PreparedCleanup { cleanup, warnings: foreign.report() })
    }

    /// Makes the cleanup keep an initialization whose last commit has succeeded without confirmation.
    pub(crate) fn keep_if_finished(&mut self) {
        // Only the marker stays. Without the seal records, `own_records` takes a missing marker for
        // a finished initialization.
        self.records.truncate(1);
    }

    /// Returns the cleanup of an initialization that a crash interrupted, if its marker exists.
    pub(crate) async fn interrupted(storage: &dyn Storage) -> Result<Option<Self>> {
        let Some(marker) = storage.get(op(), MARKER).await? else { return Ok(None) };
        let (_id, older_keys): (String, BTreeSet<String>) = serde_json::from_slice(&marker.value)
            .map_err(|_| {
            Error::new(ErrorKind::Corrupt, format!("initialization marker {MARKER} is corrupt"))
        })?;
        let records = vec![Write::Put(MARKER.to_owned(), marker.value)];
        Ok(Some(Self { cleanup_marker: new_marker(&older_keys)?, older_keys, records }))
    }

    /// Returns a check that the marker of this initialization stays unchanged. Returns `None` if the
    /// storage has no marker, or another one.
    pub(crate) async fn own_marker(&self, storage: &dyn Storage) -> Result<Option<Check>> {
        let Some(stored) = storage.get(op(), MARKER).await? else { return Ok(None) };
        if self.records.first() != Some(&Write::Put(MARKER.to_owned(), stored.value)) {
            return Ok(None);
        }
        Ok(Some(Check::VersionIs(MARKER.to_owned(), stored.version)))
    }

    /// Adds the removal of the marker to a transaction, whose commit also checks the claim.
    pub(crate) fn remove_marker_in(transaction: &Transaction, unchanged: Check) {
        transaction.write_plain(unchanged, Write::Delete(MARKER.to_owned()));
    }

    /// Removes the storage entries of the failed initialization, unless another server has finished
    /// or replaced it. After an error the caller may try again.
    pub(crate) async fn run(&self, storage: &Arc<dyn Storage>) -> Result<()> {
        for _ in 1..ATTEMPTS_MAX {
            match self.try_run(storage).await {
                Err(error) if error.kind == ErrorKind::Conflict => {}
                done => return done,
            }
        }
        self.try_run(storage).await
    }

    async fn try_run(&self, storage: &Arc<dyn Storage>) -> Result<()> {
        let Some(unchanged) = self.own_records(storage.as_ref()).await? else { return Ok(()) };
        let replace = Write::Put(MARKER.to_owned(), self.cleanup_marker.clone());
        let version = apply(storage, &unchanged, &[replace]).await?;
        let mut checks = vec![Check::VersionIs(MARKER.to_owned(), version)];

        // Without a claim no server can commit, so the following list stays complete.
        apply(storage, &checks, &[delete(ACTIVATION)]).await?;
        checks.push(Check::Absent(ACTIVATION.to_owned()));

        // The keyring keeps the next initialization out until everything else is gone.
        let last = [KEYRING, MARKER];
        let stored = scan_keys(storage).await?.own;
        for key in stored.difference(&self.older_keys) {
            if !last.contains(&key.as_str()) {
                apply(storage, &checks, &[delete(key)]).await?;
            }
        }
        apply(storage, &checks, &last.map(delete)).await.map(drop)
    }

    /// Returns checks that prove that the stored data belongs to this initialization. Returns
    /// `None` if it does not, because another server may have initialized the same storage in the
    /// meantime.
    ///
    /// If the marker is that of this initialization or of its cleanup, the marker alone is checked.
    /// If the marker is missing, the seal records must be those of this initialization. A cleanup
    /// that knows no seal records then returns `None`.
    async fn own_records(&self, storage: &dyn Storage) -> Result<Option<Vec<Check>>> {
        let mut checks = Vec::new();
        for record in &self.records {
            let Write::Put(key, value) = record else { continue };

            match storage.get(op(), key).await? {
                Some(stored) if stored.value == *value || stored.value == self.cleanup_marker => {
                    checks.push(Check::VersionIs(key.clone(), stored.version));
                    if key == MARKER {
                        break;
                    }
                }
                // The last commit may have succeeded although nobody has received the keys.
                None if key == MARKER && self.records.len() > 1 => {
                    checks.push(Check::Absent(key.clone()));
                }
                _ => return Ok(None),
            }
        }
        Ok(Some(checks))
    }
}

fn new_marker(older_keys: &BTreeSet<String>) -> Result<Bytes> {
    let marker = serde_json::to_vec(&(crypto::random::uuid(), older_keys));
    marker.map(Bytes::from).map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}

/// Lists all keys of the storage.
async fn scan_keys(storage: &Arc<dyn Storage>) -> Result<StoredKeys> {
    let mut scan = KeyScan::new(Arc::clone(storage), 1);
    let mut own = BTreeSet::new();
    while let Some(key) = scan.next().await? {
        own.insert(key);
    }
    Ok(StoredKeys { own, foreign: scan.foreign().clone() })
}

fn delete(key: &str) -> Write {
    Write::Delete(key.to_owned())
}

/// Applies writes if the checks hold, and returns the last version. A storage without checks has
/// only one writer, so it writes in any case.
async fn apply(storage: &Arc<dyn Storage>, checks: &[Check], writes: &[Write]) -> Result<Version> {
    let capabilities = storage.capabilities();
    let is_checked = capabilities.checks && capabilities.atomic_batch();
    let checks = if is_checked { checks } else { &[] };

    let mut version = None;
    for batch in writes.chunks(if is_checked { writes.len() } else { 1 }) {
        version = storage.apply(op(), checks, batch).await?.pop();
    }
    Ok(version.unwrap_or(Version::NONE))
}
