//! Recovery of the Raft log when it is opened.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
};

use bytes::Bytes;

use crate::{
    codec::{Entry, LogId},
    disk::Disk,
    log::{
        Sizes,
        contents::Contents,
        error::LogError,
        queue::Queue,
        record::{self, Content, Record},
        segment::{Position, RecordLocation, Segment, SegmentId},
        shared::{Log, Status},
    },
};

/// How far ahead, in group numbers, recovery looks for later groups of records in a damaged Raft
/// log. The limit only has to be small enough that random data hardly ever looks like a group.
pub(super) const GROUPS_MAX: u64 = 1 << 32;

/// State of the Raft log's recovery: what it has read from the segments so far.
struct Recovery {
    /// The first Raft log segment.
    first: SegmentId,
    contents: Contents,
    segments: BTreeMap<u32, Arc<Segment>>,
    /// Number of the next group of log records.
    group: u64,
    /// The last complete group of Raft log records, if there is one.
    last: Option<LastGroup>,
}

/// The last group of log records that was written completely.
struct LastGroup {
    segment: Arc<Segment>,
    /// Content of the whole Raft log file that contains the last group of records.
    bytes: Bytes,
    start: usize,
    end: usize,
}

/// Reads the Raft log. Nothing changes on the disk before all segments are checked.
pub(super) fn recover(disk: &dyn Disk, sizes: Sizes) -> Result<Log, LogError> {
    let mut ids = list(disk)?;
    // A crash can interrupt the deletion of segments. Only those after the last gap are needed.
    let gap = ids.windows(2).rposition(|pair| matches!(pair, [a, b] if a.number + 1 < b.number));
    let needed = ids.split_off(gap.map_or(0, |gap| gap + 1));
    let mut obsolete = ids;
    let new = || SegmentId { number: 1, seed: RandomState::new().hash_one(0) };
    let first = needed.first().copied().unwrap_or_else(new);

    let mut recovery = Recovery::new(first);
    let last = needed.last().copied();
    for id in needed {
        let segment = Arc::new(Segment::open(disk, id)?);
        let bytes = segment.read_all()?;
        if is_truncated(&bytes, id, Some(id) == last, sizes) {
            return Err(LogError::Truncated { file: segment.path.clone(), length: bytes.len() });
        }
        if !recovery.read(disk, segment, &bytes)? {
            obsolete.push(id);
        }
    }
    if recovery.contents.has_gap() {
        return Err(LogError::Missing { file: disk.path(&first.file_name()) });
    }

    recovery.repair()?;
    let sync = || disk.sync().map_err(|error| LogError::io("sync", disk.path(""), error));
    // The names of the needed segments may be in the memory of the kernel only.
    sync()?;
    // The last segment goes first, so that a crash leaves no gap after the needed ones.
    for id in obsolete.into_iter().rev() {
        let name = id.file_name();
        disk.remove(&name).map_err(|error| LogError::io("delete", disk.path(&name), error))?;
        sync()?;
    }
    Ok(recovery.finish(sizes))
}

/// Reports whether a segment has lost its end. A segment has its full size before it gets its first
/// record, and before the next one is created.
pub(super) fn is_truncated(bytes: &Bytes, id: SegmentId, is_last: bool, sizes: Sizes) -> bool {
    bytes.len() < sizes.segment
        && (!is_last || record::read(bytes, 0, id, &(1..=u64::MAX)).is_some())
}

/// Returns all Raft log segments in their order.
pub(super) fn list(disk: &dyn Disk) -> Result<Vec<SegmentId>, LogError> {
    let names = disk.list().map_err(|error| LogError::io("list", disk.path(""), error))?;
    let mut ids = Vec::with_capacity(names.len());
    for name in names {
        ids.push(SegmentId::parse(&name).ok_or_else(|| LogError::Foreign(disk.path(&name)))?);
    }
    ids.sort_unstable();
    let seed = ids.first().map(|id| id.seed);
    match ids.iter().find(|id| Some(id.seed) != seed) {
        Some(foreign) => Err(LogError::Foreign(disk.path(&foreign.file_name()))),
        None => Ok(ids),
    }
}

impl Recovery {
    fn new(first: SegmentId) -> Self {
        let (contents, segments) = (Contents::default(), BTreeMap::new());
        Self { first, contents, segments, group: 1, last: None }
    }

