//! A storage with injected faults.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use plugin_api::{Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Storage, Version, Write};
use storage::Inmem;
use tokio::sync::Notify;

/// An in-memory storage that can time out, fail, conflict, block and panic on demand.
#[derive(Default)]
pub(super) struct FlakyStorage {
    inner: Inmem,
    times_out: AtomicBool,
    disconnects: AtomicBool,
    /// Number of write batches until the test storage rejects one; 0 for never.
    rejects_in: AtomicUsize,
    is_disconnected: AtomicBool,
    conflicts: AtomicBool,
    full: AtomicBool,
    deleted_next: Mutex<Option<String>>,
    /// Key suffix that injects a fault: the test storage panics when a matching key is read.
    panics: Mutex<Option<String>>,
    /// Number of write batches that the test storage has received.
    batches: AtomicUsize,
    /// Maximum number of checks and of writes per batch; 0 for the default limit.
    batch_max: AtomicUsize,
    batch_bytes_max: Option<usize>,
    pub(super) key_bytes_max: Option<usize>,
    /// Key suffix that makes the next matching storage call block.
    blocked_key: Mutex<Option<String>>,
    /// Key suffix that injects a fault: the next batch with a matching key is applied, but its call
    /// then blocks.
    blocked_return: Mutex<Option<String>>,
    arrived: Notify,
    released: Notify,
}

impl FlakyStorage {
    pub(super) fn with_max_value_bytes(bytes: usize) -> Self {
        Self { inner: Inmem::with_max_value_bytes(bytes), ..Self::default() }
    }

    pub(super) fn with_max_batch_bytes(bytes: usize) -> Self {
        Self { batch_bytes_max: Some(bytes), ..Self::default() }
    }

    /// Returns a storage with the lowest limits of an entry, and with these limits of a batch.
    pub(super) fn with_minimums(writes: usize, bytes: usize) -> Self {
        Self {
            batch_max: writes.into(),
            batch_bytes_max: Some(bytes),
            key_bytes_max: Some(storage::KEY_BYTES_MIN),
            ..Self::with_max_value_bytes(storage::VALUE_BYTES_MIN)
        }
    }

    /// Makes the test storage apply the next batch, but return a timeout.
    pub(super) fn time_out_next(&self) {
        self.times_out.store(true, Ordering::SeqCst);
    }

    /// Makes the storage unreachable after the next timeout or rejected batch.
    pub(super) fn disconnect_after_fault(&self) {
        self.disconnects.store(true, Ordering::SeqCst);
    }

    /// Makes all further write batches of the test storage fail with a conflict.
    pub(super) fn conflict(&self) {
        self.conflicts.store(true, Ordering::SeqCst);
    }

    /// Simulates another writer that deletes this storage key just before the next batch.
    pub(super) fn delete_before_next_batch(&self, key: String) {
        *self.deleted_next.lock() = Some(key);
    }

    /// Makes the storage panic when a key with this ending is read.
    pub(super) fn panic_at(&self, end: &str) {
        *self.panics.lock() = Some(end.to_owned());
    }

    pub(super) fn batches(&self) -> usize {
        self.batches.load(Ordering::SeqCst)
    }

    /// Makes the test storage reject a future write batch. `number` is 1 for the next batch.
    pub(super) fn reject_batch(&self, number: usize) {
        self.rejects_in.store(number, Ordering::SeqCst);
    }

    /// Reports whether the test storage is still set to reject a future batch.
    pub(super) fn will_reject_batch(&self) -> bool {
        self.rejects_in.load(Ordering::SeqCst) > 0
    }

    pub(super) fn set_full(&self, full: bool) {
        self.full.store(full, Ordering::SeqCst);
    }

    pub(super) fn limit_batches(&self, max: usize) {
        self.batch_max.store(max, Ordering::SeqCst);
    }

    /// Blocks the next storage call whose key ends with `ending`, until [`unblock`](Self::unblock)
    /// is called.
    pub(super) fn block_at(&self, ending: &str) {
        *self.blocked_key.lock() = Some(ending.to_owned());
    }

    /// Applies the next batch, but blocks its call until [`unblock`](Self::unblock).
    pub(super) fn block_next_return(&self) {
        self.block_return_at("");
    }

    /// Makes the test storage apply the next batch that writes a key with this suffix, and then
    /// block instead of returning.
    pub(super) fn block_return_at(&self, ending: &str) {
        *self.blocked_return.lock() = Some(ending.to_owned());
    }

