//! The storage contract.

use std::sync::Arc;

use openraft::{
    async_runtime::WatchReceiver as _,
    errors::{ClientWriteError, RaftError},
};
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, ErrorKind, Op, Page, Result, Storage,
    Version, Write, async_trait,
    key::{self, KEY_BYTES_MAX},
};
use tokio::time::timeout;

use crate::{
    cluster::RaftCluster,
    codec::{Change, Command},
    node::Node,
    settings::COMMAND_BYTES_MAX,
    types::{Outcome, TypeConfig},
};

/// Maximum number of writes in a batch, and of checks.
const BATCH_OPS_MAX: usize = 4096;

/// The storage of a node.
pub(crate) struct RaftStorage {
    node: Arc<Node>,
    cluster: RaftCluster,
}

impl RaftStorage {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { cluster: RaftCluster(node.clone()), node }
    }
}

#[async_trait]
impl Storage for RaftStorage {
    fn capabilities(&self) -> Capabilities {
        let settings = &self.node.settings;
        let mut capabilities = Capabilities::basic()
            .with_batches(BATCH_OPS_MAX, settings.max_batch_bytes)
            .with_checks()
            .with_entry_limits(KEY_BYTES_MAX, settings.max_entry_bytes);
        capabilities.clustered = true;
        capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities().check_entry(key, 0)?;
        self.node.confirm_state(op).await?;
        Ok(self.node.state.get(key)?)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        self.node.confirm_state(op).await?;
        Ok(self.node.state.list(prefix, after, limit)?)
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities().check_batch(checks, writes)?;
        // A new leader accepts no writes before its first heartbeat was confirmed.
        self.node.confirm_state(op).await?;
        let (checks, changes) = (checks.to_vec(), writes.to_vec());
        let (index, outcome) =
            self.node.write(op, Change::Apply { checks, writes: changes }).await?;
        if let Outcome::CheckFailed(check) = outcome {
            return Err(Error::check_failed(check));
        }
        let version = |write: &Write| match write {
            Write::Put(..) => Version::from(index),
            Write::Delete(_) => Version::NONE,
        };
        Ok(writes.iter().map(version).collect())
    }

    async fn health(&self, _: Op) -> Result<()> {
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

impl Node {
    /// Waits until this node can answer reads.
    ///
    /// The leader must have a valid lease. All other nodes answer from their own copy, which may be
    /// outdated. This is harmless, because only the leader can be the active node, and what a
    /// sealed node or a standby reads never depends on the latest writes.
    pub(crate) async fn confirm_state(&self, op: Op) -> Result<()> {
        let mut metrics = self.metrics.clone();
        while self.leadership().is_none() && self.is_leader() {
            match timeout(op.remaining(), metrics.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => {
                    return Err(Error::new(ErrorKind::Unavailable, "the storage is closed"));
                }
                Err(_) => {
                    let problem = "the leader does not reach a majority of the members";
                    return Err(Error::new(ErrorKind::Timeout, problem));
                }
            }
        }
        Ok(())
    }

    /// Writes a change to the log, and waits until it is applied. Returns its index and its result.
    pub(crate) async fn write(&self, op: Op, change: Change) -> Result<(u64, Outcome)> {
        if self.is_full() && change != Change::Discard {
            let problem = "the disk of the storage is almost full; free some space";
            return Err(Error::new(ErrorKind::Full, problem));
        }
        let command = Command::encode(change);
        // The leader could not send a larger command, and would send nothing after it either.
        if command.size() > COMMAND_BYTES_MAX {
            let problem = format!("a write of {} bytes is too large", command.size());
            return Err(Error::new(ErrorKind::TooLarge, problem));
        }
        let written = timeout(op.remaining(), self.raft.client_write(command));
        match written.await {
            Ok(Ok(response)) => Ok((response.log_id.index, response.data)),
            Ok(Err(error)) => Err(self.write_error(&error)),
            Err(_) => {
                let problem = "a majority of the members has not confirmed the write in time";
                Err(Error::new(ErrorKind::Timeout, problem).maybe_applied())
            }
        }
    }

    pub(crate) fn write_error(
        &self,
        error: &RaftError<TypeConfig, ClientWriteError<TypeConfig>>,
    ) -> Error {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => {
                let problem = "this node is not the leader of the storage cluster";
                Error { retryable: false, ..Error::new(ErrorKind::Unavailable, problem) }
            }
            RaftError::APIError(error @ ClientWriteError::LogEntryDiscarded(_)) => {
                Error::new(ErrorKind::Unavailable, error.to_string()).maybe_applied()
            }
            RaftError::APIError(error) => Error::new(ErrorKind::Conflict, error.to_string()),
            RaftError::Fatal(error) => self.failure(error).maybe_applied(),
        }
    }
}
