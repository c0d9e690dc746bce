//! The types with which this crate uses openraft.

use std::{fmt, sync::Arc};

use openraft::{
    type_config::alias::WatchReceiverOf,
    vote::leader_id_std::{CommittedLeaderId, LeaderId},
};

use crate::command::Command;

openraft::declare_raft_types!(
    /// Configuration of openraft. A term has at most one leader, so a term and an index identify a
    /// log entry.
    pub(crate) TypeConfig:
        D = Command,
        R = Outcome,
        NodeId = NodeId,
        Node = NodeInfo,
        LeaderId = LeaderId<u64, NodeId>,
);

pub(crate) type LeaderTerm = CommittedLeaderId<u64>;
pub(crate) type LogId = openraft::LogId<LeaderTerm>;
pub(crate) type Vote = openraft::Vote<LeaderId<u64, NodeId>>;
pub(crate) type Payload = openraft::EntryPayload<Command, Membership>;
pub(crate) type Entry = openraft::Entry<LeaderTerm, Payload>;
pub(crate) type Membership = openraft::Membership<NodeId, NodeInfo>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderTerm, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderTerm, Membership>;

/// The ID of a node: the fingerprint of its key.
///
/// A node that has lost its folder gets a new key, so Raft treats it as another node, although it
/// has the same name. With the old ID, it would find itself in old lists of members, and could
/// elect itself.
#[derive(Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) struct NodeId(
    /// Text of the node's key fingerprint. openraft clones IDs many times for each log entry, so
    /// the clones share the text.
    Arc<str>,
);

impl NodeId {
    pub(crate) fn new(fingerprint: impl Into<Arc<str>>) -> Self {
        Self(fingerprint.into())
    }

    pub(crate) fn fingerprint(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Creates a node ID from a number, as the test suite of openraft requires.
#[cfg(test)]
impl From<u64> for NodeId {
    fn from(number: u64) -> Self {
        Self::new(number.to_string())
    }
}

/// A cluster member, as stored in the Raft log.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct NodeInfo {
    /// Name of the node (`node_id` in the configuration).
    pub(crate) name: String,
    /// Address for connections of other Raft members, as `host:port`.
    pub(crate) address: String,
    /// Whether the node must not be promoted to a voter automatically.
    pub(crate) is_non_voter: bool,
    /// Whether the node has announced that it never becomes active. Safety does not depend on this.
    pub(crate) is_witness: bool,
}

/// The result of a Raft command, which is the same on all nodes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Outcome {
    /// The writes of the Raft command took effect. Their version is the index of the log entry.
    Applied,
    /// The batch precondition with this index failed, so nothing was written.
    CheckFailed(usize),
}

/// Receiver for openraft's metrics (role, members, log positions), updated after each event.
pub(crate) type Metrics = WatchReceiverOf<TypeConfig, openraft::RaftMetrics<TypeConfig>>;
