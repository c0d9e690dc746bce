//! Reads Raft log entries from the cache or from the segment files.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    io,
    ops::{Bound, Range, RangeBounds},
    path::PathBuf,
    sync::Arc,
};

use futures_util::{Stream, TryStreamExt as _, stream};
use openraft::{OptionalSend, storage::RaftLogReader};

use crate::{
    log::{
        LogStore,
        contents::SelectedEntries,
        error::LogError,
        record::{self, ANY_GROUP, Content, Record},
        segment::{RecordLocation, Segment},
    },
    types::{Entry, TypeConfig, Vote},
};

/// Maximum size of the Raft log entries that are sent or applied at once, in bytes.
const BATCH_BYTES_MAX: usize = 2 << 20;

/// Consecutive Raft log entries that a read has selected: first the locations of entries that are
/// only in the files, then copies of cached entries.
pub(super) struct Selection {
    locations: Vec<RecordLocation>,
    /// The open segments. They stay readable if a purge deletes their files during the read.
    segments: BTreeMap<u32, Arc<Segment>>,
    cached: Vec<Entry>,
}

impl LogStore {
    /// Finds the Raft log entries in a range of indexes. If their size exceeds `limit`, returns
    /// only the first ones, but at least one.
    pub(super) fn select(&self, range: Range<u64>, limit: usize) -> Selection {
        self.0.shared.with(|log| {
            let SelectedEntries { locations, cached } = log.contents.select(range, limit);
            let segments =
                if locations.is_empty() { BTreeMap::new() } else { log.segments.clone() };
            Selection { locations, segments, cached }
        })
    }

    /// Reads the entries in a range of indexes, up to `limit` bytes. Files are read on a blocking
    /// thread.
    async fn read(&self, range: Range<u64>, limit: usize) -> io::Result<Vec<Entry>> {
        let selection = self.select(range, limit);
        if selection.locations.is_empty() {
            return Ok(selection.cached);
        }

        let read = tokio::task::spawn_blocking(|| selection.read());
        let mut entries = read.await.map_err(io::Error::other)??;

        // During a recovery with `peers.json`, the entries from before the start show the new
        // members. Those entries are never cached.
        if let Some(new) = self.0.new_members.get() {
            entries.iter_mut().for_each(|entry| new.replace(entry));
        }
        Ok(entries)
    }
}

impl Selection {
    /// Returns the selected Raft log entries. Entries that are not cached are loaded with one read
    /// per segment.
    pub(super) fn read(self) -> Result<Vec<Entry>, LogError> {
        let mut entries = Vec::with_capacity(self.locations.len() + self.cached.len());
        for locations in self.locations.chunk_by(|a, b| a.start.segment == b.start.segment) {
            self.read_from_segment(locations, &mut entries)?;
        }
        entries.extend(self.cached);
        Ok(entries)
    }

    /// Appends the entries at `locations` to `entries`. All locations must be in one segment.
    fn read_from_segment(
        &self,
        locations: &[RecordLocation],
        entries: &mut Vec<Entry>,
    ) -> Result<(), LogError> {
        let [first, ..] = locations else { return Ok(()) };
        let segment = self.segment(first.start.segment)?;

        let start = first.start.offset as usize;
        let end = locations.last().map_or(start, RecordLocation::end);
        let bytes = segment.read(start, end - start)?;

        for location in locations {
            let offset = location.start.offset as usize;
            let record = record::read(&bytes, offset - start, segment.id, &ANY_GROUP);
            match record.and_then(Record::decode) {
                Some(Content::Entry(entry)) => entries.push(entry.into()),
                _ => return Err(segment.damaged(offset)),
            }
        }
        Ok(())
    }

    fn segment(&self, number: u32) -> Result<&Arc<Segment>, LogError> {
        self.segments.get(&number).ok_or_else(|| {
            let path = PathBuf::from(format!("log file {number}"));
            LogError::io("find", path, io::ErrorKind::NotFound.into())
        })
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(bounds(&range), usize::MAX).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start..end, BATCH_BYTES_MAX).await
    }

    /// Reads the Raft log entries in batches. After a restart, the range can contain the whole log.
    async fn entries_stream<R>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let log = self.clone();
        let batches = stream::try_unfold(bounds(&range), move |range| {
            let log = log.clone();
            async move {
                let entries = log.read(range.clone(), BATCH_BYTES_MAX).await?;
                let Some(last) = entries.last() else { return io::Result::Ok(None) };

                let rest = last.log_id.index + 1..range.end;
                let batch = stream::iter(entries.into_iter().map(Ok));
                Ok(Some((batch, rest)))
            }
        });
        batches.try_flatten()
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.0.shared.with(|log| log.contents.state.vote.clone()).map(Into::into))
    }
}

/// Converts a range to one that includes its start and excludes its end.
fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}
