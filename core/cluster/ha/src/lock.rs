//! Acquires and releases the HA lock through its provider.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use backoff::AdaptiveTimeout;
use parking_lot::Mutex;
use plugin_api::{Error, HaLock, Op, Result, async_trait};
use tokio::{sync::SetOnce, time::sleep};

use crate::{
    leader_lease::{CallStart, Grant, LeaderLease, LeaderLeaseState},
    renewal::Renewer,
    test_lock::TestLocks,
};

pub(crate) const KEY: &str = plugin_api::key::LOCK_KEY;
/// Pause between two calls of `acquire`, for a provider that does not wait until the lock is free.
const POLL: Duration = Duration::from_millis(200);
/// Limits of the timeout for renewing or releasing the HA lock.
const CALL_TIMEOUT_MIN: Duration = Duration::from_secs(5);
const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(20);
/// Time to live that a node requests for the lock of a clustered storage. The storage grants only
/// as much as its own leader lease allows.
const CLUSTERED_TTL: Duration = Duration::from_hours(365 * 24);
/// Limit up to which the time to live grows if the lock service is slow.
pub(crate) const TTL_MAX: Duration = Duration::from_secs(30);
/// Time after a failure in which another one counts as a sign of an unreliable lock service.
const FAILURE_MEMORY: Duration = Duration::from_mins(1);

/// The HA lock. The node that holds it tries to become active.
#[derive(Clone)]
pub struct Lock {
    pub(crate) provider: Arc<dyn HaLock>,
    /// The meaning of a granted time of zero: no guarantee, or a lease that has already lapsed.
    zero_grant: Grant,
    configured_ttl: Duration,
    /// The time to live to request. It grows while the lock service is slow.
    pub(crate) ttl: Arc<Mutex<AdaptiveTimeout>>,
    /// Time of the last call of [`note_failure`](Self::note_failure).
    failed_at: Arc<Mutex<Option<CallStart>>>,
    /// The timeout of a call of the provider. It also grows while the lock service is slow.
    pub(crate) call_timeout: Arc<Mutex<AdaptiveTimeout>>,
    /// The owners of this node's earlier attempts that the service may still list as holder of the
    /// lock.
    unreleased: Arc<Mutex<Vec<Owner>>>,
}

/// The identity under which this node makes one attempt to acquire the HA lock.
#[derive(Clone)]
struct Owner {
    id: String,
    /// Whether the lock service has confirmed the lock. An unconfirmed owner is released too,
    /// because the service may have granted the lock although its response got lost.
    is_confirmed: bool,
}

/// An HA lock that this node holds. A task renews it until it is released, dropped or lost. Each
/// acquisition has a new random owner ID.
pub struct HeldLock {
    lock: Lock,
    owner: Owner,
    lease: Arc<LeaderLease>,
    loss: Arc<SetOnce<LockLoss>>,
    is_released: AtomicBool,
}

/// The reason why a node no longer holds the HA lock.
#[derive(Clone, Debug)]
pub enum LockLoss {
    /// Another node holds the HA lock.
    Taken,
    /// The HA lock could not be renewed in time.
    Expired(Error),
}

/// The call of the provider that has granted the HA lock.
struct Acquisition {
    start: CallStart,
    grant: Grant,
}

/// The HA lock of a server that shares its storage with no other server. It is always free and
/// never expires.
struct AlwaysFree;

impl Lock {
    /// Creates the HA lock from a provider's implementation. If a node stops without releasing the
    /// lock, the others wait for up to `ttl`, or longer while the lock service is slow.
    pub fn new(provider: Arc<dyn HaLock>, ttl: Duration) -> Self {
        let adaptive = |min, max| Arc::new(Mutex::new(AdaptiveTimeout::new(min, max)));
        Self {
            provider,
            zero_grant: Grant::NotGuaranteed,
            configured_ttl: ttl,
            ttl: adaptive(ttl, TTL_MAX),
            failed_at: Arc::default(),
            call_timeout: adaptive(CALL_TIMEOUT_MIN, CALL_TIMEOUT_MAX),
            unreleased: Arc::default(),
        }
    }

