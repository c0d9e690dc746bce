//! Sends the requests of openraft to the other members.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::{Stream, StreamExt, stream};
use openraft::{
    OptionalSend,
    base::{BoxFuture, BoxStream},
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{
        Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
        RaftNetworkFactory,
    },
    raft::{
        AppendEntriesRequest, AppendError, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use plugin_api::{ErrorKind, MessageReceiver, Transport};
use tokio::time::timeout;

use crate::{
    followers::Followers,
    link::{Link, OpenLink},
    members::KnownMembers,
    message::{Append, ReplyBody, Request, RequestBody},
    peers::Peers,
    settings::Timing,
    snapshot::{Snapshot, SnapshotData},
    types::{LogId, NodeId, NodeInfo, TypeConfig, Vote},
};

/// Maximum number of unanswered requests on a Raft connection.
const IN_FLIGHT_MAX: usize = 64;
/// Time to open a connection for a snapshot, and to install the snapshot at the other end.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(60);
/// Time for which a node waits for a vote or a transfer. Both need the disk of the other node.
const VOTE_WAIT: Duration = Duration::from_secs(10);

type RpcError = RPCError<TypeConfig>;
type AppendResult = Result<openraft::raft::AppendResult<TypeConfig>, RpcError>;

/// Creates a [`PeerClient`] for each member and purpose, so that heartbeats do not wait for log
/// entries or snapshots.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) members: Arc<KnownMembers>,
    pub(crate) followers: Arc<Followers>,
    pub(crate) peers: Arc<Peers>,
}

impl Network {
    pub(crate) fn new(transport: Arc<dyn Transport>, timing: Timing) -> Self {
        let members = Arc::new(KnownMembers::default());
        let peers = Arc::new(Peers::new(transport.clone(), members.clone(), timing));
        Self { transport, members, followers: Arc::default(), peers }
    }
}

/// Sends requests to one Raft member.
pub(crate) struct PeerClient {
    target: NodeId,
    link: Link,
    network: Network,
    sends_heartbeats: bool,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: NodeId, node: &NodeInfo) -> PeerClient {
        let link = Link::new(self.transport.clone(), target.clone(), node.address.clone());
        PeerClient { target, link, network: self.clone(), sends_heartbeats: false }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &NodeInfo) -> PeerClient {
        PeerClient { sends_heartbeats: true, ..self.new_client(target, node).await }
    }
}

impl NetBackoff<TypeConfig> for PeerClient {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetStreamAppend<TypeConfig> for PeerClient {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendResult>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            // The first request is read before the connection is taken, because openraft pauses
            // there after an error.
            let first = input.next().await;
            let is_empty = first.is_none();
            let open =
                self.link().take(option.soft_ttl()).await.map_err(|error| rpc_error(&error))?;

            let pipeline = Pipeline {
                client: self,
                open: Some(open),
                input: (!is_empty).then(|| stream::iter(first).chain(input)),
                unanswered: VecDeque::new(),
                term: None,
            };

            // The results end after the first failure, which closes the connection.
            let results = stream::unfold(Some(pipeline), |pipeline| async move {
                let mut pipeline = pipeline?;
                let result = pipeline.next().await?;
                let continues = matches!(result, Ok(Ok(_)));
                Some((result, continues.then_some(pipeline)))
            });
            Ok(Box::pin(results) as BoxStream<'s, AppendResult>)
        })
    }
}

/// A pipeline that sends append requests to a Raft member without waiting for each reply.
struct Pipeline<'s, S> {
    client: &'s mut PeerClient,
    /// Connection to the Raft member. `None` after an error.
    open: Option<OpenLink>,
    /// Raft append requests that are still to be sent. `None` when all are sent.
    input: Option<S>,
    /// Times at which the requests were sent that the Raft member has not answered yet.
    unanswered: VecDeque<Instant>,
    /// Term of the leader. `None` before the first request.
    term: Option<u64>,
}

impl<S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin> Pipeline<'_, S> {
    /// Returns the result of the next Raft append request, or `None` when all requests are
    /// answered.
    async fn next(&mut self) -> Option<AppendResult> {
        loop {
            let open = self.open.as_mut()?;

            // Wait for a request while there is room for one, and for an answer while one is due.
            let request = match &mut self.input {
                Some(input) if self.unanswered.is_empty() => input.next().await,
                Some(input) if self.unanswered.len() < IN_FLIGHT_MAX => tokio::select! {
                    biased;
                    answer = open.receive() => return Some(self.finish(answer)),
                    request = input.next() => request,
                },
                _ if self.unanswered.is_empty() => return None,
                _ => {
                    let answer = open.receive().await;
                    return Some(self.finish(answer));
                }
            };
            let Some(request) = request else {
                self.input = None;
                continue;
            };

            // The time is taken before the sending, because the lease counts from it.
            self.unanswered.push_back(Instant::now());
            let mut append = self.client.append_message(request);
            let is_first = self.term.replace(append.vote.term).is_none();
            if is_first {
                append.acknowledged = self.client.acknowledged(append.vote.term).map(Into::into);
            }

            if let Err(error) = open.send(Request::encode(RequestBody::Append(append))).await {
                self.open = None;
                return Some(Err(rpc_error(&error)));
            }
        }
    }

    /// Records the answer to the oldest unanswered request, and converts it for openraft.
    fn finish(&mut self, answer: plugin_api::Result<ReplyBody>) -> AppendResult {
        let sent_at = self.unanswered.pop_front();

        // With either reply, the member has accepted this node as its leader, which extends the
        // lease.
        if let Ok(ReplyBody::Matches(_) | ReplyBody::Conflict(_)) = answer
            && let Some(term) = self.term
            && let Some(sent_at) = sent_at
        {
            let report = self.open.as_ref().and_then(|open| open.report);
            self.client.network.followers.record(&self.client.target, term, sent_at, report);
        }

        let result = match answer {
            Ok(ReplyBody::Matches(matches)) => {
                let last = matches.last.map(LogId::from);
                self.record_acknowledgement(last);
                return Ok(Ok(last));
            }
            Ok(ReplyBody::Conflict(log_id)) => {
                Ok(Err(AppendError::Conflict { log_id: log_id.into(), hint: None }))
            }
            Ok(ReplyBody::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote.into()))),
            Ok(other) => Err(self.client.unexpected_reply_error(other)),
            Err(error) => Err(rpc_error(&error)),
        };

        // The other node closes the connection, too.
        self.open = None;
        result
    }

    /// Records that the member has stored the log up to `last`. The reply to a heartbeat does not
    /// count, because it does not wait for the member's disk.
    fn record_acknowledgement(&self, last: Option<LogId>) {
        if !self.client.sends_heartbeats
            && let Some(term) = self.term
            && let Some(last) = last
        {
            self.client.network.followers.acknowledge(&self.client.target, term, last);
        }
    }
}

