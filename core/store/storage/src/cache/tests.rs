//! Tests of the read cache with a storage whose calls can be delayed and can fail.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
};
use tokio::{sync::Semaphore, task::JoinHandle};

use crate::{Cache, CacheOptions, Inmem};

/// A storage in memory that counts reads, can delay its results and can fail the next write.
struct Probe {
    inmem: Inmem,
    gets: AtomicUsize,
    /// Semaphore that delays the test storage: each delayed call needs one permit to return.
    gate: Semaphore,
    held: Mutex<bool>,
    fail: Mutex<Option<Error>>,
}

impl Probe {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            inmem: Inmem::new(),
            gets: AtomicUsize::new(0),
            gate: Semaphore::new(0),
            held: Mutex::new(false),
            fail: Mutex::new(None),
        })
    }

    async fn pass(&self) {
        if *self.held.lock() {
            self.gate.acquire().await.unwrap().forget();
        }
    }

    fn hold(&self) {
        *self.held.lock() = true;
    }

    fn release(&self, answers: usize) {
        self.gate.add_permits(answers);
    }

    fn fail_next(&self, error: Error) {
        *self.fail.lock() = Some(error);
    }

    fn failure(&self) -> Result<()> {
        self.fail.lock().take().map_or(Ok(()), Err)
    }

    fn gets(&self) -> usize {
        self.gets.load(Ordering::SeqCst)
    }
}

#[async_trait]
impl Storage for Probe {
    fn capabilities(&self) -> Capabilities {
        self.inmem.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.gets.fetch_add(1, Ordering::SeqCst);
        let value = self.inmem.get(op, key).await;
        self.pass().await;
        value
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.inmem.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let versions = self.inmem.apply(op, checks, writes).await?;
        self.pass().await;
        self.failure().map(|()| versions)
    }
}

fn op() -> Op {
    Op::within(Duration::from_secs(30))
}

fn cached(probe: &Arc<Probe>) -> Arc<Cache> {
    Arc::new(Cache::new(probe.clone(), &CacheOptions::default()))
}

async fn put(storage: &dyn Storage, key: &str, value: &str) -> Result<()> {
    storage.put(op(), key, Bytes::copy_from_slice(value.as_bytes())).await.map(drop)
}

/// Reads the key `k` in a new task.
fn spawn_get(cache: &Arc<Cache>) -> JoinHandle<Result<Option<Entry>>> {
    let cache = cache.clone();
    tokio::spawn(async move { cache.get(op(), "k").await })
}

/// Writes the storage key `k` through the cache in a new task.
fn spawn_put(cache: &Arc<Cache>, value: &'static str) -> JoinHandle<Result<()>> {
    let cache = cache.clone();
    tokio::spawn(async move { put(&*cache, "k", value).await })
}

/// Reads `key`, and checks its value and the total number of reads of the storage.
async fn check(cache: &Cache, probe: &Probe, key: &str, want: Option<&str>, gets: usize) {
    let entry = cache.get(op(), key).await.unwrap();
    let value = entry.as_ref().map(|entry| &entry.value[..]);
    assert_eq!(value, want.map(str::as_bytes), "the value of {key}");
    assert_eq!(probe.gets(), gets, "reads that reached the storage, at {key}");
}

