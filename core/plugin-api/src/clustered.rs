//! Cluster management for storages that keep the data on the nodes themselves, such as Raft.
//!
//! In a native plugin, the methods that are not `async` run on the server's threads, and must return
//! quickly.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{Error, ErrorKind, Op, Result, transport::Fingerprint};

/// Membership and leadership of a storage cluster.
///
/// The methods that change the members work on every node: a node that is not the leader sends the
/// change to the leader.
#[async_trait]
pub trait ClusteredStorage: Send + Sync {
    /// Returns the identity of this node. Only its address can change with a restart.
    fn this_node(&self) -> NodeIdentity;

    /// Returns whether this node belongs to a cluster.
    fn membership(&self) -> Membership;

    /// Creates a cluster with this node as its only member. Fails if the node is already a member.
    async fn bootstrap(&self, op: Op) -> Result<()>;

    /// Prepares this node to become a member: it accepts connections of `members` from now on. Then
    /// one of them must call [`add`](Self::add) with the identity of this node. Until then, the
    /// membership remains [`None`](Membership::None), and this method can be called again.
    async fn join(&self, op: Op, members: Vec<NodeIdentity>) -> Result<()>;

    /// Adds a node, which receives the data but does not vote until it is promoted. Returns before
    /// the node has the data. If the node is already a member, this updates its address. The error
    /// `conflict` means that a member has the same ID but another key.
    async fn add(&self, op: Op, node: NodeIdentity, candidate: Candidate) -> Result<()>;

    /// Returns the cluster members that this node knows. Other nodes may already know newer ones.
    async fn members(&self, op: Op) -> Result<Vec<Member>>;

    /// Removes a member from the cluster. Succeeds if there is no such member.
    async fn remove(&self, op: Op, id: &str) -> Result<()>;

    /// Makes a cluster member a voter.
    async fn promote(&self, op: Op, id: &str) -> Result<()>;

    /// Makes a voter a non-voting member.
    async fn demote(&self, op: Op, id: &str) -> Result<()>;

    /// Transfers leadership to another voter, if there is one.
    async fn transfer_leadership(&self, op: Op) -> Result<()>;

    /// Returns the data with which this node would continue after [`take_over`](Self::take_over).
    /// It includes the writes that the node has stored but does not know to be committed. Writes to
    /// the result stay in memory. Returns `None` if the cluster has a majority.
    async fn preview_take_over(
        &self,
        op: Op,
    ) -> Result<Option<std::sync::Arc<dyn crate::Storage>>> {
        let _ = op;
        Err(crate::Error::unsupported("take-over"))
    }

    /// Makes this node the only voter of a cluster that has lost the other of its two voters.
    /// Returns the lost voter, or `None` if this node is the only voter already. With `dry_run`,
    /// nothing changes.
    ///
    /// The error `conflict` means that the other voter responds, or that this node may lack
    /// acknowledged writes.
    async fn take_over(&self, op: Op, dry_run: bool) -> Result<Option<NodeIdentity>> {
        let _ = (op, dry_run);
        Err(crate::Error::unsupported("take-over"))
    }

    /// Makes this node the only member of its cluster from its next start on, without a majority.
    /// An offline restore calls this while all other members are stopped.
    fn restart_alone(&self) -> Result<()> {
        Err(Error::unsupported("an offline restore in a cluster of several nodes"))
    }

    /// Reports whether a former member is known to run a second cluster with a copy of the data.
    fn has_split_brain(&self) -> bool {
        false
    }

    /// Returns why this node cannot store writes or lead, such as a full disk, with the remedy.
    /// Clients without a token can get the text, so it contains no names, paths or addresses.
    fn problem(&self) -> Option<String> {
        None
    }

    /// Returns the index of the last committed write, and of the last write that this node has
    /// applied.
    fn progress(&self) -> Progress;

