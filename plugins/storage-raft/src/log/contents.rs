//! The in-memory entries and state of the Raft log.

use std::{collections::VecDeque, ops::Range};

use crate::{
    codec::LogId,
    log::{
        record::State,
        segment::{Position, RecordLocation},
    },
    types::Entry,
};

/// The Raft log as its readers see it. It contains changes that are not durable yet.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) state: State,
    /// Index of the first Raft log entry, if there are entries.
    first: u64,
    entries: VecDeque<StoredEntry>,
    /// The newest Raft log entries, kept in memory. They correspond to the end of `entries`.
    cache: VecDeque<Entry>,
    /// Total record size of the cached Raft log entries, in bytes.
    cache_bytes: usize,
}

/// The part of a Raft log entry that always stays in memory.
struct StoredEntry {
    term: u64,
    location: RecordLocation,
}

/// Consecutive Raft log entries. The uncached entries come before the cached ones.
pub(super) struct SelectedEntries {
    /// Locations of the entries that are only in the files.
    pub(super) locations: Vec<RecordLocation>,
    pub(super) cached: Vec<Entry>,
}

impl Contents {
    /// Returns the ID of the last Raft log entry. If there are no entries, returns the ID of the
    /// last purged entry.
    pub(super) fn last(&self) -> Option<LogId> {
        match self.entries.back() {
            Some(last) => Some(LogId { term: last.term, index: self.end() - 1 }),
            None => self.state.purged,
        }
    }

    /// Returns the index after the last Raft log entry.
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Returns the number of Raft log entries that are only in the files.
    fn uncached_count(&self) -> usize {
        self.entries.len() - self.cache.len()
    }

    /// Returns the file position of the first Raft log entry after `index`, or `None` if there is
    /// no such entry.
    pub(super) fn position_after(&self, index: u64) -> Option<Position> {
        let skipped = (index + 1).saturating_sub(self.first) as usize;
        self.entries.get(skipped).map(|entry| entry.location.start)
    }

    /// Reports whether Raft log entries are missing between the last purged entry and the first
    /// remaining entry.
    pub(super) fn has_gap(&self) -> bool {
        let expected = self.state.purged.map_or(0, |purged| purged.index + 1);
        !self.entries.is_empty() && self.first > expected
    }

    /// Reports whether an entry with this index can be appended to the Raft log.
    pub(super) fn accepts(&self, index: u64) -> bool {
        self.entries.is_empty() || index == self.end()
    }

    /// Appends a Raft log entry. With `entry`, its content is cached. Recovery passes `None`, so
    /// the content stays only in the file.
    pub(super) fn push(&mut self, id: LogId, location: RecordLocation, entry: Option<Entry>) {
        debug_assert!(self.accepts(id.index), "the indexes of the log are consecutive");
        debug_assert!(
            self.entries.back().is_none_or(|last| last.location.start < location.start),
            "the files have the entries in the order of their indexes"
        );
        debug_assert!(entry.is_some() || self.cache.is_empty(), "the cache has the newest entries");

        if self.entries.is_empty() {
            self.first = id.index;
        }
        self.entries.push_back(StoredEntry { term: id.term, location });

        if let Some(entry) = entry {
            self.cache.push_back(entry);
            self.cache_bytes += location.length as usize;
        }
    }

    /// Deletes all Raft log entries from this index on.
    pub(super) fn truncate(&mut self, from: u64) {
        while self.end() > from
            && let Some(StoredEntry { location, .. }) = self.entries.pop_back()
        {
            if self.cache.pop_back().is_some() {
                self.cache_bytes -= location.length as usize;
            }
        }
    }

    /// Deletes all Raft log entries up to this one.
    pub(super) fn purge(&mut self, last: LogId) {
        while self.first <= last.index
            && let Some(StoredEntry { location, .. }) = self.entries.pop_front()
        {
            self.first += 1;
            let was_cached = self.cache.len() > self.entries.len();
            if was_cached {
                self.cache.pop_front();
                self.cache_bytes -= location.length as usize;
            }
        }

        let is_newer = self.state.purged.is_none_or(|purged| purged.index < last.index);
        if is_newer {
            self.state.purged = Some(last);
        }
    }

    /// Removes the oldest Raft log entries from the cache if it is too large. Entries stay in it
    /// until they are durable, because before that the files may not contain them.
    pub(super) fn shrink_cache(&mut self, durable: Position, limit: usize) {
        while self.cache_bytes > limit
            && let Some(StoredEntry { location, .. }) = self.entries.get(self.uncached_count())
            && location.start < durable
        {
            self.cache.pop_front();
            self.cache_bytes -= location.length as usize;
        }
    }

    /// Returns the Raft log entries in a range of indexes. Stops before their size exceeds `limit`
    /// bytes, but always includes the first entry.
    pub(super) fn select(&self, range: Range<u64>, limit: usize) -> SelectedEntries {
        let start = range.start.saturating_sub(self.first) as usize;
        let end = range.end.saturating_sub(self.first) as usize;
        let count = self.count_within_limit(start..end, limit);

        let uncached_count = self.uncached_count();
        let uncached = self.entries.iter().take(uncached_count).skip(start).take(count);
        let locations: Vec<_> = uncached.map(|entry| entry.location).collect();

        let cached = self.cache.iter().skip(start.saturating_sub(uncached_count));
        let cached = cached.take(count - locations.len()).cloned().collect();
        SelectedEntries { locations, cached }
    }

    /// Returns how many entries from the start of a range of `entries` fit into `limit` bytes. The
    /// first entry always fits.
    fn count_within_limit(&self, range: Range<usize>, limit: usize) -> usize {
        let mut count = 0;
        let mut bytes = 0;
        for entry in self.entries.iter().take(range.end).skip(range.start) {
            bytes += entry.location.length as usize;
            if bytes > limit && count > 0 {
                break;
            }
            count += 1;
        }
        count
    }
}
