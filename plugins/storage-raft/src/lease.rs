//! The lease of the leader: the time for which no other node can become the leader.
//!
//! With each reply, a follower [promises](crate::promise) not to vote for some time. The lease
//! lasts as long as the promises of a majority.
//!
//! Without a lease, the leader still serves a call once a majority has answered a request that was
//! sent after the call began. This is the ReadIndex method of Raft.

use std::time::{Duration, Instant};

use openraft::{ServerState, async_runtime::WatchReceiver as _};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::timeout;

use crate::{followers::Confirmation, node::Node, settings::TIMEOUT_MIN};

/// Difference between the boot clock and the monotonic clock above which the machine must have been
/// suspended.
const SUSPENSION_MIN: Duration = Duration::from_millis(10);

/// This node's state as Raft leader, with the remaining time of its lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    /// Time until the Raft leader's lease expires.
    pub(crate) remaining: Duration,
}

impl Node {
    /// Returns the leadership of this node, if its lease is valid and it has applied all entries
    /// that were committed before. The node then has the latest state of the cluster.
    pub(crate) fn leadership(&self) -> Option<Leadership> {
        self.last_leadership().filter(|it| !it.remaining.is_zero())
    }

    /// Returns the leadership of this node, even if its lease has lapsed. Returns `None` unless
    /// this node leads, has applied an entry of its term, and has not given up that term. With
    /// other voters, a majority must also have confirmed the term.
    fn last_leadership(&self) -> Option<Leadership> {
        let resumed_at = self.lock.suspensions.last_end();
        let metrics = self.metrics.borrow_watched();

        // Once an entry of this term is applied, the state has all commits of earlier leaders.
        let term = metrics.current_term;
        let has_applied = metrics.last_applied.is_some_and(|applied| *applied.leader_id == term);
        if metrics.state != ServerState::Leader || !has_applied || self.lock.has_given_up(term) {
            return None;
        }

        // The only voter needs no promises, because no other node can be elected.
        let members = metrics.membership_config.membership();
        if self.is_only_voter_of(members) {
            let remaining = if self.lock.expects_voter() { TIMEOUT_MIN } else { Duration::MAX };
            return Some(Leadership { term, remaining });
        }

        let now = Instant::now();
        let end_of_promise = |confirmation| self.end_of_promise(confirmation, now, resumed_at);
        let end =
            self.followers.latest_time_of_majority(members, &self.id, term, end_of_promise)?;
        Some(Leadership { term, remaining: end.saturating_duration_since(Instant::now()) })
    }

    /// Returns until when this leader can rely on a follower's promise. Returns `None` if this
    /// machine has resumed from a suspension since the promise began.
    ///
    /// The server uses only nine tenths of each grant of the HA lock, which allows for a clock that
    /// is a ninth faster. The drift below is that ninth.
    fn end_of_promise(
        &self,
        confirmation: Confirmation,
        now: Instant,
        resumed_at: Option<Instant>,
    ) -> Option<Instant> {
        // The follower's clock may be faster. The server allows for that only in the time that
        // it is granted, and not in the time that has passed.
        let drift = now.saturating_duration_since(confirmation.promised_at) / 9;
        let end = confirmation.promised_until;
        let end = end.checked_sub(drift).unwrap_or(confirmation.promised_at);

        debug_assert!(end <= confirmation.promised_until, "the lease ends within the promise");
        (Some(confirmation.promised_at) > resumed_at).then_some(end)
    }

    /// Returns when this node has sent the latest request of `term` that a majority has answered.
    pub(crate) fn confirmed_at(&self, term: u64) -> Option<Instant> {
        let metrics = self.metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        if self.is_only_voter_of(members) {
            return Some(Instant::now());
        }

        self.followers.latest_time_of_majority(members, &self.id, term, |it| Some(it.sent_at))
    }

    /// Waits until this node can answer reads. Returns its leadership, if it is the leader.
    ///
    /// The leader needs its lease or a new confirmation. All other nodes answer from their own copy,
    /// which may be outdated. This is harmless: only the leader can be the active node, and a standby
    /// validates its reads with the active node.
    pub(crate) async fn confirm_state(&self, op: Op) -> Result<Option<Leadership>> {
        let called = Instant::now();
        let mut metrics = self.metrics.clone();
        loop {
            let is_leader = self.is_leader();
            let leadership = self
                .last_leadership()
                .filter(|it| !it.remaining.is_zero() || self.confirmed_at(it.term) > Some(called));
            if leadership.is_some() || !is_leader {
                return Ok(leadership);
            }

            let changed = timeout(op.remaining(), metrics.changed()).await.map_err(|_| {
                Error::new(
                    ErrorKind::Timeout,
                    "the leader does not reach a majority of the members",
                )
            })?;
            changed.map_err(|_| Error::new(ErrorKind::Unavailable, "the storage is closed"))?;
        }
    }
}

/// Detector for suspensions of the machine.
///
/// The leader measures its lease with a clock that stops during a suspension. After a
/// suspension, an earlier confirmation of the lease is no longer valid.
#[derive(Default)]
pub(crate) struct SuspensionWatch(Mutex<Suspension>);

#[derive(Default)]
struct Suspension {
    /// Total time for which the machine was suspended.
    total: Option<Duration>,
    ended_at: Option<Instant>,
}

impl SuspensionWatch {
    /// Returns when the machine last resumed from a suspension.
    pub(crate) fn last_end(&self) -> Option<Instant> {
        let total = crate::system::time_suspended();
        let mut suspension = self.0.lock();

        let before = *suspension.total.get_or_insert(total);
        if total.saturating_sub(before) > SUSPENSION_MIN {
            suspension.total = Some(total);
            suspension.ended_at = Some(Instant::now());
        }
        suspension.ended_at
    }
}
