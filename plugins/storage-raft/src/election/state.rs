//! The states of a node in the elections. They read no clock, and send nothing.
//!
//! ```text
//! Following ── timer ends ──▶ Standing ── wins ──▶ Leading
//!     │                        │    ▲
//!     └── grants a pre-vote ───┴▶ Deferring (stands when its timer ends)
//! ```
//!
//! A request of a leader leads from each state to `Following`. The states decide only when a node
//! acts. Whether it may vote depends on its [promise](crate::promise).

use std::time::{Duration, Instant};

use crate::settings::TIMEOUT_MAX;

/// Time for which a leader waits for a majority, in addition to its timeout.
const MAJORITY_WAIT: Duration = Duration::from_secs(3);

/// The time of an event, and the other inputs of the timer at that time.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub(crate) now: Instant,
    /// The time in which a working member is expected to answer.
    pub(crate) timeout: Duration,
    /// The rest of this node's promise.
    pub(crate) promised: Duration,
    /// Any random number.
    pub(crate) random: u32,
}

/// What a node must do after a tick of its timer.
#[derive(Debug, Eq, PartialEq)]
pub(crate) enum Step {
    Wait,
    Stand,
    Resign,
}

/// The state of a node's elections that openraft does not have.
pub(crate) struct Election {
    role: Role,
    ballot: Ballot,
    /// Time at which this node stands, unless an event moves it.
    stands_at: Instant,
    /// Start of the sync of a vote, while it lasts.
    saving_since: Option<Instant>,
    has_had_leader: bool,
}

#[derive(Clone, Copy)]
enum Role {
    /// Has just started, or has heard from a leader.
    Following,
    /// Has asked for pre-votes.
    Standing { since: Instant },
    /// Has let another candidate go first, possibly after it has stood itself.
    Deferring { stood_at: Option<Instant> },
    /// Is the leader. A majority has answered up to `confirmed_at`, and then not for `unanswered`.
    Leading { confirmed_at: Option<Instant>, unanswered: Duration },
}

/// The last election in which this node has voted.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Ballot {
    Decided,
    WithoutWinner,
}

impl Election {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            role: Role::Following,
            ballot: Ballot::Decided,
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

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.stands_at && !self.is_saving_vote()
    }

    /// Reports whether this node has stood so recently that its pre-votes may still arrive.
    pub(crate) fn is_competing(&self, at: Moment) -> bool {
        self.stood_at().is_some_and(|stood_at| at.now - stood_at < at.timeout / 4)
    }

    /// A tick of the timer on a node that does not lead.
    pub(crate) fn tick(&mut self, at: Moment) -> Step {
        if let Role::Leading { .. } = self.role {
            self.role = Role::Following;
        }

        if self.is_due(at.now) { Step::Stand } else { Step::Wait }
    }

    /// A tick of the timer on the leader, after a planned `pause`. A leader that no majority answers
    /// resigns. Otherwise the followers that still hear it would never vote for another node.
    pub(crate) fn tick_as_leader(
        &mut self,
        at: Moment,
        pause: Duration,
        confirmed_at: Option<Instant>,
    ) -> Step {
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

    /// This node has accepted a request of a leader.
    pub(crate) fn follow(&mut self, at: Moment) {
        self.role = Role::Following;
        self.record_winner(at);
    }

    /// The leader has closed a connection, so this node stands `lag` after the end of its promise.
    pub(crate) fn lose_leader(&mut self, at: Moment, lag: Duration) {
        self.stands_at = at.now + at.promised + lag;
    }

    /// This node has had no processor, so it cannot tell whether the others were silent meanwhile.
    pub(crate) fn resume(&mut self, at: Moment, stall: Duration) {
        self.stands_at += stall.min(at.timeout);
    }

    /// This node asks for pre-votes.
    pub(crate) fn stand(&mut self, at: Moment) {
        self.role = Role::Standing { since: at.now };
        self.postpone(at, Duration::ZERO);
    }

    /// This node has granted a pre-vote. It waits for the candidate only once, because a candidate
    /// that never wins must not keep it from standing.
    pub(crate) fn defer(&mut self, at: Moment, sync_time: Duration) {
        if let Role::Following | Role::Standing { .. } = self.role {
            self.role = Role::Deferring { stood_at: self.stood_at() };
            self.postpone(at, sync_time.min(TIMEOUT_MAX));
        }
    }

    /// This node votes for a candidate, which may be itself. Returns how the election before has ended.
    pub(crate) fn record_vote(&mut self) -> Ballot {
        std::mem::replace(&mut self.ballot, Ballot::WithoutWinner)
    }

    /// This node begins to sync its vote, or the name of a leader for which it has not voted.
    pub(crate) fn begin_saving(&mut self, now: Instant) {
        self.saving_since = Some(now);
    }

    /// The sync has ended. The other nodes sync their votes too, and their disks may be as slow.
    pub(crate) fn end_saving(&mut self, at: Moment) {
        let since = self.saving_since.take().unwrap_or(at.now);
        let syncs = (2 * (at.now - since)).min(TIMEOUT_MAX);
        self.postpone(at, syncs + at.timeout / 2);
    }

    /// Restarts the timer. It runs for the rest of the promise, for `extra`, and for a random share
    /// of the timeout, without which two candidates could split the votes again and again.
    pub(crate) fn postpone(&mut self, at: Moment, extra: Duration) {
        let share = at.timeout * (500 + at.random % 500) / 1000;
        self.stands_at = at.now + at.promised + extra + share;
    }

    /// The cluster has a leader. The first attempt to replace it waits for a shorter share of the
    /// timeout, so that a failover takes less than a second.
    fn record_winner(&mut self, at: Moment) {
        self.has_had_leader = true;
        self.ballot = Ballot::Decided;

        let share = at.timeout * (400 + at.random % 150) / 1000;
        self.stands_at = at.now + at.promised + share;
    }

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

    fn at(time: u64) -> Moment {
        let now = *START + millis(time);
        Moment { now, timeout: millis(1000), promised: Duration::ZERO, random: 0 }
    }

    fn follower() -> Election {
        let mut election = Election::new(*START);
        election.follow(Moment { promised: millis(600), ..at(0) });
        election
    }

    #[test]
    fn a_follower_stands_after_its_promise_and_waits_longer_for_a_second_attempt() {
        let mut election = follower();
        assert_eq!(election.tick(at(999)), Step::Wait);
        assert_eq!(election.tick(at(1000)), Step::Stand);

        election.stand(Moment { random: 499, ..at(1000) });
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
        assert!(election.record_vote() == Ballot::Decided);
        election.stand(at(1000));
        assert!(election.record_vote() == Ballot::WithoutWinner);

        election.follow(at(2000));
        assert!(election.record_vote() == Ballot::Decided);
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
