//! Calls of a provider: retries, regular tests, and metrics under Vault's names.

use std::{
    future::pending,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use async_trait::async_trait;
use crypto::{Secret, random};
use health_checks::{Check, Next, Scheduler};
use metrics::{counter, histogram};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus};
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use self::retry::{is_connection_failure, with_retries};
use crate::health::Health;

pub(crate) mod retry;
#[cfg(test)]
mod tests;

/// Pause between two status calls while a sealed server cannot connect to a KMS. These calls do
/// not reach the KMS. A short pause lets the server unseal itself as soon as the KMS answers.
const POLL_PERIOD: Duration = Duration::from_millis(100);
/// Time limit of a status call to a seal that was unreachable. It is short, because a new
/// connection is faster than an old one that waits for lost packets.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Time between the end of a seal provider's outage and its next health check.
const CHECK_DELAY: Duration = Duration::from_secs(1);

/// Timing of a seal provider's health checks.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct HealthChecks {
    /// Time between two health checks of a seal provider.
    pub interval: Duration,
    /// Time between two health checks while the seal provider does not work.
    pub interval_unhealthy: Duration,
    /// Time limit of a seal provider's health check.
    pub timeout: Duration,
}

/// A seal provider with retries, health checks and call metrics.
pub(crate) struct MonitoredSeal {
    provider: Arc<dyn Seal>,
    pub(crate) health: Arc<Health>,
    /// Whether the last call to the seal provider did not reach its service.
    is_unreachable: AtomicBool,
    /// Signal that requests a health check of the seal before the next one is due.
    check_now: Arc<Notify>,
}

/// The regular test of a provider.
struct ProviderCheck {
    seal: Weak<MonitoredSeal>,
    check_now: Arc<Notify>,
    timing: HealthChecks,
    /// The end of the last test. `None` makes the next test due.
    tested: Option<tokio::time::Instant>,
    /// Whether `check_now` has ended the pause.
    is_woken: bool,
}

#[async_trait]
impl Check for ProviderCheck {
    async fn run(&mut self) -> Next {
        // The delay leaves the KMS to the servers that now unseal themselves. In `wake`, the regular
        // end of the pause would cancel it.
        if std::mem::take(&mut self.is_woken) {
            sleep(CHECK_DELAY).await;
            self.tested = None;
        }

        let Some(seal) = self.seal.upgrade() else { return Next::Stop(()) };
        let HealthChecks { interval, interval_unhealthy, timeout } = self.timing;
        let pause = if seal.health.failure().is_some() { interval_unhealthy } else { interval };
        if let Some(passed) = self.tested.map(|at| at.elapsed())
            && passed < pause
        {
            return Next::After(pause - passed);
        }

        seal.test(Op::within(timeout)).await;
        self.tested = Some(tokio::time::Instant::now());
        // The proof that follows the test has its result only later, so the next run chooses the pause.
        Next::After(interval.min(interval_unhealthy))
    }

    async fn wake(&mut self) {
        self.check_now.notified().await;
        self.is_woken = true;
    }
}

impl MonitoredSeal {
    pub(crate) fn new(name: &str, provider: Arc<dyn Seal>) -> Self {
        Self {
            provider,
            health: Arc::new(Health::new(name)),
            is_unreachable: AtomicBool::new(false),
            check_now: Arc::default(),
        }
    }

    /// Returns another instance of the same seal, whose calls count in the same metrics.
    pub(crate) fn with_instance(&self, provider: Arc<dyn Seal>) -> Self {
        Self::new(&self.health.name, provider)
    }

    /// Checks the seal provider regularly, until it is dropped.
    pub(crate) fn watch(self: &Arc<Self>, checks: HealthChecks) {
        let check = ProviderCheck {
            seal: Arc::downgrade(self),
            check_now: Arc::clone(&self.check_now),
            timing: checks,
            tested: None,
            is_woken: false,
        };
        tokio::spawn(Scheduler::new(check).run());
    }

    /// Wraps a test secret. Also unwraps it, unless a proof with the stored key follows.
    async fn check(&self, op: Op) -> Result<()> {
        let secret = random::secret(32);
        let blob = self.wrap(op, &secret, &[]).await?;
        if self.health.has_proofs() || self.unwrap(op, &blob, &[]).await? == secret {
            return Ok(());
        }
        let message = "the provider unwrapped a test secret to another value";
        Err(Error::new(ErrorKind::Internal, message))
    }

    /// Checks the provider, and records the result.
    async fn test(&self, op: Op) {
        let failure = self.check(op).await.err().map(|error| error.message);
        self.health.note_test(failure);
    }

    /// Repeats a test that has failed.
    pub(crate) async fn test_again(&self, op: Op) {
        if self.health.has_failed_test() {
            self.test(op).await;
        }
    }

    /// Waits before the next attempt to unseal. Returns sooner if the last call got no answer, and
    /// the provider answers now.
    pub(crate) async fn wait_for_answer(&self, at_most: Duration) {
        if !self.is_unreachable.load(Ordering::Relaxed) {
            return sleep(at_most).await;
        }
        let answered = async {
            loop {
                sleep(POLL_PERIOD).await;
                let status = self.provider.status(Op::within(POLL_TIMEOUT)).await;
                match self.record_reachability(status) {
                    Ok(status) if status.healthy => return self.check_now.notify_one(),
                    Err(error) if is_connection_failure(&error) => {}
                    // A service that answers, but does not work, gets no additional requests.
                    Ok(_) | Err(_) => return pending().await,
                }
            }
        };
        let _ = timeout(at_most, answered).await;
    }

    /// Notes whether a call to the seal provider got an answer.
    fn record_reachability<T>(&self, result: Result<T>) -> Result<T> {
        let is_unreachable = result.as_ref().is_err_and(is_connection_failure);
        self.is_unreachable.store(is_unreachable, Ordering::Relaxed);
        result
    }

    /// Runs a call to the seal provider and records its metrics.
    async fn measure<T>(&self, call: &str, running: impl Future<Output = Result<T>>) -> Result<T> {
        let start = Instant::now();
        let result = running.await;
        let seal = || self.health.name.clone();
        counter!(format!("vault.seal.{call}"), "seal" => seal()).increment(1);
        histogram!(format!("vault.seal.{call}.time"), "seal" => seal())
            .record(start.elapsed().as_secs_f64() * 1000.0);
        if result.is_err() {
            counter!(format!("vault.seal.{call}.error"), "seal" => seal()).increment(1);
        }
        self.record_reachability(result)
    }
}

#[async_trait]
impl Seal for MonitoredSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        self.record_reachability(with_retries(op, || self.provider.status(op)).await)
    }

    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        with_retries(op, || self.measure("encrypt", self.provider.wrap(op, plaintext, aad))).await
    }

    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        with_retries(op, || self.measure("decrypt", self.provider.unwrap(op, blob, aad))).await
    }

    async fn random(&self, op: Op, length: usize) -> Result<Secret<Vec<u8>>> {
        with_retries(op, || self.provider.random(op, length)).await
    }
}
