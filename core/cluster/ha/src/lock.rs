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
use tokio::time::sleep;

use crate::{
    leader_lease::{CallStart, LeaderLease, Reads},
    renewal::Renewals,
};

/// Storage key of the HA lock.
pub(crate) const KEY: &str = "core/lock";
/// Pause between two calls of `acquire`, for a provider that does not wait until the lock is free.
const POLL: Duration = Duration::from_millis(200);
/// Timeout for releasing the HA lock, and the shortest one for renewing it.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to live that the lock of a clustered storage is asked for. Its leader's lease limits it.
const CLUSTERED_TTL: Duration = Duration::from_hours(365 * 24);
/// Limit up to which the time to live grows if the lock service is slow.
pub(crate) const TTL_MAX: Duration = Duration::from_secs(30);

/// The HA lock. The node that holds it tries to become active.
#[derive(Clone)]
pub struct Lock {
    pub(crate) provider: Arc<dyn HaLock>,
    pub(crate) ttl: Arc<Mutex<AdaptiveTimeout>>,
    reads: Reads,
    /// Owner IDs of this node that may still hold the HA lock, because it is not released yet.
    unreleased: Arc<Mutex<Vec<String>>>,
}

/// An HA lock that this node holds. Each acquisition has a new random owner ID.
pub struct HeldLock {
    pub(crate) lock: Lock,
    pub(crate) owner: String,
    pub(crate) lease: Arc<LeaderLease>,
    pub(crate) renewals: Mutex<Renewals>,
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

/// The HA lock of a server that shares its storage with no other server. It is always free and
/// never expires.
struct AlwaysFree;

impl Lock {
    /// Creates the HA lock from a provider's implementation. If a node stops without releasing the
    /// lock, the others wait for up to `ttl`, or longer while the lock service is slow.
    pub fn new(provider: Arc<dyn HaLock>, ttl: Duration) -> Self {
        let ttl = Arc::new(Mutex::new(AdaptiveTimeout::new(ttl, TTL_MAX)));
        Self { provider, ttl, reads: Reads::Linearizable, unreleased: Arc::default() }
    }

    /// Creates the HA lock of a clustered storage, which decides itself for how long it grants the
    /// lock. The only voter of a cluster never loses it, however long the process stands still.
    pub fn clustered(provider: Arc<dyn HaLock>) -> Self {
        Self { reads: Reads::FromOwnCopy, ..Self::new(provider, CLUSTERED_TTL) }
    }

    /// Returns a lock for a server that shares its storage with no other server.
    pub fn always_free() -> Self {
        Self::new(Arc::new(AlwaysFree), Duration::MAX)
    }

    /// Returns the time to live that suits the present speed of the lock service.
    pub(crate) fn ttl(&self) -> Duration {
        self.ttl.lock().get()
    }

    /// Waits up to `wait` for the HA lock. Returns `None` if another node still holds it.
    pub async fn acquire(&self, wait: Duration) -> Result<Option<HeldLock>> {
        // After an outage, etcd counts the TTL of all locks from its restart. Without this call,
        // the node would wait until its own previous lock expires.
        self.release_previous().await?;

        let ttl = self.ttl();
        // If this call fails or is cancelled, the service may still have granted the lock. Dropping
        // this value then releases it.
        let mut held = HeldLock {
            lock: self.clone(),
            owner: crypto::random::uuid(),
            lease: Arc::new(LeaderLease::new(self.reads)),
            renewals: Mutex::new(Renewals::new(CallStart::now(), ttl, Duration::ZERO)),
            is_released: AtomicBool::new(false),
        };
        let op = Op::within(wait);
        let (called, granted) = loop {
            let called = CallStart::now();
            let answer = self.provider.acquire(op, KEY, &held.owner, ttl).await;
            // The lock may have expired during a slow call.
            let granted = answer.inspect_err(|_| self.ttl.lock().require(called.elapsed()))?;
            if let Some(granted) = granted {
                break (called, granted);
            }
            if op.remaining() <= POLL {
                held.is_released.store(true, Ordering::SeqCst);
                return Ok(None);
            }
            // A provider that cannot wait returns at once.
            sleep(POLL).await;
        };
        held.lease.extend(called, granted);
        held.renewals = Mutex::new(Renewals::new(called, ttl, granted));

        // The granted time counts from the start of the call, which may have waited for a long
        // time.
        let lock_time = if granted.is_zero() { ttl } else { granted };
        if called.elapsed() <= lock_time / 10 {
            return Ok(Some(held));
        }
        let renewed = held.renew().await;
        match renewed {
            Ok(()) => Ok(Some(held)),
            Err(LockLoss::Taken) => Ok(None),
            Err(LockLoss::Expired(error)) => Err(error),
        }
    }

    /// Releases this node's earlier HA locks that are still unreleased, for example because the
    /// lock service could not be reached.
    async fn release_previous(&self) -> Result<()> {
        loop {
            let owner = self.unreleased.lock().first().cloned();
            let Some(owner) = owner else { return Ok(()) };
            match self.provider.release(Op::within(CALL_TIMEOUT), KEY, &owner).await {
                Err(error) if error.retryable => return Err(error),
                Err(error) => {
                    tracing::warn!(
                        %error,
                        "cannot release the HA lock; no other node can become active until it \
                         expires"
                    );
                }
                Ok(()) => {}
            }
            self.unreleased.lock().retain(|other| *other != owner);
        }
    }
}

impl HeldLock {
    /// Returns the leader lease, during which this node may answer from memory.
    pub fn lease(&self) -> &Arc<LeaderLease> {
        &self.lease
    }

    /// Ends the leader lease, then releases the lock, so that another node can take over at once.
    pub async fn release(&self) {
        self.lease.end();
        if self.is_released.swap(true, Ordering::SeqCst) {
            return;
        }
        self.lock.unreleased.lock().push(self.owner.clone());
        if let Err(error) = self.lock.release_previous().await {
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
        lock.unreleased.lock().push(std::mem::take(&mut self.owner));
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { lock.release_previous().await });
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
