//! Serves the requests of the other Raft members.

use futures_util::{Stream, StreamExt, future::ready, stream};
use openraft::async_runtime::WatchReceiver as _;
use plugin_api::{Connection, Error, ErrorKind, MessageReceiver, MessageSender, Result};

use crate::{
    codec::{LogId, Vote},
    message::{Append, Empty, MemberList, Refusal, Reply, ReplyBody, Request, RequestBody},
    node::Node,
    snapshot::SnapshotData,
    space::Space,
    types::NodeId,
};

impl Node {
    /// Serves a peer connection until one side closes it.
    pub(crate) async fn serve(&self, connection: Connection) {
        // A stopped clone must not look like a live member.
        if self.clones.verdict().is_some() {
            return;
        }

        let Connection { peer, mut sender, mut receiver } = connection;
        let peer = NodeId::new(peer);

        let served = if self.is_known(&peer) {
            self.serve_peer(&peer, sender, receiver).await
        } else {
            self.listen_to_former_member(&peer, receiver.as_mut()).await;
            sender.send(Reply::encode(ReplyBody::Refused(self.refusal(&peer)))).await
        };

        if let Err(error) = served {
            tracing::debug!(%error, "the connection of another node has failed");
        }
    }

    /// Reports whether a node is a member, or belongs to the cluster that this node is joining.
    fn is_known(&self, peer: &NodeId) -> bool {
        let is_join_peer =
            || self.join_peers.lock().iter().any(|node| node.fingerprint == peer.fingerprint());
        self.belongs_to_cluster(peer) || (!self.is_member(&self.id) && is_join_peer())
    }

    /// Reports whether a node is a member, even if the log of this node does not say so yet.
    fn belongs_to_cluster(&self, peer: &NodeId) -> bool {
        self.known_members.newest().get_node(peer).is_some()
    }

    /// Returns the committed members. A leader with a valid lease adds its last log entry, from
    /// which a node with a damaged log learns how many entries it needs.
    fn member_list(&self) -> MemberList {
        let committed = self.metrics.borrow_watched().committed_membership_config.clone();
        let log_id = committed.log_id().map(LogId::from);
        let leader_last = self.leadership().and_then(|_| self.log.last_log_id()).map(LogId::from);
        let members = committed.membership().clone().into();
        MemberList { log_id, members, leader_last, process: Some(self.clones.process) }
    }

    /// Returns the refusal for a node that is no member. If the committed members lack that node,
    /// the refusal names their log entry as proof of its removal.
    pub(crate) fn refusal(&self, peer: &NodeId) -> Refusal {
        // The next leader may undo a removal that is not committed.
        let committed = self.metrics.borrow_watched().committed_membership_config.clone();
        let members_at = committed.log_id().filter(|_| committed.get_node(peer).is_none());
        let reason = "this node is not a member of the cluster".to_owned();
        let process = Some(self.clones.process);
        Refusal { reason, members_at: members_at.map(LogId::from), process, is_clone: false }
    }

    /// Answers the requests of a known node. After its first append request, a connection carries
    /// only heartbeats or only log entries.
    async fn serve_peer(
        &self,
        peer: &NodeId,
        mut sender: Box<dyn MessageSender>,
        mut receiver: Box<dyn MessageReceiver>,
    ) -> Result<()> {
        while let Some(message) = receiver.receive().await? {
            let request = Request::parse(message)?;
            if !self.may_serve_despite_loss(&request) {
                let reason = "this node has lost entries, and waits for the present leader";
                return sender.send(Reply::encode(ReplyBody::refused(reason))).await;
            }

            let answer = match request {
                RequestBody::Append(first) => {
                    let served = if first.is_heartbeat {
                        self.serve_heartbeats(first, sender, receiver).await
                    } else {
                        self.serve_appends(first, sender, receiver).await
                    };

                    // The leader's connection has ended, so this node may stand for election early.
                    // The membership is checked only now, because a joining node may have learned
                    // it from these entries.
                    if self.is_member(peer) {
                        self.leader_disconnected(peer);
                    }
                    return served;
                }
                RequestBody::Snapshot(vote) => {
                    self.install_snapshot(vote, receiver.as_mut()).await?
                }
                call => self.answer(peer, call).await?,
            };
            sender.send(Reply::encode(answer)).await?;
        }
        Ok(())
    }

