//! A node of the cluster: openraft with its log, its state machine and its peers.

use std::{
    pin::pin,
    sync::{Arc, OnceLock},
    time::Instant,
};

use openraft::{
    ServerState,
    async_runtime::WatchReceiver as _,
    errors::{ClientWriteError, Fatal, RaftError},
};
use parking_lot::Mutex;
use plugin_api::{Describe, Error, ErrorKind, NodeIdentity, Op, Result, Transport};
use tokio::{task::JoinHandle, time::timeout};

use crate::{
    bad_disk::BadDisk,
    clones::Clones,
    command::{Change, Command},
    election::Election,
    folder::NodeFolder,
    followers::Followers,
    former_members::FormerMembers,
    lock_state::LockState,
    log::LogStore,
    lost_entries::LostEntries,
    machine::Raft,
    members::KnownMembers,
    peers::Peers,
    promise::Promise,
    recovery::Recovery,
    settings::{COMMAND_BYTES_MAX, HEARTBEAT, RaftSettings},
    space::Space,
    state::{State, with_full_path},
    types::{Membership, Metrics, NodeId, NodeInfo, Outcome, TypeConfig},
};

/// A node of the Raft cluster.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Name of the node (`node_id` in the configuration).
    pub(crate) name: String,
    /// Whether the server is configured as a witness, which never becomes the active node. Empty
    /// until the server has set it.
    pub(crate) is_witness: OnceLock<bool>,
    /// Callback of the server that describes this node to other members.
    pub(crate) describe: OnceLock<Describe>,
    pub(crate) settings: RaftSettings,
    pub(crate) raft: Raft,
    /// The latest state that openraft has published: role, term, members and log positions.
    pub(crate) metrics: Metrics,
    pub(crate) log: LogStore,
    pub(crate) state: State,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) known_members: Arc<KnownMembers>,
    pub(crate) followers: Arc<Followers>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) lock: LockState,
    /// Nodes of the cluster that this node joins. It accepts their connections although it does not
    /// know the members yet.
    pub(crate) join_peers: Mutex<Vec<NodeIdentity>>,
    /// The time for which this node has promised its leader not to vote.
    pub(crate) promise: Arc<Promise>,
    pub(crate) election: Mutex<Election>,
    pub(crate) bad_disk: BadDisk,
    pub(crate) lost_entries: LostEntries,
    /// Mutex that allows only one change of the Raft membership at a time.
    pub(crate) member_change: tokio::sync::Mutex<()>,
    /// The recovery with `peers.json`, while one is in progress.
    pub(crate) recovery: Mutex<Option<Recovery>>,
    pub(crate) former_members: FormerMembers,
    pub(crate) clones: Clones,
    /// Time at which this node last accepted log entries or a heartbeat from the Raft leader, or
    /// was started.
    pub(crate) leader_contact: Mutex<Instant>,
    /// The result of the last measurement of the free disk space.
    pub(crate) space: Arc<Mutex<Space>>,
    #[cfg(test)]
    pub(crate) simulated_free_bytes: Mutex<Option<u64>>,
    /// Tasks that do the periodic work of the node.
    pub(crate) tasks: Mutex<Vec<JoinHandle<()>>>,
}

/// The result of a change that is committed and applied.
pub(crate) struct Written {
    /// Index of the log entry with the change.
    pub(crate) index: u64,
    pub(crate) outcome: Outcome,
}

impl Node {
    /// Writes a change to the Raft log, and waits until it is applied.
    pub(crate) async fn write(&self, op: Op, change: Change) -> Result<Written> {
        self.check_space(&change)?;

        let command = Command::encode(change);
        // The leader could not send a larger command to its followers, and all later entries would
        // wait behind it.
        if command.size() > COMMAND_BYTES_MAX {
            let problem = format!("a write of {} bytes is too large", command.size());
            return Err(Error::new(ErrorKind::TooLarge, problem));
        }

        // openraft keeps the write of a former leader waiting until another leader's log arrives.
        // So the wait is interrupted regularly, to check that this node still leads.
        let mut written = pin!(self.raft.client_write(command));
        loop {
            match timeout(op.remaining().min(HEARTBEAT), &mut written).await {
                Ok(Ok(response)) => {
                    return Ok(Written { index: response.log_id.index, outcome: response.data });
                }
                Ok(Err(error)) => return Err(self.write_error(&error)),
                Err(_elapsed) => {}
            }

            if op.remaining().is_zero() {
                return Err(unconfirmed_write(ErrorKind::Timeout, "in time"));
            }
            if !self.is_leader() {
                let when = "while this node was the leader";
                return Err(unconfirmed_write(ErrorKind::Unavailable, when));
            }
        }
    }