    /// Creates the HA lock of a clustered storage, which decides itself for how long it grants the
    /// lock. The only voter of a cluster never loses it, however long the process stands still.
    pub fn clustered(provider: Arc<dyn HaLock>) -> Self {
        // A grant of zero counts as a lapse. Reading the claim instead would be unsafe, because a
        // deposed leader reads its own outdated copy.
        Self { zero_grant: Grant::For(Duration::ZERO), ..Self::new(provider, CLUSTERED_TTL) }
    }

    /// Returns a lock for a server that shares its storage with no other server.
    pub fn always_free() -> Self {
        Self::new(Arc::new(AlwaysFree), Duration::MAX)
    }

    /// Returns the test locks of the same provider.
    pub fn test_locks(&self) -> TestLocks {
        TestLocks::new(Arc::clone(&self.provider))
    }

    /// Returns the time to live that suits the present speed of the lock service.
    pub(crate) fn ttl(&self) -> Duration {
        self.ttl.lock().get()
    }

    /// Records that this node has lost the lock, or that a call to acquire or renew it has failed.
    /// If the service was already [unreliable](Self::is_unreliable), the time to live grows towards
    /// `needed`.
    ///
    /// A pause or a partition causes only one failure, because the next attempt begins after the
    /// service has answered the release. A service that is slow, or stalls often, causes more.
    pub(crate) fn note_failure(&self, needed: Duration) {
        if self.is_unreliable() {
            self.ttl.lock().require(needed);
        }

        *self.failed_at.lock() = Some(CallStart::now());
    }

    /// Reports whether a failure was recorded within [`FAILURE_MEMORY`], or the time to live is
    /// still longer than the configured one.
    pub(crate) fn is_unreliable(&self) -> bool {
        let is_recent = |time| CallStart::now().since(time) < FAILURE_MEMORY;
        let has_failed = self.failed_at.lock().is_some_and(is_recent);
        has_failed || self.ttl() > self.configured_ttl
    }

    /// Interprets the time that the provider has granted. The node never relies on more than the
    /// requested `ttl`. So a provider cannot make a lease unlimited, which would stop its renewals.
    pub(crate) fn grant(&self, granted: Duration, ttl: Duration) -> Grant {
        if granted.is_zero() { self.zero_grant } else { Grant::For(granted.min(ttl)) }
    }

    /// Waits up to `wait` for the HA lock. Returns `None` if another node still holds it.
    pub async fn acquire(&self, wait: Duration) -> Result<Option<HeldLock>> {
        // Earlier locks of this node are released first, or it would wait until they expire. After
        // an outage, etcd even counts the TTL of all locks anew from its restart.
        let limit = self.call_timeout.lock().get();
        self.release_previous(limit).await?;

        let ttl = self.ttl();
        // If this call fails or is cancelled, the service may still have granted the lock. Dropping
        // this value then releases it.
        let mut held = HeldLock {
            lock: self.clone(),
            owner: Owner { id: crypto::random::uuid(), is_confirmed: false },
            lease: Arc::new(LeaderLease::new()),
            loss: Arc::default(),
            is_released: AtomicBool::new(false),
        };

        let Some(Acquisition { start, grant }) =
            self.ask_until_granted(&held.owner.id, ttl, wait, limit).await?
        else {
            // Each call was answered with a refusal, so there is nothing to release.
            held.is_released.store(true, Ordering::SeqCst);
            return Ok(None);
        };

        held.owner.is_confirmed = true;
        held.lease.extend(start, grant);
        debug_assert!(
            !held.lease.is_unlimited() || ttl > CLUSTERED_TTL,
            "no answer of a provider makes a limited lease unlimited"
        );
        if !held.lease.is_unlimited() {
            let renewer = Renewer::new(self, &held.owner.id, &held.lease, start, ttl, grant);
            let loss = Arc::clone(&held.loss);
            tokio::spawn(async move { loss.set(renewer.run().await) });
        }

        // The granted time counts from the start of the call, so it may have passed during the wait.
        if held.lease.is_still_owner().await {
            return Ok(Some(held));
        }
        match held.lost().await {
            LockLoss::Taken => Ok(None),
            LockLoss::Expired(error) => Err(error),
        }
    }

