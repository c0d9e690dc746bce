//! Queue of Raft log records that wait in groups to be written to disk.
//!
//! Changes add their records to the open group. A group is completed when the writer thread asks
//! for it, or when the segment is full. Its last record is a *state record*, with the vote and the
//! other metadata of the log. Recovery ignores a group without that record.

use std::{collections::VecDeque, io, mem};

use prost::Message;

use crate::log::{
    Sizes,
    record::{self, RecordKind, State},
    segment::{Position, RecordLocation, SegmentId},
};

/// Room for the state record that ends a group, in bytes. Without it, that small record would double
/// the buffer, which is then copied and wiped.
const STATE_BYTES: usize = 128;

/// Callback that runs when a change of the Raft log is durable, or when it has failed.
pub(super) type Callback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Raft log records that are written and synced at once.
pub(super) struct Group {
    /// Sequence number of the group, which each of its records contains.
    number: u64,
    pub(super) segment: SegmentId,
    /// Byte offset of this group of records in its log segment.
    pub(super) start: usize,
    pub(super) bytes: Vec<u8>,
    pub(super) callbacks: Vec<Callback>,
    /// Whether the group must be written. This can be true without records, for example after a
    /// vote, which changes only the state record.
    is_changed: bool,
    /// Number of the first Raft log segment that is still needed once this group of records is
    /// durable.
    pub(super) first_needed_segment: u32,
}

/// Queue of the groups of Raft log records that are not written yet.
pub(super) struct Queue {
    /// Groups that already end with their state record, oldest first.
    complete: VecDeque<Group>,
    /// The group of Raft log records to which new changes are added.
    open: Group,
    sizes: Sizes,
}

impl Group {
    fn new(number: u64, segment: SegmentId, start: usize) -> Self {
        Self {
            number,
            segment,
            start,
            bytes: Vec::new(),
            callbacks: Vec::new(),
            is_changed: false,
            first_needed_segment: 0,
        }
    }

    /// Returns the position after the last Raft log record of this group.
    pub(super) fn end(&self) -> Position {
        let offset = self.start + self.bytes.len();
        Position { segment: self.segment.number, offset: offset as u32 }
    }
}

impl Queue {
    /// Creates the Raft log's write queue. Its first group of records has this number and position.
    pub(super) fn new(number: u64, segment: SegmentId, start: usize, sizes: Sizes) -> Self {
        let open = Group::new(number, segment, start);
        Self { complete: VecDeque::new(), open, sizes }
    }

    /// Returns the position of the next Raft log record.
    pub(super) fn end(&self) -> Position {
        self.open.end()
    }

    /// Adds a Raft log record to the open group. If there is no room for it in the segment,
    /// completes this group with `state` and opens one in the next segment.
    ///
    /// `is_command` is set for an entry with a command for the state machine. Such a record must
    /// not use the reserve at the end of a segment. A node on a full disk needs that reserve for
    /// its vote and for the entries that Raft itself creates.
    pub(super) fn add(
        &mut self,
        kind: RecordKind,
        payload: &impl Message,
        is_command: bool,
        state: &State,
    ) -> RecordLocation {
        let length = record::length(payload);
        self.make_room(length, is_command, state);

        let start = self.open.end();
        let Group { segment, number, bytes, .. } = &mut self.open;
        bytes.reserve(length + STATE_BYTES);
        record::write(bytes, *segment, *number, kind, payload);
        self.open.is_changed = true;
        RecordLocation { start, length: length as u32 }
    }

    /// Ends a change of the Raft log. The callback runs when `state` and all records are durable.
    pub(super) fn finish(&mut self, callback: Option<Callback>, state: &State) {
        // The change may have added no record, but its state record needs room too.
        let is_command = false;
        self.make_room(0, is_command, state);
        self.open.is_changed = true;
        self.open.callbacks.extend(callback);
    }

    /// Allows the deletion of all Raft log segments before this one, once the current group of
    /// records is durable.
    pub(super) fn release_before(&mut self, segment: u32) {
        self.open.first_needed_segment = segment;
    }

    /// Returns the next group of log records for the writer thread.
    pub(super) fn next(&mut self, state: &State) -> Option<Group> {
        if self.complete.is_empty() && self.open.is_changed {
            self.complete_open(state);
        }
        self.complete.pop_front()
    }

    /// Removes all unwritten groups of log records and returns their callbacks.
    pub(super) fn cancel(&mut self) -> Vec<Callback> {
        self.open.is_changed = false;
        let complete = mem::take(&mut self.complete).into_iter().flat_map(|group| group.callbacks);
        let open = mem::take(&mut self.open.callbacks);
        complete.chain(open).collect()
    }

    /// Starts the next Raft log segment if a record of this length does not fit. Commands leave all
    /// of a segment's reserved space free, and other records half of it, so that the state record
    /// always fits.
    fn make_room(&mut self, length: usize, is_command: bool, state: &State) {
        let reserve = if is_command { self.sizes.reserve } else { self.sizes.reserve / 2 };
        let end = self.open.start + self.open.bytes.len();
        let is_segment_empty = end == 0;
        if is_segment_empty || end + length + reserve <= self.sizes.segment {
            return;
        }

        if self.open.is_changed {
            self.complete_open(state);
        }
        debug_assert!(self.open.bytes.is_empty(), "a group lies within one segment");
        self.open.segment.number += 1;
        self.open.start = 0;
    }

    /// Ends the open group with a state record, and opens the next group directly after it.
    fn complete_open(&mut self, state: &State) {
        let Group { number, segment, bytes, .. } = &mut self.open;
        record::write(bytes, *segment, *number, RecordKind::State, state);

        let end = self.open.end().offset as usize;
        let next = Group::new(self.open.number + 1, self.open.segment, end);
        self.complete.push_back(mem::replace(&mut self.open, next));
    }
}