    /// Appends the Raft log entries that the leader sends, and answers each request when its
    /// entries are durable.
    async fn serve_appends(
        &self,
        first: Append,
        mut sender: Box<dyn MessageSender>,
        receiver: Box<dyn MessageReceiver>,
    ) -> Result<()> {
        // With a full disk, this node still answers requests without entries. A request with
        // entries ends the connection.
        let space = self.space.clone();
        let state = self.state.clone();
        let accepts = move |append: &Append| {
            let measured = *space.lock();
            ready(append.entries.is_empty() || measured.usable(&state) != Space::Exhausted)
        };

        // Each request renews the promise before openraft gets it, as in `serve_heartbeats`.
        let promise = self.promise.clone();
        let requests = append_requests(first, receiver).take_while(accepts).then(move |append| {
            let promise = promise.clone();
            async move {
                promise.renew(append.vote.term).await;
                append.into()
            }
        });

        let results = self.raft.stream_append(requests);
        let mut results = std::pin::pin!(results);
        while let Some(result) = results.next().await {
            let result = result.map_err(|error| self.failure(&error))?;
            let ends = result.is_err();
            sender.send(Reply::encode_with(result.into(), self.report())).await?;
            if ends {
                break;
            }
            self.record_contact();
        }
        Ok(())
    }

    /// Receives the leader's snapshot, and replaces the state of this node with it.
    async fn install_snapshot(
        &self,
        vote: Vote,
        messages: &mut dyn MessageReceiver,
    ) -> Result<ReplyBody> {
        self.update_free_space();
        if self.is_full() {
            let problem = "the disk of this node has no space for a snapshot";
            return Err(Error::new(ErrorKind::Full, problem));
        }

        let received = self.state.receive(messages).await?;
        let snapshot = SnapshotData::Received(received).into_snapshot();

        // A snapshot is a request of the leader too, so it renews the promise not to vote.
        self.promise.renew(vote.term).await;
        let installed = self.raft.install_full_snapshot(vote.into(), snapshot).await;
        let response = installed.map_err(|error| self.failure(&error))?;
        Ok(ReplyBody::Installed(response.vote.into()))
    }

    /// Answers a request that consists of one message. Only members may send such requests.
    async fn answer(&self, peer: &NodeId, call: RequestBody) -> Result<ReplyBody> {
        if !self.belongs_to_cluster(peer) {
            return Ok(ReplyBody::Refused(self.refusal(peer)));
        }

        Ok(match call {
            RequestBody::Vote(candidacy) => self.answer_vote(candidacy).await?,
            RequestBody::PreVote(candidacy) => self.answer_pre_vote(candidacy).await?,
            RequestBody::Transfer(transfer) => self.answer_transfer(transfer).await?,
            RequestBody::Ready(_) => {
                self.record_readiness(peer.clone()).await;
                ReplyBody::Done(Empty {})
            }
            RequestBody::Moved(moved) => self.answer_announcement(peer, &moved).await,
            RequestBody::ListMembers(_) => ReplyBody::Members(self.member_list()),
            RequestBody::FormerMembers(list) => {
                self.former_members.add(list.members).await?;
                ReplyBody::Done(Empty {})
            }
            RequestBody::Removed(refusal) => self.answer_removal(peer, &refusal),
            RequestBody::Probe(_) => ReplyBody::Probed(self.answer_probe().await),
            RequestBody::Append(_) | RequestBody::Snapshot(_) => {
                ReplyBody::refused("this node did not expect log entries or a snapshot")
            }
        })
    }

    /// Answers a node whose cluster has continued without this node. If this node still leads a
    /// majority, there are two clusters.
    fn answer_removal(&self, peer: &NodeId, refusal: &Refusal) -> ReplyBody {
        if self.leadership().is_some() {
            let address = self.known_members.address(peer).unwrap_or_default();
            self.former_members.record_split_brain(&self.name_of(peer), &address);
            return ReplyBody::Members(self.member_list());
        }

        self.known_members.detect_removal(refusal);
        ReplyBody::Done(Empty {})
    }
}

/// Returns the append requests of a connection, beginning with `first`. An error or any other
/// request ends the stream.
///
/// The requests for openraft must not borrow anything, so the stream owns the receiver.
fn append_requests(
    first: Append,
    receiver: Box<dyn MessageReceiver>,
) -> impl Stream<Item = Append> {
    stream::unfold((Some(first), receiver), |(first, mut receiver)| async {
        let append = match first {
            Some(first) => first,
            None => match Request::parse(receiver.receive().await.ok()??) {
                Ok(RequestBody::Append(append)) => append,
                _ => return None,
            },
        };
        Some((append, (None, receiver)))
    })
}
