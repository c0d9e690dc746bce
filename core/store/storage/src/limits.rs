//! The layer that enforces limits: keys, sizes, deadlines, and the number of concurrent calls.
//!
//! Providers check sizes too, but calls that fail here never reach a remote store. The server and the
//! offline commands all use this layer, so it also detects listings that a service has cut short.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use async_trait::async_trait;
use fair::{FairSemaphore, Permit, Tenant};
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, ErrorKind, Op, Page, Result, Storage,
    Version, Write, key,
};
use tokio::time::{Instant, timeout_at};

use crate::tenants::{self, Access};

#[cfg(test)]
mod tests;

/// Default maximum of concurrent calls of the storage.
pub const PARALLEL_MAX: usize = 128;

/// Minimum number of names in a last page for which this layer verifies that no name follows. The
/// conformance suite detects a service that cuts its pages at a smaller size.
const CAPPED_NAMES_MIN: usize = 100;

/// Storage layer that enforces the limits on calls, such as their concurrency.
pub struct Limits {
    inner: Arc<dyn Storage>,
    capabilities: Capabilities,
    permits: FairSemaphore,
    is_closed: AtomicBool,
}

type StorageCall<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// Whether a storage call may have an effect after its caller has stopped waiting.
#[derive(Clone, Copy)]
enum Effect {
    Reads,
    Writes,
}

impl Limits {
    /// Adds limits on calls to a storage. At most `parallel` calls run at the same time; 0 counts
    /// as 1. Another `parallel / 8` calls are reserved for tenants, such as mounts, that have no
    /// running call.
    pub fn new(inner: Arc<dyn Storage>, parallel: usize) -> Self {
        let capabilities = inner.capabilities();
        let permits = FairSemaphore::new(parallel.max(1), parallel / 8);
        Self { inner, capabilities, permits, is_closed: AtomicBool::new(false) }
    }

    /// Runs a storage call once the concurrency limit allows it. The deadline covers both the wait
    /// and the call.
    ///
    /// A tenant is a mount or a similar part of a namespace (`tenants.rs`). Tenants take turns
    /// under load, and only then is `tenant` evaluated.
    async fn run<T>(
        &self,
        op: Op,
        effect: Effect,
        tenant: impl FnOnce() -> Tenant,
        call: StorageCall<'_, T>,
    ) -> Result<T> {
        if op.remaining().is_zero() {
            let message = "the deadline passed before the call of the storage";
            return Err(Error::new(ErrorKind::Timeout, message));
        }
        self.check_open()?;

        let _permit = match self.permits.try_acquire_uncontended() {
            Some(permit) => permit,
            None => Box::pin(self.wait_for_permit(op, tenant())).await?,
        };
        with_deadline(op, effect, call).await
    }

    /// Waits for the tenant's turn. Fails at the deadline, or if the storage was closed during the
    /// wait.
    async fn wait_for_permit(&self, op: Op, tenant: Tenant) -> Result<Permit<'_>> {
        let permit = timeout_at(Instant::from_std(op.deadline), self.permits.acquire(tenant)).await;
        self.check_open()?;
        permit.map_err(|_elapsed| {
            Error::new(ErrorKind::Timeout, "the storage is busy: too many calls are waiting for it")
        })
    }

    /// Lists one page. If a large page claims to be the last one, asks for a name after it.
    ///
    /// Some backends infer the end from a page that is not full, although their service has a lower
    /// limit. A snapshot or a migration would then omit the other keys without an error.
    async fn list_page(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let mut page = self.inner.list(op, prefix, after, limit).await?;

        let may_be_capped = !page.more && page.keys.len() >= CAPPED_NAMES_MIN;
        if let Some(last) = page.keys.last().filter(|_| may_be_capped) {
            page.more = !self.inner.list(op, prefix, last, 1).await?.keys.is_empty();
        }
        Ok(page)
    }

    fn check_open(&self) -> Result<()> {
        if self.is_closed.load(Ordering::Acquire) {
            return Err(Error::new(ErrorKind::Cancelled, "the storage is closed"));
        }
        Ok(())
    }
}

/// Runs a storage call, and fails with a timeout at its deadline.
async fn with_deadline<T>(op: Op, effect: Effect, call: StorageCall<'_, T>) -> Result<T> {
    timeout_at(Instant::from_std(op.deadline), call).await.unwrap_or_else(|_elapsed| {
        let message = "the storage did not answer within the deadline";
        let error = Error::new(ErrorKind::Timeout, message);
        Err(match effect {
            Effect::Reads => error,
            Effect::Writes => error.maybe_applied(),
        })
    })
}

#[async_trait]
impl Storage for Limits {
    fn capabilities(&self) -> Capabilities {
        self.capabilities
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.capabilities.check_entry(key, 0)?;
        let tenant = || tenants::of_key(key, Access::Get);
        self.run(op, Effect::Reads, tenant, self.inner.get(op, key)).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        key::check_prefix(prefix)?;
        let tenant = || tenants::of_key(prefix, Access::List);
        let page = Box::pin(self.list_page(op, prefix, after, limit));
        self.run(op, Effect::Reads, tenant, page).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.capabilities.check_batch(checks, writes)?;
        let tenant = || tenants::of_batch(writes);
        self.run(op, Effect::Writes, tenant, self.inner.apply(op, checks, writes)).await
    }

    /// Checks the storage's health. Bypasses the concurrency limit, because a busy storage is not
    /// unhealthy.
    async fn health(&self, op: Op) -> Result<()> {
        with_deadline(op, Effect::Reads, self.inner.health(op)).await
    }

    /// Refuses new storage calls. The storage completes the calls that are under way.
    async fn close(&self) -> Result<()> {
        self.is_closed.store(true, Ordering::Release);
        self.inner.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.inner.clustered()
    }
}
