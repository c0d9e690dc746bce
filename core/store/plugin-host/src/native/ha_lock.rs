//! The HA lock of a native plugin.

use std::time::Duration;

use async_trait::async_trait;
use plugin_api::{ErrorKind, HaLock, Op, Result};

use crate::native::{
    call::{NativeCall, Output},
    instance::Instance,
    storage::{milliseconds, unexpected},
};

/// The HA lock of an opened native plugin instance.
pub(super) struct NativeLock {
    pub(super) instance: Instance,
    pub(super) renews_in_any_order: bool,
}

impl NativeLock {
    /// Calls `acquire` or `renew`, and returns for how long the lock excludes other owners.
    async fn request(&self, op: Op, call: NativeCall, ttl: Duration) -> Result<Option<Duration>> {
        match self.instance.call(op, call).await? {
            // The plugin got a time to live that was rounded up, so it may grant that much.
            Output::Granted(time) => Ok(time.map(|time| time.min(ttl))),
            _ => Err(unexpected()),
        }
    }
}

#[async_trait]
impl HaLock for NativeLock {
    async fn acquire(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        self.request(op, NativeCall::Acquire { key, owner, ttl_ms: milliseconds(ttl) }, ttl).await
    }

    async fn renew(
        &self,
        op: Op,
        key: &str,
        owner: &str,
        ttl: Duration,
    ) -> Result<Option<Duration>> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        self.request(op, NativeCall::Renew { key, owner, ttl_ms: milliseconds(ttl) }, ttl).await
    }

    async fn release(&self, op: Op, key: &str, owner: &str) -> Result<()> {
        let key = key.to_owned();
        let owner = owner.to_owned();
        let is_clustered = self.instance.library.is_clustered;

        match self.instance.call(op, NativeCall::Release { key, owner }).await {
            // `Cancelled` means that the instance is closed. A clustered backend loses its lock
            // when it closes, so nothing is left to release.
            Err(error) if error.kind == ErrorKind::Cancelled && is_clustered => Ok(()),
            released => released.map(drop),
        }
    }

    fn renews_in_any_order(&self) -> bool {
        self.renews_in_any_order
    }
}
