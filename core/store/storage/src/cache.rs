//! The cache layer. It also caches that a key does not exist.
//!
//! These rules keep reads linearizable:
//!
//! - A write removes the cache entry before it is sent, and no entry is added until the write has
//!   ended.
//! - A read adds its value only if nothing has changed in the shard since the read began.
//! - After overlapping writes of a key neither value is added, because their order is unknown.
//! - A write with an unknown outcome may take effect later, so its key is not cached for a while.

use std::{
    cmp::Reverse,
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

use async_trait::async_trait;
use metrics::Counter;
use plugin_api::{
    Capabilities, Check, ClusteredStorage, Entry, Error, Op, Page, Result, Storage, Version, Write,
};

pub use self::pinned::PinGuard;
use crate::{
    LargeValues,
    cache::{
        pinned::Pins,
        shard::{Lookup, Shard, WriteOutcome},
    },
};

mod pinned;
mod shard;
#[cfg(test)]
mod tests;

/// Maximum number of shards of the storage cache. Each has its own limits, so a small cache has
/// fewer.
const SHARDS_MAX: usize = 64;
/// Minimum number of entries of a shard of the storage cache.
const SHARD_ENTRIES_MIN: usize = 64;
/// Prefixes that are never excluded. Each request to a namespace reads its record, name or ID, and
/// each login the record of its auth method.
const ALWAYS_CACHED: [&str; 2] = ["core/namespace", "core/auth/"];

/// Limits of the storage cache.
#[derive(Clone, Debug)]
pub struct CacheOptions {
    /// Maximum number of entries in the storage cache.
    pub entries: usize,
    /// Maximum size of the storage cache in bytes, including the overhead of each entry. Values
    /// that are too large for a shard may use half as much in addition.
    pub bytes: usize,
    /// Prefixes of the storage keys that are never cached, in each namespace.
    pub excluded: Vec<String>,
}

/// Storage layer that keeps the values of recently used keys in memory.
pub struct Cache {
    inner: Arc<dyn Storage>,
    shards: Box<[Shard]>,
    /// The budget that all shards share for values that are too large for one shard.
    large: LargeValues,
    large_bytes_max: usize,
    hasher: RandomState,
    excluded: Vec<String>,
    pins: Pins,
    counters: Counters,
}

struct Counters {
    hit: Counter,
    miss: Counter,
    write: Counter,
    delete: Counter,
}

/// The hash of a storage key, and the shard that caches the key.
struct KeyLocation<'a> {
    shard: &'a Shard,
    hash: u64,
}

/// Guard for storage writes that the cache tracks while they run. If this guard is dropped before
/// [`finish`](Self::finish), their outcome is unknown.
struct WriteGuard<'a> {
    cache: &'a Cache,
    keys: Vec<TrackedKey<'a>>,
}

/// A storage key whose running write the cache tracks.
struct TrackedKey<'a> {
    shard: &'a Shard,
    hash: u64,
    key: &'a str,
    /// Position of the last write of this storage key in the batch.
    index: usize,
}

// === impl CacheOptions ===

impl Default for CacheOptions {
    /// Returns cache limits of 131,072 entries and 64 MiB. The keys below `core/` and the leases
    /// below `sys/expire/` are not cached, except for `ALWAYS_CACHED`. `core/` has the keys that
    /// several nodes write or watch, and requests rarely read there.
    fn default() -> Self {
        let excluded = ["core/", "sys/expire/"];
        Self { entries: 131_072, bytes: 64 << 20, excluded: excluded.map(str::to_owned).to_vec() }
    }
}

// === impl Cache ===

impl Cache {
    /// Adds a read cache to a storage.
    pub fn new(inner: Arc<dyn Storage>, options: &CacheOptions) -> Self {
        let wanted = (options.entries / SHARD_ENTRIES_MIN).clamp(1, SHARDS_MAX);
        // `shard_at` needs a power of two.
        let count = 1_usize << wanted.ilog2();
        let entries = options.entries / count;
        let bytes = options.bytes / count;

        let counter = |event: &str| metrics::counter!(format!("vault.cache.{event}"));
        Self {
            inner,
            shards: (0..count).map(|_| Shard::new(entries, bytes)).collect(),
            large: LargeValues::default(),
            large_bytes_max: options.bytes / 2,
            hasher: RandomState::new(),
            excluded: options.excluded.clone(),
            pins: Pins::default(),
            counters: Counters {
                hit: counter("hit"),
                miss: counter("miss"),
                write: counter("write"),
                delete: counter("delete"),
            },
        }
    }