    /// Converts openraft's error for a write, and marks whether the write may still take effect.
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
            RaftError::Fatal(Fatal::Stopped) if self.log.failure().is_none() => {
                Error::new(ErrorKind::Cancelled, "the storage is closed").maybe_applied()
            }
            RaftError::Fatal(error) => self.failure(error).maybe_applied(),
        }
    }

    /// Makes the only voter of a cluster its leader.
    pub(crate) async fn become_leader(&self, op: Op) -> Result<()> {
        let with_pre_votes = false;
        self.raft.trigger().elect(with_pre_votes).await.map_err(|error| self.failure(&error))?;

        let mut metrics = self.metrics.clone();
        let leads =
            async { while self.leadership().is_none() && metrics.changed().await.is_ok() {} };
        timeout(op.remaining(), leads)
            .await
            .map_err(|_| Error::new(ErrorKind::Timeout, "the storage cluster has no leader yet"))
    }

    /// Returns this Raft node as the other members know it.
    pub(crate) fn identity(&self) -> NodeIdentity {
        NodeIdentity {
            id: self.name.clone(),
            address: self.transport.address().to_owned(),
            fingerprint: self.id.to_string(),
        }
    }

    /// Returns the members of the cluster that this node knows.
    pub(crate) fn members(&self) -> Membership {
        self.metrics.borrow_watched().membership_config.membership().clone()
    }

    /// Returns the Raft member with this name.
    pub(crate) fn member_with_name(&self, name: &str) -> Option<(NodeId, NodeInfo)> {
        let metrics = self.metrics.borrow_watched();
        let mut found = metrics.membership_config.nodes().filter(|(_, info)| info.name == name);
        found.next().map(|(id, info)| (id.clone(), info.clone()))
    }

    /// Returns the name of a Raft member.
    pub(crate) fn name_of(&self, id: &NodeId) -> String {
        let metrics = self.metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(id)
            .map_or_else(|| id.to_string(), |info| info.name.clone())
    }

    pub(crate) fn is_member(&self, id: &NodeId) -> bool {
        self.metrics.borrow_watched().membership_config.get_node(id).is_some()
    }

    pub(crate) fn is_only_voter(&self) -> bool {
        self.is_only_voter_of(&self.members())
    }

    pub(crate) fn is_only_voter_of(&self, members: &Membership) -> bool {
        members.voter_ids().eq([self.id.clone()])
    }

    /// Reports whether openraft leads. The lease may have lapsed: see [`Self::leadership`].
    pub(crate) fn is_leader(&self) -> bool {
        self.metrics.borrow_watched().state == ServerState::Leader
    }

    /// Returns why this node cannot store writes or become the leader, and the remedy.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if self.is_full() {
            return Some("the disk of the storage is almost full; free some space");
        }

        self.lost_entries.has_loss().then_some(
            "the disk of the storage has lost writes, so the node does not vote until a leader has \
             sent them again; start the other nodes and upgrade older ones, or recover the cluster \
             with peers.json if they are lost",
        )
    }

    /// Returns the error of a node whose log or state machine has failed. A failure of the log
    /// replaces `error`, because it is the cause.
    pub(crate) fn failure(&self, error: &impl ToString) -> Error {
        match self.log.failure() {
            Some(error) => corrupt(error),
            None => {
                let error = Error::new(ErrorKind::Corrupt, error.to_string());
                with_full_path(error, &self.settings.path.join(NodeFolder::NAME))
            }
        }
    }

    /// Stops the Raft node and closes its files.
    pub(crate) async fn stop(&self) -> Result<()> {
        self.tasks.lock().drain(..).for_each(|task| task.abort());
        self.raft.shutdown().await.ok();
        // This closes all idle connections.
        self.peers.retain(|_| false);

        // After a checkpoint, the next start need not apply log entries again.
        if let Err(error) = self.state.checkpoint_async().await {
            tracing::warn!(
                "storage \"raft\": the checkpoint at shutdown failed, so the next start applies \
                 more log entries and takes longer: {error}"
            );
        }

        self.log.close().await;
        Ok(())
    }
}

/// Returns the error for a write that openraft has received, and may still commit.
fn unconfirmed_write(kind: ErrorKind, when: &str) -> Error {
    let problem = format!("a majority of the members has not confirmed the write {when}");
    Error::new(kind, problem).maybe_applied()
}

/// Converts a fatal error of the Raft log or of openraft.
pub(crate) fn corrupt(error: impl ToString) -> Error {
    Error::new(ErrorKind::Corrupt, error.to_string())
}
