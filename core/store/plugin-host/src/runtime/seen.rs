//! The entries that a storage plugin has returned or stored last.
//!
//! They identify the data when the plugin no longer works, so that a reload can still check a new
//! version.

use std::collections::VecDeque;

use plugin_api::{Entry, Result, Version, Write};

/// Maximum number of recent entries.
const RECENT_MAX: usize = 32;

/// Entries of a storage, with their keys.
#[derive(Clone, Default)]
pub(super) struct SeenEntries {
    /// The entries that were read or written last, beginning with the newest.
    pub(super) recent: VecDeque<(String, Entry)>,
    /// The entry that was written last, unless a later write may have changed it.
    pub(super) last_write: Option<(String, Entry)>,
}

impl SeenEntries {
    /// Records an entry as the newest one.
    pub(super) fn record_entry(&mut self, key: &str, entry: &Entry) {
        self.recent.retain(|(known, _)| known != key);
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front((key.to_owned(), entry.clone()));
    }

    /// Records the entries that a batch has stored. Forgets the keys that it has deleted, and
    /// those whose value is now unknown.
    pub(super) fn record_writes(&mut self, writes: &[Write], result: &Result<Vec<Version>>) {
        // After an unknown outcome there are no versions, so the loop forgets all written keys. Any
        // other error means that nothing was written.
        let versions = match result {
            Ok(versions) => versions.as_slice(),
            Err(error) if error.maybe_applied => &[],
            Err(_) => return,
        };

        for (index, write) in writes.iter().enumerate() {
            if let (Write::Put(key, value), Some(version)) = (write, versions.get(index)) {
                let entry = Entry { value: value.clone(), version: *version };
                self.record_entry(key, &entry);
                self.last_write = Some((key.clone(), entry));
            } else {
                self.recent.retain(|(key, _)| key != write.key());
                self.last_write.take_if(|(key, _)| key == write.key());
            }
        }
    }
}