/// Lets spawned tasks run until they wait.
async fn settle() {
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn reads_and_writes_go_through() {
    let probe = Probe::new();
    let cache = cached(&probe);
    check(&cache, &probe, "missing", None, 1).await;
    check(&cache, &probe, "missing", None, 1).await;
    put(&*cache, "missing", "1").await.unwrap();
    check(&cache, &probe, "missing", Some("1"), 1).await;
    cache.delete(op(), "missing").await.unwrap();
    assert_eq!(cache.entries(), 0, "a deleted key must not occupy the cache");
    check(&cache, &probe, "missing", None, 2).await;
    check(&cache, &probe, "missing", None, 2).await;
    let writes = [Write::Put("a".into(), Bytes::from_static(b"x")), Write::Delete("a".into())];
    cache.apply(op(), &[], &writes).await.unwrap();
    check(&cache, &probe, "a", None, 3).await;
}

#[tokio::test]
async fn excluded_keys_are_never_held() {
    let probe = Probe::new();
    let cache = cached(&probe);
    put(&*cache, "sys/expire/x", "1").await.unwrap();
    check(&cache, &probe, "sys/expire/x", Some("1"), 1).await;
    check(&cache, &probe, "sys/expire/x", Some("1"), 2).await;
}

#[tokio::test]
async fn namespaces_exclude_the_same_keys_and_their_records_are_held() {
    for (key, reads) in [
        ("namespaces/1/sys/expire/x", 1),
        ("namespaces/1/logical/x", 0),
        ("namespaces/1/core/namespace-names/a", 0),
        ("core/namespaces/1", 0),
    ] {
        let probe = Probe::new();
        let cache = cached(&probe);
        put(&*cache, key, "1").await.unwrap();
        check(&cache, &probe, key, Some("1"), reads).await;
    }
}

#[tokio::test]
async fn records_of_auth_methods_are_cached_until_they_change() {
    for key in ["core/auth/1", "namespaces/1/core/auth/1"] {
        let probe = Probe::new();
        let cache = cached(&probe);
        for value in ["1", "2"] {
            put(&*cache, key, value).await.unwrap();
            check(&cache, &probe, key, Some(value), 0).await;
        }
        // A standby learns that the active node has changed the record.
        put(&probe.inmem, key, "3").await.unwrap();
        cache.forget(key);
        check(&cache, &probe, key, Some("3"), 1).await;
        check(&cache, &probe, key, Some("3"), 1).await;
    }
}

#[tokio::test]
async fn forget_and_purge() {
    let probe = Probe::new();
    let cache = cached(&probe);
    put(&*cache, "a", "1").await.unwrap();
    put(&probe.inmem, "a", "2").await.unwrap();
    check(&cache, &probe, "a", Some("1"), 0).await;
    cache.forget("a");
    check(&cache, &probe, "a", Some("2"), 1).await;
    put(&probe.inmem, "a", "3").await.unwrap();
    cache.purge();
    check(&cache, &probe, "a", Some("3"), 2).await;
    check(&cache, &probe, "a", Some("3"), 2).await;
}

#[tokio::test]
async fn a_read_that_overlaps_a_write_is_not_cached() {
    let probe = Probe::new();
    let cache = cached(&probe);
    put(&probe.inmem, "k", "old").await.unwrap();
    probe.hold();
    let reader = spawn_get(&cache);
    settle().await;
    let writer = spawn_put(&cache, "new");
    settle().await;
    probe.release(2);
    assert_eq!(reader.await.unwrap().unwrap().unwrap().value, "old");
    writer.await.unwrap().unwrap();
    check(&cache, &probe, "k", Some("new"), 1).await;
}

#[tokio::test]
async fn a_read_during_a_write_is_not_cached() {
    let probe = Probe::new();
    let cache = cached(&probe);
    put(&*cache, "k", "old").await.unwrap();
    probe.hold();
    let writer = spawn_put(&cache, "new");
    settle().await;
    for gets in 1..4 {
        let reader = spawn_get(&cache);
        settle().await;
        assert_eq!(probe.gets(), gets, "every read during the write goes to the storage");
        reader.abort();
    }
    *probe.held.lock() = false;
    probe.release(1);
    writer.await.unwrap().unwrap();
    check(&cache, &probe, "k", Some("new"), 3).await;
}

#[tokio::test]
async fn overlapping_writes_are_not_cached() {
    let probe = Probe::new();
    let cache = cached(&probe);
    probe.hold();
    let writers = ["1", "2"].map(|value| spawn_put(&cache, value));
    settle().await;
    *probe.held.lock() = false;
    probe.release(2);
    for writer in writers {
        writer.await.unwrap().unwrap();
    }
    let stored = probe.inmem.get(op(), "k").await.unwrap().unwrap();
    check(&cache, &probe, "k", std::str::from_utf8(&stored.value).ok(), 1).await;
}

#[tokio::test]
async fn a_write_of_unknown_outcome_leaves_the_key_uncached() {
    let probe = Probe::new();
    let cache = cached(&probe);
    probe.fail_next(Error::new(ErrorKind::Timeout, "lost").maybe_applied());
    put(&*cache, "k", "1").await.unwrap_err();
    check(&cache, &probe, "k", Some("1"), 1).await;
    check(&cache, &probe, "k", Some("1"), 2).await;
    put(&*cache, "k", "2").await.unwrap();
    check(&cache, &probe, "k", Some("2"), 3).await;
}

#[tokio::test]
async fn a_cancelled_write_leaves_the_key_uncached() {
    let probe = Probe::new();
    let cache = cached(&probe);
    probe.hold();
    let writer = spawn_put(&cache, "1");
    settle().await;
    writer.abort();
    assert!(writer.await.unwrap_err().is_cancelled());
    *probe.held.lock() = false;
    check(&cache, &probe, "k", Some("1"), 1).await;
    check(&cache, &probe, "k", Some("1"), 2).await;
}

#[tokio::test]
async fn a_failed_write_removes_the_entry() {
    let probe = Probe::new();
    let cache = cached(&probe);
    put(&*cache, "k", "1").await.unwrap();
    put(&probe.inmem, "seen", "1").await.unwrap();
    let seen = cache.get(op(), "seen").await.unwrap().unwrap();
    check(&cache, &probe, "seen", Some("1"), 1).await;
    put(&probe.inmem, "seen", "2").await.unwrap();
    let checks = [Check::VersionIs("seen".into(), seen.version)];
    let error = cache.apply(op(), &checks, &[Write::Delete("k".into())]).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Conflict);
    check(&cache, &probe, "k", Some("1"), 2).await;
    check(&cache, &probe, "k", Some("1"), 2).await;
    check(&cache, &probe, "seen", Some("2"), 3).await;
}

