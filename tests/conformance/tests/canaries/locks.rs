//! In-memory HA locks that test the conformance suite. Each has at most one deliberate bug.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use conformance::{Environment, ha_lock::Factory};
use parking_lot::Mutex;
use plugin_api::{HaLock, Op, Result};
use tokio::time::sleep;

use crate::service::PASSWORD;

/// Time to live of an HA lock in the tests.
pub(crate) const TTL: Duration = Duration::from_millis(400);

/// Pause between two attempts to get a held HA lock.
const PAUSE: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum LockFault {
    /// Deliberate bug: the HA lock promises twice the time to live.
    PromisesTooMuch,
    /// Deliberate bug: every owner gets the HA lock.
    NeverExcludes,
    /// Deliberate bug: an owner that waits for the HA lock notices only its expiry, and not an
    /// earlier release.
    NoticesOnlyExpiry,
    /// Deliberate bug: the lock goes to an owner that no longer waits.
    KeepsLeavers,
    /// Deliberate bug: a lock can be renewed by every owner.
    RenewsForAll,
    /// Deliberate bug: an owner can renew its expired lock, if no other owner has it.
    RenewsFreeLocks,
    /// Deliberate bug: a lock can be released by every owner.
    ReleasesForAll,
    /// Deliberate bug: a lock expires after half of the granted time.
    ExpiresEarly,
    /// Deliberate bug: a lock never expires.
    NeverExpires,
    /// Deliberate bug: an HA lock is free only after as many releases as acquisitions.
    CountsAcquisitions,
    /// Deliberate bug: a restart of the service or of the holder releases all locks.
    ForgetsOnRestart,
    /// Deliberate bug: the HA lock's expiry depends on the system clock.
    UsesWallClock,
    /// Deliberate bug: the holder gets its lock again, but the expiry stays.
    KeepsExpiry,
    /// Deliberate bug: the time to live is rounded down to a multiple of [`TTL`].
    RoundsDown,
    /// Deliberate bug: a lock expires after the time to live of the owner that waits for it.
    UsesTtlOfWaiter,
    /// Deliberate bug: a crash of the service undoes renewals.
    ForgetsRenewals,
    /// Deliberate bug: the log contains the password.
    LogsPassword,
}

/// HA locks in memory. Clones share the locks.
#[derive(Clone, Default)]
pub(crate) struct Locks {
    held: Arc<Mutex<BTreeMap<String, HeldLock>>>,
    fault: Option<LockFault>,
    /// Whether the HA locks are session locks, which guarantee no holding time.
    is_session: bool,
}

struct HeldLock {
    owner: String,
    /// Time of the last acquisition or renewal.
    since: Instant,
    until: Instant,
    /// Expiry that the first acquisition has set.
    first_until: Instant,
    acquisitions: usize,
    /// An owner that has stopped waiting for the HA lock.
    leaver: Option<String>,
}

impl Locks {
    pub(crate) fn new(fault: Option<LockFault>) -> Self {
        Self { fault, ..Self::default() }
    }

    /// Returns session-based HA locks without an injected fault. They guarantee no holding time.
    pub(crate) fn session() -> Self {
        Self { is_session: true, ..Self::default() }
    }

    fn has(&self, fault: LockFault) -> bool {
        self.fault == Some(fault)
    }

    fn granted(&self, ttl: Duration) -> Duration {
        match self.fault {
            _ if self.is_session => Duration::ZERO,
            Some(LockFault::PromisesTooMuch) => ttl * 2,
            _ => ttl,
        }
    }

    fn until(&self, ttl: Duration) -> Instant {
        let ttl = match self.fault {
            Some(LockFault::ExpiresEarly) => ttl / 2,
            Some(LockFault::NeverExpires) => Duration::from_secs(3_600),
            Some(LockFault::RoundsDown) => TTL * ttl.div_duration_f64(TTL) as u32,
            _ => ttl,
        };
        Instant::now() + ttl
    }

    /// Returns the owner of a lock that has not expired.
    pub(crate) fn holder(&self, key: &str) -> Option<String> {
        let held = self.held.lock();
        held.get(key).filter(|held| Instant::now() < held.until).map(|held| held.owner.clone())
    }

    /// Removes all locks.
    pub(crate) fn clear(&self) {
        self.held.lock().clear();
    }

    /// Sets the time to live of a lock, whoever holds it. Returns whether the lock exists.
    pub(crate) fn expire(&self, key: &str, ttl: Duration) -> bool {
        self.held.lock().get_mut(key).map(|held| held.until = Instant::now() + ttl).is_some()
    }

