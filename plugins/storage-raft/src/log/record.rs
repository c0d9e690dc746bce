//! The format of the records in a Raft log segment.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | CRC-32 of the segment's identity and of the following fields |
//! | 4 | length of the payload |
//! | 8 | number of the group |
//! | 1 | kind |
//! | | payload, a Protocol Buffer message |
//!
//! Numbers are little-endian. The groups of a log are numbered from 1. The last record of each
//! group has the kind [`RecordKind::State`]. A group without such a record is incomplete, and has
//! no effect.

use std::ops::RangeInclusive;

use bytes::{Buf as _, BufMut as _, Bytes};
use prost::Message;

use crate::{
    codec::{Entry, LogId, Vote},
    log::segment::SegmentId,
};

/// Length of a Raft log record's header, in bytes.
pub(super) const HEADER: usize = 17;
/// Length of the checksum at the start of the header, in bytes.
const CHECKSUM_BYTES: usize = 4;
/// All valid group numbers. They exclude 0, so the zeros of an unused segment are never a record.
pub(super) const ANY_GROUP: RangeInclusive<u64> = 1..=u64::MAX;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[repr(u8)]
pub(super) enum RecordKind {
    /// A record that contains a Raft log entry.
    Entry = 1,
    /// The index from which on all Raft log entries are deleted.
    Truncation = 2,
    /// Last record of a group in the Raft log. It contains the log's state without the entries.
    State = 3,
}

/// The state of the Raft log without its entries. Each group of log records contains it, so that
/// older segments can be deleted.
#[derive(Clone, Eq, PartialEq, Message)]
pub(super) struct State {
    #[prost(message, optional, tag = "1")]
    pub(super) vote: Option<Vote>,
    /// The last entry that was deleted from the beginning of the Raft log.
    #[prost(message, optional, tag = "2")]
    pub(super) purged: Option<LogId>,
    /// The last Raft log entry that was committed before this group of records was written.
    #[prost(message, optional, tag = "3")]
    pub(super) committed: Option<LogId>,
}

/// A Raft log record with a valid checksum.
pub(super) struct Record {
    pub(super) group: u64,
    kind: u8,
    payload: Bytes,
    /// Byte offset in the log segment at which the next record begins.
    pub(super) end: usize,
}

/// The decoded payload of a Raft log record.
pub(super) enum Content {
    Entry(Entry),
    Truncation(u64),
    State(State),
}

/// Returns the length of a Raft log record with this payload.
pub(super) fn length(payload: &impl Message) -> usize {
    HEADER + payload.encoded_len()
}

/// Appends a Raft log record to a buffer.
pub(super) fn write(
    buffer: &mut Vec<u8>,
    segment: SegmentId,
    group: u64,
    kind: RecordKind,
    payload: &impl Message,
) {
    let start = buffer.len();
    buffer.put_u32_le(0); // Placeholder for the checksum.
    buffer.put_u32_le(payload.encoded_len() as u32);
    buffer.put_u64_le(group);
    buffer.put_u8(kind as u8);
    // Encoding fails only if the buffer cannot grow.
    payload.encode(buffer).ok();

    let (_, record) = buffer.split_at_mut(start);
    let (sum, covered) = record.split_at_mut(CHECKSUM_BYTES);
    sum.copy_from_slice(&checksum(segment, covered).to_le_bytes());
}

/// Reads the Raft log record at an offset. Returns `None` if the record is invalid or its group
/// number is not in `groups`.
pub(super) fn read(
    bytes: &Bytes,
    offset: usize,
    segment: SegmentId,
    groups: &RangeInclusive<u64>,
) -> Option<Record> {
    let mut header = bytes.get(offset..offset + HEADER)?;
    let sum = header.get_u32_le();
    let length = header.get_u32_le() as usize;
    let group = header.get_u64_le();
    let kind = header.get_u8();
    if !groups.contains(&group) {
        return None;
    }

    let end = offset + HEADER + length;
    let covered = bytes.get(offset + CHECKSUM_BYTES..end)?;
    if checksum(segment, covered) != sum {
        return None;
    }

    Some(Record { group, kind, payload: bytes.slice(offset + HEADER..end), end })
}

/// Returns the checksum of a record. It covers the segment's ID, so a record is invalid in any
/// other segment.
pub(super) fn checksum(segment: SegmentId, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&segment.seed.to_le_bytes());
    hasher.update(&segment.number.to_le_bytes());
    hasher.update(bytes);
    hasher.finalize()
}

impl Record {
    /// Reports whether this Raft log record is the last one of its group.
    pub(super) fn is_last(&self) -> bool {
        self.kind == RecordKind::State as u8
    }

    /// Decodes the Raft log record's payload. Returns `None` if this server version does not know
    /// the record.
    pub(super) fn decode(self) -> Option<Content> {
        const ENTRY: u8 = RecordKind::Entry as u8;
        const TRUNCATION: u8 = RecordKind::Truncation as u8;
        const STATE: u8 = RecordKind::State as u8;

        match self.kind {
            ENTRY => Entry::decode(self.payload).map(Content::Entry).ok(),
            TRUNCATION => u64::decode(self.payload).map(Content::Truncation).ok(),
            STATE => State::decode(self.payload).map(Content::State).ok(),
            _ => None,
        }
    }
}