    /// Replays the groups of records in a Raft log segment. Returns whether there are complete
    /// ones.
    fn read(
        &mut self,
        disk: &dyn Disk,
        segment: Arc<Segment>,
        bytes: &Bytes,
    ) -> Result<bool, LogError> {
        let id = segment.id;
        // If earlier segments were deleted, this one must begin with a durable group. Its number is
        // where the count of the groups continues.
        let is_synced = id == self.first && id.number > 1;
        if is_synced {
            let first = record::read(bytes, 0, id, &(1..=u64::MAX));
            self.group = first.map_or(0, |record| record.group);
        }
        let mut end = 0;
        while let Some(next) = self.apply_group(&segment, bytes, end)? {
            self.last = Some(LastGroup {
                segment: segment.clone(),
                bytes: bytes.clone(),
                start: end,
                end: next,
            });
            self.group += 1;
            end = next;
        }

        // A group is written after all previous ones are durable. So only the last group can be
        // incomplete.
        let later = self.group + 1..=self.group + GROUPS_MAX;
        let is_later = |offset: &usize| record::read(bytes, *offset, id, &later).is_some();
        match (end..used_length(bytes)).find(is_later) {
            // This segment is intact, but the end of the previous one is damaged.
            Some(0) => match &self.last {
                Some(last) => Err(last.segment.damaged(last.end)),
                None => Err(Segment::open(disk, self.first)?.damaged(0)),
            },
            Some(_) => Err(segment.damaged(end)),
            None if end == 0 && is_synced => Err(segment.damaged(0)),
            None if end == 0 => Ok(false),
            None => {
                self.segments.insert(id.number, segment);
                Ok(true)
            }
        }
    }

    /// Replays the group of Raft log records at an offset and returns its end. Returns `None` if it
    /// is not complete.
    fn apply_group(
        &mut self,
        segment: &Segment,
        bytes: &Bytes,
        start: usize,
    ) -> Result<Option<usize>, LogError> {
        let mut records: Vec<(RecordLocation, Record)> = Vec::new();
        let mut end = start;
        while records.last().is_none_or(|(_, record)| !record.is_last()) {
            let record = record::read(bytes, end, segment.id, &(self.group..=self.group));
            let Some(record) = record else { return Ok(None) };
            let location = RecordLocation {
                start: Position { segment: segment.id.number, offset: end as u32 },
                length: (record.end - end) as u32,
            };
            end = record.end;
            records.push((location, record));
        }
        for (location, record) in records {
            match record.decode() {
                Some(Content::Entry(entry)) if !self.contents.accepts(entry.index) => {
                    return Err(segment.damaged(location.start.offset as usize));
                }
                Some(content) => self.apply(location, content),
                None => return Err(LogError::Newer(segment.path.clone())),
            }
        }
        Ok(Some(end))
    }

    fn apply(&mut self, location: RecordLocation, content: Content) {
        match content {
            Content::Entry(Entry { term, index, .. }) => {
                self.contents.push(LogId { term, index }, location, None);
            }
            Content::Truncation(from) => self.contents.truncate(from),
            Content::State(state) => {
                let purged = state.purged;
                self.contents.state = state;
                if let Some(purged) = purged {
                    self.contents.purge(purged);
                }
            }
        }
    }

    /// Writes the last complete group of Raft log records again, and replaces an incomplete group
    /// after it by zeros. The complete group may be only in the kernel's memory, if a process was
    /// killed or a sync has failed.
    fn repair(&self) -> Result<(), LogError> {
        let Some(LastGroup { segment, bytes, start, end }) = &self.last else { return Ok(()) };
        if bug_enabled!(TailNotSynced) {
            return Ok(());
        }
        let used = used_length(bytes).max(*end);
        if used > *end {
            let file = segment.path.display();
            tracing::debug!("removing an incomplete write at byte {end} of the Raft log {file}");
        }
        let mut group = bytes.slice(*start..*end).to_vec();
        if !bug_enabled!(TailNotCleared) {
            group.resize(used - start, 0);
        }
        segment.write(*start, &group)
    }

    fn finish(self, sizes: Sizes) -> Log {
        let (segment, end) = self.last.map_or((self.first, 0), |last| (last.segment.id, last.end));
        Log {
            contents: self.contents,
            queue: Queue::new(self.group, segment, end, sizes),
            segments: self.segments,
            status: Status::Open,
        }
    }
}

/// Returns the length of the data without the zeros at the end.
pub(super) fn used_length(bytes: &[u8]) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];
    let zeros = bytes.rchunks(ZEROS.len()).take_while(|chunk| ZEROS.starts_with(chunk));
    let end = bytes.len() - zeros.map(<[u8]>::len).sum::<usize>();
    bytes.iter().take(end).rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}