    /// Caches the first read of each of these keys, and the first full listing of each of these
    /// folders, while the guard lives. This also applies to excluded keys.
    ///
    /// A write of this process ends the pin of its key. No other process, and no earlier write, may
    /// change the pinned data during that time.
    pub fn pin(&self, names: &[&'static str]) -> PinGuard<'_> {
        self.pins.set(names)
    }

    /// Removes a key from the storage cache, because another node has changed it.
    pub fn forget(&self, key: &str) {
        self.pins.forget(key);
        if let Some(KeyLocation { shard, hash }) = self.locate(key) {
            shard.forget(hash, key);
        }
    }

    /// Removes all cache entries, because other nodes may have changed any key.
    pub fn purge(&self) {
        self.pins.clear();
        self.shards.iter().for_each(Shard::purge);
    }

    /// Returns the number of cache entries, including those that record a missing key.
    pub fn entries(&self) -> usize {
        self.shards.iter().map(Shard::entries).sum()
    }

    /// Returns the size of the storage cache in bytes, without its large values.
    pub fn bytes(&self) -> usize {
        self.shards.iter().map(Shard::bytes).sum()
    }

    /// Returns the shard of a key. The result is never `None`, but the `Option` avoids indexing.
    fn locate(&self, key: &str) -> Option<KeyLocation<'_>> {
        let hash = self.hasher.hash_one(key);
        self.shard_at(hash).map(|shard| KeyLocation { shard, hash })
    }

    fn shard_at(&self, hash: u64) -> Option<&Shard> {
        // The hash table of a shard uses the lowest and the highest bits of the hash, so the middle
        // bits choose the shard.
        let index = (hash >> 32) as usize & (self.shards.len() - 1);
        self.shards.get(index)
    }

    /// Adds a large value that a shard has cached to the shared budget. Evicts the values that no
    /// longer fit into that budget.
    fn count_large(&self, hash: u64, bytes: usize) {
        for evicted in self.large.add(hash, bytes, self.large_bytes_max) {
            if let Some(shard) = self.shard_at(evicted) {
                shard.evict(evicted);
            }
        }
    }

    /// Reports whether the cache may keep a key. The prefixes apply to the part of the key within
    /// its namespace.
    fn is_cacheable(&self, key: &str) -> bool {
        let (_, key) = crate::ownership::split_namespace(key);
        ALWAYS_CACHED.iter().any(|it| key.starts_with(it))
            || !self.excluded.iter().any(|it| key.starts_with(it))
    }

    /// Registers the start of storage writes with the cache. Their keys are not cached until the
    /// writes have ended.
    fn track_writes<'a>(&'a self, writes: &'a [Write]) -> WriteGuard<'a> {
        let mut keys: Vec<(&str, usize)> = writes.iter().map(Write::key).zip(0..).collect();
        // If a key is written several times, the last write counts.
        keys.sort_unstable_by_key(|&(key, index)| (key, Reverse(index)));
        keys.dedup_by_key(|&mut (key, _)| key);

        let keys = keys.into_iter().filter_map(|(key, index)| self.track(key, index)).collect();
        WriteGuard { cache: self, keys }
    }

    /// Removes a key from the cache, and registers the start of its write.
    fn track<'a>(&'a self, key: &'a str, index: usize) -> Option<TrackedKey<'a>> {
        self.pins.forget(key);

        let KeyLocation { shard, hash } = self.locate(key)?;
        shard.begin(hash, key);
        Some(TrackedKey { shard, hash, key, index })
    }
}

#[async_trait]
impl Storage for Cache {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        let Some(KeyLocation { shard, hash }) = self.locate(key) else {
            return self.inner.get(op, key).await;
        };

        let version = match shard.lookup(hash, key) {
            Lookup::Hit(entry) => {
                self.counters.hit.increment(1);
                return Ok(entry);
            }
            Lookup::Miss(version) => version,
        };
        self.counters.miss.increment(1);

        let read = || self.inner.get(op, key);
        // All reads of a pinned key share the result of the first one.
        let entry = match self.pins.get(key) {
            Some(first) => Box::pin(first.entry.get_or_try_init(read)).await?.clone(),
            None => read().await?,
        };

        if self.is_cacheable(key)
            && let Some(bytes) = shard.install(hash, key, entry.clone(), version)
        {
            self.count_large(hash, bytes);
        }
        Ok(entry)
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let list = || self.inner.list(op, prefix, after, limit);
        // The only cached listing is the first page of a pinned folder, at the default page size.
        match self.pins.get(prefix).filter(|_| after.is_empty() && limit == 0) {
            Some(first) => first.page.get_or_try_init(list).await.cloned(),
            None => list().await,
        }
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        match writes {
            [Write::Delete(_)] => self.counters.delete.increment(1),
            _ => self.counters.write.increment(1),
        }

        let guard = self.track_writes(writes);
        let result = self.inner.apply(op, checks, writes).await;
        guard.finish(writes, &result);

        if result.is_err() {
            // The checks may come from outdated cache entries. A retry must read the stored values.
            checks.iter().for_each(|check| self.forget(check.key()));
        }
        result
    }

    async fn health(&self, op: Op) -> Result<()> {
        self.inner.health(op).await
    }

    async fn close(&self) -> Result<()> {
        self.purge();
        self.inner.close().await
    }

    fn clustered(&self) -> Option<&dyn ClusteredStorage> {
        self.inner.clustered()
    }
}

// === impl WriteGuard ===

impl WriteGuard<'_> {
    /// Updates the cache with the result of the storage writes.
    fn finish(mut self, writes: &[Write], result: &Result<Vec<Version>>) {
        for TrackedKey { shard, hash, key, index } in std::mem::take(&mut self.keys) {
            let outcome = match result {
                Ok(versions) if self.cache.is_cacheable(key) => {
                    outcome_of_write(writes.get(index), versions.get(index))
                }
                Ok(_) => WriteOutcome::Uncacheable,
                Err(Error { maybe_applied: true, .. }) => WriteOutcome::Unknown,
                Err(_) => WriteOutcome::Uncacheable,
            };
            shard.end(hash, key, outcome);
        }
    }
}

/// Returns what the cache may keep for a written key. A deleted key is cached only after a read.
/// Most deleted keys, such as old versions of secrets, are never read again, and would evict useful
/// entries.
fn outcome_of_write(write: Option<&Write>, version: Option<&Version>) -> WriteOutcome {
    match (write, version) {
        (Some(Write::Put(_, value)), Some(&version)) => {
            WriteOutcome::Written(Entry { value: value.clone(), version })
        }
        _ => WriteOutcome::Uncacheable,
    }
}

impl Drop for WriteGuard<'_> {
    fn drop(&mut self) {
        // `finish` takes all keys, so any that remain belong to a cancelled call.
        for TrackedKey { shard, hash, key, .. } in &self.keys {
            shard.end(*hash, key, WriteOutcome::Unknown);
        }
    }
}