    /// Takes the HA lock if it is free or belongs to this owner. Otherwise returns the time at
    /// which the lock expires.
    fn take(&self, key: &str, owner: &str, ttl: Duration) -> Result<(), Instant> {
        let mut held = self.held.lock();
        let (since, until) = (Instant::now(), self.until(ttl));
        let uses_own_ttl = self.has(LockFault::UsesTtlOfWaiter);
        let expiry = |held: &HeldLock| if uses_own_ttl { held.since + ttl } else { held.until };
        let (acquisitions, first_until) = match held.get(key).filter(|held| since < expiry(held)) {
            Some(held) if held.owner == owner => (held.acquisitions + 1, held.first_until),
            Some(held) if !self.has(LockFault::NeverExcludes) => return Err(held.until),
            _ => (1, until),
        };
        let owner = owner.to_owned();
        let new = HeldLock { owner, since, until, first_until, acquisitions, leaver: None };
        held.insert(key.to_owned(), new);
        Ok(())
    }
}

#[async_trait]
impl HaLock for Locks {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        if self.has(LockFault::KeepsExpiry) && self.holder(key).is_some_and(|it| it == owner) {
            return Ok(Some(ttl));
        }
        while let Err(expiry) = self.take(key, owner, ttl) {
            if op.remaining().is_zero() {
                if let Some(held) = self.held.lock().get_mut(key) {
                    held.leaver = Some(owner.to_owned());
                }
                return Ok(None);
            }
            let expiry = expiry.saturating_duration_since(Instant::now());
            let pause = if self.has(LockFault::NoticesOnlyExpiry) { expiry } else { PAUSE };
            sleep(pause.min(op.remaining())).await;
        }
        Ok(Some(self.granted(ttl)))
    }

    async fn renew(
        &self,
        _op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        match self.holder(key).map(|holder| holder == owner) {
            Some(true) => (),
            None if self.has(LockFault::RenewsFreeLocks) => (),
            _ if self.has(LockFault::RenewsForAll) => return Ok(Some(self.granted(ttl))),
            _ => return Ok(None),
        }
        Ok(self.take(key, owner, ttl).ok().map(|()| self.granted(ttl)))
    }

    async fn release(&self, _op: Op, key: &str, owner: &str) -> Result<()> {
        let mut all = self.held.lock();
        let Some(held) = all.get_mut(key) else { return Ok(()) };
        if held.owner != owner && !self.has(LockFault::ReleasesForAll) {
            return Ok(());
        }
        held.acquisitions -= 1;
        if held.acquisitions > 0 && self.has(LockFault::CountsAcquisitions) {
            return Ok(());
        }
        match held.leaver.take().filter(|_| self.has(LockFault::KeepsLeavers)) {
            Some(leaver) => (held.owner, held.acquisitions) = (leaver, 1),
            None => _ = all.remove(key),
        }
        Ok(())
    }
}

#[async_trait]
impl Environment for Locks {
    fn secrets(&self) -> Vec<String> {
        vec![PASSWORD.to_owned()]
    }

    fn logs(&self) -> Option<String> {
        self.has(LockFault::LogsPassword).then(|| format!("logged in with {PASSWORD}"))
    }

    async fn crash(&self) -> Result<bool> {
        if self.has(LockFault::ForgetsRenewals) {
            self.held.lock().values_mut().for_each(|held| held.until = held.first_until);
        }
        self.restart().await
    }

    async fn restart(&self) -> Result<bool> {
        if self.has(LockFault::ForgetsOnRestart) {
            self.clear();
        }
        Ok(true)
    }

    async fn shift_clock(&self, seconds: i64) -> Result<bool> {
        if self.has(LockFault::UsesWallClock) && seconds > 0 {
            self.clear();
        }
        Ok(true)
    }
}

#[async_trait]
impl Factory for Locks {
    async fn open(&self) -> Result<Arc<dyn HaLock>> {
        Ok(Arc::new(self.clone()))
    }

    async fn second(&self) -> Result<Option<Arc<dyn HaLock>>> {
        self.open().await.map(Some)
    }

    async fn reopen(&self, lock: Arc<dyn HaLock>) -> Result<Option<Arc<dyn HaLock>>> {
        drop(lock);
        self.restart().await?;
        self.open().await.map(Some)
    }

    fn ttl(&self) -> Duration {
        TTL
    }

    fn environment(&self) -> &dyn Environment {
        self
    }
}
