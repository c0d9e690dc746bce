//! Renews the HA lock, for a time that follows the speed of the lock service.
//!
//! A slow renewal is not cancelled: the next one starts beside it, if the provider allows that. The
//! node gives up the lock only when its leader lease has lapsed and the renewals since the last
//! success have failed. During a lapse, a request that waits for a renewal starts one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op};
use tokio::time::{sleep, timeout};

use crate::{
    LeaderLease, LeaderLeaseState,
    leader_lease::CallStart,
    lock::{KEY, Lock, LockLoss, TTL_MAX},
};

/// Maximum number of renewals that run at the same time.
const PARALLEL_MAX: usize = 3;
/// Ratio of the time to live to the duration of a renewal.
const TTL_PER_RENEWAL: u32 = 4;
/// Ratio of the timeout of a call to the duration of a renewal. A call may have to connect first.
const TIMEOUT_PER_RENEWAL: u32 = 8;
/// Shortest interval of renewals. Raft grants ever less time while no majority answers.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Time after its deadline in which a provider can still report its own, more exact error.
const REPORT_TIME: Duration = Duration::from_millis(250);
/// Granted time above which a leader lease is long. Only a node without competitors gets one.
const LONG_LEASE: Duration = Duration::from_hours(1);
/// Interval of the renewals of a long lease. The provider shortens it before a competitor appears.
const LONG_LEASE_RENEWAL: Duration = Duration::from_millis(200);

/// Renews one acquisition of the HA lock.
pub(crate) struct Renewer {
    lock: Lock,
    owner: String,
    lease: Arc<LeaderLease>,
    renewals: Mutex<Renewals>,
}

/// What earlier calls have asked for and got.
struct Renewals {
    /// The time to live with which the lock was acquired.
    first_ttl: Duration,
    /// Start of the last call, and the time to live that it has asked for.
    last_start: CallStart,
    last_ttl: Duration,
    /// The time that the last successful call has granted.
    granted: Duration,
    /// Number of renewals that are running or have failed, by their time to live. Each of them may
    /// still arrive at the service, and replace a longer time to live.
    unsettled: BTreeMap<Duration, usize>,
}

impl Renewals {
    /// Returns the time between the starts of two renewals: a third of the leader lease.
    fn interval(&self) -> Duration {
        match self.granted {
            Duration::ZERO => self.first_ttl / 3,
            granted if granted > LONG_LEASE => LONG_LEASE_RENEWAL,
            granted => (granted * 3 / 10).max(INTERVAL_MIN),
        }
    }

    /// Records the start of a renewal. Returns the shortest time to live that is unsettled.
    fn begin(&mut self, start: CallStart, ttl: Duration) -> Duration {
        self.last_start = start;
        self.last_ttl = ttl;
        *self.unsettled.entry(ttl).or_default() += 1;
        self.unsettled.keys().next().copied().unwrap_or(ttl)
    }

    fn succeed(&mut self, ttl: Duration, granted: Duration) {
        self.granted = granted;
        self.unsettled.entry(ttl).and_modify(|count| *count -= 1);
        self.unsettled.retain(|_, count| *count > 0);
    }

    /// Returns the time to live for the next renewal. It never ends before that of an earlier call,
    /// because the node may rely on that call.
    fn next_ttl(&self, wanted: Duration) -> Duration {
        let left = self.last_ttl.saturating_sub(self.last_start.elapsed());
        let whole_seconds = Duration::from_secs(left.as_secs().saturating_add(1));
        wanted.max(whole_seconds.min(self.last_ttl))
    }
}

impl Renewer {
    /// Creates the renewer of a lock. The call at `acquired` has asked for `ttl`, and got `granted`.
    pub(crate) fn new(
        lock: &Lock,
        owner: &str,
        lease: &Arc<LeaderLease>,
        acquired: CallStart,
        ttl: Duration,
        granted: Duration,
    ) -> Self {
        let unsettled = BTreeMap::new();
        let renewals =
            Renewals { first_ttl: ttl, last_start: acquired, last_ttl: ttl, granted, unsettled };
        Self {
            lock: lock.clone(),
            owner: owner.to_owned(),
            lease: Arc::clone(lease),
            renewals: Mutex::new(renewals),
        }
    }

    /// Renews the HA lock until it is lost. Then ends the leader lease, and returns the reason.
    pub(crate) async fn run(self) -> LockLoss {
        let loss = self.renew_repeatedly().await;
        if self.lease.state() != LeaderLeaseState::Ended {
            self.lock.ttl.lock().back_off();
            self.lock.call_timeout.lock().back_off();
        }

        self.lease.end();
        loss
    }

