//! In-memory store that counts reads and applies writes at once.

use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use logical::{Page, Result, View, testing};

/// In-memory store with a counter of reads.
#[derive(Default)]
pub(crate) struct Memory {
    inner: testing::Memory,
    reads: AtomicUsize,
    /// Number of reads after which the test store yields once, so that other futures can run.
    pub(crate) yield_after: Option<usize>,
}

impl Memory {
    /// Returns all keys of the in-memory storage, sorted.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.inner.keys()
    }

    /// Returns the number of storage reads since the last call.
    pub(crate) fn take_reads(&self) -> usize {
        self.reads.swap(0, Ordering::Relaxed)
    }

    async fn count_read(&self) {
        if Some(self.reads.fetch_add(1, Ordering::Relaxed)) == self.yield_after {
            tokio::task::yield_now().await;
        }
    }
}

#[async_trait]
impl View for Memory {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        plugin_api::key::check_key(key).expect("a key that storages take");
        self.count_read().await;
        self.inner.get(key).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.get(key).await
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        plugin_api::key::check_prefix(prefix).expect("a prefix that storages take");
        self.count_read().await;
        self.inner.list(prefix, after, limit).await
    }

    fn put(&self, key: &str, value: Bytes) -> Result<()> {
        plugin_api::key::check_key(key).expect("a key that storages take");
        self.inner.put(key, value)
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.inner.delete(key)
    }

    fn local(&self) -> logical::PrefixView<'_> {
        logical::PrefixView::local_of(self)
    }

    fn on_commit(&self, effect: Box<dyn FnOnce() + Send>) {
        effect();
    }
}
