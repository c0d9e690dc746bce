//! Renews the HA lock, and adapts its time to live to the speed of the lock service.
//!
//! A slow renewal is not cancelled: the next one starts in parallel, if the provider allows that.
//! The node gives up the lock only when its leader lease has lapsed and the renewals since the last
//! success have failed. During a lapse, a request that waits for a renewal starts one.
//!
//! The module `attempts` decides when to renew or give up, and this module makes the calls.

mod attempts;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op};
use tokio::time::{sleep, timeout};

pub(crate) use self::attempts::Reason;
use self::attempts::{Attempts, Step};
use crate::{
    LeaderLease, LeaderLeaseState,
    leader_lease::{CallStart, Grant},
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
/// Extra time after the deadline of a call, in which the provider can still return its own error.
/// That error is more exact than our timeout.
const REPORT_TIME: Duration = Duration::from_millis(250);
/// Granted time above which a leader lease is long. Only a node without competitors gets one.
const LONG_LEASE: Duration = Duration::from_hours(1);
/// Interval of the renewals of a long lease. It is short, because the provider shortens the lease
/// before a competitor appears, and the node learns that from a renewal.
const LONG_LEASE_RENEWAL: Duration = Duration::from_millis(200);

/// Renews one acquisition of the HA lock.
pub(crate) struct Renewer {
    lock: Lock,
    owner: String,
    lease: Arc<LeaderLease>,
    renewals: Mutex<Renewals>,
}

/// The times to live that earlier calls have requested, and the time that was granted.
struct Renewals {
    /// The time to live with which the lock was acquired.
    first_ttl: Duration,
    /// Start of the last call, and the time to live that it has asked for.
    last_start: CallStart,
    last_ttl: Duration,
    /// What the last successful call has granted.
    grant: Grant,
    /// Number of the *unsettled* renewals, by their time to live. These are running or have failed.
    /// Each may still arrive at the service, and replace a longer time to live.
    unsettled: BTreeMap<Duration, usize>,
}

impl Renewals {
    /// Returns the time between the starts of two renewals: a third of the leader lease.
    fn interval(&self) -> Duration {
        match self.grant {
            Grant::NotGuaranteed => self.first_ttl / 3,
            Grant::For(granted) if granted > LONG_LEASE => LONG_LEASE_RENEWAL,
            // The leader lease is nine tenths of the granted time.
            Grant::For(granted) => (granted * 3 / 10).max(INTERVAL_MIN),
        }
    }

    /// Returns the time until the next renewal may start. A retry waits a fifth of the interval,
    /// and a renewal for a waiting request starts at once.
    fn pause(&self, now: CallStart, reason: Reason) -> Duration {
        let interval = match reason {
            Reason::Interval => self.interval(),
            Reason::Retry => self.interval() / 5,
            Reason::Request => Duration::ZERO,
        };
        interval.saturating_sub(now.since(self.last_start))
    }

    /// Records the start of a renewal. Returns the shortest time to live that is unsettled.
    fn begin(&mut self, start: CallStart, ttl: Duration) -> Duration {
        debug_assert!(
            start >= self.last_start,
            "renewals are recorded in the order of their starts"
        );
        debug_assert!(
            ttl >= self.last_ttl.saturating_sub(start.since(self.last_start)),
            "a renewal never shortens the lock"
        );

        self.last_start = start;
        self.last_ttl = ttl;

        *self.unsettled.entry(ttl).or_default() += 1;
        self.unsettled.keys().next().copied().unwrap_or(ttl)
    }

    /// Records the success of a renewal that has asked for `ttl`.
    fn succeed(&mut self, ttl: Duration, grant: Grant) {
        debug_assert!(
            self.unsettled.contains_key(&ttl),
            "a renewal is unsettled until it succeeds"
        );

        self.grant = grant;
        self.unsettled.entry(ttl).and_modify(|count| *count -= 1);
        self.unsettled.retain(|_, count| *count > 0);
    }

    /// Returns the time to live for the next renewal: `wanted`, or more if the previous call has
    /// more time left. The node may rely on that call, so a renewal must not shorten the lock.
    fn next_ttl(&self, now: CallStart, wanted: Duration) -> Duration {
        let left = self.last_ttl.saturating_sub(now.since(self.last_start));
        let whole_seconds = Duration::from_secs(left.as_secs().saturating_add(1));
        wanted.max(whole_seconds.min(self.last_ttl))
    }
}

impl Renewer {
    /// Creates the renewer of a lock. The call at `acquired` has asked for `ttl`, and got `grant`.
    pub(crate) fn new(
        lock: &Lock,
        owner: &str,
        lease: &Arc<LeaderLease>,
        acquired: CallStart,
        ttl: Duration,
        grant: Grant,
    ) -> Self {
        let unsettled = BTreeMap::new();
        let renewals =
            Renewals { first_ttl: ttl, last_start: acquired, last_ttl: ttl, grant, unsettled };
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

        // The lease has already ended if this node has given up the lock itself.
        if self.lease.state() != LeaderLeaseState::Ended {
            self.lock.note_failure(TTL_MAX);
            self.lock.call_timeout.lock().back_off();
        }

        self.lease.end();
        loss
    }

    /// Starts renewals as [`Attempts`] decides, until the lock is lost or the lease has ended.
    async fn renew_repeatedly(&self) -> LockLoss {
        let mut running = FuturesUnordered::new();
        let mut attempts = Attempts::new(CallStart::now());

        while self.lease.state() != LeaderLeaseState::Ended {
            let now = CallStart::now();
            let holds = self.lease.state().allows_changes();
            let is_asked = self.lease.is_asked_since(self.renewals.lock().last_start);

            // Starts a renewal if one is due. Without a pause, only an event ends the wait below.
            let pause = match attempts.next(now, holds, is_asked) {
                Step::Renew(reason) if running.len() < self.parallel_max() => {
                    let pause = self.time_until_renewal(now, reason);
                    if pause.is_zero() {
                        attempts.begin(now, reason);
                        running.push(self.renew().map(move |renewed| (now, renewed)));
                        continue;
                    }
                    Some(pause)
                }
                Step::Renew(_) | Step::Wait => None,
                Step::GiveUp(error) => return LockLoss::Expired(error),
                Step::ReportLongLapse => match self.report_long_lapse() {
                    Some(error) => return LockLoss::Expired(error),
                    None => continue,
                },
            };

            let (start, renewed) = tokio::select! {
                () = sleep(pause.unwrap_or_default()), if pause.is_some() => continue,
                () = self.lease.asked() => continue,
                Some(ended) = running.next() => ended,
            };

            match renewed {
                Ok(()) => attempts.succeed(start),
                Err(LockLoss::Taken) => return LockLoss::Taken,
                Err(LockLoss::Expired(error)) => {
                    if attempts.fail(start, &error) {
                        tracing::warn!(%error, "cannot renew the HA lock; retrying until it expires");
                    }
                }
            }
        }

        LockLoss::Expired(Error::new(ErrorKind::Cancelled, "the leader lease has ended"))
    }

    fn parallel_max(&self) -> usize {
        if self.lock.provider.renews_in_any_order() { PARALLEL_MAX } else { 1 }
    }

    pub(crate) fn time_until_renewal(&self, now: CallStart, reason: Reason) -> Duration {
        self.renewals.lock().pause(now, reason)
    }

    /// Logs a long lapse. Returns an error if the node should give up the lock and acquire it anew,
    /// because the time to live that it needs has grown.
    fn report_long_lapse(&self) -> Option<Error> {
        tracing::warn!(
            "the HA lock is not renewed in time, so revocations, rotations and external plugins \
             pause; check the latency of the storage"
        );

        // Some providers grant a longer time only with a new acquisition.
        let has_grown = self.lock.ttl() > self.renewals.lock().first_ttl;
        has_grown.then(|| Error::new(ErrorKind::Timeout, "its renewals take too long"))
    }

    /// Begins a renewal. Its time counts from this call, not from the first poll.
    pub(crate) fn renew(&self) -> impl Future<Output = Result<(), LockLoss>> {
        let wanted = self.lock.ttl();
        let start = CallStart::now();
        let ttl = self.renewals.lock().next_ttl(start, wanted);
        let shortest = self.renewals.lock().begin(start, ttl);

        // Unless the provider renews in any order, a late renewal may shorten the time to live.
        // The node then relies only on the shortest time to live that may still arrive.
        let reliable = if self.lock.provider.renews_in_any_order() { ttl } else { shortest };

        async move {
            let answer = self.ask_provider(ttl).await;

            // A slow success raises the time to live of later renewals. An error may as well come
            // from a single partition, so it counts only if the service is already unreliable.
            // `run` records a lost lock.
            let needed = start.elapsed() * TTL_PER_RENEWAL;
            match answer {
                Ok(Some(_)) => self.lock.ttl.lock().require(needed),
                Err(_) if self.lock.is_unreliable() => self.lock.note_failure(needed),
                Ok(None) | Err(_) => {}
            }

            let grant = match answer {
                Ok(Some(granted)) => self.lock.grant(granted, reliable),
                Ok(None) => return Err(LockLoss::Taken),
                Err(error) => return Err(LockLoss::Expired(error)),
            };

            self.lock.call_timeout.lock().require(start.elapsed() * TIMEOUT_PER_RENEWAL);
            self.renewals.lock().succeed(ttl, grant);
            self.lease.extend(start, grant);
            Ok(())
        }
    }

    /// Sends one renewal. Fails with a timeout even if the provider ignores its deadline.
    async fn ask_provider(&self, ttl: Duration) -> plugin_api::Result<Option<Duration>> {
        let limit = self.lock.call_timeout.lock().get().max(self.renewals.lock().interval());
        let call = self.lock.provider.renew(Op::within(limit), KEY, &self.owner, ttl);
        timeout(limit + REPORT_TIME, call).await.unwrap_or_else(|_elapsed| {
            Err(Error::new(ErrorKind::Timeout, "the provider of the HA lock does not answer"))
        })
    }
}