/// Keeps the connection to the Raft member for reuse, although nobody waits for the last replies.
impl<S> Drop for Pipeline<'_, S> {
    fn drop(&mut self) {
        if let Some(mut open) = self.open.take() {
            open.abandon(self.unanswered.len());
            self.client.link.restore(open);
        }
    }
}

impl NetVote<TypeConfig> for PeerClient {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let call = RequestBody::Vote(request.into());
        let reply = self.network.peers.call_within(&self.target, call, VOTE_WAIT).await;
        self.vote_response(reply)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let call = RequestBody::PreVote(request.into());
        let reply = self.network.peers.call(&self.target, call).await;
        self.vote_response(reply)
    }
}

impl NetTransferLeader<TypeConfig> for PeerClient {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let call = RequestBody::Transfer(request.into());
        let reply = self.network.peers.call_within(&self.target, call, VOTE_WAIT).await;
        match reply.map_err(|error| rpc_error(&error))? {
            ReplyBody::Done(_) => Ok(Ok(())),
            other => Err(self.unexpected_reply_error(other)),
        }
    }
}

impl NetSnapshot<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            reason = cancel => Err(StreamingError::Closed(reason)),
            sent = self.send_snapshot(vote, snapshot) => Ok(sent?),
        }
    }
}

impl PeerClient {
    /// Returns the link to the member. A closed link is replaced by an idle connection from
    /// [`Peers`], or else gets the present address of the member.
    fn link(&mut self) -> &mut Link {
        if self.link.is_closed() {
            if let Some(idle) = self.network.peers.take(&self.target) {
                self.link = idle;
            } else if let Some(address) = self.network.members.address(&self.target) {
                self.link.set_address(address);
            }
        }
        &mut self.link
    }

    fn append_message(&self, request: AppendEntriesRequest<TypeConfig>) -> Append {
        let is_heartbeat = self.sends_heartbeats;
        Append { is_heartbeat, wants_longer_promise: is_heartbeat, ..request.into() }
    }

    /// Returns the last entry that the member has acknowledged in this term. With it, the member
    /// notices [lost entries](crate::lost_entries).
    fn acknowledged(&self, term: u64) -> Option<LogId> {
        self.network.followers.acknowledged(&self.target, term)
    }

    fn vote_response(
        &self,
        reply: plugin_api::Result<ReplyBody>,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        match reply.map_err(|error| rpc_error(&error))? {
            ReplyBody::Voted(voted) => Ok(voted.into()),
            other => Err(self.unexpected_reply_error(other)),
        }
    }

    /// Sends all messages of a snapshot, and waits until the member has installed it.
    async fn send_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, RpcError> {
        let SnapshotData::Local(view) = snapshot.snapshot else {
            return Err(NetworkError::from_string("cannot send a non-local Raft snapshot").into());
        };

        let transfer = async {
            let mut open = self.link().take(SNAPSHOT_WAIT).await?;
            open.send(Request::encode(RequestBody::Snapshot(vote.into()))).await?;

            let mut messages = view.messages();
            while let Some(message) = messages.receive().await? {
                open.send(message).await?;
            }

            let answer = timeout(SNAPSHOT_WAIT, open.receive()).await.map_err(|_| {
                let problem = "the other node has not installed the snapshot in time";
                plugin_api::Error::new(ErrorKind::Timeout, problem)
            })??;
            self.link.restore(open);
            Ok(answer)
        };

        match transfer.await.map_err(|error| rpc_error(&error))? {
            ReplyBody::Installed(vote) => Ok(SnapshotResponse::new(vote.into())),
            other => Err(self.unexpected_reply_error(other)),
        }
    }

    /// Returns the error for a Raft member's refusal or unexpected reply. A refusal can mean that
    /// this node was removed from the cluster.
    fn unexpected_reply_error(&self, answer: ReplyBody) -> RpcError {
        let reason = match answer {
            ReplyBody::Refused(refused) => {
                self.network.members.detect_removal(&refused);
                refused.reason
            }
            _ => "the other node sent a reply of an unexpected type".to_owned(),
        };
        Unreachable::from_string(reason).into()
    }
}

/// Converts an error of a peer connection. After [`NetworkError`], openraft soon tries again.
fn rpc_error(error: &plugin_api::Error) -> RpcError {
    match error.kind {
        ErrorKind::Timeout => NetworkError::new(error).into(),
        _ => Unreachable::new(error).into(),
    }
}
