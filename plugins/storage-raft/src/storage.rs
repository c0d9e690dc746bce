//! The implementation of [`Storage`] for a Raft node.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use outlined::outlined;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, ErrorKind, Op, Page, Result, Storage,
    Version, Write, async_trait,
    key::{self, KEY_BYTES_MAX},
};
use tokio::time::timeout;

use crate::{
    cluster::RaftCluster, command::Change, node::Node, settings::RaftSettings, types::Outcome,
};

/// Maximum number of writes in a batch, and of checks.
const BATCH_OPS_MAX: usize = 4096;
/// Storage keys of the seals' records, which a node reads without a quorum when it is unsealed
/// (`seal/src/records.rs`).
const SEAL_RECORDS: [&str; 5] = [
    "core/hsm/barrier-unseal-keys",
    "core/seal-config",
    "core/recovery-key",
    "core/recovery-config",
    "core/seals",
];

/// The storage of a Raft node.
pub(crate) struct RaftStorage {
    node: Arc<Node>,
    cluster: RaftCluster,
}

impl RaftStorage {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { cluster: RaftCluster(node.clone()), node }
    }
}

/// Returns the features and limits of a node with these settings.
pub(crate) fn capabilities(settings: &RaftSettings) -> Capabilities {
    let mut capabilities = Capabilities::basic()
        .with_batches(BATCH_OPS_MAX, settings.max_batch_bytes)
        .with_checks()
        .with_entry_limits(KEY_BYTES_MAX, settings.max_entry_bytes);
    capabilities.clustered = true;
    capabilities
}

#[async_trait]
#[outlined]
impl Storage for RaftStorage {
    fn capabilities(&self) -> Capabilities {
        capabilities(&self.node.settings)
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        // The value size 0 checks only the key.
        self.capabilities().check_entry(key, 0)?;
        // A leader waits until its data is certainly current. A follower reads its own copy.
        self.node.confirm_state(op).await?;
        Ok(self.node.state.get(key)?)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        self.node.confirm_state(op).await?;
        let page = self.node.state.list(prefix, after, limit)?;

        // Nothing above waits, so a loop over all pages would never let another task run.
        if page.more && page.keys.len() > 1 {
            tokio::task::yield_now().await;
        }
        Ok(page)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch(checks, writes)?;
        // A new leader accepts no writes before its first heartbeat was confirmed.
        self.node.confirm_state(op).await?;

        let change = Change::Apply { checks: checks.to_vec(), writes: writes.to_vec() };
        let written = self.node.write(op, change).await?;
        if let Outcome::CheckFailed(check) = written.outcome {
            return Err(Error::check_failed(check));
        }

        // The operator may discard the old keys after the response to a rekey, so this node stores
        // the commit first. A quorum has the write, so a slow or failed disk must not fail it.
        if writes.iter().any(|write| SEAL_RECORDS.contains(&write.key())) {
            drop(timeout(op.remaining() / 2, self.node.log.sync()).await);
        }

        let version = |write: &Write| match write {
            Write::Put(..) => Version::from(written.index),
            Write::Delete(_) => Version::NONE,
        };
        Ok(writes.iter().map(version).collect())
    }

    async fn health(&self, _: Op) -> Result<()> {
        if let Some(verdict) = self.node.clones.verdict() {
            return Err(verdict.clone());
        }
        if let Some(error) = self.node.log.failure() {
            return Err(self.node.failure(&error));
        }
        if let Some(message) = self.node.state.read_failure() {
            return Err(self.node.failure(&message));
        }
        let state = self.node.metrics.borrow_watched().running_state.clone();
        state.map_err(|error| self.node.failure(&error))?;

        if self.node.is_full() {
            return Err(Error::new(ErrorKind::Full, "the disk of the storage is almost full"));
        }
        Ok(())
    }

    async fn close(&self) -> Result<()> {
        self.node.stop().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        Some(&self.cluster)
    }
}
