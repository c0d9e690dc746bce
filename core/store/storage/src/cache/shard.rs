//! One shard of the cache: a hash table with limits, and the writes that are under way.
//!
//! Entries are evicted by the CLOCK algorithm. A hit marks its entry; the clock hand clears the
//! mark at the first pass and evicts the entry at the second.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use hashbrown::HashTable;
use parking_lot::RwLock;
use plugin_api::Entry;

/// Overhead of a cache entry in bytes, in addition to its key and value.
const ENTRY_BYTES: usize = 200;
/// Time during which a write with an unknown outcome may still take effect. It is longer than the
/// deadline of any call.
const LATE_WRITE_WINDOW: Duration = Duration::from_secs(120);
/// Minimum size of [`ShardState::writes`] at which a shard removes the writes that can no longer
/// take effect.
const WRITES_SWEEP: usize = 256;

/// A part of the storage cache with its own lock.
pub(super) struct Shard {
    state: RwLock<ShardState>,
    entries_max: usize,
    bytes_max: usize,
}

/// Result of a lookup in the storage cache. A hit may be `None`: the key is known to be missing.
pub(super) enum Lookup {
    Hit(Option<Entry>),
    Miss(ShardVersion),
}

/// Version of a cache shard at the start of a storage read. The result is cached only if the
/// version is unchanged.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) struct ShardVersion(u64);

/// Outcome of a storage write, which decides what the cache keeps for its key.
pub(super) enum WriteOutcome {
    /// The storage write succeeded, so the storage has this value.
    Written(Entry),
    /// Outcome of a storage write after which the key's value must not be cached.
    Uncacheable,
    /// The outcome of the storage write is unknown. It may still take effect.
    Unknown,
}

#[derive(Default)]
struct ShardState {
    /// Positions in `slots`, by the hash of the key.
    index: HashTable<usize>,
    slots: Vec<Option<Slot>>,
    /// Positions of the empty slots.
    free: Vec<usize>,
    /// Position of the slot that the next eviction examines first.
    hand: usize,
    bytes: usize,
    /// Counter that rises whenever a stored value may change. See [`ShardVersion`].
    version: u64,
    /// Storage writes that the cache tracks, by the hash of their key. Keys with the same hash
    /// count as one, which at worst prevents caching.
    writes: BTreeMap<u64, PendingWrites>,
    /// Size of `writes` at which the writes that can no longer take effect are removed.
    sweep_at: usize,
}

struct Slot {
    hash: u64,
    key: Arc<str>,
    /// Cached value with its version. `None` if the key is known to be missing.
    entry: Option<Entry>,
    /// Whether a lookup has found the entry since the clock hand last passed it.
    used: AtomicBool,
    /// Whether the value counts against the budget for large values, and not against the shard.
    is_large: bool,
}

/// Writes of one key that are under way or have an unknown outcome.
#[derive(Default)]
struct PendingWrites {
    under_way: usize,
    /// Whether the cache cannot know a key's final value, because writes overlapped or another node
    /// changed the key.
    overlapped: bool,
    /// Time until which a write with an unknown outcome may still take effect.
    uncertain_until: Option<Instant>,
}

// === impl Shard ===

impl Shard {
    pub(super) fn new(entries_max: usize, bytes_max: usize) -> Self {
        Self { state: RwLock::default(), entries_max, bytes_max }
    }

    pub(super) fn lookup(&self, hash: u64, key: &str) -> Lookup {
        let state = self.state.read();
        match state.find(hash, key).and_then(|slot| state.slot(slot)) {
            Some(slot) => {
                slot.used.store(true, Ordering::Relaxed);
                Lookup::Hit(slot.entry.clone())
            }
            None => Lookup::Miss(ShardVersion(state.version)),
        }
    }

    /// Caches the result of a storage read, unless the cache shard has changed since the read
    /// began. Returns the size of a large value that was cached, which the caller must count.
    pub(super) fn install(
        &self,
        hash: u64,
        key: &str,
        entry: Option<Entry>,
        version: ShardVersion,
    ) -> Option<usize> {
        let mut state = self.state.write();
        if ShardVersion(state.version) != version || state.is_being_written(hash) {
            return None;
        }

        let large_bytes = entry.as_ref().filter(|it| self.is_large(it)).map(|it| it.value.len());
        self.insert(&mut state, hash, key, entry);
        large_bytes
    }

    /// Removes the entries with this hash to free memory. The stored values have not changed, so
    /// the version of the shard stays the same.
    pub(super) fn evict(&self, hash: u64) {
        let mut state = self.state.write();
        while let Some(at) = state.find_hash(hash) {
            state.clear(hash, at);
        }
    }

    /// Records the start of a write, and removes the cache entry of its key.
    pub(super) fn begin(&self, hash: u64, key: &str) {
        let mut state = self.state.write();
        state.version += 1;
        state.remove(hash, key);
        state.sweep_writes();

        let writes = state.writes.entry(hash).or_default();
        writes.overlapped |= writes.may_take_effect();
        writes.under_way += 1;
    }

    /// Records the end of a write. Caches its value if no other change of the key has overlapped.
    pub(super) fn end(&self, hash: u64, key: &str, outcome: WriteOutcome) {
        let mut state = self.state.write();
        state.version += 1;
        let Some(writes) = state.writes.get_mut(&hash) else {
            return;
        };

        writes.under_way = writes.under_way.saturating_sub(1);
        let was_alone = !writes.overlapped;
        if matches!(outcome, WriteOutcome::Unknown) {
            writes.uncertain_until = Some(Instant::now() + LATE_WRITE_WINDOW);
        }
        if !writes.may_take_effect() {
            state.writes.remove(&hash);
        }

        // Only a read caches a large value, because many of them are never read.
        if let WriteOutcome::Written(entry) = outcome
            && was_alone
            && !self.is_large(&entry)
        {
            self.insert(&mut state, hash, key, Some(entry));
        }
    }

