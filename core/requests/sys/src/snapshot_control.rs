//! Interface between the endpoints for snapshots and the node.

use std::{fs::File, sync::Arc};

use async_trait::async_trait;
use barrier::Transaction;
use jiff::Timestamp;
use logical::{Memo, Namespace, Result};
use plugin_api::EntryStream;

use crate::{Overwrite, SavedSnapshot, SnapshotSchedule};

/// Operations of the node on snapshots. They work with every storage.
#[async_trait]
pub trait Snapshots: Send + Sync {
    /// Returns a file with an archive of all storage entries.
    async fn create(&self) -> Result<Arc<File>>;

    /// Returns the warnings about the entries that `create` leaves out.
    async fn foreign_entries(&self) -> Vec<String>;

    /// Returns when `create` has last succeeded since this node became active. The time is not
    /// stored, so that a backup never depends on a write.
    fn last_download(&self) -> Option<Timestamp>;

    /// Checks a snapshot archive completely. Unless `force` is set, it must come from a cluster
    /// with the same seal.
    async fn check(&self, archive: Arc<File>, force: bool) -> Result<()>;

    /// Fails if a restore would discard current keys, credentials or leases.
    async fn reject_losses(&self, archive: Arc<File>) -> Result<()>;

    /// Returns the archive that replaces the data. It is a new one if the restored cluster must hold
    /// its work or its links.
    async fn prepare(&self, archive: Arc<File>, is_test_copy: bool) -> Result<Arc<File>>;

    /// Returns what a recovery of single objects in this namespace needs of the node.
    fn recovery_host(&self, namespace: &Namespace) -> Result<Arc<dyn RecoveryHost>>;

    /// Checks that the node can create a client for the bucket of a schedule. Sends no request.
    /// Returns a warning if the storage backend may use the same place.
    async fn check_bucket(&self, schedule: &SnapshotSchedule) -> Result<Option<&'static str>>;

    /// Checks that this node can write a file into the folder of a schedule.
    async fn check_folder(&self, schedule: &SnapshotSchedule) -> Result<()>;

    /// Makes the node read the schedules again. Does not block.
    fn schedules_changed(&self);

    /// Returns the last and the next snapshot of a schedule.
    async fn schedule_status(
        &self,
        name: &str,
        schedule: SnapshotSchedule,
    ) -> Result<ScheduleStatus>;
}

/// Operations of the active node for the recovery of a mount, a KV path or a policy.
#[async_trait]
pub trait RecoveryHost: Send + Sync {
    /// Fails if this cluster receives its local or its shared data from another one.
    fn check_owns(&self, is_local: bool) -> Result<()>;

    /// Checks that this cluster has saved an archive, and that it is unchanged. `force` accepts
    /// checksums that cannot be decrypted.
    async fn authenticate(&self, archive: Arc<File>, force: bool) -> Result<()>;

    /// Returns the encrypted entries of an archive.
    fn entries(&self, archive: Arc<File>) -> Box<dyn EntryStream>;

    /// Begins a transaction beside that of the request.
    fn begin(&self) -> Transaction;

    /// Commits a transaction, unless the activation has ended or the namespace was deleted.
    /// The `memo` of a request lets it pass that request's write pause.
    async fn commit(&self, transaction: Transaction, memo: Option<&Memo>) -> Result<()>;

    /// Pauses other writers until the request with this memo ends, and saves a safety snapshot. Returns
    /// texts for the operator: the undo command, or what could not be saved. Call it once per request.
    async fn save_first(&self, overwrite: Overwrite<'_>, memo: &Memo) -> Result<Vec<String>>;

    /// Pauses or resumes the tasks of the mount with this data prefix. A pause ends with the
    /// activation.
    fn pause_tasks(&self, prefix: &str, is_paused: bool);
}

/// The state of a schedule on the active node.
#[derive(Clone, Debug, Default)]
pub struct ScheduleStatus {
    /// The newest automatic snapshot.
    pub last: Option<SavedSnapshot>,
    /// Time of the next automatic snapshot. `None` if it is due.
    pub next: Option<Timestamp>,
    /// Number of failed attempts since the last one that succeeded.
    pub errors: u32,
    /// Error of the last attempt to take an automatic snapshot. Empty if it has succeeded.
    pub last_error: String,
}
