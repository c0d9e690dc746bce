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
    /// Term and location of each Raft log entry.
    entries: VecDeque<(u64, RecordLocation)>,
    /// The newest Raft log entries, kept in memory.
    cache: VecDeque<Entry>,
    /// Total record size of the cached Raft log entries, in bytes.
    cache_bytes: usize,
}

impl Contents {
    /// Returns the ID of the last Raft log entry. If there are no entries, returns the ID of the
    /// last purged entry.
    pub(super) fn last(&self) -> Option<LogId> {
        match self.entries.back() {
            Some((term, _)) => Some(LogId { term: *term, index: self.end() - 1 }),
            None => self.state.purged,
        }
    }

    /// Returns the index after the last Raft log entry.
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Returns the file position of the first Raft log entry after `index`.
    pub(super) fn position_after(&self, index: u64) -> Option<Position> {
        let skipped = (index + 1).saturating_sub(self.first) as usize;
        self.entries.get(skipped).map(|(_, location)| location.start)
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

    /// Adds a Raft log entry. `entry` is missing if only the file contains it.
    pub(super) fn push(&mut self, id: LogId, location: RecordLocation, entry: Option<Entry>) {
        if self.entries.is_empty() {
            self.first = id.index;
        }
        self.entries.push_back((id.term, location));
        if let Some(entry) = entry {
            self.cache.push_back(entry);
            self.cache_bytes += location.length as usize;
        }
    }

    /// Deletes all Raft log entries from this index on.
    pub(super) fn truncate(&mut self, from: u64) {
        while self.end() > from
            && let Some((_, location)) = self.entries.pop_back()
        {
            if self.cache.pop_back().is_some() {
                self.cache_bytes -= location.length as usize;
            }
        }
    }

    /// Deletes all Raft log entries up to this one.
    pub(super) fn purge(&mut self, last: LogId) {
        while self.first <= last.index
            && let Some((_, location)) = self.entries.pop_front()
        {
            self.first += 1;
            if self.cache.len() > self.entries.len() {
                self.cache.pop_front();
                self.cache_bytes -= location.length as usize;
            }
        }
        let is_newer = self.state.purged.is_none_or(|purged| purged.index < last.index);
        if is_newer && !bug_enabled!(PurgeNotStored) {
            self.state.purged = Some(last);
        }
    }

    /// Removes the oldest Raft log entries from the cache if it is too large. Entries stay in it
    /// until they are durable.
    pub(super) fn shrink_cache(&mut self, durable: Position, limit: usize) {
        while self.cache_bytes > limit
            && let Some((_, location)) = self.entries.get(self.entries.len() - self.cache.len())
            && location.start < durable
        {
            self.cache.pop_front();
            self.cache_bytes -= location.length as usize;
        }
    }

    /// Returns the Raft log entries in a range of indexes: first the file locations of uncached
    /// entries, then the cached entries. Stops before the size exceeds `limit`, but always includes
    /// the first entry.
    pub(super) fn select(
        &self,
        range: Range<u64>,
        limit: usize,
    ) -> (Vec<RecordLocation>, Vec<Entry>) {
        let start = range.start.saturating_sub(self.first) as usize;
        let end = range.end.saturating_sub(self.first) as usize;
        let mut bytes = 0;
        let fits = |(_, location): &&(u64, RecordLocation)| {
            bytes += location.length as usize;
            bytes <= limit || bytes == location.length as usize
        };
        let count = self.entries.iter().take(end).skip(start).take_while(fits).count();
        let in_files = self.entries.len() - self.cache.len();
        let locations = self.entries.iter().take(in_files).skip(start).take(count);
        let locations: Vec<_> = locations.map(|(_, location)| *location).collect();
        let cached = self.cache.iter().skip(start.saturating_sub(in_files));
        let cached = cached.take(count - locations.len()).cloned().collect();
        (locations, cached)
    }
}
