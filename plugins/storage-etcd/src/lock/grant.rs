//! The state of an HA lock that this instance has granted, which decides how a renewal begins. This
//! module reads no clock, and sends no request.
//!
//! The lock is an etcd key with a lease. A *grant* is the record of the last call that has acquired
//! or renewed it. `renewal.rs` carries out the renewal.

use std::{sync::Weak, time::Duration};

use etcd_client::Client;
use tokio::time::Instant;

/// A lease of etcd, which lasts at least for `ttl` after each renewal.
#[derive(Clone, Copy)]
pub(super) struct Lease {
    pub(super) id: i64,
    pub(super) ttl: Duration,
    /// The latest time until which a call has promised the lock to the owner.
    pub(super) needed_until: Instant,
    /// Raft term before the lease was created. No leader of an earlier term knows the lease, so
    /// none can renew it, even if a proxy sends the keep-alive and the read to different members.
    pub(super) term: u64,
}

/// The connection on which etcd has answered, and its Raft term at that time.
///
/// A deposed leader of etcd still renews leases for a moment, and its successor does not learn of
/// these renewals. So a keep-alive counts only if the same member reports the same term as before.
/// Then no successor existed when the renewal began.
pub(super) struct Baseline {
    pub(super) term: u64,
    pub(super) client: Weak<Client>,
}

/// An HA lock that this instance has granted.
pub(super) struct Grant {
    pub(super) name: String,
    pub(super) owner: String,
    pub(super) lease: Lease,
    pub(super) state: GrantState,
}

/// How the last call for a lock has ended.
pub(super) enum GrantState {
    /// The call has succeeded. The next keep-alive counts only from `usable_from`, because etcd's
    /// gRPC proxy repeats a slow keep-alive, and can return a late response to a later request.
    Confirmed { baseline: Baseline, usable_from: Instant },
    /// The call is running, has failed or was cancelled, so its requests may still arrive.
    InDoubt,
}

/// A way to renew the lock.
pub(super) enum Renewal {
    /// Extends the lease in one round trip. This bypasses etcd's Raft log, so it counts only if
    /// the answer matches the baseline.
    KeepAlive(Lease, Baseline),
    /// Moves the key to a new lease, through the log. That takes a second round trip, and voids
    /// all earlier requests.
    Move,
}

impl Lease {
    /// Returns the time to live for a renewal. It is at least `wanted`, and never ends before the
    /// time that an earlier call has promised.
    pub(super) fn ttl_for(self, now: Instant, wanted: Duration) -> Duration {
        self.needed_until.saturating_duration_since(now).max(wanted)
    }
}

impl Baseline {
    pub(super) fn matches(&self, other: &Self) -> bool {
        self.term == other.term && self.client.ptr_eq(&other.client)
    }
}

impl Grant {
    /// Chooses the first attempt of a renewal. The grant is in doubt until a success replaces it.
    pub(super) fn begin_renewal(&mut self, now: Instant, wanted: Duration) -> Renewal {
        // A keep-alive cannot change the time to live of a lease.
        let has_same_ttl = self.lease.ttl == whole_seconds(self.lease.ttl_for(now, wanted));

        match std::mem::replace(&mut self.state, GrantState::InDoubt) {
            GrantState::Confirmed { baseline, usable_from }
                if has_same_ttl && usable_from <= now =>
            {
                Renewal::KeepAlive(self.lease, baseline)
            }
            GrantState::Confirmed { .. } | GrantState::InDoubt => Renewal::Move,
        }
    }
}

/// Rounds the time to live of an etcd lease up to whole seconds. etcd has no shorter unit.
pub(super) fn whole_seconds(ttl: Duration) -> Duration {
    let has_fraction = ttl.subsec_nanos() > 0;
    let seconds = ttl.as_secs().saturating_add(u64::from(has_fraction));
    Duration::from_secs(seconds.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// Returns a grant of ten seconds, whose call has taken one.
    fn grant(start: Instant) -> Grant {
        let lease = Lease { id: 1, ttl: seconds(10), needed_until: start + seconds(10), term: 1 };
        let baseline = Baseline { term: 1, client: Weak::new() };
        let state = GrantState::Confirmed { baseline, usable_from: start + seconds(2) };
        Grant { name: "lock".to_owned(), owner: "a".to_owned(), lease, state }
    }

    #[test]
    fn a_keep_alive_needs_the_same_time_to_live_and_a_pause() {
        let start = Instant::now();
        for (time, wanted, is_enough) in
            [(3, 10, true), (1, 10, false), (3, 20, false), (3, 5, false)]
        {
            let renewal = grant(start).begin_renewal(start + seconds(time), seconds(wanted));
            assert_eq!(matches!(renewal, Renewal::KeepAlive(..)), is_enough, "{time}, {wanted}");
        }
    }

    #[test]
    fn a_renewal_without_a_success_is_followed_by_a_move() {
        let start = Instant::now();
        let mut grant = grant(start);
        grant.begin_renewal(start + seconds(3), seconds(10));

        assert!(matches!(grant.begin_renewal(start + seconds(4), seconds(10)), Renewal::Move));
    }

    #[test]
    fn a_shorter_time_to_live_does_not_cut_an_earlier_grant() {
        let start = Instant::now();
        let lease = grant(start).lease;

        assert_eq!(lease.ttl_for(start + seconds(3), seconds(5)), seconds(7));
        assert_eq!(lease.ttl_for(start + seconds(8), seconds(5)), seconds(5));
    }
}
