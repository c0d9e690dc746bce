//! Temporary folder of a development cluster, and the file locks that end its nodes.
//!
//! The system releases a file lock when its process ends, even after SIGKILL. Unlike a pipe or a
//! signal, a lock also reaches a node that the user has started again in another terminal.

use std::{
    fs::{self, File, Permissions, TryLockError},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::error::{Error, Result};

/// File that the supervisor locks exclusively as long as the cluster exists.
const SUPERVISOR_LOCK: &str = "dev-supervisor.lock";
/// File on which each running node has a shared lock.
const NODES_LOCK: &str = "dev-nodes.lock";
/// Time between two checks of a lock.
const PERIOD: Duration = Duration::from_millis(100);
/// Time limit for the end of the nodes that the user has started.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// The supervisor's handle of the folder. On drop, the nodes end and the folder is removed.
pub(super) struct ClusterFolder {
    folder: TempDir,
    supervisor: File,
    nodes: File,
}

impl ClusterFolder {
    /// Creates the folder. Only the user may read it, because it contains the key of the seal.
    pub(super) fn create() -> Result<Self> {
        Self::create_and_lock().map_err(|error| {
            Error::new(format!(
                "cannot create a temporary folder for -dev-nodes: {error}; set TMPDIR to a \
                 writable folder"
            ))
        })
    }

    fn create_and_lock() -> io::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("strongroom-dev-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;

        let supervisor = File::create(folder.path().join(SUPERVISOR_LOCK))?;
        supervisor.lock()?;
        let nodes = File::create(folder.path().join(NODES_LOCK))?;
        Ok(Self { folder, supervisor, nodes })
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }
}

impl Drop for ClusterFolder {
    fn drop(&mut self) {
        // If this call fails, the end of the process releases the lock.
        let _ = self.supervisor.unlock();
        // The nodes see the released lock and end. This file can be locked exclusively once the
        // last node has ended. `TempDir` then removes the folder.
        let start = Instant::now();
        while is_taken(self.nodes.try_lock()) && start.elapsed() < END_TIMEOUT {
            thread::sleep(PERIOD);
        }
    }
}

/// A node's handle of the folder. The last node removes the folder if the supervisor has ended.
pub(crate) struct NodeLocks {
    folder: PathBuf,
    supervisor: File,
    nodes: File,
}

impl NodeLocks {
    /// Registers the node whose data is in `node_folder`. Fails unless its supervisor runs.
    pub(crate) fn acquire(node_folder: &Path) -> Result<Self> {
        Self::open_and_lock(node_folder).map_err(|error| {
            Error::new(format!(
                "-dev-node-dir: {} is not a node of a running development cluster: {error}; start \
                 a cluster with -dev-nodes=3",
                node_folder.display()
            ))
        })
    }

    fn open_and_lock(node_folder: &Path) -> io::Result<Self> {
        let folder = node_folder.join("..").canonicalize()?;
        let supervisor = File::open(folder.join(SUPERVISOR_LOCK))?;
        let nodes = File::open(folder.join(NODES_LOCK))?;

        nodes.lock_shared()?;
        // If this node can lock the supervisor's file, the supervisor no longer holds it.
        if !is_taken(supervisor.try_lock_shared()) {
            return Err(io::Error::other("the cluster has ended"));
        }
        Ok(Self { folder, supervisor, nodes })
    }

    /// Waits until the supervisor has ended.
    pub(crate) async fn supervisor_ended(&self) {
        while self.has_supervisor() {
            tokio::time::sleep(PERIOD).await;
        }
        tracing::info!("stopping: the development cluster has ended");
    }

    fn has_supervisor(&self) -> bool {
        self.supervisor.try_lock_shared().is_err()
    }
}

impl Drop for NodeLocks {
    fn drop(&mut self) {
        // The exclusive lock succeeds only for the last node.
        if self.has_supervisor() || self.nodes.unlock().is_err() || self.nodes.try_lock().is_err() {
            return;
        }
        // A thread of the storage may still create a file during the first attempt.
        if fs::remove_dir_all(&self.folder).is_err() {
            thread::sleep(PERIOD);
            let _ = fs::remove_dir_all(&self.folder);
        }
    }
}

/// Reports whether an attempt to lock a file has failed because another process has the lock.
fn is_taken(attempt: Result<(), TryLockError>) -> bool {
    matches!(attempt, Err(TryLockError::WouldBlock))
}