#[tokio::test]
async fn bounds_hold_and_used_entries_stay() {
    let probe = Probe::new();
    let options = CacheOptions { entries: 100, bytes: 1 << 20, excluded: Vec::new() };
    let cache = Cache::new(probe.clone(), &options);
    put(&cache, "hot", "1").await.unwrap();
    for n in 0..1_000 {
        put(&cache, &format!("cold/{n}"), "1").await.unwrap();
        check(&cache, &probe, "hot", Some("1"), 0).await;
    }
    assert!(cache.entries() <= 100, "{} entries", cache.entries());
    let options = CacheOptions { entries: 100, bytes: 10_000, excluded: Vec::new() };
    let cache = Cache::new(probe, &options);
    for n in 0..1_000 {
        put(&cache, &format!("k/{n}"), &"v".repeat(n)).await.unwrap();
        assert!(cache.bytes() <= 10_000, "{} bytes", cache.bytes());
    }
}

#[tokio::test]
async fn large_values_share_a_budget() {
    let probe = Probe::new();
    let options = CacheOptions { bytes: 1 << 20, ..CacheOptions::default() };
    let cache = Cache::new(probe.clone(), &options);
    put(&cache, "small", "1").await.unwrap();
    let (large, huge) = ("v".repeat(200_000), "v".repeat(300_000));
    for (key, gets) in [("a", 1), ("b", 2), ("c", 3)] {
        put(&cache, key, &large).await.unwrap();
        check(&cache, &probe, key, Some(&large), gets).await;
        check(&cache, &probe, key, Some(&large), gets).await;
    }
    put(&cache, "huge", &huge).await.unwrap();
    check(&cache, &probe, "huge", Some(&huge), 4).await;
    check(&cache, &probe, "huge", Some(&huge), 5).await;
    check(&cache, &probe, "small", Some("1"), 5).await;
    check(&cache, &probe, "b", Some(&large), 5).await;
    check(&cache, &probe, "a", Some(&large), 6).await;
    put(&cache, "a", "new").await.unwrap();
    check(&cache, &probe, "a", Some("new"), 6).await;
}

#[tokio::test]
async fn a_pin_lasts_until_a_write_or_the_end_of_its_guard() {
    let op = Op::within(Duration::from_secs(60));
    let probe = Probe::new();
    let cache = Cache::new(probe.clone(), &CacheOptions::default());
    let exists = async |key| cache.get(op, key).await.unwrap().is_some();
    let names = async || cache.list(op, "core/", "", 0).await.unwrap().keys;

    let pins = cache.pin(&["core/", "core/a", "core/b"]);
    assert!(!exists("core/a").await && !exists("core/b").await && names().await.is_empty());
    probe.put(op, "core/b", "1".into()).await.unwrap();
    assert!(!exists("core/b").await && names().await.is_empty());

    cache.put(op, "core/a", "1".into()).await.unwrap();
    assert!(exists("core/a").await);
    assert_eq!(names().await, ["a", "b"]);

    drop(pins);
    assert!(exists("core/b").await);
}
