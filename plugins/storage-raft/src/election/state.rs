//! The states of a node in the elections, and its timer. This code reads no clock and sends
//! nothing.
//!
//! A node *stands* for election by asking the voters for pre-votes. A pre-vote asks whether a voter
//! would grant its vote, and raises no term.
//!
//! ```text
//! Following ── timer ends ──▶ Standing ── wins ──▶ Leading
//!     │                        │    ▲
//!     └── grants a pre-vote ───┴▶ Deferring (stands when its timer ends)
//! ```
//!
//! A request of a leader changes each state to `Following`. The states decide only when a node
//! acts. Whether it may vote depends on its [promise](crate::promise) to the leader not to vote for
//! some time.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use crate::settings::TIMEOUT_MAX;

/// Time for which a leader waits for a majority before it resigns, in addition to its timeout.
const MAJORITY_WAIT: Duration = Duration::from_secs(3);

/// Random part of the timer, in thousandths of the timeout.
const USUAL_SHARE: Range<u32> = 500..1000;
/// Random part of the timer before the first attempt to replace a leader. It is shorter than
/// [`USUAL_SHARE`], so that a failover takes less than a second.
const FAILOVER_SHARE: Range<u32> = 400..550;

/// The time of an event, and the other inputs of the timer at that time.
#[derive(Clone, Copy)]
pub(crate) struct TimerInputs {
    pub(crate) now: Instant,
    /// The time in which a working member is expected to answer.
    pub(crate) timeout: Duration,
    /// Time until this node's promise ends.
    pub(crate) promised: Duration,
    /// Any random number.
    pub(crate) random: u32,
}

impl TimerInputs {
    /// Returns a random share of the timeout, from a range in thousandths.
    fn share_of_timeout(self, range: Range<u32>) -> Duration {
        let thousandths = range.start + self.random % (range.end - range.start);
        self.timeout * thousandths / 1000
    }
}

/// What a node must do after a tick of its timer.
#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Step {
    Wait,
    /// Ask the voters for pre-votes.
    Stand,
    /// Stop leading, because no majority answers.
    Resign,
}

/// The state of a node's elections that openraft does not have.
pub(crate) struct Election {
    role: Role,
    last_election: LastElection,
    /// Time at which this node stands, unless an event moves it.
    stands_at: Instant,
    /// Start of the sync of a vote, while it lasts.
    saving_since: Option<Instant>,
    has_had_leader: bool,
}

#[derive(Clone, Copy)]
enum Role {
    /// The node has just started, or has heard from a leader.
    Following,
    /// The node has asked for pre-votes.
    Standing { since: Instant },
    /// The node has let another candidate go first, possibly after it has stood itself.
    Deferring { stood_at: Option<Instant> },
    /// The node is the leader. `confirmed_at` is the sending time of the latest request that a
    /// majority has answered. `unanswered` is the time for which `confirmed_at` has not advanced.
    Leading { confirmed_at: Option<Instant>, unanswered: Duration },
}

/// The result of the last election in which this node has voted.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum LastElection {
    /// The node has seen a leader since its last vote, or has not voted since its start.
    Decided,
    /// The node has seen no leader since its last vote.
    WithoutWinner,
}

