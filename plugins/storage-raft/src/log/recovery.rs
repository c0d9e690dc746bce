//! Recovery of the Raft log when it is opened.
//!
//! The log consists of segment files, which contain numbered groups of records. Recovery replays
//! all complete groups in order. It takes an incomplete last group for an interrupted write, which
//! was never acknowledged, and removes it. It fails on any other damage.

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
        record::{self, ANY_GROUP, Content, Record},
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

/// The records of a complete group.
struct CompleteGroup {
    records: Vec<LocatedRecord>,
    /// Byte offset in the segment at which the next group begins.
    end: usize,
}

struct LocatedRecord {
    location: RecordLocation,
    record: Record,
}

/// Reads the Raft log. Nothing changes on the disk before all segments are checked.
pub(super) fn recover(disk: &dyn Disk, sizes: Sizes) -> Result<Log, LogError> {
    let mut obsolete = list(disk)?;
    let needed = obsolete.split_off(first_after_last_gap(&obsolete));
    let first = needed.first().copied().unwrap_or_else(first_segment_of_new_log);

    let mut recovery = Recovery::new(first);
    let last = needed.last().copied();
    for id in needed {
        let segment = Arc::new(Segment::open(disk, id)?);
        let bytes = segment.read_all()?;
        if is_truncated(&bytes, id, Some(id) == last, sizes) {
            return Err(LogError::Truncated { file: segment.path.clone(), length: bytes.len() });
        }

        let has_groups = recovery.replay_segment(disk, segment, &bytes)?;
        if !has_groups {
            obsolete.push(id);
        }
    }
    if recovery.contents.has_gap() {
        return Err(LogError::Missing { file: disk.path(&first.file_name()) });
    }

    recovery.rewrite_last_group()?;
    remove_segments(disk, obsolete)?;
    Ok(recovery.finish(sizes))
}

/// Returns the position in `ids` of the first segment that is needed. A crash can interrupt the
/// deletion of segments, so those before the last gap in the numbers are obsolete.
fn first_after_last_gap(ids: &[SegmentId]) -> usize {
    let gap = ids.windows(2).rposition(|pair| matches!(pair, [a, b] if a.number + 1 < b.number));
    gap.map_or(0, |gap| gap + 1)
}

/// Returns the ID of the first segment, with a random seed that identifies the new log.
fn first_segment_of_new_log() -> SegmentId {
    SegmentId { number: 1, seed: RandomState::new().hash_one(0) }
}

/// Makes the names of all segments durable, and then deletes the obsolete ones.
fn remove_segments(disk: &dyn Disk, obsolete: Vec<SegmentId>) -> Result<(), LogError> {
    let sync = || disk.sync().map_err(|error| LogError::io("sync", disk.path(""), error));
    // The names of the needed segments may be in the memory of the kernel only.
    sync()?;

    // The last segment goes first, so that a crash leaves no gap after the needed ones.
    for id in obsolete.into_iter().rev() {
        let name = id.file_name();
        disk.remove(&name).map_err(|error| LogError::io("delete", disk.path(&name), error))?;
        sync()?;
    }
    Ok(())
}

