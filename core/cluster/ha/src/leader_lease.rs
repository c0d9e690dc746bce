//! The leader lease: the time for which an active node may answer from memory.
//!
//! The HA lock guarantees that no other node becomes active during this time. Leases of secrets are
//! something else and belong to the crate `access`.

use std::{
    future::poll_fn,
    pin::pin,
    sync::atomic::{AtomicU64, Ordering::SeqCst},
    task::Poll,
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;

/// A clock that also counts the time for which the machine is suspended, because the HA lock
/// expires during that time, too.
#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// Deadline of a leader lease that has ended. The clock never returns 0.
const ENDED: u64 = 0;
/// Deadline value for an HA lock that cannot guarantee to exclude other nodes for any time.
const NOT_GUARANTEED: u64 = 1;
/// Deadline of a leader lease that never expires.
const UNLIMITED: u64 = u64::MAX;

/// The time for which the HA lock guarantees that no other node is active.
#[derive(Debug)]
pub struct LeaderLease {
    /// End of the leader lease in nanoseconds on [`CLOCK`], or one of `ENDED`, `NOT_GUARANTEED` and
    /// `UNLIMITED`.
    deadline: AtomicU64,
    /// Start of the latest call that has granted the HA lock, in nanoseconds on [`CLOCK`].
    granted_at: AtomicU64,
    /// Time at which the latest request began to wait for a renewal, in nanoseconds on [`CLOCK`].
    asked_at: AtomicU64,
    /// Wakes the task that renews the HA lock when a request begins to wait for a renewal.
    question: Notify,
    /// Wakes the tasks that wait for a renewal or for the end.
    change: Notify,
    /// Wakes the many tasks that wait only for the end.
    end: Notify,
}

/// State of the leader lease, which decides whether the node may answer requests from memory.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum LeaderLeaseState {
    /// The leader lease is valid: no other node can be active, so this node may answer requests
    /// from memory.
    Valid,
    /// The HA lock does not guarantee that no other node is active. The node may answer only if its
    /// claim (fencing token) is still stored.
    NotGuaranteed,
    /// The deadline has passed, but a renewal may still succeed. Each answer needs a
    /// [confirmation](LeaderLease::confirm), and changes to other systems pause.
    Lapsed,
    /// The node has given up the HA lock, and must not answer requests from memory. This is final.
    Ended,
}

impl LeaderLeaseState {
    /// Reports whether the node may make changes that its claim does not protect.
    pub const fn allows_changes(self) -> bool {
        matches!(self, Self::Valid | Self::NotGuaranteed)
    }
}

/// What a successful call of the HA lock guarantees.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Grant {
    /// The lock excludes all other nodes for this time from the start of the call. The time may have
    /// passed already.
    For(Duration),
    /// The lock can be lost at any moment.
    NotGuaranteed,
}

/// The time at which a call of the HA lock began.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct CallStart(u64);

impl CallStart {
    pub(crate) fn now() -> Self {
        Self(now())
    }

    pub(crate) fn elapsed(self) -> Duration {
        Self::now().since(self)
    }

    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    #[cfg(test)]
    pub(crate) const fn at_second(second: u64) -> Self {
        Self(second * 1_000_000_000)
    }

    /// Returns the deadline of the leader lease for an HA lock call that began at this time. The
    /// lease is a tenth shorter than the granted time, because the clocks of two machines do not
    /// run equally fast.
    fn deadline(self, grant: Grant) -> u64 {
        match grant {
            Grant::NotGuaranteed => NOT_GUARANTEED,
            Grant::For(Duration::MAX) => UNLIMITED,
            Grant::For(granted) => {
                let nanos = u64::try_from(granted.as_nanos()).unwrap_or(u64::MAX);
                self.0.saturating_add(nanos - nanos / 10)
            }
        }
    }
}

impl LeaderLease {
    pub(crate) fn new() -> Self {
        Self {
            deadline: AtomicU64::new(NOT_GUARANTEED),
            granted_at: AtomicU64::new(0),
            asked_at: AtomicU64::new(0),
            question: Notify::new(),
            change: Notify::new(),
            end: Notify::new(),
        }
    }

    /// Moves the leader lease's deadline after the HA lock was granted. Has no effect after
    /// [`end`](Self::end), or if a later call has overtaken this one.
    pub(crate) fn extend(&self, start: CallStart, grant: Grant) {
        debug_assert!(start <= CallStart::now(), "a lease counts from a call that has begun");

        // Renewals can overlap. Only the one that began last sets the deadline.
        if self.granted_at.fetch_max(start.0, SeqCst) > start.0 {
            return;
        }

        let next = start.deadline(grant);
        let unless_ended = |current| (current != ENDED).then_some(next);
        let _ = self.deadline.fetch_update(SeqCst, SeqCst, unless_ended);
        self.change.notify_waiters();
    }

