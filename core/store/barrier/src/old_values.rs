//! The values that commits replace while a snapshot reads the storage.
//!
//! A snapshot reads the entries in the order of their keys. Before a commit changes a key that the
//! snapshot has not passed yet, it keeps the old value in memory. The snapshot then uses this value
//! instead of the one that it has read.

use std::{collections::BTreeMap, mem};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

#[cfg(test)]
mod tests;

/// Size of the kept values at which commits wait for the snapshot, in bytes.
const KEPT_BYTES_MAX: usize = 64 << 20;
/// Estimated memory of a kept entry besides its key and value, in bytes.
const ENTRY_OVERHEAD: usize = 128;

/// The old values that one snapshot still needs.
#[derive(Default)]
pub(crate) struct OldValues {
    state: Mutex<State>,
    /// Wakes the commits that wait for memory.
    advanced: Notify,
}

#[derive(Default)]
struct State {
    /// Values at the start of the snapshot; `None` for a key that did not exist.
    kept: BTreeMap<String, Option<Bytes>>,
    bytes: usize,
    /// The snapshot has all keys up to and including this one.
    passed: String,
    has_ended: bool,
}

impl State {
    fn needs(&self, key: &str) -> bool {
        !self.has_ended && key > self.passed.as_str() && !self.kept.contains_key(key)
    }

    /// Removes and returns the kept values up to and including `last_key`. `None` ends the snapshot.
    fn advance_to(&mut self, last_key: Option<&String>) -> BTreeMap<String, Option<Bytes>> {
        let later = match last_key {
            Some(last) => {
                self.passed.clone_from(last);
                // `split_off` returns the keys from its argument on. With a NUL byte appended,
                // these are exactly the keys after `last`.
                self.kept.split_off(&format!("{last}\0"))
            }
            None => {
                self.has_ended = true;
                BTreeMap::new()
            }
        };

        let passed = mem::replace(&mut self.kept, later);
        self.bytes -= passed.iter().map(|(key, value)| size(key, value.as_ref())).sum::<usize>();
        passed
    }
}

impl OldValues {
    /// Reports whether a commit must call [`keep`](Self::keep) before it changes a key. In this
    /// case, waits until there is memory for the value.
    pub(crate) async fn wait_if_needed(&self, key: &str) -> bool {
        loop {
            // Created before the check, so that no notification is missed.
            let advanced = self.advanced.notified();
            {
                let state = self.state.lock();
                let is_needed = state.needs(key);
                if !is_needed || state.bytes < KEPT_BYTES_MAX {
                    return is_needed;
                }
            }
            advanced.await;
        }
    }

    /// Keeps the value of a key. Only the first value counts, because a later caller may have read
    /// what the first one has written.
    pub(crate) fn keep(&self, key: &str, value: Option<Bytes>) {
        let mut state = self.state.lock();
        if state.needs(key) {
            state.bytes += size(key, value.as_ref());
            state.kept.insert(key.to_owned(), value);
        }
    }

    /// Takes the next entries that the snapshot has `read`, and returns the entries that the
    /// storage had at the start of the snapshot, up to the last key of `read`. An empty `read` ends
    /// the snapshot, and returns all remaining kept values.
    pub(crate) fn correct(&self, read: Vec<(String, Bytes)>) -> Vec<(String, Bytes)> {
        let last_key = read.last().map(|(key, _)| key);
        let kept = self.state.lock().advance_to(last_key);
        self.advanced.notify_waiters();

        // A kept value replaces the value that was read.
        let mut entries: BTreeMap<_, _> =
            read.into_iter().map(|(key, value)| (key, Some(value))).collect();
        entries.extend(kept);
        entries.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }
}

fn size(key: &str, value: Option<&Bytes>) -> usize {
    ENTRY_OVERHEAD + key.len() + value.map_or(0, Bytes::len)
}
