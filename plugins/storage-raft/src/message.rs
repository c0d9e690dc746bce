//! The messages between the nodes.
//!
//! A node sends requests on a connection that it has opened, and gets one reply to each, in their
//! order. After a request [`RequestBody::Snapshot`], the messages of the snapshot follow.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use plugin_api::{Error, ErrorKind};
use prost::{Message, Oneof};

use crate::{
    codec::{Entry, LogId, Membership, Vote},
    former_members::FormerMemberList,
    types::TypeConfig,
};

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(oneof = "RequestBody", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 20")]
    pub(crate) body: Option<RequestBody>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum RequestBody {
    /// Raft AppendEntries request: log entries, or a heartbeat.
    #[prost(message, tag = "1")]
    Append(Append),
    #[prost(message, tag = "2")]
    Vote(Candidacy),
    /// Asks whether the Raft node would vote for the sender.
    #[prost(message, tag = "3")]
    PreVote(Candidacy),
    /// Asks the node to start an election, because the leader steps down.
    #[prost(message, tag = "4")]
    Transfer(Transfer),
    /// Request that begins the transfer of a Raft snapshot.
    #[prost(message, tag = "5")]
    Snapshot(Vote),
    /// Tells the Raft leader that the sender can be active.
    #[prost(message, tag = "6")]
    Ready(Empty),
    /// Tells the Raft leader the new address or role of the sender.
    #[prost(message, tag = "7")]
    Moved(AddressChange),
    /// Asks for the members of the Raft cluster.
    #[prost(message, tag = "8")]
    ListMembers(Empty),
    /// Tells a member about the voters that a take-over has removed.
    #[prost(message, tag = "10")]
    FormerMembers(FormerMemberList),
    /// Tells a former member that the sender's cluster has continued without it. The reply is
    /// [`ReplyBody::Members`] if the former member leads a cluster that has a majority.
    #[prost(message, tag = "9")]
    Removed(Refusal),
    /// Asks the node to describe itself and test its connections.
    #[prost(message, tag = "20")]
    Probe(Empty),
}

/// Raft's AppendEntries request. `vote` identifies the leader, and `previous` is the entry before
/// `entries`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Append {
    #[prost(message, required, tag = "1")]
    pub(crate) vote: Vote,
    #[prost(message, optional, tag = "2")]
    pub(crate) previous: Option<LogId>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) entries: Vec<Entry>,
    #[prost(message, optional, tag = "4")]
    pub(crate) committed: Option<LogId>,
    /// Whether the reply only renews the leader's lease, and so need not wait for the disk.
    #[prost(bool, tag = "5")]
    pub(crate) is_heartbeat: bool,
    /// The last entry that the receiver has acknowledged to this leader. Only the first request of
    /// a stream has it.
    #[prost(message, optional, tag = "6")]
    pub(crate) acknowledged: Option<LogId>,
    /// Whether the follower may lengthen its [promise](crate::promise) not to vote. This is safe
    /// because this leader resigns when it loses its majority. A longer promise to a leader that
    /// only pauses its heartbeats would prevent every election.
    #[prost(bool, tag = "7")]
    pub(crate) wants_longer_promise: bool,
}

/// A request for a vote or a pre-vote. `vote` names the candidate and its term, and `last` is its
/// last log entry.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Candidacy {
    #[prost(message, required, tag = "1")]
    pub(crate) vote: Vote,
    #[prost(message, optional, tag = "2")]
    pub(crate) last: Option<LogId>,
    /// Whether the Raft leader has asked for the election.
    #[prost(bool, tag = "3")]
    pub(crate) is_transfer: bool,
}

/// A transfer of the leadership from the leader with the vote `from` to the node with the ID `to`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Transfer {
    #[prost(message, required, tag = "1")]
    pub(crate) from: Vote,
    #[prost(string, tag = "2")]
    pub(crate) to: String,
    #[prost(message, optional, tag = "3")]
    pub(crate) last: Option<LogId>,
}

