//! When a node votes, when it stands for election, and when a leader resigns.
//!
//! The work has three parts:
//!
//! - [`state`] has the states and the timer. It decides *when* this node acts.
//! - This file passes the events to that state, and carries out the steps that the state returns.
//! - [`voting`] decides *whether* this node may vote, for another node or for itself.
//!
//! An election runs like this:
//!
//! 1. The timer ends, and [`Node::stand`] asks the voters for pre-votes, which raise no term.
//! 2. Each voter answers in [`Node::answer_pre_vote`].
//! 3. With a majority of pre-votes, openraft begins a new term and asks for votes.
//! 4. Each voter answers in [`Node::answer_vote`]. openraft compares the terms and the logs.
//!
//! A leader answers from memory during its [lease](crate::lease). The lease rests on the
//! [promises](crate::promise) of the followers not to vote for some time.
//!
//! Safety rests on one rule, [`Node::is_free_of_leases`]: a node neither votes nor stands while a
//! lease may depend on it. Only a transfer of the leadership ends a promise early, because the
//! leader has given up its lease by then.

mod state;
mod voting;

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
use self::state::{LastElection, Step, TimerInputs};
use crate::{
    log::VoteObserver,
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

        // A late wakeup means that this process was stalled, so the leader may not have been silent.
        let stall = due.elapsed();
        if stall > HEARTBEAT {
            node.peers.record_delay(stall);
            node.with_election(|election, at| election.resume(at, stall));
        }

        // This fails only if openraft has stopped. `Storage::health` reports that.
        node.tick(pause).await.ok();

        // The pause has an upper limit, because an event can shorten the timer and wakes no task.
        let time_left = node.election.lock().time_left(Instant::now());
        pause = time_left.clamp(HEARTBEAT / 10, HEARTBEAT);
    }
}

/// Suspends the election timer while the log syncs a vote, which can take long on a slow disk.
#[async_trait]
impl VoteObserver for Weak<Node> {
    async fn saving(&self, vote: &Vote, saved: BoxFuture<'_, io::Result<()>>) -> io::Result<()> {
        let Some(node) = self.upgrade() else { return saved.await };

        // openraft calls a vote "committed" if it names an elected leader instead of a candidate.
        let is_for_candidate = !vote.committed;
        if is_for_candidate {
            let last_election = node.election.lock().record_vote();
            if last_election == LastElection::WithoutWinner {
                // The timeout may have been too short for the last election, so it is doubled.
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
    /// Calls `event` with the locked election state and the present inputs of its timer.
    pub(crate) fn with_election<T>(
        &self,
        event: impl FnOnce(&mut Election, TimerInputs) -> T,
    ) -> T {
        let random = random_number();
        let at = TimerInputs {
            now: Instant::now(),
            timeout: self.peers.timeout(),
            promised: self.promise.remaining(),
            random,
        };

        event(&mut self.election.lock(), at)
    }

    /// Restarts the election timer.
    pub(crate) fn postpone_election(&self) {
        self.with_election(|election, at| election.postpone(at, Duration::ZERO));
    }

    /// Lets this node stand as soon as its promise ends, if `peer` is the leader and has closed a
    /// connection. A leader that only reconnects restarts the timer with its next request.
    pub(crate) fn leader_disconnected(&self, peer: &NodeId) {
        if self.metrics.borrow_watched().current_leader.as_ref() != Some(peer) {
            return;
        }

        // All followers lose the leader at once. They stand one after the other, so that they do
        // not split the votes. Each waits an eighth of a promise longer than the one before.
        let candidates = self.candidates();
        let survivors = candidates.iter().filter(|id| *id != peer);
        let rank = survivors.take_while(|id| **id != self.id).count();
        let lag = self.promise.duration() / 8 * u32::try_from(rank).unwrap_or_default();

        self.with_election(|election, at| election.lose_leader(at, lag));
    }

    /// Returns the voters in the order in which they should stand. Witnesses come last: they never
    /// become the active node, so they would have to transfer the leadership again.
    fn candidates(&self) -> Vec<NodeId> {
        let members = self.members();
        let mut voters: Vec<_> = members.voter_ids().collect();
        voters.sort_by_key(|id| members.get_node(id).is_some_and(|info| info.is_witness));
        voters
    }

    /// Advances the election state after the timer has slept for `pause`, and carries out its step.
    async fn tick(&self, pause: Duration) -> Result<()> {
        let term = self.metrics.borrow_watched().current_term;
        let step = if self.is_leader() {
            let confirmed_at = self.confirmed_at(term);
            self.with_election(|election, at| election.tick_as_leader(at, pause, confirmed_at))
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
        // A node that has lost acknowledged entries must not become the leader, nor must a clone.
        if self.lost_entries.has_loss() || self.may_be_clone() {
            self.postpone_election();
            return Ok(());
        }

        // The guard prevents a new promise until openraft has the call. A later request of a leader
        // cancels the pre-votes (assumption 5 in `internals.rs`).
        let _voting = self.promise.begin_vote().await;
        let own_vote = self.own_vote().await?;
        if !self.is_free_of_leases(&own_vote) {
            return Ok(());
        }

        // An event during the two waits above may have restarted the timer.
        if !self.election.lock().is_due(Instant::now()) {
            return Ok(());
        }

        self.with_election(Election::stand);
        self.ask_for_pre_votes(own_vote).await
    }

    /// Ends the leadership of this node, unless its server still relies on the lease.
    ///
    /// openraft stops leading when it sees a later term. So this node votes in the next term for a
    /// node that does not exist, as in the first step of a [take-over](crate::take_over).
    async fn resign(&self, term: u64) -> Result<()> {
        if self.lock.give_up_term(term) {
            self.vote_for_imaginary_leader().await?;
        }
        Ok(())
    }
}

/// Returns a random number for the timer. Each `RandomState` hashes with other keys.
fn random_number() -> u32 {
    let upper_half = RandomState::new().hash_one(()) >> u32::BITS;
    u32::try_from(upper_half).unwrap_or_default()
}