/// Reports whether a segment has lost its end. A segment has its full size before it gets its first
/// record, and before the next one is created.
pub(super) fn is_truncated(bytes: &Bytes, id: SegmentId, is_last: bool, sizes: Sizes) -> bool {
    bytes.len() < sizes.segment && (!is_last || record::read(bytes, 0, id, &ANY_GROUP).is_some())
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
        Self {
            first,
            contents: Contents::default(),
            segments: BTreeMap::new(),
            group: 1,
            last: None,
        }
    }

    /// Replays the groups of records in a Raft log segment. Returns whether there are complete
    /// ones.
    fn replay_segment(
        &mut self,
        disk: &dyn Disk,
        segment: Arc<Segment>,
        bytes: &Bytes,
    ) -> Result<bool, LogError> {
        let id = segment.id;
        // If earlier segments were deleted, this one must begin with a durable group. Its number is
        // where the count of the groups continues.
        let must_have_group = id == self.first && id.number > 1;
        if must_have_group {
            let first = record::read(bytes, 0, id, &ANY_GROUP);
            self.group = first.map_or(0, |record| record.group);
        }

        let mut end = 0;
        while let Some(next) = self.replay_group(&segment, bytes, end)? {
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
        // incomplete, and a record of a later group proves damage.
        match self.find_later_group(id, bytes, end) {
            // The later group begins this segment. So the missing group belongs at the end of the
            // previous segment, and the error names that place.
            Some(0) => match &self.last {
                Some(last) => Err(last.segment.damaged(last.end)),
                None => Err(Segment::open(disk, self.first)?.damaged(0)),
            },
            // The later group follows the unreadable bytes at `end`.
            Some(_) => Err(segment.damaged(end)),
            None if end == 0 && must_have_group => Err(segment.damaged(0)),
            // The segment was allocated, but has no complete group yet.
            None if end == 0 => Ok(false),
            None => {
                self.segments.insert(id.number, segment);
                Ok(true)
            }
        }
    }

    /// Returns the offset of the first record from `start` on whose group number is greater than
    /// `self.group`, the number that the replay expects next.
    fn find_later_group(&self, id: SegmentId, bytes: &Bytes, start: usize) -> Option<usize> {
        let later = self.group + 1..=self.group + GROUPS_MAX;
        let is_later = |offset: &usize| record::read(bytes, *offset, id, &later).is_some();
        (start..used_length(bytes)).find(is_later)
    }

    /// Replays the group of Raft log records at an offset and returns its end. Returns `None` if it
    /// is not complete.
    fn replay_group(
        &mut self,
        segment: &Segment,
        bytes: &Bytes,
        start: usize,
    ) -> Result<Option<usize>, LogError> {
        let Some(group) = read_group(bytes, start, segment.id, self.group) else { return Ok(None) };

        for LocatedRecord { location, record } in group.records {
            match record.decode() {
                Some(Content::Entry(entry)) if !self.contents.accepts(entry.index) => {
                    return Err(segment.damaged(location.start.offset as usize));
                }
                Some(content) => self.apply(location, content),
                None => return Err(LogError::Newer(segment.path.clone())),
            }
        }
        Ok(Some(group.end))
    }

    /// Applies one record to the contents of the log in memory.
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
    fn rewrite_last_group(&self) -> Result<(), LogError> {
        let Some(LastGroup { segment, bytes, start, end }) = &self.last else { return Ok(()) };

        let used = used_length(bytes).max(*end);
        if used > *end {
            let file = segment.path.display();
            tracing::debug!("removing an incomplete write at byte {end} of the Raft log {file}");
        }

        let mut group = bytes.slice(*start..*end).to_vec();
        group.resize(used - start, 0);
        segment.write(*start, &group)
    }

    /// Returns the recovered log, which continues to write after its last complete group.
    fn finish(self, sizes: Sizes) -> Log {
        let segment = self.last.as_ref().map_or(self.first, |last| last.segment.id);
        let end = self.last.map_or(0, |last| last.end);
        Log {
            contents: self.contents,
            queue: Queue::new(self.group, segment, end, sizes),
            segments: self.segments,
            status: Status::Open,
            commit_deadline: None,
        }
    }
}

/// Reads the group with this number at an offset of a segment. Returns `None` if the group is not
/// complete.
fn read_group(bytes: &Bytes, start: usize, id: SegmentId, number: u64) -> Option<CompleteGroup> {
    let mut records = Vec::new();
    let mut end = start;
    loop {
        let record = record::read(bytes, end, id, &(number..=number))?;
        let location = RecordLocation {
            start: Position { segment: id.number, offset: end as u32 },
            length: (record.end - end) as u32,
        };
        end = record.end;

        let is_last = record.is_last();
        records.push(LocatedRecord { location, record });
        if is_last {
            return Some(CompleteGroup { records, end });
        }
    }
}

/// Returns the length of the data without the zeros at the end.
pub(super) fn used_length(bytes: &[u8]) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];

    // Comparing whole chunks first is faster than testing each byte.
    let zero_chunks = bytes.rchunks(ZEROS.len()).take_while(|chunk| ZEROS.starts_with(chunk));
    let end = bytes.len() - zero_chunks.map(<[u8]>::len).sum::<usize>();

    let last_used = bytes.iter().take(end).rposition(|byte| *byte != 0);
    last_used.map_or(0, |last| last + 1)
}
