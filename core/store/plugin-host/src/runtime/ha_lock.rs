//! An HA lock whose plugin can be replaced while the server runs. All calls are measured.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use parking_lot::RwLock;
use plugin_api::{Error, ErrorKind, HaLock, Op, Result};

use crate::runtime::{
    failures::Access,
    metrics::{OperationMetrics, ProviderMetrics},
};

/// Forwards the calls of an HA lock to the current generation of its plugin.
///
/// A replacement does not wait for running calls. The new generation uses the same lock service,
/// and the server repeats a call that fails.
pub(super) struct ReloadableHaLock {
    current: RwLock<Option<Arc<dyn HaLock>>>,
    acquire: Arc<OperationMetrics>,
    renew: Arc<OperationMetrics>,
    release: Arc<OperationMetrics>,
}

impl ReloadableHaLock {
    pub(super) fn new(lock: Arc<dyn HaLock>, metrics: &Arc<ProviderMetrics>) -> Self {
        Self {
            current: RwLock::new(Some(lock)),
            acquire: metrics.operation("lock-acquire", Access::Writes),
            renew: metrics.operation("lock-renew", Access::Writes),
            release: metrics.operation("lock-release", Access::Writes),
        }
    }

    /// Sends further calls to the HA lock of another version of the plugin, or to none.
    pub(super) fn replace(&self, lock: Option<Arc<dyn HaLock>>) {
        *self.current.write() = lock;
    }

    /// Returns the lock of the current instance, whose calls are not measured.
    pub(super) fn plugin(&self) -> Option<Arc<dyn HaLock>> {
        self.current.read().clone()
    }

    fn current(&self) -> Result<Arc<dyn HaLock>> {
        let absent = || Error::new(ErrorKind::Unavailable, "the reloaded plugin offers no HA lock");
        self.plugin().ok_or_else(absent)
    }
}

#[async_trait]
impl HaLock for ReloadableHaLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let current = self.current()?;
        let timer = self.acquire.start_waiting(op);
        timer.end(current.acquire(op, key, owner, ttl).await)
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let current = self.current()?;
        let timer = self.renew.start(op);
        timer.end(current.renew(op, key, owner, ttl).await)
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let current = self.current()?;
        let timer = self.release.start(op);
        timer.end(current.release(op, key, owner).await)
    }

    fn renews_in_any_order(&self) -> bool {
        self.plugin().is_some_and(|lock| lock.renews_in_any_order())
    }

    fn is_optional(&self) -> bool {
        self.plugin().is_some_and(|lock| lock.is_optional())
    }
}