    /// Asks the provider for the lock until it is granted. Returns `None` once `wait` has passed.
    async fn ask_until_granted(
        &self,
        owner: &str,
        ttl: Duration,
        wait: Duration,
        call_timeout: Duration,
    ) -> Result<Option<Acquisition>> {
        let round = Op::within(wait);
        loop {
            // A call near the end of `wait` still gets the full call timeout, or `wait` if that is
            // shorter.
            let op = Op::within(round.remaining().max(call_timeout.min(wait)));
            let start = CallStart::now();
            let answer = self.provider.acquire(op, KEY, owner, ttl).await;

            // A slow call may have failed because the lock expired meanwhile.
            let granted = answer.inspect_err(|_| self.note_failure(start.elapsed()))?;
            if let Some(granted) = granted {
                return Ok(Some(Acquisition { start, grant: self.grant(granted, ttl) }));
            }
            if round.remaining() <= POLL {
                return Ok(None);
            }

            // A provider that cannot wait returns at once.
            sleep(POLL).await;
        }
    }

    /// Repeats the releases that have failed, until the lock service answers. May be cancelled.
    pub async fn finish_releases(&self) {
        let limit = self.call_timeout.lock().get();
        while self.release_previous(limit).await.is_err() {
            sleep(POLL).await;
        }
    }

    /// Releases this node's earlier HA locks that are still unreleased, for example because the
    /// lock service could not be reached.
    async fn release_previous(&self, limit: Duration) -> Result<()> {
        loop {
            let owner = self.unreleased.lock().first().cloned();
            let Some(owner) = owner else { return Ok(()) };

            let start = CallStart::now();
            let released = self.provider.release(Op::within(limit), KEY, &owner.id).await;
            // Raises the timeout of later calls towards twice the duration of this one.
            self.call_timeout.lock().require(2 * start.elapsed());

            match released {
                Err(error) if error.retryable => return Err(error),
                Err(error) if owner.is_confirmed => {
                    tracing::warn!(
                        %error,
                        "cannot release the HA lock; no other node can become active until it \
                         expires"
                    );
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot withdraw a failed request for the HA lock");
                }
                Ok(()) => {}
            }

            // The owner stays in the list until here, so that a cancelled release is repeated.
            self.unreleased.lock().retain(|other| other.id != owner.id);
        }
    }
}

impl HeldLock {
    /// Returns the leader lease, during which this node may answer from memory.
    pub fn lease(&self) -> &Arc<LeaderLease> {
        &self.lease
    }

    /// Waits until the lock is lost, and returns the reason. The leader lease has then ended.
    pub async fn lost(&self) -> LockLoss {
        let loss = self.loss.wait().await;
        debug_assert_eq!(self.lease.state(), LeaderLeaseState::Ended, "a lost lock has no lease");
        loss.clone()
    }

    /// Ends the leader lease, then releases the lock, so that another node can take over at once.
    pub async fn release(&self) {
        self.lease.end();
        if self.is_released.swap(true, Ordering::SeqCst) {
            return;
        }

        self.lock.unreleased.lock().push(self.owner.clone());
        if let Err(error) = self.lock.release_previous(CALL_TIMEOUT_MIN).await {
            tracing::warn!(
                %error,
                "cannot release the HA lock, which can delay the failover; retrying before this \
                 node acquires the lock again"
            );
        }
    }
}

/// Releases the lock in the background, unless [`release`](HeldLock::release) was called.
impl Drop for HeldLock {
    fn drop(&mut self) {
        self.lease.end();
        if self.is_released.load(Ordering::SeqCst) {
            return;
        }

        let lock = self.lock.clone();
        lock.unreleased.lock().push(self.owner.clone());
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { lock.release_previous(CALL_TIMEOUT_MIN).await });
        }
    }
}

#[async_trait]
impl HaLock for AlwaysFree {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(Some(Duration::MAX))
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Result<Option<Duration>> {
        Ok(Some(Duration::MAX))
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests;
