//! The answers of a voter to pre-votes, to votes, and to a transfer of the leadership.
//!
//! A follower [promises](crate::promise) its leader not to vote for some time, and the leader's
//! lease rests on that promise. So these answers add checks to those of openraft.

use plugin_api::Result;
use tokio::time::sleep;

use crate::{
    message::{Candidacy, ReplyBody, Transfer, VoteReply},
    node::Node,
    types::{LogId, NodeId, Vote},
};

impl Node {
    /// Reports whether this node may vote or stand, because no lease depends on it.
    ///
    /// If the result is `true`, this call has also given up all terms before that of `own_vote`.
    /// The node never grants the HA lock in those terms again.
    pub(super) fn is_free_of_leases(&self, own_vote: &Vote) -> bool {
        // The lease of another leader depends on the promise of this node.
        if !self.promise.remaining().is_zero() {
            return false;
        }

        // This node has its own lease until it gives up the term that it leads.
        let term = own_vote.leader_id.term;
        let is_leader = own_vote.committed && own_vote.leader_id.voted_for == self.id;
        if is_leader && !self.lock.has_given_up(term) {
            return false;
        }

        // openraft stops leading when it sees a later term. But the server may still hold the HA
        // lock of an earlier term, or be about to renew it. `give_up_term` returns `false` while
        // the lock is held, and otherwise prevents the renewal.
        self.lock.give_up_term(term.saturating_sub(1))
    }

    /// Tells a candidate whether this node would vote for it. A pre-vote does not bind this node.
    pub(crate) async fn answer_pre_vote(&self, candidacy: Candidacy) -> Result<ReplyBody> {
        // The promises of the followers end at slightly different times. If this node refused
        // shortly before the end of its promise, the candidate would need a second attempt.
        let remaining = self.promise.remaining();
        if remaining < self.promise.duration() / 2 {
            sleep(remaining).await;
        }

        let own_vote = self.own_vote().await?;
        let own_last = self.last_entry();
        let candidate_vote = Vote::from(candidacy.vote);
        let candidate_last: Option<LogId> = candidacy.last.map(Into::into);
        let candidate = &candidate_vote.leader_id.voted_for;

        // If two nodes with equal logs stand at once, only one of them gets the other's pre-vote.
        let is_better_candidate = candidate_last > own_last
            || (candidate_last == own_last && !self.goes_before(candidate));
        let is_granted = is_better_candidate
            && candidate_vote >= own_vote
            && self.is_free_of_leases(&own_vote)
            && !self.loss_forbids_vote(candidate_last);

        if is_granted {
            let sync_time = self.log.sync_time();
            self.with_election(|election, at| election.defer(at, sync_time));
        }

        let reply = VoteReply { vote: own_vote.into(), last: own_last.map(Into::into), is_granted };
        Ok(ReplyBody::Voted(reply))
    }

    /// Reports whether this node stands at the same time as `other`, and comes first in the order
    /// of the candidates.
    fn goes_before(&self, other: &NodeId) -> bool {
        if !self.with_election(|election, at| election.is_competing(at)) {
            return false;
        }

        let candidates = self.candidates();
        let mut before_other = candidates.iter().take_while(|id| *id != other);
        before_other.any(|id| *id == self.id)
    }

    /// Votes for a candidate, unless lost entries, a lease or the rules of Raft forbid that.
    pub(crate) async fn answer_vote(&self, candidacy: Candidacy) -> Result<ReplyBody> {
        if self.loss_forbids_vote(candidacy.last.map(Into::into)) {
            return Ok(ReplyBody::refused("this node has lost entries and does not vote yet"));
        }

        // The guard prevents a new promise between the check of the leases and the vote.
        let _voting = self.promise.begin_vote().await;
        let own_vote = self.own_vote().await?;

        // A leader gives up its lease before it transfers the leadership, so the promise to that
        // leader can end. Only the leader of the term before the candidate's term can have asked
        // for the transfer.
        let own_term = own_vote.leader_id.term;
        if candidacy.is_transfer && candidacy.vote.term.checked_sub(1) == Some(own_term) {
            self.promise.release(own_term);
        }

        if !self.is_free_of_leases(&own_vote) {
            return Ok(ReplyBody::refused("a leader still relies on this node"));
        }

        let reply = self.cast_vote(candidacy, own_vote).await?;
        Ok(ReplyBody::Voted(reply))
    }

    /// Ends the promise to a leader that has given up its lease. If the transfer names this node as
    /// the successor, openraft stands at once.
    pub(crate) async fn answer_transfer(&self, transfer: Transfer) -> Result<ReplyBody> {
        self.promise.release(transfer.from.term);
        self.postpone_election();
        self.deliver_transfer(transfer).await
    }
}