    /// Returns all storage entries, in the order of their keys. Later writes do not change the
    /// result, and do not wait for it.
    async fn export(&self, op: Op) -> Result<Box<dyn EntryStream>>;

    /// Replaces all storage entries with the entries of the stream, in one step. All entries get
    /// new versions. If the stream fails, nothing changes.
    async fn import(&self, op: Op, entries: Box<dyn EntryStream>) -> Result<()>;

    /// Sets whether this node is a witness: a voter that never becomes active. The storage tells
    /// the other members in the background. The server calls this once, at its start.
    fn set_witness(&self, _is_witness: bool) {}

    /// Returns the IDs of the members that are witnesses, even if they are down.
    fn witnesses(&self) -> Vec<String> {
        Vec::new()
    }

    /// Sets the callback that describes this node to members that [`probe`](Self::probe) it. The
    /// server calls this once, at its start.
    fn set_description(&self, _describe: Describe) {}

    /// Connects to a member, which may be this node, and lets the member test its own connections.
    /// Needs no leader. The error `conflict` means that the member does not know this node.
    async fn probe(&self, _op: Op, _id: &str) -> Result<Probe> {
        Err(Error::new(ErrorKind::Unsupported, "this storage cannot test its connections"))
    }
}

/// Callback that returns the server's description of its node. It does not block.
pub type Describe = Arc<dyn Fn() -> Bytes + Send + Sync>;

/// Result of testing the connection to a cluster member.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Probe {
    /// Time for one request and its reply on an open connection.
    pub round_trip: Duration,
    /// The member's description of itself, made just before its last reply. `None` if the member
    /// is still starting, or its version has no description.
    pub description: Option<Bytes>,
    /// IDs of the members to which the probed member cannot connect, each with the error.
    pub unreachable: Vec<(String, String)>,
}

/// A stream that returns the entries of a storage in batches.
#[async_trait]
pub trait EntryStream: Send {
    /// Returns the next storage entries, about 1 MiB at once. An empty batch ends the stream.
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>>;
}

/// Identity of a cluster node: its ID, address and key fingerprint.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NodeIdentity {
    /// Node ID, which is unique in the cluster.
    pub id: String,
    /// Address at which other cluster members connect to this node, as `host:port`.
    pub address: String,
    /// Fingerprint of the public key that the node proves its identity with.
    pub fingerprint: Fingerprint,
}

/// Whether a node belongs to a cluster.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Membership {
    /// The node has no data and belongs to no cluster.
    None,
    /// The node is a member of a storage cluster. It may not have received all data yet.
    Member,
    /// The node was removed from its cluster. Its data is outdated.
    Removed,
}

/// Whether a new cluster member may vote later.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Candidate {
    /// The cluster member becomes a voter as soon as it has received the cluster's data.
    Voter,
    /// The cluster member never votes, unless an operator promotes it.
    NonVoter,
}

/// A member of the cluster.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Member {
    /// ID, address and key fingerprint of the cluster member.
    pub node: NodeIdentity,
    /// Whether the cluster member is the leader.
    pub leader: bool,
    /// Whether the cluster member votes in elections.
    pub voter: bool,
    /// Whether the cluster member votes, or may be promoted automatically.
    pub candidate: Candidate,
    /// Time since the cluster member's last contact with the leader. Only the leader knows this.
    pub last_contact: Option<Duration>,
    /// Index of the last write that the member has stored. Only the leader knows this.
    pub last_index: Option<u64>,
}

/// Progress of a node in applying the writes of the cluster.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct Progress {
    /// Election term of the storage cluster's current leader.
    pub term: u64,
    /// Index of the last write that the storage cluster has committed.
    pub committed: u64,
    /// Index of the last write that this node has applied.
    pub applied: u64,
}

impl Progress {
    /// The progress of a node that cannot report it. Such a node lags behind every write.
    pub const UNKNOWN: Self = Self { term: 0, committed: u64::MAX, applied: 0 };
}
