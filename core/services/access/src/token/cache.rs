//! Cache of the identities of tokens, which every request uses.
//!
//! An identity is added only if no token has changed since its record was read. A committed change
//! of a token removes its identity. So the cache is never older than the store.
//!
//! When a token with children ends, a counter grows. This invalidates the cached identities of all
//! tokens with a parent.
//!
//! Tokens are found by a hash with a random key and then compared in constant time, so response
//! times reveal nothing about cached tokens.

use std::{
    collections::HashMap,
    hash::{BuildHasher, BuildHasherDefault, Hasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, RwLock};

use crate::Identity;

#[cfg(test)]
mod tests;

/// Number of shards of the token cache; a power of two.
const SHARDS: u64 = 32;

/// Maximum number of tokens in a shard of the token cache. A full shard is emptied.
pub(crate) const SHARD_ENTRIES_MAX: usize = 1024;

/// Maximum memory for the names of the policies of the tokens in a shard.
const SHARD_BYTES_MAX: usize = 2 << 20;

/// Cache of token entries.
pub(crate) struct TokenCache {
    hasher: RandomState,
    shards: Vec<RwLock<Shard>>,
    index: Mutex<Index>,
    /// Number of parent tokens that have ended. Changes only while `index` is locked.
    ended_parents: AtomicU64,
}

type Shard = HashMap<u64, CacheEntry, BuildHasherDefault<PassthroughHasher>>;

struct CacheEntry {
    identity: Arc<Identity>,
    /// Value of the counter [`TokenCache::ended_parents`] when all ancestors of the cached token
    /// were known to be valid.
    ended_parents: u64,
}

/// Finds cached identities by token ID.
#[derive(Default)]
struct Index {
    /// Counter of token changes. It keeps an identity that was read before a change out of the
    /// cache.
    generation: u64,
    hashes: HashMap<Arc<str>, u64>,
    /// Size of the names of policies that each shard has got since it was last full.
    added_bytes: HashMap<u64, usize>,
}

impl Default for TokenCache {
    fn default() -> Self {
        Self {
            hasher: RandomState::new(),
            shards: (0..SHARDS).map(|_| RwLock::default()).collect(),
            index: Mutex::default(),
            ended_parents: AtomicU64::new(0),
        }
    }
}

impl TokenCache {
    /// Returns the cached identity of a token.
    pub(crate) fn find(&self, token: &str) -> Option<Arc<Identity>> {
        let hash = self.hasher.hash_one(token);
        let shard = self.shard(hash)?.read();
        let CacheEntry { identity, ended_parents } = shard.get(&hash)?;

        let current = identity.entry.parent.is_empty()
            || *ended_parents == self.ended_parents.load(Ordering::Acquire);
        (current && identity.has_token(token)).then(|| Arc::clone(identity))
    }

    /// Returns the number of token changes so far. Callers of [`insert`](Self::insert) need it
    /// before they read the token record.
    pub(crate) fn generation(&self) -> u64 {
        self.index.lock().generation
    }

    /// Caches the identity of a token, unless any token has changed since `generation`.
    pub(crate) fn insert(&self, identity: &Arc<Identity>, token: &str, generation: u64) {
        let hash = self.hasher.hash_one(token);
        let mut index = self.index.lock();
        if index.generation != generation {
            return;
        }

        let Some(shard) = self.shard(hash) else { return };
        let mut shard = shard.write();

        let bytes = identity.bytes_of_names();
        let added = index.added_bytes.entry(hash % SHARDS).or_default();
        *added += bytes;
        if shard.len() >= SHARD_ENTRIES_MAX || *added > SHARD_BYTES_MAX {
            *added = bytes;
            for (_, old) in shard.drain() {
                index.hashes.remove(&old.identity.caller.token_id);
            }
        }

        let ended_parents = self.ended_parents.load(Ordering::Acquire);
        let cached = CacheEntry { identity: Arc::clone(identity), ended_parents };
        if let Some(old) = shard.insert(hash, cached) {
            index.hashes.remove(&old.identity.caller.token_id);
        }
        index.hashes.insert(Arc::clone(&identity.caller.token_id), hash);
    }

    /// Removes the cached identity of a changed token.
    pub(crate) fn forget(&self, id: &str) {
        let mut index = self.index.lock();
        index.generation += 1;

        let Some(hash) = index.hashes.remove(id) else { return };
        if let Some(shard) = self.shard(hash) {
            shard.write().remove(&hash);
        }
    }

    /// Invalidates the cached identities of all tokens that have a parent.
    pub(crate) fn forget_descendants(&self) {
        let mut index = self.index.lock();
        index.generation += 1;
        self.ended_parents.fetch_add(1, Ordering::Release);
    }

    /// Empties the token cache.
    pub(crate) fn clear(&self) {
        let mut index = self.index.lock();
        index.generation += 1;
        index.hashes.clear();
        for shard in &self.shards {
            shard.write().clear();
        }
    }

    fn shard(&self, hash: u64) -> Option<&RwLock<Shard>> {
        self.shards.get(usize::try_from(hash % SHARDS).ok()?)
    }
}

/// Hasher for keys that are hashes already.
#[derive(Default)]
struct PassthroughHasher(u64);

impl Hasher for PassthroughHasher {
    fn finish(&self) -> u64 {
        // All keys of a shard have the same lowest bits, but `HashMap` needs different ones there.
        self.0.rotate_right(SHARDS.trailing_zeros())
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(byte);
        }
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}
