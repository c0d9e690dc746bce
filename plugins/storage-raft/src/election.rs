//! When a node votes, when it stands for election, and when a leader resigns.
//!
//! [`Election`] has the states and the timer. This module gives it the events, and carries out its
//! steps. Safety rests on one rule, [`Node::is_free`]: a node neither votes nor stands while a
//! lease may depend on it. Only a transfer skips it, because the leader has given up its lease
//! then. openraft compares the terms and the logs.

mod state;

use std::{
    hash::{BuildHasher as _, RandomState},
    io,
    sync::Weak,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver as _;
use plugin_api::Result;
use tokio::time::sleep;

pub(crate) use self::state::Election;
use self::state::{Ballot, Moment, Step};
use crate::{
    log::VoteObserver,
    message::{Candidacy, ReplyBody, Transfer, VoteReply},
    node::Node,
    settings::HEARTBEAT,
    types::{NodeId, Vote},
};

/// Runs the election timer until the node is dropped.
pub(crate) async fn run(node: Weak<Node>) {
    let mut pause = Duration::ZERO;
    loop {
        let due = Instant::now() + pause;
        sleep(pause).await;
        let Some(node) = node.upgrade() else { return };

        let stall = due.elapsed();
        if stall > HEARTBEAT {
            node.peers.record_delay(stall);
            node.with_election(|it, at| it.resume(at, stall));
        }

        // This fails only if openraft has stopped. `Storage::health` reports that.
        node.tick(pause).await.ok();

        let time_left = node.election.lock().time_left(Instant::now());
        pause = time_left.clamp(HEARTBEAT / 10, HEARTBEAT);
    }
}

#[async_trait]
impl VoteObserver for Weak<Node> {
    async fn saving(&self, vote: &Vote, saved: BoxFuture<'_, io::Result<()>>) -> io::Result<()> {
        let Some(node) = self.upgrade() else { return saved.await };
        if !vote.committed {
            let before = node.election.lock().record_vote();
            if before == Ballot::WithoutWinner {
                node.peers.back_off();
            }
        }

        node.election.lock().begin_saving(Instant::now());
        let saved = saved.await;
        node.with_election(Election::end_saving);
        saved
    }
}

impl Node {
    /// Gives the state an event that happens now.
    pub(crate) fn with_election<T>(&self, event: impl FnOnce(&mut Election, Moment) -> T) -> T {
        let random = RandomState::new().hash_one(()) >> u32::BITS;
        let at = Moment {
            now: Instant::now(),
            timeout: self.peers.timeout(),
            promised: self.promise.remaining(),
            random: u32::try_from(random).unwrap_or_default(),
        };
        event(&mut self.election.lock(), at)
    }

    /// Restarts the election timer.
    pub(crate) fn postpone_election(&self) {
        self.with_election(|it, at| it.postpone(at, Duration::ZERO));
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
        self.with_election(|it, at| it.lose_leader(at, lag));
    }

    /// Returns the voters in the order in which they should stand. Witnesses come last, because they
    /// must transfer the leadership again.
    fn candidates(&self) -> Vec<NodeId> {
        let members = self.members();
        let mut voters: Vec<_> = members.voter_ids().collect();
        voters.sort_by_key(|id| members.get_node(id).is_some_and(|info| info.is_witness));
        voters
    }

    async fn tick(&self, pause: Duration) -> Result<()> {
        let term = self.metrics.borrow_watched().current_term;
        let step = if self.is_leader() {
            let confirmed_at = self.confirmed_at(term);
            self.with_election(|it, at| it.tick_as_leader(at, pause, confirmed_at))
        } else {
            self.with_election(Election::tick)
        };

        match step {
            Step::Wait => Ok(()),
            Step::Stand => self.stand().await,
            Step::Resign => self.resign(term).await,
        }
    }

    /// Asks the voters for their pre-votes, if this node may vote for itself.
    async fn stand(&self) -> Result<()> {
        if self.lost_entries.is_open() {
            self.postpone_election();
            return Ok(());
        }

        let _voting = self.promise.begin_vote().await;
        let own = self.own_vote().await?;
        // An event during the wait may have restarted the timer.
        if !self.is_free(&own) || !self.election.lock().is_due(Instant::now()) {
            return Ok(());
        }

        self.with_election(Election::stand);
        self.ask_for_pre_votes(own).await
    }

    /// Learns that a leader has given up its lease, and stands at once if it is the successor.
    pub(crate) async fn answer_transfer(&self, transfer: Transfer) -> Result<ReplyBody> {
        self.promise.release(transfer.from.term);
        self.postpone_election();
        self.deliver_transfer(transfer).await
    }

    /// Ends the leadership of this node, unless its server still relies on the lease.
    async fn resign(&self, term: u64) -> Result<()> {
        if self.lock.give_up_term(term) {
            self.vote_for_imaginary_leader().await?;
        }
        Ok(())
    }

    /// Reports whether no lease depends on this node, whose vote is `own`: neither another leader's,
    /// to which it has given a promise, nor its own.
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

        if is_granted {
            let sync_time = self.log.sync_time();
            self.with_election(|it, at| it.defer(at, sync_time));
        }
        Ok(ReplyBody::Voted(VoteReply {
            vote: own.into(),
            last: own_last.map(Into::into),
            is_granted,
        }))
    }

    /// Reports whether this node stands at the same time as `other`, and comes first.
    fn goes_before(&self, other: &NodeId) -> bool {
        self.with_election(|it, at| it.is_competing(at))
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

        Ok(ReplyBody::Voted(self.cast_vote(candidacy, own).await?))
    }
}