/// The body of a request or reply that has no fields.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Empty {}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AddressChange {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
    /// Whether the sender is a witness. `None` keeps the recorded role.
    #[prost(bool, optional, tag = "2")]
    pub(crate) is_witness: Option<bool>,
    /// ID of the sender's process, which tells a member from its [clones](crate::clones).
    #[prost(uint64, optional, tag = "3")]
    pub(crate) process: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Reply {
    #[prost(oneof = "ReplyBody", tags = "1, 2, 3, 4, 5, 6, 7, 8, 20")]
    pub(crate) body: Option<ReplyBody>,
    /// Set in the replies to [`RequestBody::Append`].
    #[prost(message, optional, tag = "100")]
    pub(crate) report: Option<FollowerReport>,
}

/// What a follower tells the leader about itself.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct FollowerReport {
    /// Time after any request for which the follower votes for no other node.
    #[prost(uint64, tag = "1")]
    pub(crate) promise_millis: u64,
    /// Time that the follower's disk takes for a sync.
    #[prost(uint64, tag = "2")]
    pub(crate) sync_millis: u64,
    /// Whether the follower's disk is almost full.
    #[prost(bool, tag = "3")]
    pub(crate) is_full: bool,
    /// Whether the follower still accepts entries although `is_full` is set, because its [reserve
    /// of disk space](crate::space) remains.
    #[prost(bool, tag = "4")]
    pub(crate) has_reserve: bool,
    /// The duration of the promise for this request alone, or 0.
    #[prost(uint64, tag = "5")]
    pub(crate) longer_promise_millis: u64,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum ReplyBody {
    /// Reply that the node's Raft log matches the leader's log up to this entry.
    #[prost(message, tag = "1")]
    Matches(LogMatch),
    /// Reply that the node's Raft log lacks this entry, which precedes the new entries. The
    /// connection ends.
    #[prost(message, tag = "2")]
    Conflict(LogId),
    /// The node has voted for another Raft leader. The connection ends.
    #[prost(message, tag = "3")]
    HigherVote(Vote),
    #[prost(message, tag = "4")]
    Voted(VoteReply),
    /// Reply with the node's Raft vote after it has installed a snapshot.
    #[prost(message, tag = "5")]
    Installed(Vote),
    #[prost(message, tag = "6")]
    Done(Empty),
    /// The Raft node does not serve the sender. The connection ends.
    #[prost(message, tag = "7")]
    Refused(Refusal),
    #[prost(message, tag = "8")]
    Members(MemberList),
    #[prost(message, tag = "20")]
    Probed(ProbeReply),
}

/// What a node reports about itself and its connections.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ProbeReply {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(crate) description: Option<Bytes>,
    /// Errors of the connections that fail, by the name of the member.
    #[prost(btree_map = "string, string", tag = "2")]
    pub(crate) unreachable: BTreeMap<String, String>,
}