impl Election {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            role: Role::Following,
            last_election: LastElection::Decided,
            stands_at: now,
            saving_since: None,
            has_had_leader: false,
        }
    }

    /// Reports whether this node has been the leader, or has heard from one, since it was started.
    pub(crate) fn has_had_leader(&self) -> bool {
        self.has_had_leader
    }

    pub(crate) fn is_saving_vote(&self) -> bool {
        self.saving_since.is_some()
    }

    pub(crate) fn time_left(&self, now: Instant) -> Duration {
        self.stands_at.saturating_duration_since(now)
    }

    /// Reports whether the timer has ended. The timer cannot end during the sync of a vote.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.stands_at && !self.is_saving_vote()
    }

    /// Reports whether this node has stood so recently that its pre-votes may still arrive.
    pub(crate) fn is_competing(&self, at: TimerInputs) -> bool {
        self.stood_at().is_some_and(|stood_at| at.now - stood_at < at.timeout / 4)
    }

    /// Returns the next step of a node that does not lead.
    pub(crate) fn tick(&mut self, at: TimerInputs) -> Step {
        if let Role::Leading { .. } = self.role {
            self.role = Role::Following;
        }

        if self.is_due(at.now) { Step::Stand } else { Step::Wait }
    }

    /// Returns the next step of the leader, whose timer has just slept for `pause`.
    ///
    /// A leader that no majority answers resigns. Otherwise the followers that still hear it would
    /// never vote for another node.
    pub(crate) fn tick_as_leader(
        &mut self,
        at: TimerInputs,
        pause: Duration,
        confirmed_at: Option<Instant>,
    ) -> Step {
        // Only the planned pauses count, so a stall of this process does not make it resign.
        let unanswered = match self.role {
            Role::Leading { confirmed_at: before, unanswered } if before == confirmed_at => {
                unanswered + pause
            }
            _ => Duration::ZERO,
        };
        self.role = Role::Leading { confirmed_at, unanswered };

        if unanswered > MAJORITY_WAIT + at.timeout {
            return Step::Resign;
        }

        self.record_winner(at);
        Step::Wait
    }

    /// Records that this node has accepted a request of a leader.
    pub(crate) fn follow(&mut self, at: TimerInputs) {
        self.role = Role::Following;
        self.record_winner(at);
    }

    /// Sets the timer to `lag` after the end of the promise, because the leader has disconnected.
    pub(crate) fn lose_leader(&mut self, at: TimerInputs, lag: Duration) {
        self.stands_at = at.now + at.promised + lag;
    }

    /// Extends the timer after a stall of this process. The node cannot tell whether the other
    /// members were silent during that time.
    pub(crate) fn resume(&mut self, at: TimerInputs, stall: Duration) {
        self.stands_at += stall.min(at.timeout);
    }

    /// Records that this node asks for pre-votes, and starts the timer for the next attempt.
    pub(crate) fn stand(&mut self, at: TimerInputs) {
        self.role = Role::Standing { since: at.now };
        self.postpone(at, Duration::ZERO);
    }

    /// Restarts the timer after this node has granted a pre-vote, so that the candidate can win.
    /// The timer gets the extra time `sync_time`, which the disk needs to store a vote.
    ///
    /// The node waits only once, because a candidate that never wins must not keep it from
    /// standing.
    pub(crate) fn defer(&mut self, at: TimerInputs, sync_time: Duration) {
        if let Role::Following | Role::Standing { .. } = self.role {
            self.role = Role::Deferring { stood_at: self.stood_at() };
            self.postpone(at, sync_time.min(TIMEOUT_MAX));
        }
    }

    /// Records a vote for a candidate, which may be this node. Returns the result of the previous
    /// election.
    pub(crate) fn record_vote(&mut self) -> LastElection {
        std::mem::replace(&mut self.last_election, LastElection::WithoutWinner)
    }

    /// Suspends the timer while this node syncs its vote, or the ID of a leader that it has not
    /// elected.
    pub(crate) fn begin_saving(&mut self, now: Instant) {
        self.saving_since = Some(now);
    }

    /// Restarts the timer after the sync of a vote.
    pub(crate) fn end_saving(&mut self, at: TimerInputs) {
        let since = self.saving_since.take().unwrap_or(at.now);
        let own_sync = at.now - since;

        // The other nodes sync their votes too, and their disks may be as slow.
        let other_syncs = (2 * own_sync).min(TIMEOUT_MAX);
        self.postpone(at, other_syncs + at.timeout / 2);
    }

    /// Restarts the timer. It runs for the rest of the promise, for `extra`, and for a random share
    /// of the timeout, without which two candidates could split the votes again and again.
    pub(crate) fn postpone(&mut self, at: TimerInputs, extra: Duration) {
        let share = at.share_of_timeout(USUAL_SHARE);
        self.stands_at = at.now + at.promised + extra + share;
    }

    /// Records that the cluster has a leader, and restarts the timer.
    fn record_winner(&mut self, at: TimerInputs) {
        self.has_had_leader = true;
        self.last_election = LastElection::Decided;

        let share = at.share_of_timeout(FAILOVER_SHARE);
        self.stands_at = at.now + at.promised + share;
    }

    /// Returns when this node last asked for pre-votes, unless it has followed or led since then.
    fn stood_at(&self) -> Option<Instant> {
        match self.role {
            Role::Standing { since } => Some(since),
            Role::Deferring { stood_at } => stood_at,
            Role::Following | Role::Leading { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;

    static START: LazyLock<Instant> = LazyLock::new(Instant::now);

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn at(time: u64) -> TimerInputs {
        let now = *START + millis(time);
        TimerInputs { now, timeout: millis(1000), promised: Duration::ZERO, random: 0 }
    }

    fn follower() -> Election {
        let mut election = Election::new(*START);
        election.follow(TimerInputs { promised: millis(600), ..at(0) });
        election
    }

    #[test]
    fn a_follower_stands_after_its_promise_and_waits_longer_for_a_second_attempt() {
        let mut election = follower();
        assert_eq!(election.tick(at(999)), Step::Wait);
        assert_eq!(election.tick(at(1000)), Step::Stand);

        election.stand(TimerInputs { random: 499, ..at(1000) });
        assert_eq!(election.time_left(at(1000).now), millis(999));
    }

    #[test]
    fn a_stall_delays_the_election_by_at_most_the_timeout() {
        let mut election = follower();
        election.resume(at(0), millis(60_000));

        assert_eq!(election.time_left(*START), millis(2000));
    }

    #[test]
    fn a_node_defers_once_and_still_competes() {
        let mut election = follower();
        election.stand(at(1000));
        election.defer(at(1100), millis(50));
        election.defer(at(1200), millis(50));

        assert_eq!(election.time_left(*START), millis(1650));
        assert!(election.is_competing(at(1249)) && !election.is_competing(at(1250)));
    }

    #[test]
    fn a_node_does_not_stand_while_votes_may_be_synced() {
        let mut election = follower();
        election.record_vote();
        election.begin_saving(*START);
        assert_eq!(election.tick(at(2000)), Step::Wait);

        election.end_saving(at(2000));
        assert_eq!(election.time_left(at(2000).now), millis(5000));
    }

    #[test]
    fn only_a_leader_decides_an_election() {
        let mut election = follower();
        assert!(election.record_vote() == LastElection::Decided);
        election.stand(at(1000));
        assert!(election.record_vote() == LastElection::WithoutWinner);

        election.follow(at(2000));
        assert!(election.record_vote() == LastElection::Decided);
    }

    #[test]
    fn a_leader_resigns_after_running_for_some_time_without_a_majority() {
        let mut election = follower();
        let mut tick = |pause, confirmed| {
            election.tick_as_leader(at(60_000), millis(pause), Some(at(confirmed).now))
        };

        for (pause, confirmed) in [(100, 1), (4000, 1), (100, 2), (4000, 2)] {
            assert_eq!(tick(pause, confirmed), Step::Wait);
        }
        assert_eq!(tick(1, 2), Step::Resign);
    }
}
