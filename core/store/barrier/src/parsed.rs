//! The cache of parsed values, which saves the decryption and parsing of unchanged entries.
//!
//! A value is used only after its entry was read from the store and found unchanged. So the cache
//! cannot serve outdated data. Outdated values are still removed at once, because they are
//! plaintext. A commit removes its keys, and a read that began before cannot add them again.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Relaxed, SeqCst},
        },
    },
};

use crypto::aead::TAG_BYTES;
use parking_lot::RwLock;
use plugin_api::{Entry, Version};
use storage::LargeValues;

#[cfg(test)]
mod tests;

/// Maximum number of keys in the cache.
const PARSED_ENTRIES_MAX: usize = 32_768;
/// Maximum size of the cache. A parsed value counts as much as its stored entry.
const PARSED_BYTES_MAX: usize = 32 << 20;
/// Size above which a stored entry counts against [`LARGE_BYTES_MAX`], and not against its shard.
const LARGE_VALUE_BYTES: usize = 256 << 10;
/// Maximum size of all large values, in addition to [`PARSED_BYTES_MAX`].
const LARGE_BYTES_MAX: usize = 16 << 20;
/// Number of parts of the cache, each with its own lock and its share of the limits.
const SHARDS: usize = 32;

/// A parsed value of any type.
pub type Parsed = Arc<dyn Any + Send + Sync>;

/// Identity of a stored entry.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) struct EntryIdentity {
    pub(crate) version: Version,
    /// Authentication tag of the entry. A storage may repeat a version, for example after a restore.
    tag: Option<[u8; TAG_BYTES]>,
}

/// The read from which a value comes.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(crate) identity: EntryIdentity,
    /// Value of [`ParsedCache::now`] before the read.
    began: u64,
}

/// Parsed values by storage key and type. A new cache is disabled.
#[derive(Default)]
pub(crate) struct ParsedCache {
    shards: [PaddedShard; SHARDS],
    large: LargeValues,
    hasher: RandomState,
    /// The clock of the cache, which counts the removals. It shows whether a read began before a
    /// removal.
    clock: AtomicU64,
}

/// A shard on its own cache lines, so that readers of different shards do not slow each other.
#[derive(Default)]
#[repr(align(128))]
struct PaddedShard(RwLock<Shard>);

#[derive(Default)]
struct Shard {
    is_enabled: bool,
    /// Slots by the hash of their key. Eviction visits them in this order, and then starts again.
    slots: BTreeMap<u64, Slot>,
    /// Hash at which the next eviction begins.
    hand: u64,
    bytes: usize,
    /// Time of the last removal, on the clock of the cache.
    last_removal: u64,
}

/// The parsed values of one stored entry.
struct Slot {
    key: String,
    identity: EntryIdentity,
    values: Vec<(TypeId, Parsed)>,
    bytes: usize,
    /// Whether a read has used the slot since the eviction last passed it.
    is_used: AtomicBool,
}

impl Source {
    pub(crate) fn new(entry: &Entry, began: u64) -> Self {
        let tag = entry.value.last_chunk().copied();
        Self { identity: EntryIdentity { version: entry.version, tag }, began }
    }
}

// === impl ParsedCache ===

impl ParsedCache {
    /// Returns the time on the clock of the cache. A reader takes it before it reads the store.
    pub(crate) fn now(&self) -> u64 {
        self.clock.load(SeqCst)
    }

    pub(crate) fn hash(&self, key: &str) -> u64 {
        self.hasher.hash_one(key)
    }

    /// Returns the value of the type `id` that was parsed from this entry.
    pub(crate) fn get(&self, key: &str, identity: &EntryIdentity, id: TypeId) -> Option<Parsed> {
        let hash = self.hash(key);
        let shard = self.shard(hash)?.read();
        let slot = shard.slots.get(&hash).filter(|slot| slot.is_for(key, identity))?;
        let (_, value) = slot.values.iter().find(|(known, _)| *known == id)?;

        if !slot.is_used.load(Relaxed) {
            slot.is_used.store(true, Relaxed);
        }
        Some(Arc::clone(value))
    }

