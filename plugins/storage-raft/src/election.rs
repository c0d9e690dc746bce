//! When a node votes and when it stands for election, beyond the rules of openraft.
//!
//! openraft waits only one election timeout for a vote, and a voter must sync its vote first. On a
//! slow disk, no election would ever succeed. So a candidate asks for the votes already while it
//! syncs its own, and waits for the answers. When openraft then asks, the votes are on disk.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
    io,
    sync::{
        Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use plugin_api::Result;
use tokio::time::{sleep, sleep_until};

use crate::{
    log::VoteObserver,
    message::{Candidacy, Empty, ReplyBody, RequestBody, VoteReply},
    node::Node,
    settings::HEARTBEAT,
    types::{NodeId, Vote},
};

/// Time for which a candidate waits for the disk of a voter.
const VOTE_WAIT_MAX: Duration = Duration::from_secs(10);

/// The state of a node's elections that openraft does not have.
pub(crate) struct Elections {
    /// Time until which this node does not vote, because it may have confirmed a leader's lease
    /// before it was restarted.
    votes_from: Instant,
    /// Time until which this node does not stand for election.
    stands_from: Mutex<Instant>,
    /// The vote that this node is syncing. openraft does nothing else in the meantime.
    saving: Mutex<Option<Vote>>,
    /// Whether this node is preparing an election because the leader has disconnected.
    pub(crate) is_seeking: AtomicBool,
    /// The term for which the leader has asked this node to stand, or 0.
    transfer_term: AtomicU64,
}

impl Elections {
    /// Creates the state of a node that takes part in elections after `pause`.
    pub(crate) fn new(pause: Duration) -> Self {
        let from = Instant::now() + pause;
        Self {
            votes_from: from,
            stands_from: Mutex::new(from),
            saving: Mutex::default(),
            is_seeking: AtomicBool::new(false),
            transfer_term: AtomicU64::new(0),
        }
    }

    pub(crate) fn is_saving_vote(&self) -> bool {
        self.saving.lock().is_some()
    }

    /// Records that the leader of this term has given up its lease in favour of this node.
    pub(crate) fn record_transfer(&self, term: u64) {
        self.transfer_term.store(term.saturating_add(1), SeqCst);
    }

    /// Ends the pause after a slow vote, because the election has a winner.
    pub(crate) fn record_leader(&self) {
        *self.stands_from.lock() = self.votes_from;
    }

    fn may_stand(&self) -> bool {
        !self.is_saving_vote() && Instant::now() >= *self.stands_from.lock()
    }
}

#[async_trait]
impl VoteObserver for Weak<Node> {
    async fn saving(&self, vote: &Vote, saved: BoxFuture<'_, io::Result<()>>) -> io::Result<()> {
        let Some(node) = self.upgrade() else { return saved.await };
        let start = Instant::now();
        *node.elections.saving.lock() = Some(vote.clone());
        node.allow_elections();
        let (saved, ()) = tokio::join!(saved, node.request_votes(vote));
        // openraft counts its timeouts from before the sync, and the candidate may be as slow.
        if start.elapsed() > HEARTBEAT {
            // Without a random part, two candidates would split the votes again.
            let timing = node.settings.timing;
            let percent = u32::try_from(RandomState::new().hash_one(()) % 100).unwrap_or_default();
            let random = timing.election_min * percent / 100;
            let pause = start.elapsed().min(VOTE_WAIT_MAX) + timing.election_max + random;
            let mut from = node.elections.stands_from.lock();
            *from = (*from).max(Instant::now() + pause);
        }
        *node.elections.saving.lock() = None;
        node.allow_elections();
        saved
    }
}

impl Node {
    /// Tells openraft whether it may start an election when its timeout has passed.
    pub(crate) fn allow_elections(&self) {
        self.raft.runtime_config().elect(self.may_stand());
    }

    fn may_stand(&self) -> bool {
        // Followers end their promise if their own leader stands again, but it may still be active.
        self.elections.may_stand() && !self.lost_entries.is_open() && !self.lock.is_held()
    }

    /// Answers a candidate. A pre-vote only tells whether this node would vote.
    pub(crate) async fn answer_candidate(
        &self,
        candidacy: Candidacy,
        is_pre_vote: bool,
    ) -> Result<ReplyBody> {
        if Instant::now() < self.elections.votes_from
            && !bug_enabled!(self.settings, VoteAfterRestart)
        {
            return Ok(ReplyBody::refused("this node was restarted and does not vote yet"));
        }
        if self.loss_forbids_vote(candidacy.last.map(Into::into)) {
            return Ok(ReplyBody::refused("this node has lost entries and does not vote yet"));
        }
        // openraft forgets its lease when it sees a later term, but the server may still answer.
        if self.lock.is_held() {
            return Ok(ReplyBody::refused("this node is still active"));
        }
        // Two candidates must not wait for each other.
        let own = self.elections.saving.lock().clone().filter(|vote| self.is_candidacy(vote));
        if let Some(own) = own {
            let last = self.log.last_log_id().map(Into::into);
            return Ok(ReplyBody::Voted(VoteReply { vote: own.into(), last, is_granted: false }));
        }
        let own = self.raft.with_raft_state(|state| state.vote_ref().clone()).await;
        let request = candidacy.into_request(own.map_err(|error| self.failure(&error))?);
        let response = match is_pre_vote {
            true => self.raft.pre_vote(request).await,
            false => self.raft.vote(request).await,
        };
        Ok(ReplyBody::Voted(response.map_err(|error| self.failure(&error))?.into()))
    }

    fn is_candidacy(&self, vote: &Vote) -> bool {
        !vote.committed && vote.leader_id.voted_for == self.id
    }

    /// Asks the voters to sync their votes, if `vote` is a candidacy of this node. Returns when a
    /// majority has done so, or one has refused. Only the answers to openraft's own requests count.
    async fn request_votes(&self, vote: &Vote) {
        if !self.is_candidacy(vote) {
            return;
        }
        let candidacy = &Candidacy {
            vote: vote.clone().into(),
            last: self.log.last_log_id().map(Into::into),
            is_transfer: self.elections.transfer_term.load(SeqCst) == vote.leader_id.term,
        };
        let members = self.members();
        let others = members.voter_ids().filter(|id| *id != self.id);
        let mut answers: FuturesUnordered<_> = others
            .map(|id| async move { (self.request_vote(&id, candidacy.clone()).await, id) })
            .collect();
        let mut granted = BTreeSet::from([self.id.clone()]);
        let has_majority = |granted: &BTreeSet<NodeId>| {
            let mut groups = members.get_joint_config().iter();
            groups.all(|voters| voters.intersection(granted).count() > voters.len() / 2)
        };
        while !has_majority(&granted) {
            match answers.next().await {
                Some((Some(true), id)) => drop(granted.insert(id)),
                Some((None, _)) => {}
                Some((Some(false), _)) | None => return,
            }
        }
    }

    /// Returns whether a voter grants its vote, or `None` if it does not say.
    async fn request_vote(&self, voter: &NodeId, candidacy: Candidacy) -> Option<bool> {
        // This request needs no disk. So the long wait is only for a node that is running.
        let ping = RequestBody::ListMembers(Empty {});
        self.peers.call(voter, ping, self.settings.timing.election_max).await.ok()?;
        match self.peers.call(voter, RequestBody::Vote(candidacy), VOTE_WAIT_MAX).await {
            Ok(ReplyBody::Voted(reply)) => Some(reply.is_granted),
            _ => None,
        }
    }

    /// Prepares an election if the leader has closed its connection, for example because its
    /// process has ended. So the cluster need not wait until the election timeout.
    pub(crate) async fn leader_disconnected(&self, peer: &NodeId) {
        let Some(rank) = self.election_rank(peer) else { return };
        if !self.follows(peer) || self.elections.is_seeking.swap(true, SeqCst) {
            return;
        }
        let mut role = self.raft.server_metrics();
        tokio::select! {
            () = self.seek_election(rank, peer) => {}
            // This task must end with openraft, because it keeps the files of the node locked.
            () = async { while role.changed().await.is_ok() {} } => {}
        }
        self.elections.is_seeking.store(false, SeqCst);
    }

    /// Returns this node's position among the voters without the leader. Witnesses come last,
    /// because they must transfer the leadership again.
    fn election_rank(&self, leader: &NodeId) -> Option<usize> {
        let members = self.members();
        let mut voters: Vec<_> = members.voter_ids().filter(|id| id != leader).collect();
        voters.sort_by_key(|id| members.get_node(id).is_some_and(|info| info.is_witness));
        voters.iter().position(|id| *id == self.id)
    }

    fn follows(&self, leader: &NodeId) -> bool {
        self.metrics.borrow_watched().current_leader.as_ref() == Some(leader)
    }

    /// Repeatedly asks the other Raft members whether they would vote for this node. They refuse
    /// while the leader's lease lasts, so a leader that has only reconnected is not disturbed.
    /// `rank` is this node's position among the other voters. It keeps them from asking at the same
    /// time, which would split the votes.
    async fn seek_election(&self, rank: usize, leader: &NodeId) {
        let timing = self.settings.timing;
        let lag = timing.election_max / 8 * u32::try_from(rank).unwrap_or_default();
        let start = *self.leader_contact.lock() + timing.election_max + lag;
        let deadline = start + timing.election_min;
        sleep_until(start.into()).await;
        while Instant::now() < deadline && self.follows(leader) {
            if self.may_stand() {
                self.raft.trigger().elect(true).await.ok();
            }
            sleep(timing.election_max / 24).await;
        }
    }
}