    /// Waits until a storage call is blocked.
    pub(super) async fn call_blocked(&self) {
        self.arrived.notified().await;
    }

    pub(super) fn unblock(&self) {
        self.released.notify_one();
    }

    /// Waits until a storage call is blocked, and unblocks it after other requests have proceeded
    /// as far as possible.
    pub(super) async fn unblock_late(&self) {
        self.call_blocked().await;
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        self.unblock();
    }

    async fn block_if_requested(&self, key: &str) {
        let waits =
            self.blocked_key.lock().take_if(|ending| key.ends_with(ending.as_str())).is_some();
        if waits {
            self.block().await;
        }
    }

    async fn block(&self) {
        self.arrived.notify_one();
        self.released.notified().await;
    }

    pub(super) fn reconnect(&self) {
        self.is_disconnected.store(false, Ordering::SeqCst);
    }

    fn check_connection(&self) -> Result<(), Error> {
        match self.is_disconnected.load(Ordering::SeqCst) {
            true => Err(Error::new(ErrorKind::Unavailable, "the storage is disconnected")),
            false => Ok(()),
        }
    }
}

#[async_trait]
impl Storage for FlakyStorage {
    fn capabilities(&self) -> Capabilities {
        let mut capabilities = self.inner.capabilities();
        capabilities.max_key_bytes = self.key_bytes_max.unwrap_or(capabilities.max_key_bytes);
        let bytes = self.batch_bytes_max.unwrap_or(capabilities.max_batch_bytes);
        match self.batch_max.load(Ordering::SeqCst) {
            0 => capabilities.with_batches(capabilities.max_batch_ops, bytes),
            max => capabilities.with_batches(max, bytes),
        }
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>, Error> {
        self.check_connection()?;
        self.capabilities().check_entry(key, 0)?;
        // The proofs of the seals read the keyring at any time.
        if key != "core/keyring" {
            self.block_if_requested(key).await;
        }
        let panics = self.panics.lock().as_ref().is_some_and(|end| key.ends_with(end));
        assert!(!panics, "on purpose, at {key}");
        self.inner.get(op, key).await
    }

    /// Lists a storage folder with at most two names per page, to test pagination.
    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page, Error> {
        self.check_connection()?;
        let few = if limit == 0 { 2 } else { limit.min(2) };
        self.inner.list(op, prefix, after, few).await
    }

    async fn apply(
        &self,
        op: Op,
        checks: &[Check],
        writes: &[Write],
    ) -> Result<Vec<Version>, Error> {
        self.check_connection()?;
        if self.full.load(Ordering::SeqCst) && writes.iter().any(|it| matches!(it, Write::Put(..)))
        {
            return Err(Error::new(ErrorKind::Full, "no space is left"));
        }
        if checks.len().max(writes.len()) > self.capabilities().max_batch_ops {
            return Err(Error::new(ErrorKind::TooLarge, "too many operations in one batch"));
        }
        for write in writes {
            let key = write.key();
            assert!(mount::keys::known_rule(key).is_some(), "add {key:?} to mount::keys");
            self.block_if_requested(key).await;
        }
        self.batches.fetch_add(1, Ordering::SeqCst);
        let (order, next) = (Ordering::SeqCst, |number: usize| number.checked_sub(1));
        if self.rejects_in.fetch_update(order, order, next) == Ok(1) {
            self.is_disconnected.store(self.disconnects.swap(false, order), order);
            return Err(Error::new(ErrorKind::Unavailable, "the storage rejects the batch"));
        }
        if self.conflicts.load(Ordering::SeqCst) {
            return Err(Error::new(ErrorKind::Conflict, "another batch has changed the data"));
        }
        let deleted = self.deleted_next.lock().take();
        if let Some(key) = deleted {
            self.inner.delete(op, &key).await?;
        }
        let versions = self.inner.apply(op, checks, writes).await?;
        let is_written =
            |end: &mut String| writes.iter().any(|it| it.key().ends_with(end.as_str()));
        if self.blocked_return.lock().take_if(is_written).is_some() {
            self.block().await;
        }
        if !self.times_out.swap(false, Ordering::SeqCst) {
            return Ok(versions);
        }
        self.is_disconnected
            .store(self.disconnects.swap(false, Ordering::SeqCst), Ordering::SeqCst);
        Err(Error::new(ErrorKind::Timeout, "the storage call timed out").maybe_applied())
    }
}