    /// Ends the leader lease. From now on the node answers nothing from memory.
    pub fn end(&self) {
        self.deadline.store(ENDED, SeqCst);
        self.change.notify_waiters();
        self.end.notify_waiters();
    }

    /// Waits until the leader lease has [ended](Self::end).
    pub async fn ended(&self) {
        // Created before the deadline is read, so that no call of `end` is missed.
        let end = self.end.notified();
        if self.deadline.load(SeqCst) != ENDED {
            end.await;
        }
        debug_assert_eq!(self.state(), LeaderLeaseState::Ended, "the end of a lease is final");
    }

    /// Reports whether this node was still the active one at the time of this call.
    ///
    /// `has_claim` checks the claim (fencing token) in the storage, and must begin its read only
    /// when it is polled. It runs only if the lock guarantees no time. After a lapse the claim
    /// proves nothing, because a node that is cut off may read it from an outdated copy.
    pub async fn confirm<E>(
        &self,
        has_claim: impl Future<Output = Result<bool, E>>,
    ) -> Result<bool, E> {
        match self.state() {
            LeaderLeaseState::NotGuaranteed => has_claim.await,
            _ => Ok(self.is_still_owner().await),
        }
    }

    /// Reports whether no other node has acquired the HA lock before this call, as far as the lock
    /// guarantees that. After a lapse, this asks for a renewal and waits for it.
    pub async fn is_still_owner(&self) -> bool {
        let asked_at = now();
        if self.state() == LeaderLeaseState::Lapsed {
            self.asked_at.fetch_max(asked_at, SeqCst);
            self.question.notify_one();
        }

        // A successful renewal that began after this call proves ownership at the time of this
        // call. That holds even if the granted time has already passed.
        let is_renewed_since = || self.granted_at.load(SeqCst) > asked_at;
        self.wait_until(|state| state.allows_changes() || is_renewed_since()).await
    }

    /// Reports whether a request has begun to wait for a renewal at or after `start`. A renewal
    /// that began at `start` is too early for that request.
    pub(crate) fn is_asked_since(&self, start: CallStart) -> bool {
        self.asked_at.load(SeqCst) >= start.0
    }

    /// Waits until a request asks for a renewal. Only one task may call this.
    pub(crate) async fn asked(&self) {
        self.question.notified().await;
    }

    /// Runs work that the claim does not protect, such as a change to another system. The work pauses
    /// while the leader lease has lapsed. Returns `None` if the lease ends first.
    ///
    /// Paused work keeps its locks and connections, so a renewal must need none of them.
    pub async fn guard<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        while self.wait_until(LeaderLeaseState::allows_changes).await {
            // A process that was stopped must check its lease before it continues the work.
            let until_lapse = poll_fn(|context| {
                if self.state().allows_changes() {
                    work.as_mut().poll(context).map(Some)
                } else {
                    Poll::Ready(None)
                }
            });

            let done = tokio::select! {
                done = until_lapse => done,
                () = self.ended() => None,
            };
            if done.is_some() {
                return done;
            }
        }
        None
    }

    /// Waits for a condition that a renewal fulfills. Returns `false` if the lease ends first.
    async fn wait_until(&self, condition: impl Fn(LeaderLeaseState) -> bool) -> bool {
        loop {
            // Created before the state is read, so that no change is missed.
            let change = self.change.notified();
            match self.state() {
                LeaderLeaseState::Ended => return false,
                state if condition(state) => return true,
                _ => change.await,
            }
        }
    }

    /// Returns whether the node may answer a request from memory. Call this after the last read
    /// from memory: a check before the read is not enough, because the lease may lapse in between.
    pub fn state(&self) -> LeaderLeaseState {
        match self.deadline.load(SeqCst) {
            ENDED => LeaderLeaseState::Ended,
            NOT_GUARANTEED => LeaderLeaseState::NotGuaranteed,
            UNLIMITED => LeaderLeaseState::Valid,
            deadline if now() < deadline => LeaderLeaseState::Valid,
            _ => LeaderLeaseState::Lapsed,
        }
    }

    /// Returns the time until the deadline, or `None` if the lease has no deadline.
    pub fn remaining(&self) -> Option<Duration> {
        match self.deadline.load(SeqCst) {
            NOT_GUARANTEED | UNLIMITED => None,
            deadline => Some(Duration::from_nanos(deadline.saturating_sub(now()))),
        }
    }

    /// Reports whether the leader lease never expires, because no other node can become active.
    pub fn is_unlimited(&self) -> bool {
        self.deadline.load(SeqCst) == UNLIMITED
    }
}

/// Returns the time on [`CLOCK`] in nanoseconds.
fn now() -> u64 {
    let time = clock_gettime(CLOCK);
    let seconds = time.tv_sec.unsigned_abs();
    let nanos = time.tv_nsec.unsigned_abs();
    seconds.saturating_mul(1_000_000_000).saturating_add(nanos)
}

#[cfg(test)]
mod tests;
