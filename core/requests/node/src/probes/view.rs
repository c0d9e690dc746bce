//! The read-only view of a scan.

use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use barrier::Barrier;
use bytes::Bytes;
use logical::{Error, Page, PrefixView, Result, View};
use mount::{TransactionView, translate};
use storage::Cache;

/// Reads the current values of the whole barrier, and counts the calls.
pub(super) struct ScanView<'a> {
    pub(super) barrier: &'a Barrier,
    pub(super) inner: TransactionView<'a>,
    /// The cache of a standby, which may not have heard of the active node's writes.
    pub(super) outdated_cache: Option<&'a Cache>,
    pub(super) reads: AtomicU32,
}

#[async_trait]
impl View for ScanView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.peek(key).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        if let Some(cache) = self.outdated_cache {
            cache.forget(key);
        }
        let stored = self.inner.0.peek(key).await;
        if !matches!(stored, Err(barrier::Error::UnknownTerm { .. })) {
            logical::budget::spend(1).await;
            return stored.map_err(|it| {
                if it.is_damage() { Error::damaged(key, it) } else { translate(it) }
            });
        }
        // A standby that answers no reads does not hear of a key rotation.
        self.barrier.refresh().await.map_err(translate)?;
        self.inner.peek(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.inner.list(prefix, after, limit).await
    }

    fn put(&self, _: &str, _: Bytes) -> Result<()> {
        Err(Error::internal("a probe must not write"))
    }

    fn delete(&self, _: &str) -> Result<()> {
        Err(Error::internal("a probe must not delete"))
    }

    fn on_commit(&self, _: Box<dyn FnOnce() + Send>) {}

    fn local(&self) -> PrefixView<'_> {
        PrefixView::local_of(self)
    }
}