    async fn renew_repeatedly(&self) -> LockLoss {
        let mut running = FuturesUnordered::new();
        // Starts of the running renewals that no success has overtaken. The others no longer matter.
        let mut awaited = Vec::new();
        // Start of the last renewal that a request has asked for.
        let mut asked = None;
        let mut failure = None;
        let mut held_at = CallStart::now();
        while self.lease.state() != LeaderLeaseState::Ended {
            let holds = self.lease.state().allows_changes();
            if holds {
                held_at = CallStart::now();
            } else if awaited.is_empty()
                && let Some(error) =
                    failure.take().or_else(|| self.error_after_long_lapse(&mut held_at))
            {
                return LockLoss::Expired(error);
            }

            // After a lapse, further renewals would put off the decision without end. So only a
            // request starts one, only one at a time, and only until there is a reason to give up.
            let is_undecided = !holds && failure.is_none() && held_at.elapsed() < TTL_MAX;
            let is_asked = is_undecided
                && asked.is_none_or(|start| !awaited.contains(&start))
                && self.lease.is_asked_since(self.renewals.lock().last_start);
            let is_due = holds || is_asked || awaited.is_empty();
            let may_start = is_due && running.len() < self.parallel_max();
            let pause = match is_asked {
                true => Duration::ZERO,
                false => self.time_until_renewal(failure.as_ref()),
            };
            if may_start && pause.is_zero() {
                let start = CallStart::now();
                awaited.push(start);
                asked = is_asked.then_some(start);
                running.push(self.renew().map(move |renewed| (start, renewed)));
                continue;
            }

            let (start, renewed) = tokio::select! {
                () = sleep(pause), if may_start => continue,
                () = self.lease.asked() => continue,
                Some(ended) = running.next() => ended,
            };
            match renewed {
                Ok(()) => {
                    awaited.retain(|other| *other > start);
                    failure = None;
                }
                Err(LockLoss::Taken) => return LockLoss::Taken,
                Err(LockLoss::Expired(_)) if !awaited.contains(&start) => {}
                Err(LockLoss::Expired(error)) => {
                    if failure.is_none() {
                        tracing::warn!(%error, "cannot renew the HA lock; retrying until it expires");
                    }
                    awaited.retain(|other| *other != start);
                    failure = Some(error);
                }
            }
        }
        LockLoss::Expired(Error::new(ErrorKind::Cancelled, "the leader lease has ended"))
    }

    fn parallel_max(&self) -> usize {
        if self.lock.provider.renews_in_any_order() { PARALLEL_MAX } else { 1 }
    }

    pub(crate) fn time_until_renewal(&self, failure: Option<&Error>) -> Duration {
        let renewals = self.renewals.lock();
        let interval = renewals.interval() / if failure.is_some() { 5 } else { 1 };
        interval.saturating_sub(renewals.last_start.elapsed())
    }

    /// Returns a reason to give up the lock although its renewals succeed. A lapse that has lasted
    /// long `since` its start, or since the last report, is logged.
    fn error_after_long_lapse(&self, since: &mut CallStart) -> Option<Error> {
        if since.elapsed() < TTL_MAX {
            return None;
        }

        *since = CallStart::now();
        tracing::warn!(
            "the HA lock is not renewed in time, so revocations, rotations and external plugins \
             pause; check the latency of the storage, and upgrade older nodes"
        );
        // Some providers grant a longer time only with a new acquisition.
        let has_grown = self.lock.ttl() > self.renewals.lock().first_ttl;
        has_grown.then(|| Error::new(ErrorKind::Timeout, "its renewals take too long"))
    }

    /// Begins a renewal. Its time counts from this call, not from the first poll.
    pub(crate) fn renew(&self) -> impl Future<Output = Result<(), LockLoss>> {
        let wanted = self.lock.ttl();
        let ttl = self.renewals.lock().next_ttl(wanted);
        let start = CallStart::now();
        let shortest = self.renewals.lock().begin(start, ttl);
        let reliable = if self.lock.provider.renews_in_any_order() { ttl } else { shortest };

        async move {
            let answer = self.ask_provider(ttl).await;
            self.lock.ttl.lock().require(start.elapsed() * TTL_PER_RENEWAL);

            let granted = answer.map_err(LockLoss::Expired)?.ok_or(LockLoss::Taken)?.min(reliable);
            self.lock.call_timeout.lock().require(start.elapsed() * TIMEOUT_PER_RENEWAL);
            self.renewals.lock().succeed(ttl, granted);
            self.lease.extend(start, granted);
            Ok(())
        }
    }

    async fn ask_provider(&self, ttl: Duration) -> plugin_api::Result<Option<Duration>> {
        let limit = self.lock.call_timeout.lock().get().max(self.renewals.lock().interval());
        let call = self.lock.provider.renew(Op::within(limit), KEY, &self.owner, ttl);
        timeout(limit + REPORT_TIME, call).await.unwrap_or_else(|_elapsed| {
            Err(Error::new(ErrorKind::Timeout, "the provider of the HA lock does not answer"))
        })
    }
}