    /// Adds a value of the type `id` that was parsed from an entry of `bytes` bytes. Does nothing if
    /// the entry may have been replaced since it was read.
    pub(crate) fn insert(
        &self,
        key: &str,
        from: &Source,
        bytes: usize,
        id: TypeId,
        value: &Parsed,
    ) {
        let hash = self.hash(key);
        let Some(shard) = self.shard(hash) else { return };
        let is_large = bytes > LARGE_VALUE_BYTES;

        // A value may be slow to drop, so this list outlives the lock.
        let mut removed = Vec::new();
        let mut shard = shard.write();
        if !shard.is_enabled || shard.last_removal > from.began {
            return;
        }

        // The slot of the same entry keeps its values of other types. Any other slot is replaced.
        let mut slot = match shard.remove(hash) {
            Some(slot) if slot.is_for(key, &from.identity) => slot,
            outdated => {
                removed.extend(outdated);
                Slot::new(key, from.identity)
            }
        };
        if slot.values.iter().all(|(known, _)| *known != id) {
            slot.values.push((id, Arc::clone(value)));
            slot.bytes += if is_large { 0 } else { bytes };
        }
        let total_bytes = bytes * slot.values.len();

        shard.make_room(slot.bytes, &mut removed);
        shard.bytes += slot.bytes;
        shard.slots.insert(hash, slot);
        // The eviction of large values may lock this shard again.
        drop(shard);

        if is_large {
            self.count_large_value(hash, total_bytes);
        }
    }

    /// Counts a slot against [`LARGE_BYTES_MAX`], and evicts the large values that no longer fit.
    fn count_large_value(&self, hash: u64, bytes: usize) {
        for evicted in self.large.add(hash, bytes, LARGE_BYTES_MAX) {
            let _removed = self.shard(evicted).and_then(|shard| shard.write().remove(evicted));
        }
    }

    /// Removes the values of the keys with these hashes, after a commit has written them.
    pub(crate) fn forget(&self, hashes: &[u64]) {
        let now = self.tick();
        for &hash in hashes {
            // The slot is dropped after the lock is released.
            let _removed = self.shard(hash).and_then(|shard| {
                let mut shard = shard.write();
                shard.last_removal = shard.last_removal.max(now);
                shard.remove(hash)
            });
        }
    }

    /// Removes all values, and sets whether new ones are kept.
    pub(crate) fn reset(&self, is_enabled: bool) {
        let now = self.tick();
        for PaddedShard(shard) in &self.shards {
            let mut shard = shard.write();
            let empty =
                Shard { is_enabled, last_removal: shard.last_removal.max(now), ..Shard::default() };
            // The old values are dropped after the lock is released.
            let _removed = std::mem::replace(&mut *shard, empty);
            drop(shard);
        }
    }

    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, SeqCst) + 1
    }

    fn shard(&self, hash: u64) -> Option<&RwLock<Shard>> {
        self.shards.get(hash as usize % SHARDS).map(|padded| &padded.0)
    }
}

// === impl Shard ===

impl Shard {
    fn remove(&mut self, hash: u64) -> Option<Slot> {
        self.slots.remove(&hash).inspect(|slot| self.bytes -= slot.bytes)
    }

    /// Evicts slots until one more with this size fits. A used slot is passed over once (the clock
    /// algorithm).
    fn make_room(&mut self, bytes: usize, evicted: &mut Vec<Slot>) {
        while self.slots.len() >= PARSED_ENTRIES_MAX / SHARDS
            || self.bytes + bytes > PARSED_BYTES_MAX / SHARDS
        {
            let next = self.slots.range(self.hand..).next();
            let Some((&hash, slot)) = next.or_else(|| self.slots.first_key_value()) else { return };

            self.hand = hash.wrapping_add(1);
            if !slot.is_used.swap(false, Relaxed) {
                evicted.extend(self.remove(hash));
            }
        }
    }
}

// === impl Slot ===

impl Slot {
    fn new(key: &str, identity: EntryIdentity) -> Self {
        Self {
            key: key.to_owned(),
            identity,
            values: Vec::with_capacity(1),
            bytes: key.len(),
            is_used: AtomicBool::new(false),
        }
    }

    fn is_for(&self, key: &str, identity: &EntryIdentity) -> bool {
        self.identity == *identity && self.key == key
    }
}