    /// Removes the entry of a key that may have changed. A running read or write does not restore it.
    pub(super) fn forget(&self, hash: u64, key: &str) {
        let mut state = self.state.write();
        state.version += 1;
        state.remove(hash, key);
        if let Some(writes) = state.writes.get_mut(&hash) {
            writes.overlapped = true;
        }
    }

    /// Removes all entries. The running reads and writes do not cache their values.
    pub(super) fn purge(&self) {
        let mut state = self.state.write();
        let version = state.version + 1;
        let sweep_at = state.sweep_at;

        // The writes stay tracked, because they may still take effect.
        let mut writes = std::mem::take(&mut state.writes);
        writes.values_mut().for_each(|writes| writes.overlapped = true);

        *state = ShardState { version, writes, sweep_at, ..ShardState::default() };
    }

    pub(super) fn entries(&self) -> usize {
        self.state.read().index.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.state.read().bytes
    }

    /// Reports whether a value would evict many of the shard's entries.
    fn is_large(&self, entry: &Entry) -> bool {
        entry.value.len() > self.bytes_max / 4
    }

    /// Caches an entry, and evicts others until it fits. Caches nothing if the entry does not fit
    /// into an empty shard.
    fn insert(&self, state: &mut ShardState, hash: u64, key: &str, entry: Option<Entry>) {
        let is_large = entry.as_ref().is_some_and(|it| self.is_large(it));
        let slot = Slot { hash, key: key.into(), entry, used: AtomicBool::new(false), is_large };
        if self.entries_max == 0 {
            return;
        }

        state.remove(hash, key);
        while state.index.len() >= self.entries_max || state.bytes + slot.bytes() > self.bytes_max {
            if !state.evict() {
                return;
            }
        }
        state.add(slot);
    }
}

// === impl ShardState ===

impl ShardState {
    fn find(&self, hash: u64, key: &str) -> Option<usize> {
        let is_key = |&at: &usize| self.slot(at).is_some_and(|slot| &*slot.key == key);
        self.index.find(hash, is_key).copied()
    }

    fn find_hash(&self, hash: u64) -> Option<usize> {
        self.index.find(hash, |&at| self.slot(at).is_some_and(|slot| slot.hash == hash)).copied()
    }

    fn slot(&self, at: usize) -> Option<&Slot> {
        self.slots.get(at)?.as_ref()
    }

    /// Reports whether a write of a key with this hash may still take effect. Stops tracking the
    /// key otherwise.
    fn is_being_written(&mut self, hash: u64) -> bool {
        match self.writes.get(&hash) {
            None => false,
            Some(writes) if writes.may_take_effect() => true,
            Some(_) => {
                self.writes.remove(&hash);
                false
            }
        }
    }

    /// Removes the writes that can no longer take effect, if many writes are tracked.
    fn sweep_writes(&mut self) {
        if self.writes.len() >= self.sweep_at {
            self.writes.retain(|_, writes| writes.may_take_effect());
            // The threshold doubles, so that the cost per write stays constant.
            self.sweep_at = WRITES_SWEEP.max(self.writes.len() * 2);
        }
    }

    /// Stores an entry in a free or new slot. The caller has checked the limits.
    fn add(&mut self, slot: Slot) {
        let hash = slot.hash;
        let bytes = slot.bytes();

        let at = match self.free.pop() {
            Some(at) => at,
            None => {
                self.slots.push(None);
                self.slots.len() - 1
            }
        };
        if let Some(place) = self.slots.get_mut(at) {
            *place = Some(slot);
        }
        self.bytes += bytes;

        let Self { index, slots, .. } = self;
        index.insert_unique(hash, at, |&other| {
            slots.get(other).and_then(Option::as_ref).map_or(0, |slot| slot.hash)
        });
    }

    fn remove(&mut self, hash: u64, key: &str) {
        if let Some(at) = self.find(hash, key) {
            self.clear(hash, at);
        }
    }

    /// Removes the entry in the slot `at`, and makes the slot reusable.
    fn clear(&mut self, hash: u64, at: usize) {
        if let Ok(entry) = self.index.find_entry(hash, |&other| other == at) {
            entry.remove();
        }
        if let Some(slot) = self.slots.get_mut(at).and_then(Option::take) {
            self.bytes = self.bytes.saturating_sub(slot.bytes());
            self.free.push(at);
        }
    }

    /// Evicts the next cache entry that was not used since the last eviction pass. Returns `false`
    /// if there is none.
    fn evict(&mut self) -> bool {
        // The first round clears all marks, so the second one finds an entry.
        for _ in 0..self.slots.len() * 2 {
            let at = self.hand;
            self.hand = (self.hand + 1) % self.slots.len();

            let victim = match self.slot(at) {
                Some(slot) if !slot.used.swap(false, Ordering::Relaxed) => slot.hash,
                _ => continue,
            };
            self.clear(victim, at);
            return true;
        }
        false
    }
}

// === impl Slot ===

impl Slot {
    /// Returns the size that counts against the limit of the shard. A large value counts against
    /// the shared budget instead.
    fn bytes(&self) -> usize {
        let counted = self.entry.as_ref().filter(|_| !self.is_large);
        ENTRY_BYTES + self.key.len() + counted.map_or(0, |entry| entry.value.len())
    }
}

// === impl PendingWrites ===

impl PendingWrites {
    /// Reports whether any write of the storage key may still take effect.
    fn may_take_effect(&self) -> bool {
        self.under_way > 0 || self.uncertain_until.is_some_and(|until| Instant::now() < until)
    }
}
