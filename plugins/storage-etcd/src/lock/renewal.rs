//! Renews the HA lock on etcd, which is a key with a lease.
//!
//! A *keep-alive* extends the lease in one round trip. But it bypasses etcd's Raft log, so a
//! deposed leader may answer it. A *move* attaches the key to a new lease through the log, which
//! takes two round trips.
//!
//! A renewal is a series of attempts. [`Grant::begin_renewal`] chooses the first attempt, and the
//! result of each attempt chooses the next one:
//!
//! | attempt    | result                                            | next step             |
//! |------------|---------------------------------------------------|-----------------------|
//! | both       | the key is missing, or has another owner          | the lock is lost      |
//! | keep-alive | the answer proves that the leader has renewed     | the lock is renewed   |
//! | keep-alive | the answer does not prove that                    | move                  |
//! | move       | the key has the new lease                         | the lock is renewed   |
//! | move       | the key has changed since it was read             | move                  |
//! | move       | etcd is full, and the old lease is still alive    | keep-alive            |
//!
//! An error ends the series. Each attempt sends a request, so the deadline of the call ends it too.
//! Behind etcd's gRPC proxy with a login, keep-alives may never arrive, so each renewal is a move.

use std::time::Duration;

use plugin_api::{ErrorKind, Op, Result};
use tokio::time::{Instant, sleep};

use super::{
    EtcdLock, LockRequest,
    grant::{Baseline, Grant, Lease, Renewal},
    requests::OwnLock,
};

/// The result of one attempt to renew the HA lock.
enum AttemptResult {
    /// The owner has the lock for the time `lasts`, counted from the start of the call.
    Renewed { grant: Grant, lasts: Duration },
    /// The owner does not hold the lock.
    Lost,
    /// The renewal needs this further attempt.
    Continue(Renewal),
}

impl EtcdLock {
    /// Renews the HA lock. Returns the granted time, or `None` if the owner does not hold the lock.
    ///
    /// Only a success stores a confirmed grant. After an error or a cancellation, the next renewal
    /// therefore begins with a move.
    pub(super) async fn try_renew(&self, request: LockRequest<'_>) -> Result<Option<Duration>> {
        let mut last_grant = self.lock_last_grant(request).await?;
        let own_grant = last_grant.as_mut().filter(|grant| request.matches_grant(grant));
        let old_lease = own_grant.as_ref().map(|grant| grant.lease);

        let mut attempt = self.first_attempt(own_grant, request.ttl);
        loop {
            let result = match attempt {
                Renewal::KeepAlive(lease, baseline) => {
                    self.renew_by_keep_alive(request, lease, baseline).await?
                }
                Renewal::Move => self.renew_by_move(request, old_lease).await?,
            };

            match result {
                AttemptResult::Renewed { grant, lasts } => {
                    *last_grant = Some(grant);
                    return Ok(Some(request.ttl.min(lasts)));
                }
                AttemptResult::Lost => return Ok(None),
                AttemptResult::Continue(next) => attempt = next,
            }
        }
    }

    /// Chooses the first attempt. A keep-alive needs the lease and the baseline of an earlier grant.
    fn first_attempt(&self, own_grant: Option<&mut Grant>, ttl: Duration) -> Renewal {
        match own_grant {
            Some(grant) if !self.cluster.may_lose_keep_alives() => {
                grant.begin_renewal(Instant::now(), ttl)
            }
            _ => Renewal::Move,
        }
    }

    /// Renews the HA lock with a keep-alive alone. Asks for a move if the answer is doubtful.
    async fn renew_by_keep_alive(
        &self,
        request: LockRequest<'_>,
        lease: Lease,
        baseline: Baseline,
    ) -> Result<AttemptResult> {
        let start = Instant::now();
        let Some(own) = self.keep_alive_and_read(request, Some(lease)).await? else {
            return Ok(AttemptResult::Lost);
        };

        // With another member or another term, a deposed leader may have renewed the lease.
        if !own.is_lease_renewed || !baseline.matches(&own.stored.baseline) {
            return Ok(AttemptResult::Continue(Renewal::Move));
        }
        let Some(lasts) = self.confirm_keep_alive(request.op, lease, start).await? else {
            return Ok(AttemptResult::Continue(Renewal::Move));
        };

        let needed_until = start + lease.ttl_for(start, request.ttl).min(lease.ttl);
        let usable_from = Instant::now() + self.pause_after(start);
        let grant = request.grant(Lease { needed_until, ..lease }, own.stored, usable_from);
        Ok(AttemptResult::Renewed { grant, lasts })
    }

