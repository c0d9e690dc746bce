//! Reads what is left of a damaged Raft log, and writes it to a new log.
//!
//! Only the last vote and the entries after the checkpoint are needed. So damage is harmless if
//! an entry that the checkpoint contains, or the one after it, follows the damage.

use std::{io, path::Path, sync::mpsc};

use bytes::Bytes;

use crate::{
    codec::{Entry, LogId, Vote},
    disk::Disk,
    log::{
        LogError, LogStore, SIZES, Sizes,
        record::{self, Content},
        recovery::{GROUPS_MAX, is_truncated, list, used_length},
        segment::Segment,
    },
};

/// Receiver of a vote that is lost. No key has this fingerprint.
const UNKNOWN_CANDIDATE: &str = "unknown";

/// The usable content of a damaged log.
pub(crate) struct Salvaged {
    /// The last entry that the checkpoint contains.
    applied: Option<LogId>,
    /// The entries that follow `applied` without a gap.
    pub(crate) entries: Vec<Entry>,
    vote: Option<Vote>,
    lacks_entries: bool,
    lacks_vote: bool,
    /// Number of the group to which the next record belongs, once a record was found.
    group: Option<u64>,
}

impl Salvaged {
    /// Reads all intact records of a log, and changes nothing.
    pub(crate) fn read(disk: &dyn Disk, applied: Option<LogId>) -> Result<Self, LogError> {
        Self::read_with(disk, applied, SIZES)
    }

    pub(super) fn read_with(
        disk: &dyn Disk,
        applied: Option<LogId>,
        sizes: Sizes,
    ) -> Result<Self, LogError> {
        let mut found = Self {
            applied,
            entries: Vec::new(),
            vote: None,
            lacks_entries: true,
            lacks_vote: true,
            group: None,
        };
        let ids = list(disk)?;
        for (position, id) in ids.iter().enumerate() {
            let segment = Segment::open(disk, *id)?;
            let bytes = segment.read_all()?;
            found.read_segment(&segment, &bytes)?;
            let next = ids.get(position + 1);
            if is_truncated(&bytes, *id, next.is_none(), sizes)
                || next.is_some_and(|next| next.number != id.number + 1)
            {
                found.record_hole();
            }
        }
        Ok(found)
    }

    /// Reports whether nothing that the node needs is lost.
    pub(crate) fn is_complete(&self) -> bool {
        !self.lacks_entries && !self.lacks_vote
    }

    fn read_segment(&mut self, segment: &Segment, bytes: &Bytes) -> Result<(), LogError> {
        let (mut end, used) = (0, used_length(bytes));
        loop {
            let groups = self.group.map_or(1..=u64::MAX, |it| it..=it.saturating_add(GROUPS_MAX));
            let read = |offset| Some((offset, record::read(bytes, offset, segment.id, &groups)?));
            let Some((offset, record)) = (end..used).find_map(read) else { return Ok(()) };
            if offset != end || Some(record.group) != self.group {
                self.record_hole();
            }
            end = record.end;
            self.group = Some(record.group.saturating_add(record.is_last().into()));
            match record.decode().ok_or_else(|| LogError::Newer(segment.path.clone()))? {
                Content::Entry(entry) => self.add(entry),
                Content::Truncation(from) => self.entries.retain(|entry| entry.index < from),
                Content::State(state) => (self.vote, self.lacks_vote) = (state.vote, false),
            }
        }
    }

    fn record_hole(&mut self) {
        (self.lacks_entries, self.lacks_vote) = (true, true);
    }

    fn add(&mut self, entry: Entry) {
        let first = self.applied.map_or(0, |applied| applied.index + 1);
        if entry.index <= first {
            self.entries.clear();
            self.lacks_entries = false;
        }
        if entry.index < first || self.lacks_entries {
            return;
        }
        // An entry of an earlier term was replaced before the checkpoint.
        let follows = entry.index == first + self.entries.len() as u64
            && self.applied.is_none_or(|applied| applied.term <= entry.term);
        match follows {
            true => self.entries.push(entry),
            false => self.lacks_entries = true,
        }
    }

    /// Writes a new log into a folder that does not exist yet, and waits until it is durable.
    pub(crate) fn write(self, folder: &Path) -> io::Result<()> {
        let log = LogStore::open(folder, ())?;
        let shared = &log.0.shared;
        // A node never has entries of a later term than its vote.
        let term = self.entries.last().map(|last| last.term).or(self.applied.map(|it| it.term));
        let unknown = |term| Vote { term, node: UNKNOWN_CANDIDATE.to_owned(), committed: false };
        let vote = self.vote.filter(|vote| Some(vote.term) >= term).or(term.map(unknown));
        if let Some(vote) = vote {
            shared.save_vote(vote.into(), Box::new(drop))?;
        }
        if let Some(applied) = self.applied {
            shared.purge(applied.into())?;
        }
        let (sender, receiver) = mpsc::channel();
        let entries = self.entries.into_iter().map(Into::into);
        shared.append(entries, Box::new(move |result| drop(sender.send(result))))?;
        let written = receiver.recv().unwrap_or_else(|_| Err(LogError::Closed.into()));
        shared.close();
        if let Some(writer) = log.0.writer.lock().take() {
            writer.join().ok();
        }
        written
    }
}
