//! An HA lock in memory, for development and tests.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{HaLock, Op, Result, key};
use tokio::{sync::Notify, time::timeout_at};

#[cfg(test)]
mod tests;

/// An HA lock in memory. Clones share the same locks, like several nodes that use one service.
#[derive(Clone, Default)]
pub struct InmemLock {
    service: Arc<Service>,
}

#[derive(Default)]
struct Service {
    holders: Mutex<BTreeMap<Box<str>, Holder>>,
    released: Notify,
}

/// The owner of a held lock, and the time at which the lock expires.
struct Holder {
    owner: String,
    until: Instant,
}

// === impl InmemLock ===

impl InmemLock {
    /// Creates an in-memory HA lock service in which no lock is held.
    pub fn new() -> Self {
        Self::default()
    }

    /// Frees all locks before their time, like a service that loses its data.
    pub fn forget_owners(&self) {
        self.service.holders.lock().clear();
        self.service.released.notify_waiters();
    }
}

impl Service {
    /// Gives a lock to `owner`. If another owner holds it, fails with the time at which it expires.
    fn try_acquire(&self, key: &str, owner: &str, ttl: Duration) -> Result<(), Instant> {
        let mut holders = self.holders.lock();
        let now = Instant::now();
        if let Some(holder) = holders.get(key)
            && holder.owner != owner
            && now < holder.until
        {
            return Err(holder.until);
        }

        let holder = Holder { owner: owner.to_owned(), until: now + ttl };
        holders.insert(key.into(), holder);
        Ok(())
    }
}

#[async_trait]
impl HaLock for InmemLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        key::check_key(key)?;
        loop {
            // Created before the attempt, so that no release is missed.
            let released = self.service.released.notified();
            let Err(held_until) = self.service.try_acquire(key, owner, ttl) else {
                // The granted time counts from the start of the call, so it ends before the lock
                // expires.
                return Ok(Some(ttl));
            };

            let wake = held_until.min(op.deadline);
            // Waits until the lock is released or expires, or until the deadline of the call.
            let _ = timeout_at(wake.into(), released).await;
            if op.remaining().is_zero() {
                return Ok(None);
            }
        }
    }

    async fn renew(
        &self,
        _op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let mut holders = self.service.holders.lock();
        let now = Instant::now();
        let held = holders.get_mut(key).filter(|it| it.owner == owner && now < it.until);
        Ok(held.map(|holder| {
            holder.until = now + ttl;
            ttl
        }))
    }

    async fn release(&self, _op: Op, key: &str, owner: &str) -> Result<()> {
        let mut holders = self.service.holders.lock();
        if holders.get(key).is_some_and(|holder| holder.owner == owner) {
            holders.remove(key);
            self.service.released.notify_waiters();
        }
        Ok(())
    }
}