/// The last committed Raft members that a node knows.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct MemberList {
    /// ID of the Raft log entry that contains the reported membership.
    #[prost(message, optional, tag = "1")]
    pub(crate) log_id: Option<LogId>,
    #[prost(message, required, tag = "2")]
    pub(crate) members: Membership,
    /// The sender's last entry, if the sender is a leader that a majority confirms.
    #[prost(message, optional, tag = "3")]
    pub(crate) leader_last: Option<LogId>,
    /// ID of the sender's process.
    #[prost(uint64, optional, tag = "4")]
    pub(crate) process: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct LogMatch {
    #[prost(message, optional, tag = "1")]
    pub(crate) last: Option<LogId>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VoteReply {
    #[prost(message, required, tag = "1")]
    pub(crate) vote: Vote,
    #[prost(message, optional, tag = "2")]
    pub(crate) last: Option<LogId>,
    #[prost(bool, tag = "3")]
    pub(crate) is_granted: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Refusal {
    #[prost(string, tag = "1")]
    pub(crate) reason: String,
    /// ID of the last committed Raft membership entry. Set only if that membership does not include
    /// the refused node.
    #[prost(message, optional, tag = "2")]
    pub(crate) members_at: Option<LogId>,
    /// ID of the sender's process. Set in each refusal of a [`PING`](crate::probe::PING).
    #[prost(uint64, optional, tag = "3")]
    pub(crate) process: Option<u64>,
    /// Whether another process answers at the recorded address of the refused node.
    #[prost(bool, tag = "4")]
    pub(crate) is_clone: bool,
}

impl Request {
    pub(crate) fn encode(body: RequestBody) -> Bytes {
        Self { body: Some(body) }.encode_to_vec().into()
    }

    pub(crate) fn parse(message: Bytes) -> plugin_api::Result<RequestBody> {
        let body = Self::decode(message).ok().and_then(|request| request.body);
        let problem = "another node has sent an unknown request; use the same version of the \
                       server on all nodes";
        body.ok_or_else(|| Error::new(ErrorKind::Internal, problem))
    }
}

impl Reply {
    pub(crate) fn encode(body: ReplyBody) -> Bytes {
        Self { body: Some(body), report: None }.encode_to_vec().into()
    }

    pub(crate) fn encode_with(body: ReplyBody, report: FollowerReport) -> Bytes {
        Self { body: Some(body), report: Some(report) }.encode_to_vec().into()
    }
}

impl ReplyBody {
    pub(crate) fn refused(reason: impl Into<String>) -> Self {
        Self::Refused(Refusal { reason: reason.into(), ..Refusal::default() })
    }

    /// Returns the ID of the process that has answered a [`PING`](crate::probe::PING). Release 0.6.0
    /// sends none.
    pub(crate) fn process(&self) -> Option<u64> {
        match self {
            Self::Members(list) => list.process,
            Self::Refused(refusal) => refusal.process,
            _ => None,
        }
    }
}

/// Converts a duration to whole milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl From<AppendEntriesRequest<TypeConfig>> for Append {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            previous: request.prev_log_id.map(LogId::from),
            entries: request.entries.into_iter().map(Entry::from).collect(),
            committed: request.leader_commit.map(LogId::from),
            is_heartbeat: false,
            acknowledged: None,
            wants_longer_promise: false,
        }
    }
}

impl From<Append> for AppendEntriesRequest<TypeConfig> {
    fn from(append: Append) -> Self {
        Self {
            vote: append.vote.into(),
            prev_log_id: append.previous.map(Into::into),
            entries: append.entries.into_iter().map(Into::into).collect(),
            leader_commit: append.committed.map(Into::into),
        }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote.into(),
            last: request.last_log_id.map(LogId::from),
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl From<VoteResponse<TypeConfig>> for VoteReply {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        Self {
            vote: response.vote.into(),
            last: response.last_log_id.map(LogId::from),
            is_granted: response.vote_granted,
        }
    }
}

impl From<VoteReply> for VoteResponse<TypeConfig> {
    fn from(voted: VoteReply) -> Self {
        let vote: crate::types::Vote = voted.vote.into();
        Self::new(vote, voted.last.map(Into::into), voted.is_granted)
    }
}

impl From<TransferLeaderRequest<TypeConfig>> for Transfer {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: request.from_leader().clone().into(),
            to: request.to_node_id().to_string(),
            last: request.last_log_id().copied().map(LogId::from),
        }
    }
}

impl From<Transfer> for TransferLeaderRequest<TypeConfig> {
    fn from(transfer: Transfer) -> Self {
        let to = crate::types::NodeId::new(transfer.to);
        Self::new(transfer.from.into(), to, transfer.last.map(Into::into))
    }
}

impl From<AppendResult<TypeConfig>> for ReplyBody {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(last) => Self::Matches(LogMatch { last: last.map(LogId::from) }),
            Err(AppendError::Conflict { log_id, .. }) => Self::Conflict(log_id.into()),
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}
