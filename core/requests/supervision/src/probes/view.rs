//! The read-only view of a scan.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU32, Ordering},
    time::Instant,
};

use async_trait::async_trait;
use barrier::Barrier;
use bytes::Bytes;
use logical::{Error, Page, PrefixView, Result, View};
use mount::{TransactionView, translate};
use parking_lot::Mutex;
use storage::Cache;

/// Maximum size of the keys and values in [`EarlierReads`].
const EARLIER_BYTES_MAX: usize = 4 << 20;

/// What earlier scans have read. Later scans reuse it while the storage is idle.
pub(super) struct EarlierReads {
    pub(super) since: Instant,
    pub(super) is_held_copy: Option<bool>,
    values: BTreeMap<String, Option<Bytes>>,
    /// Listings by their prefix, start and limit.
    pages: BTreeMap<(String, String, usize), Page>,
    bytes: usize,
}

impl Default for EarlierReads {
    fn default() -> Self {
        Self {
            since: Instant::now(),
            is_held_copy: None,
            values: BTreeMap::new(),
            pages: BTreeMap::new(),
            bytes: 0,
        }
    }
}

impl EarlierReads {
    /// Counts the size of a result, and reports whether it fits.
    fn try_add_bytes(&mut self, bytes: usize) -> bool {
        self.bytes = self.bytes.saturating_add(bytes);
        self.bytes <= EARLIER_BYTES_MAX
    }
}

/// Reads the current values of the whole barrier, and counts the calls.
pub(super) struct ScanView<'a> {
    pub(super) barrier: &'a Barrier,
    pub(super) inner: TransactionView<'a>,
    /// The cache of a standby, which may not have heard of the active node's writes.
    pub(super) outdated_cache: Option<&'a Cache>,
    pub(super) earlier: &'a Mutex<EarlierReads>,
    pub(super) reads: AtomicU32,
}

impl ScanView<'_> {
    /// Reads a value, bypassing the outdated cache of a standby. Reads the keyring again if it
    /// lacks the key of the entry.
    async fn read(&self, key: &str) -> Result<Option<Bytes>> {
        if let Some(cache) = self.outdated_cache {
            cache.forget(key);
        }

        let stored = self.inner.0.peek(key).await;
        if !matches!(stored, Err(barrier::Error::UnknownTerm { .. })) {
            return stored.map_err(|it| {
                if it.is_damage() { Error::damaged(key, it) } else { translate(it) }
            });
        }

        // A standby that answers no reads does not hear of a key rotation.
        self.barrier.refresh().await.map_err(translate)?;
        self.inner.peek(key).await
    }
}

#[async_trait]
impl View for ScanView<'_> {
    async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        self.peek(key).await
    }

    async fn peek(&self, key: &str) -> Result<Option<Bytes>> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        logical::budget::spend(1).await;
        if let Some(value) = self.earlier.lock().values.get(key) {
            return Ok(value.clone());
        }

        let value = self.read(key).await?;
        let mut earlier = self.earlier.lock();
        if earlier.try_add_bytes(key.len() + value.as_ref().map_or(0, Bytes::len)) {
            earlier.values.insert(key.to_owned(), value.clone());
        }
        Ok(value)
    }

    async fn list(&self, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let call = (prefix.to_owned(), after.to_owned(), limit);
        if let Some(page) = self.earlier.lock().pages.get(&call) {
            return Ok(page.clone());
        }

        let page = self.inner.list(prefix, after, limit).await?;
        let mut earlier = self.earlier.lock();
        if earlier.try_add_bytes(prefix.len() + page.keys.iter().map(String::len).sum::<usize>()) {
            earlier.pages.insert(call, page.clone());
        }
        Ok(page)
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