    /// Renews the HA lock with a new lease. `old_lease` belongs to the last grant to this owner.
    async fn renew_by_move(
        &self,
        request: LockRequest<'_>,
        old_lease: Option<Lease>,
    ) -> Result<AttemptResult> {
        let start = Instant::now();
        let ttl = old_lease.map_or(request.ttl, |lease| lease.ttl_for(start, request.ttl));

        // First round trip: read the key and create the lease. The keep-alive lets the old lease
        // outlast the move.
        let kept_alive = old_lease.filter(|_| !self.cluster.may_lose_keep_alives());
        let (own, created) = tokio::join!(
            self.keep_alive_and_read(request, kept_alive),
            self.new_lease(request.op, ttl)
        );
        let Some(own) = own? else { return Ok(AttemptResult::Lost) };

        let lease = match (created, old_lease) {
            (Ok(lease), _) => lease,
            (Err(error), Some(old_lease)) if error.kind == ErrorKind::Full => {
                let answer = kept_alive.is_some().then_some(own);
                let next = self.fall_back_to_keep_alive(request, old_lease, answer, start).await;
                return next.map(AttemptResult::Continue).ok_or(error);
            }
            (Err(error), _) => return Err(error),
        };

        // Second round trip: write the key only if it is unchanged. Another owner may have acquired
        // the lock since the read.
        let Some(stored) = self.put_with_lease(request, lease, own.stored.modified).await? else {
            return Ok(AttemptResult::Continue(Renewal::Move));
        };

        let grant = request.grant(lease, stored, Instant::now());
        Ok(AttemptResult::Renewed { grant, lasts: lease.ttl })
    }

    /// Prepares a keep-alive in place of the move that began at `start`. Returns `None` if etcd does
    /// not renew the old lease. `answer` is set if the move has sent a keep-alive already.
    ///
    /// A full etcd grants no leases, but accepts keep-alives. A keep-alive counts only if its
    /// member and term match those of an earlier answer, the [`Baseline`]. So a first keep-alive
    /// supplies the baseline for a second one.
    ///
    /// A late move cannot interfere, because a full etcd rejects it too. Behind a proxy,
    /// [`Self::confirm_keep_alive`] notices a deposed leader.
    async fn fall_back_to_keep_alive(
        &self,
        request: LockRequest<'_>,
        old_lease: Lease,
        answer: Option<OwnLock>,
        start: Instant,
    ) -> Option<Renewal> {
        let own = match answer {
            Some(own) => own,
            // An older etcd accepts a keep-alive without the login.
            None => self.keep_alive_and_read(request, Some(old_lease)).await.ok().flatten()?,
        };
        if !own.is_lease_renewed {
            return None;
        }

        sleep(self.pause_after(start).min(request.op.remaining())).await;
        Some(Renewal::KeepAlive(old_lease, own.stored.baseline))
    }

    /// Returns how long a lease lasts from the `start` of a keep-alive, or `None` if it ends soon.
    ///
    /// If a keep-alive fails, etcd's gRPC proxy answers with the lease's remaining time. The client
    /// library hides that time, so the answer looks like a success.
    async fn confirm_keep_alive(
        &self,
        op: Op,
        lease: Lease,
        start: Instant,
    ) -> Result<Option<Duration>> {
        if !self.cluster.has_proxy() {
            return Ok(Some(lease.ttl));
        }

        let passed = start.elapsed();
        let left = self.time_to_live(op, lease.id).await?;

        // Less than half of the time to live counts as a failed keep-alive. More than all of it
        // means that the leader has changed: a deposed leader reports an endless time, and a new
        // one adds its election timeout.
        let is_renewed = (lease.ttl / 2..=lease.ttl).contains(&left);
        Ok(is_renewed.then(|| lease.ttl.min(passed + left)))
    }

    /// Returns the time that must pass between a keep-alive from `start` and the next one. Without
    /// this pause, etcd's gRPC proxy can answer the next keep-alive with a late response.
    fn pause_after(&self, start: Instant) -> Duration {
        if self.cluster.has_proxy() { start.elapsed() } else { Duration::ZERO }
    }
}
