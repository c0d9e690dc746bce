//! An HA lock whose calls are recorded.

use std::time::Duration;

use async_trait::async_trait;
use plugin_api::{HaLock, Op, Result};

use super::RecordedProvider;

#[async_trait]
impl HaLock for RecordedProvider<dyn HaLock> {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        self.recorder.record("acquire", || self.inner.acquire(op, key, owner, ttl)).await
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        self.recorder.record("renew", || self.inner.renew(op, key, owner, ttl)).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        self.recorder.record("release", || self.inner.release(op, key, owner)).await
    }
}
