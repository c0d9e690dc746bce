//! Runs the conformance suite on the storage in memory, on each layer, and on the whole stack.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use conformance::{Random, seed, storage::Factory};
use plugin_api::{Capabilities, Check, Entry, Op, Page, Result, Storage, Version, Write};
use storage::{Cache, CacheOptions, GroupCommit, Inmem, Limits, Retry, StackOptions, stack};

/// Test factory that always returns the same storage.
struct Shared(Arc<dyn Storage>);

#[async_trait]
impl Factory for Shared {
    async fn open(&self) -> Result<Arc<dyn Storage>> {
        Ok(self.0.clone())
    }

    async fn second(&self) -> Result<Option<Arc<dyn Storage>>> {
        Ok(Some(self.0.clone()))
    }
}

/// A storage with random delays before and after each call, so that concurrent calls are reordered.
struct SlowStorage {
    inner: Inmem,
    calls: AtomicU64,
    seed: u64,
}

impl SlowStorage {
    async fn delay(&self) {
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        match Random::new(self.seed ^ call).below(6) {
            0 => tokio::time::sleep(Duration::from_micros(300)).await,
            1..4 => tokio::task::yield_now().await,
            _ => (),
        }
    }
}

#[async_trait]
impl Storage for SlowStorage {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.delay().await;
        let answer = self.inner.get(op, key).await;
        self.delay().await;
        answer
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inner.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        self.delay().await;
        let answer = self.inner.apply(op, checks, writes).await;
        self.delay().await;
        answer
    }
}

fn slow() -> Arc<dyn Storage> {
    Arc::new(SlowStorage { inner: Inmem::new(), calls: AtomicU64::new(0), seed: seed() })
}

async fn check(storage: Arc<dyn Storage>) {
    conformance::storage::all(&Shared(storage)).await.assert_ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn inmem() {
    let report = conformance::storage::all(&Shared(Arc::new(Inmem::new()))).await;
    testkit::manual::assert_row("inmem", &report);
}

#[tokio::test(flavor = "multi_thread")]
async fn limits() {
    check(Arc::new(Limits::new(Arc::new(Inmem::new()), 4))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry() {
    check(Arc::new(Retry::new(Arc::new(Inmem::new())))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_commit() {
    check(Arc::new(GroupCommit::new(slow()))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cache() {
    check(Arc::new(Cache::new(Arc::new(Inmem::new()), &CacheOptions::default()))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cache_over_a_storage_whose_answers_overtake_each_other() {
    check(Arc::new(Cache::new(slow(), &CacheOptions::default()))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tiny_cache_over_a_storage_whose_answers_overtake_each_other() {
    let options = CacheOptions { entries: 4, bytes: 4_000, excluded: Vec::new() };
    check(Arc::new(Cache::new(slow(), &options))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn whole_stack() {
    check(stack(slow(), &StackOptions::default()).storage()).await;
}
