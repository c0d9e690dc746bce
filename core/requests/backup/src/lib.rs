//! Snapshots: archives with all entries of the storage, still encrypted.
//!
//! `save` writes an archive, and `archive` checks and reads one. A clustered storage replaces its
//! data in one step. For other storages, `stage` copies the archive into the
//! storage, and `replace` changes the entries. `copy` marks the snapshot of another cluster.
//! For a cluster's own snapshot, `kept` adds the present peers and links. `undo` saves the present
//! data first, and `losses` warns of the keys and credentials that stop working.
//!
//! `schedules` saves automatic snapshots, in a `folder` or in a `bucket`. `key_change` tells when
//! an extra one is due.
//! `schedule` has their stored settings.
//!
//! `endpoints` declares the routes below `sys/`. The crate `node` stops the requests for a restore,
//! and loads the new state. `recover` supports the recovery of single objects, and `stopped` the
//! offline restore.

pub mod archive;
pub mod bucket;
pub mod checksums;
pub mod copy;
pub mod endpoints;
pub mod folder;
mod foreign;
pub mod kept;
mod key_change;
mod losses;
mod recover;
pub mod replace;
mod save;
pub mod schedule;
pub mod schedules;
pub mod stage;
pub mod stopped;
pub mod undo;

use std::{sync::Arc, time::Duration};

use activation::errors::seal_error;
use barrier::Barrier;
use bytes::Bytes;
use logical::{Error, Result};
use plugin_api::{Op, Secret, Storage};
use seal::Protection;
use storage::Cache;
use tokio::{sync::Mutex, task::spawn_blocking};

use self::{bucket::SnapshotBuckets, replace::Marker, undo::folders::SafetyFolders};

/// Maximum time for a clustered storage to export or import all entries.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Number of concurrent calls with which a snapshot reads or writes the storage.
const PARALLEL: usize = 16;
const KEYRING: &str = "core/keyring";

/// Storage entries in the order of their keys.
type Batch = Vec<(String, Bytes)>;

/// The places in which a node may save snapshots.
#[derive(Clone, Default)]
pub struct BackupSettings {
    /// Folders for the snapshot that precedes a restore.
    pub safety_folders: SafetyFolders,
    /// Clients for automatic snapshots in a cloud, if the server has any.
    pub buckets: Option<Arc<dyn SnapshotBuckets>>,
}

/// Writes and checks the snapshot archives of a node, and replaces its entries by theirs.
pub struct Archives {
    storage: Arc<dyn Storage>,
    /// Name of the storage backend, for errors.
    backend: String,
    has_gate: bool,
    /// Why the storage's limits are too low for the data of another cluster.
    limits_problem: Option<String>,
    cache: Option<Arc<Cache>>,
    protection: Arc<Protection>,
    buckets: Option<Arc<dyn SnapshotBuckets>>,
    safety_folders: SafetyFolders,
    node_name: String,
    /// Time in the name of the last safety snapshot. The mutex serializes these snapshots.
    last_safety_snapshot: Mutex<jiff::Timestamp>,
    /// Serializes restores, and the deletion of their parts. It comes before `Node::transition`.
    pub staging: Mutex<()>,
    /// Mutex that serializes the attempts to finish a restore. It comes after `Node::transition`.
    replacing: Mutex<Marker>,
}

impl Archives {
    /// Creates the archives of the node with this name. `backend` is the name of its storage backend.
    pub fn new(
        store: &barrier::Store,
        backend: &str,
        cache: Option<Arc<Cache>>,
        protection: &Arc<Protection>,
        node_name: &str,
        settings: BackupSettings,
    ) -> Self {
        Self {
            storage: Arc::clone(store.storage()),
            backend: backend.to_owned(),
            has_gate: store.has_gate(),
            limits_problem: store.check_minimums().err(),
            cache,
            protection: Arc::clone(protection),
            buckets: settings.buckets,
            safety_folders: settings.safety_folders,
            node_name: node_name.to_owned(),
            last_safety_snapshot: Mutex::default(),
            staging: Mutex::default(),
            replacing: Mutex::default(),
        }
    }
}

/// Returns the combined unseal key of a Shamir seal.
pub async fn combined_key(
    protection: &Protection,
    barrier: &Barrier,
) -> Result<Option<Secret<Vec<u8>>>> {
    if protection.is_auto() {
        return Ok(None);
    }
    seal::stored_seal_key(barrier).await.map_err(seal_error)
}

/// Returns the deadline for the export or import of all entries.
pub fn transfer_op() -> Op {
    Op::within(TRANSFER_TIME_MAX)
}

/// Reads or writes a snapshot archive on a thread that may block.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> snapshot::Result<T> + Send + 'static,
) -> Result<T> {
    spawn_blocking(work).await.map_err(Error::internal)?.map_err(archive_error)
}

/// Converts the error of an archive or its file. Only operators may use the snapshot endpoints, so
/// the text names the path.
pub fn archive_error(error: impl Into<snapshot::Error>) -> Error {
    match error.into() {
        error @ snapshot::Error::Io(_) => Error::new(logical::Code::Internal, error.to_string()),
        error => Error::invalid(error.to_string()),
    }
}
