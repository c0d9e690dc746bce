//! The cache of parsed values, which saves the decryption and parsing of unchanged entries.
//!
//! A value is used only after its entry was read from the store and found unchanged. So the cache
//! cannot serve outdated data. Its entries are removed early all the same, because they are
//! plaintext: a commit removes its keys, and a read that began before cannot add them again.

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
pub(crate) struct Stamp {
    pub(crate) version: Version,
    /// Authentication tag of the entry. A storage may repeat a version, for example after a restore.
    tag: Option<[u8; TAG_BYTES]>,
}

/// The read from which a value comes.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(crate) stamp: Stamp,
    /// Value of [`ParsedCache::now`] before the read.
    began: u64,
}

/// Parsed values by storage key and type. A new cache is disabled.
#[derive(Default)]
pub(crate) struct ParsedCache {
    shards: [Padded; SHARDS],
    large: LargeValues,
    hasher: RandomState,
    /// Number of removals so far.
    clock: AtomicU64,
}

/// A shard on its own cache lines, so that readers of different shards do not slow each other.
#[derive(Default)]
#[repr(align(128))]
struct Padded(RwLock<Shard>);

#[derive(Default)]
struct Shard {
    is_enabled: bool,
    /// Slots by the hash of their key. Eviction goes round in this order.
    slots: BTreeMap<u64, Slot>,
    /// Hash at which the next eviction begins.
    hand: u64,
    bytes: usize,
    /// Time of the last removal, on the clock of the cache.
    removed: u64,
}

/// The parsed values of one stored entry.
struct Slot {
    key: String,
    stamp: Stamp,
    values: Vec<(TypeId, Parsed)>,
    bytes: usize,
    /// Whether a read has used the slot since the eviction last passed it.
    is_used: AtomicBool,
}

impl Source {
    pub(crate) fn new(entry: &Entry, began: u64) -> Self {
        let tag = entry.value.last_chunk().copied();
        Self { stamp: Stamp { version: entry.version, tag }, began }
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
    pub(crate) fn get(&self, key: &str, stamp: &Stamp, id: TypeId) -> Option<Parsed> {
        let hash = self.hash(key);
        let shard = self.shard(hash)?.read();
        let slot = shard.slots.get(&hash).filter(|slot| slot.is_for(key, stamp))?;
        let (_, value) = slot.values.iter().find(|(known, _)| *known == id)?;
        if !slot.is_used.load(Relaxed) {
            slot.is_used.store(true, Relaxed);
        }
        Some(Arc::clone(value))
    }

    /// Adds a value that was parsed from an entry of `bytes` bytes, unless the entry may have been
    /// replaced since it was read.
    pub(crate) fn insert(&self, key: &str, from: &Source, bytes: usize, value: (TypeId, &Parsed)) {
        let (hash, (id, value)) = (self.hash(key), value);
        let Some(shard) = self.shard(hash) else { return };
        let is_large = bytes > LARGE_VALUE_BYTES;
        // A value may be slow to drop, so this list outlives the lock.
        let mut removed = Vec::new();
        let mut shard = shard.write();
        if !shard.is_enabled || shard.removed > from.began {
            return;
        }
        let mut slot = match shard.remove(hash) {
            Some(slot) if slot.is_for(key, &from.stamp) => slot,
            outdated => {
                removed.extend(outdated);
                Slot::new(key, from.stamp)
            }
        };
        if slot.values.iter().all(|(known, _)| *known != id) {
            slot.values.push((id, Arc::clone(value)));
            slot.bytes += if is_large { 0 } else { bytes };
        }
        let total = bytes * slot.values.len();
        shard.make_room(slot.bytes, &mut removed);
        shard.bytes += slot.bytes;
        shard.slots.insert(hash, slot);
        drop(shard);
        if is_large {
            for evicted in self.large.add(hash, total, LARGE_BYTES_MAX) {
                let _removed = self.shard(evicted).and_then(|it| it.write().remove(evicted));
            }
        }
    }

    /// Removes the values of the keys with these hashes, after a commit has written them.
    pub(crate) fn forget(&self, hashes: &[u64]) {
        let now = self.tick();
        for &hash in hashes {
            let _removed = self.shard(hash).and_then(|shard| {
                let mut shard = shard.write();
                shard.removed = shard.removed.max(now);
                shard.remove(hash)
            });
        }
    }

    /// Removes all values, and sets whether new ones are kept.
    pub(crate) fn reset(&self, is_enabled: bool) {
        let now = self.tick();
        for Padded(shard) in &self.shards {
            let mut shard = shard.write();
            let empty = Shard { is_enabled, removed: shard.removed.max(now), ..Shard::default() };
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
    fn new(key: &str, stamp: Stamp) -> Self {
        let (values, is_used) = (Vec::with_capacity(1), AtomicBool::new(false));
        Self { key: key.to_owned(), stamp, values, bytes: key.len(), is_used }
    }

    fn is_for(&self, key: &str, stamp: &Stamp) -> bool {
        self.stamp == *stamp && self.key == key
    }
}
