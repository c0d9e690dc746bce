//! The encoding of log entries, votes and members, on disk and between nodes.
//!
//! All messages are Protocol Buffers, so that nodes of different versions understand each other:
//! fields can be added, and a field number never gets another meaning.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;

use crate::{
    command::Command,
    types::{self, NodeId, NodeInfo},
};

/// Term and index of a Raft log entry.
#[derive(Clone, Copy, Eq, PartialEq, Message)]
pub(crate) struct LogId {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
}

impl From<types::LogId> for LogId {
    fn from(id: types::LogId) -> Self {
        Self { term: *id.leader_id, index: id.index }
    }
}

impl From<LogId> for types::LogId {
    fn from(id: LogId) -> Self {
        Self::new_term_index(id.term, id.index)
    }
}

/// Encoded Raft vote for a node in a term. A committed vote means that the named node is the
/// leader.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Vote {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(string, tag = "2")]
    pub(crate) node: String,
    #[prost(bool, tag = "3")]
    pub(crate) committed: bool,
}

impl From<types::Vote> for Vote {
    fn from(vote: types::Vote) -> Self {
        let types::Vote { leader_id, committed } = vote;
        Self { term: leader_id.term, node: leader_id.voted_for.to_string(), committed }
    }
}

impl From<Vote> for types::Vote {
    fn from(Vote { term, node, committed }: Vote) -> Self {
        let node = NodeId::new(node);
        if committed { Self::new_committed(term, node) } else { Self::new(term, node) }
    }
}

/// A Raft log entry. An entry without command and membership marks the start of a term.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(uint64, tag = "1")]
    pub(crate) term: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) index: u64,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) command: Option<Bytes>,
    #[prost(message, optional, tag = "4")]
    pub(crate) membership: Option<Membership>,
}

impl From<types::Entry> for Entry {
    fn from(entry: types::Entry) -> Self {
        let LogId { term, index } = entry.log_id.into();
        let blank = Self { term, index, command: None, membership: None };
        match entry.payload {
            types::Payload::Blank => blank,
            types::Payload::Normal(Command(bytes)) => Self { command: Some(bytes), ..blank },
            types::Payload::Membership(members) => {
                Self { membership: Some(members.into()), ..blank }
            }
        }
    }
}

impl From<Entry> for types::Entry {
    fn from(Entry { term, index, command, membership }: Entry) -> Self {
        let payload = match (command, membership) {
            (Some(bytes), _) => types::Payload::Normal(Command(bytes)),
            (None, Some(membership)) => types::Payload::Membership(membership.into()),
            (None, None) => types::Payload::Blank,
        };
        Self { log_id: LogId { term, index }.into(), payload }
    }
}

/// The members of a Raft cluster. While the voters change, there are two groups of them.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Membership {
    #[prost(message, repeated, tag = "1")]
    pub(crate) voters: Vec<Voters>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) members: Vec<Member>,
}

/// IDs of the Raft voters whose majority forms a quorum.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Voters {
    #[prost(string, repeated, tag = "1")]
    pub(crate) ids: Vec<String>,
}

/// A member of a Raft cluster.
#[derive(Clone, Eq, PartialEq, Message)]
pub(crate) struct Member {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(string, tag = "2")]
    pub(crate) address: String,
    #[prost(string, tag = "3")]
    pub(crate) name: String,
    /// Whether the member must not be promoted to a voter automatically.
    #[prost(bool, tag = "4")]
    pub(crate) is_non_voter: bool,
    /// Whether the member never becomes the active node. A leader of an older release drops this
    /// field, and the member then announces its role again.
    #[prost(bool, tag = "5")]
    pub(crate) is_witness: bool,
}

impl Voters {
    fn new(ids: &BTreeSet<NodeId>) -> Self {
        Self { ids: ids.iter().map(|id| id.to_string()).collect() }
    }

    fn into_ids(self) -> BTreeSet<NodeId> {
        self.ids.into_iter().map(NodeId::new).collect()
    }
}

impl Member {
    fn new(id: &NodeId, info: &NodeInfo) -> Self {
        Self {
            id: id.to_string(),
            address: info.address.clone(),
            name: info.name.clone(),
            is_non_voter: info.is_non_voter,
            is_witness: info.is_witness,
        }
    }

    /// Returns the key and the value for openraft's map of the nodes.
    fn into_node(self) -> (NodeId, NodeInfo) {
        let Self { id, address, name, is_non_voter, is_witness } = self;
        (NodeId::new(id), NodeInfo { name, address, is_non_voter, is_witness })
    }
}

impl From<types::Membership> for Membership {
    fn from(membership: types::Membership) -> Self {
        Self {
            voters: membership.get_joint_config().iter().map(Voters::new).collect(),
            members: membership.nodes().map(|(id, info)| Member::new(id, info)).collect(),
        }
    }
}

impl From<Membership> for types::Membership {
    /// Converts a decoded Raft membership. An invalid membership, which only a bug can write,
    /// becomes an empty one.
    fn from(Membership { voters, members }: Membership) -> Self {
        let voters: Vec<_> = voters.into_iter().map(Voters::into_ids).collect();
        let nodes: BTreeMap<_, _> = members.into_iter().map(Member::into_node).collect();
        Self::new(voters, nodes).unwrap_or_default()
    }
}
