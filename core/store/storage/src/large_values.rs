//! The budget for values that are too large for one shard of a cache.
//!
//! Such a value stays in the shard of its key, but its size counts against a budget that all shards
//! share. Only the insertion of a large value takes the lock of this budget.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// The hashes and sizes of a cache's large values, the oldest first.
///
/// The cache does not report when it removes a value. Such a value keeps counting against the
/// budget until it is the oldest one and is evicted.
#[derive(Default)]
pub struct LargeValues(Mutex<VecDeque<LargeValue>>);

struct LargeValue {
    hash: u64,
    bytes: usize,
}

impl LargeValues {
    /// Records a value that the cache has inserted. Returns the hashes of the values that the cache
    /// must evict to stay within `bytes_max`.
    #[must_use]
    pub fn add(&self, hash: u64, bytes: usize, bytes_max: usize) -> Vec<u64> {
        // A value that needs more than half of the budget is evicted at once, instead of the
        // others.
        if bytes > bytes_max / 2 {
            return vec![hash];
        }

        let mut values = self.0.lock();
        values.retain(|value| value.hash != hash);
        values.push_back(LargeValue { hash, bytes });

        let mut total: usize = values.iter().map(|value| value.bytes).sum();
        let mut evicted = Vec::new();
        while total > bytes_max
            && let Some(oldest) = values.pop_front()
        {
            total -= oldest.bytes;
            evicted.push(oldest.hash);
        }
        evicted
    }
}
