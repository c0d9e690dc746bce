//! Renews the HA lock, for a time that follows the speed of the lock service.
//!
//! A slow renewal is not cancelled: the next one starts beside it. The node gives up the lock only
//! when its leader lease has lapsed and all renewals have failed.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use plugin_api::{Error, ErrorKind, Op};
use tokio::{
    task::coop::unconstrained,
    time::{sleep, timeout},
};

use crate::{
    LeaderLeaseState,
    leader_lease::CallStart,
    lock::{CALL_TIMEOUT, HeldLock, KEY, LockLoss, TTL_MAX},
};

/// Maximum number of renewals that run at the same time.
const PARALLEL_MAX: usize = 3;
/// Ratio of the time to live to the duration of a renewal.
const TTL_PER_RENEWAL: u32 = 4;
/// Shortest interval of renewals. Raft grants ever less time while no majority answers.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Time after its deadline in which a provider can still report its own, more exact error.
const REPORT_TIME: Duration = Duration::from_millis(250);
/// Granted time above which a leader lease is long. Only a node without competitors gets one.
const LONG_LEASE: Duration = Duration::from_hours(1);
/// Interval of the renewals of a long lease. The provider shortens it before a competitor appears.
const LONG_LEASE_RENEWAL: Duration = Duration::from_millis(200);

/// The renewals of one acquisition of the HA lock.
pub(crate) struct Renewals {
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
    pub(crate) const fn new(acquired: CallStart, ttl: Duration, granted: Duration) -> Self {
        let unsettled = BTreeMap::new();
        Self { first_ttl: ttl, last_start: acquired, last_ttl: ttl, granted, unsettled }
    }

    /// Returns the time between the starts of two renewals: a third of the leader lease.
    pub(crate) fn interval(&self) -> Duration {
        match self.granted {
            Duration::ZERO => self.first_ttl / 3,
            granted if granted > LONG_LEASE => LONG_LEASE_RENEWAL,
            granted => (granted * 3 / 10).max(INTERVAL_MIN),
        }
    }

    /// Records the start of a renewal. Returns the longest grant on which the node may rely.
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

impl HeldLock {
    /// Renews the HA lock until it is lost. Then ends the leader lease, and returns the reason.
    pub async fn renew_until_lost(&self) -> LockLoss {
        if self.lease.is_unlimited() {
            return std::future::pending().await;
        }

        // Other work in the same task may use up tokio's budget at each poll. No timer would fire.
        let loss = unconstrained(self.renew_repeatedly()).await;
        self.lease.end();
        self.lock.ttl.lock().back_off();
        loss
    }

    /// Runs `work` to its end and renews the lock meanwhile, because the work may take longer than
    /// the granted time. If the lock is lost, the work continues. Its commits then fail if another
    /// node has become active.
    pub async fn renew_during<T>(&self, work: impl Future<Output = T>) -> T {
        let renewal = async {
            self.renew_until_lost().await;
            std::future::pending().await
        };
        tokio::select! {
            biased;
            done = work => done,
            never = renewal => never,
        }
    }

    async fn renew_repeatedly(&self) -> LockLoss {
        let mut running = FuturesUnordered::new();
        let mut failure = None;
        let mut held_at = CallStart::now();
        loop {
            let holds = self.lease.state().allows_changes();
            if holds {
                held_at = CallStart::now();
            } else if running.is_empty()
                && let Some(error) = failure.take().or_else(|| self.reason_to_give_up(held_at))
            {
                return LockLoss::Expired(error);
            }

            // After a lapse, further renewals would put off the decision without end.
            let may_start = running.len() < if holds { PARALLEL_MAX } else { 1 };
            let pause = self.time_until_renewal(failure.as_ref());
            if may_start && pause.is_zero() {
                running.push(self.renew());
                continue;
            }

            tokio::select! {
                () = sleep(pause), if may_start => {}
                Some(renewed) = running.next() => match renewed {
                    Ok(()) => failure = None,
                    Err(LockLoss::Expired(error)) => {
                        if failure.is_none() {
                            tracing::warn!(%error, "cannot renew the HA lock; retrying until it expires");
                        }
                        failure = Some(error);
                    }
                    Err(taken) => return taken,
                },
            }
        }
    }

    fn time_until_renewal(&self, failure: Option<&Error>) -> Duration {
        let renewals = self.renewals.lock();
        let interval = renewals.interval() / if failure.is_some() { 5 } else { 1 };
        interval.saturating_sub(renewals.last_start.elapsed())
    }

    /// Returns why no renewal can bring back a leader lease that has last held at `held_at`.
    fn reason_to_give_up(&self, held_at: CallStart) -> Option<Error> {
        // Some providers grant a longer time only with a new acquisition.
        let has_grown = self.lock.ttl() > self.renewals.lock().first_ttl;
        let problem = match self.lease.state() {
            LeaderLeaseState::Ended => "the leader lease has ended",
            _ if has_grown && held_at.elapsed() > TTL_MAX => "its renewals take too long",
            _ => return None,
        };
        Some(Error::new(ErrorKind::Timeout, problem))
    }

    /// Begins a renewal. Its time counts from this call, not from the first poll.
    pub(crate) fn renew(&self) -> impl Future<Output = Result<(), LockLoss>> {
        let wanted = self.lock.ttl();
        let ttl = self.renewals.lock().next_ttl(wanted);
        let start = CallStart::now();
        let reliable = self.renewals.lock().begin(start, ttl);

        async move {
            let answer = self.ask_provider(ttl).await;
            self.lock.ttl.lock().require(start.elapsed() * TTL_PER_RENEWAL);

            let granted = answer.map_err(LockLoss::Expired)?.ok_or(LockLoss::Taken)?.min(reliable);
            self.renewals.lock().succeed(ttl, granted);
            self.lease.extend(start, granted);
            Ok(())
        }
    }

    async fn ask_provider(&self, ttl: Duration) -> plugin_api::Result<Option<Duration>> {
        let limit = self.renewals.lock().interval().max(CALL_TIMEOUT);
        let call = self.lock.provider.renew(Op::within(limit), KEY, &self.owner, ttl);
        timeout(limit + REPORT_TIME, call).await.unwrap_or_else(|_elapsed| {
            Err(Error::new(ErrorKind::Timeout, "the provider of the HA lock does not answer"))
        })
    }
}
