//! When a node votes, when it stands for election, and when a leader resigns.
//!
//! The timeouts of openraft are fixed, so they are all long and its election timer is off. This
//! module decides instead, with the [promise](crate::promise) and the timeout of
//! [`Peers`](crate::peers::Peers). openraft still compares the terms and the logs.

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
    sync::{
        Weak,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use openraft::{async_runtime::WatchReceiver as _, raft::TransferLeaderRequest};
use parking_lot::Mutex;
use plugin_api::Result;
use tokio::time::sleep;

use crate::{
    log::VoteObserver,
    message::{Candidacy, ReplyBody, VoteReply},
    node::Node,
    settings::{HEARTBEAT, TIMEOUT_MAX},
    types::{NodeId, Vote},
};

/// Time for which a leader waits for a majority, in addition to its timeout.
const MAJORITY_WAIT: Duration = Duration::from_secs(3);

/// The state of a node's elections that openraft does not have.
pub(crate) struct Elections {
    /// Time at which this node stands for election, unless it hears from a leader before.
    stands_at: Mutex<Instant>,
    /// Time at which this node last asked for pre-votes.
    stood_at: Mutex<Option<Instant>>,
    /// Whether this node has let another candidate go first since it last stood or had a leader.
    has_deferred: AtomicBool,
    /// Whether this node is syncing a vote. openraft does nothing else in the meantime.
    is_saving_vote: AtomicBool,
    /// Whether this node has voted, and knows no winner yet.
    is_undecided: AtomicBool,
    /// Whether this node has been the leader, or has heard from one, since it was started.
    has_had_leader: AtomicBool,
}

impl Elections {
    pub(crate) fn new() -> Self {
        Self {
            stands_at: Mutex::new(Instant::now()),
            stood_at: Mutex::default(),
            has_deferred: AtomicBool::new(false),
            is_saving_vote: AtomicBool::new(false),
            is_undecided: AtomicBool::new(false),
            has_had_leader: AtomicBool::new(false),
        }
    }

    pub(crate) fn is_saving_vote(&self) -> bool {
        self.is_saving_vote.load(SeqCst)
    }

    pub(crate) fn has_had_leader(&self) -> bool {
        self.has_had_leader.load(SeqCst)
    }

    fn time_left(&self) -> Duration {
        self.stands_at.lock().saturating_duration_since(Instant::now())
    }
}

/// Runs the election timer until the node is dropped. A leader that no majority answers resigns.
/// Otherwise the followers that still hear it would never vote for another node.
pub(crate) async fn run(node: Weak<Node>) {
    let mut pause = Duration::ZERO;
    let mut confirmed_at = None;
    let mut unconfirmed = Duration::ZERO;
    loop {
        let due = Instant::now() + pause;
        sleep(pause).await;
        let Some(node) = node.upgrade() else { return };

        // A node that has had no processor cannot tell whether the others were silent meanwhile.
        let stall = due.elapsed();
        if stall > HEARTBEAT {
            node.peers.record_delay(stall);
            *node.elections.stands_at.lock() += stall.min(node.peers.timeout());
        }

        let term = node.metrics.borrow_watched().current_term;
        let confirmed_before = std::mem::replace(&mut confirmed_at, node.confirmed_at(term));
        let is_unanswered = node.is_leader() && confirmed_at == confirmed_before;
        unconfirmed = if is_unanswered { unconfirmed + pause } else { Duration::ZERO };

        // These calls fail only if openraft has stopped. `Storage::health` reports that.
        if unconfirmed > MAJORITY_WAIT + node.peers.timeout() {
            node.resign(term).await.ok();
        } else if node.is_leader() {
            node.record_leader();
        } else if node.elections.time_left().is_zero() {
            node.stand().await.ok();
        }
        pause = node.elections.time_left().clamp(HEARTBEAT / 10, HEARTBEAT);
    }
}

#[async_trait]
impl VoteObserver for Weak<Node> {
    async fn saving(&self, vote: &Vote, saved: BoxFuture<'_, io::Result<()>>) -> io::Result<()> {
        let Some(node) = self.upgrade() else { return saved.await };
        let is_repeated = !vote.committed && node.elections.is_undecided.swap(true, SeqCst);
        if is_repeated {
            node.peers.back_off();
        }

        let start = Instant::now();
        node.elections.is_saving_vote.store(true, SeqCst);
        let saved = saved.await;

        // The other nodes sync their votes too, and their disks may be as slow.
        node.postpone_election((2 * start.elapsed()).min(TIMEOUT_MAX) + node.peers.timeout() / 2);
        node.elections.is_saving_vote.store(false, SeqCst);
        saved
    }
}

impl Node {
    /// Restarts the election timer. It runs for the rest of the promise, for `extra`, and for a
    /// random time, without which two candidates could split the votes again and again.
    pub(crate) fn postpone_election(&self, extra: Duration) {
        let percent = u32::try_from(RandomState::new().hash_one(()) % 50).unwrap_or_default();
        let random = self.peers.timeout() * (50 + percent) / 100;
        let stands_at = Instant::now() + self.promise.remaining() + extra + random;
        *self.elections.stands_at.lock() = stands_at;
    }

    /// Records that the cluster has a leader.
    pub(crate) fn record_leader(&self) {
        self.elections.has_had_leader.store(true, SeqCst);
        self.elections.is_undecided.store(false, SeqCst);
        self.elections.has_deferred.store(false, SeqCst);
        self.postpone_election(Duration::ZERO);
    }

    /// Lets this node stand as soon as its promise ends, because the leader has closed a connection.
    /// A leader that only reconnects restarts the timer with its next request.
    pub(crate) fn leader_disconnected(&self, peer: &NodeId) {
        if self.metrics.borrow_watched().current_leader.as_ref() != Some(peer) {
            return;
        }

        let candidates = self.candidates();
        let others = candidates.iter().filter(|id| *id != peer);
        let rank = others.take_while(|id| **id != self.id).count();
        let lag = self.promise.duration() / 8 * u32::try_from(rank).unwrap_or_default();
        *self.elections.stands_at.lock() = Instant::now() + self.promise.remaining() + lag;
    }

    /// Returns the voters in the order in which they should stand. Witnesses come last, because they
    /// must transfer the leadership again.
    fn candidates(&self) -> Vec<NodeId> {
        let members = self.members();
        let mut voters: Vec<_> = members.voter_ids().collect();
        voters.sort_by_key(|id| members.get_node(id).is_some_and(|info| info.is_witness));
        voters
    }

    /// Asks the voters for their pre-votes. With a majority, openraft begins the election, unless a
    /// leader's request has arrived meanwhile.
    async fn stand(&self) -> Result<()> {
        if self.elections.is_saving_vote() || self.lost_entries.is_open() {
            self.postpone_election(Duration::ZERO);
            return Ok(());
        }
        let _voting = self.promise.begin_vote().await;
        let own = self.own_vote().await?;
        if !self.is_free(&own) || !self.elections.time_left().is_zero() {
            return Ok(());
        }

        self.postpone_election(Duration::ZERO);
        *self.elections.stood_at.lock() = Some(Instant::now());
        self.elections.has_deferred.store(false, SeqCst);

        // A transfer to nobody ends the long lease that openraft keeps for the last leader.
        let to_nobody = TransferLeaderRequest::new(own, NodeId::default(), None);
        self.raft.handle_transfer_leader(to_nobody).await.map_err(|it| self.failure(&it))?.ok();
        self.raft.trigger().elect(true).await.map_err(|error| self.failure(&error))
    }

    /// Ends the leadership of this node, unless its server still relies on the lease.
    async fn resign(&self, term: u64) -> Result<()> {
        if self.lock.give_up_term(term) {
            self.vote_for_imaginary_leader().await?;
        }
        Ok(())
    }

    /// Reports whether no leader relies on this node, whose vote is `own`.
    fn is_free(&self, own: &Vote) -> bool {
        let term = own.leader_id.term;
        let is_leader = own.committed && own.leader_id.voted_for == self.id;
        if !self.promise.remaining().is_zero() || (is_leader && !self.lock.has_given_up(term)) {
            return false;
        }

        // openraft stops leading when it sees a later term. The server may still hold the lock of an
        // earlier one, or be about to renew it.
        self.lock.give_up_term(term.saturating_sub(1))
    }

    pub(crate) async fn own_vote(&self) -> Result<Vote> {
        let vote = self.raft.with_raft_state(|state| state.vote_ref().clone()).await;
        vote.map_err(|error| self.failure(&error))
    }

    /// Tells a candidate whether this node would vote for it.
    pub(crate) async fn answer_pre_vote(&self, candidacy: Candidacy) -> Result<ReplyBody> {
        // The promises of the followers end at slightly different times.
        let remaining = self.promise.remaining();
        if remaining < self.promise.duration() / 2 {
            sleep(remaining).await;
        }

        let own = self.own_vote().await?;
        let own_last = self.last_entry();
        let vote = Vote::from(candidacy.vote);
        let last = candidacy.last.map(Into::into);
        let is_better =
            last > own_last || (last == own_last && !self.goes_before(&vote.leader_id.voted_for));
        let is_granted =
            is_better && vote >= own && self.is_free(&own) && !self.loss_forbids_vote(last);

        // A candidate that never wins must not keep this node from standing.
        if is_granted && !self.elections.has_deferred.swap(true, SeqCst) {
            self.postpone_election(self.log.sync_time().min(TIMEOUT_MAX));
        }
        Ok(ReplyBody::Voted(VoteReply {
            vote: own.into(),
            last: own_last.map(Into::into),
            is_granted,
        }))
    }

    /// Reports whether this node stands at the same time as `other`, and comes first.
    fn goes_before(&self, other: &NodeId) -> bool {
        let stood_at = *self.elections.stood_at.lock();
        let is_standing = stood_at.is_some_and(|at| at.elapsed() < self.peers.timeout() / 4);
        is_standing
            && self.candidates().iter().take_while(|id| *id != other).any(|id| *id == self.id)
    }

    /// Votes for a candidate, if the rules allow it.
    pub(crate) async fn answer_vote(&self, candidacy: Candidacy) -> Result<ReplyBody> {
        if self.loss_forbids_vote(candidacy.last.map(Into::into)) {
            return Ok(ReplyBody::refused("this node has lost entries and does not vote yet"));
        }

        let _voting = self.promise.begin_vote().await;
        let own = self.own_vote().await?;
        // Only the leader of the term before the candidate's term can have asked for a transfer.
        if candidacy.is_transfer && candidacy.vote.term.checked_sub(1) == Some(own.leader_id.term) {
            self.promise.release(own.leader_id.term);
        }
        if !self.is_free(&own) {
            return Ok(ReplyBody::refused("a leader still relies on this node"));
        }

        let response = self.raft.vote(candidacy.into_request(own)).await;
        Ok(ReplyBody::Voted(response.map_err(|error| self.failure(&error))?.into()))
    }
}
