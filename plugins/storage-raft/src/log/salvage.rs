//! Reads what is left of a damaged Raft log, and writes it to a new log.
//!
//! The *checkpoint* is the state in `state.redb`, which contains the log up to some entry. Only the
//! last vote and the entries after the checkpoint are needed. So damage costs no entry if the
//! readable records after it begin no later than with the first needed entry.

use std::{io, ops::RangeInclusive, path::Path, sync::mpsc};

use bytes::Bytes;

use crate::{
    codec::{Entry, LogId, Vote},
    disk::Disk,
    log::{
        LogError, LogStore, SIZES, Sizes,
        record::{self, ANY_GROUP, Content},
        recovery::{GROUPS_MAX, is_truncated, list, used_length},
        segment::Segment,
    },
};

/// Candidate of a vote that is lost. Nodes are known by key fingerprints, so no node has this ID.
const UNKNOWN_CANDIDATE: &str = "unknown";

/// The usable content of a damaged log.
pub(crate) struct Salvaged {
    /// The last entry that the checkpoint contains.
    applied: Option<LogId>,
    /// The entries that follow `applied` without a gap.
    pub(crate) entries: Vec<Entry>,
    vote: Option<Vote>,
    /// Whether entries after the checkpoint may be lost. The flag is set at the start and by
    /// damage. A later entry clears it if no needed entry comes before that entry.
    lacks_entries: bool,
    /// Whether a later vote may be lost. Each state record has the vote, and so clears this flag.
    lacks_vote: bool,
    /// Number of the group to which the next record belongs, once a record was found.
    group: Option<u64>,
}

impl Salvaged {
    /// Reads all intact records of a log, and changes nothing.
    pub(crate) fn read(disk: &dyn Disk, applied: Option<LogId>) -> Result<Self, LogError> {
        Self::read_with(disk, applied, SIZES)
    }

    /// Works like [`read`](Self::read), with the segment size of `sizes`.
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
            let is_next_missing = next.is_some_and(|next| next.number != id.number + 1);
            if is_truncated(&bytes, *id, next.is_none(), sizes) || is_next_missing {
                found.record_hole();
            }
        }
        Ok(found)
    }

    /// Reports whether nothing that the node needs is lost.
    pub(crate) fn is_complete(&self) -> bool {
        !self.lacks_entries && !self.lacks_vote
    }

    /// Reads the intact records of a segment. After damage, it searches byte by byte for the next
    /// record.
    fn read_segment(&mut self, segment: &Segment, bytes: &Bytes) -> Result<(), LogError> {
        let used = used_length(bytes);
        let mut end = 0;
        loop {
            let groups = self.possible_groups();
            let read = |offset| Some((offset, record::read(bytes, offset, segment.id, &groups)?));
            let Some((offset, record)) = (end..used).find_map(read) else { return Ok(()) };

            // Skipped bytes or an unexpected group number mean that records are lost.
            if offset != end || Some(record.group) != self.group {
                self.record_hole();
            }
            end = record.end;
            // The next record belongs to the same group, unless this record has ended the group.
            self.group = Some(record.group.saturating_add(record.is_last().into()));

            let content = record.decode().ok_or_else(|| LogError::Newer(segment.path.clone()))?;
            self.apply(content);
        }
    }

    /// Returns the group numbers that the next intact record can have.
    fn possible_groups(&self) -> RangeInclusive<u64> {
        self.group.map_or(ANY_GROUP, |next| next..=next.saturating_add(GROUPS_MAX))
    }

    fn apply(&mut self, content: Content) {
        match content {
            Content::Entry(entry) => self.add(entry),
            Content::Truncation(from) => self.entries.retain(|entry| entry.index < from),
            Content::State(state) => {
                self.vote = state.vote;
                self.lacks_vote = false;
            }
        }
    }

    /// Notes that records are unreadable at this point of the log.
    fn record_hole(&mut self) {
        self.lacks_entries = true;
        self.lacks_vote = true;
    }

    /// Keeps an entry if the checkpoint lacks it, and it continues the kept entries without a gap.
    fn add(&mut self, entry: Entry) {
        let first_needed = self.applied.map_or(0, |applied| applied.index + 1);
        // All needed entries come from here on, so earlier damage does not matter.
        if entry.index <= first_needed {
            self.entries.clear();
            self.lacks_entries = false;
        }
        if entry.index < first_needed || self.lacks_entries {
            return;
        }

        // An entry of an earlier term than the checkpoint is stale: a later leader has replaced it.
        let follows = entry.index == first_needed + self.entries.len() as u64
            && self.applied.is_none_or(|applied| applied.term <= entry.term);
        if follows {
            self.entries.push(entry);
        } else {
            self.lacks_entries = true;
        }
    }

    /// Writes a new log into a folder that does not exist yet, and waits until it is durable.
    pub(crate) fn write(mut self, folder: &Path) -> io::Result<()> {
        // The new folder needs no lock of its own, because the caller has locked the node's folder.
        let log = LogStore::open(folder, ())?;
        let shared = &log.0.shared;

        if let Some(vote) = self.take_vote() {
            shared.save_vote(vote.into(), Box::new(drop))?;
        }
        if let Some(applied) = self.applied {
            shared.purge(applied.into())?;
        }

        // Changes become durable in their order, so this callback covers all of them.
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

    /// Returns the vote for the new log. A node never has entries of a later term than its vote. So
    /// a vote that is missing or too old becomes a vote for an unknown candidate.
    fn take_vote(&mut self) -> Option<Vote> {
        let last_entry_term = self.entries.last().map(|last| last.term);
        let term = last_entry_term.or(self.applied.map(|applied| applied.term));

        let unknown = |term| Vote { term, node: UNKNOWN_CANDIDATE.to_owned(), committed: false };
        let found = self.vote.take().filter(|vote| Some(vote.term) >= term);
        found.or(term.map(unknown))
    }
}
