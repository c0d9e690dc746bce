//! The newest version of each record that this node has seen, in a file beside its ticket.
//!
//! An old disk image has the key of a member, and the encrypted record of its old ticket. Raft trusts
//! its members, so the holder of the image can write that record again. This file is outside Raft,
//! so the node can tell that the record is an old one.

use std::{collections::BTreeMap, io::ErrorKind, path::Path};

use atomic_file::Draft;
use plugin_api::bounded;
use serde::{Deserialize, Serialize};

use super::{Failure, ticket::TicketFile};

/// Extension of the file. Its name is otherwise that of the ticket file.
const EXTENSION: &str = "versions";

/// What this node has last seen of the records, by the fingerprints of the nodes' keys.
#[derive(Clone, Default, Deserialize, PartialEq, Serialize)]
pub(super) struct Versions(BTreeMap<String, Seen>);

/// A state of a record. Later states compare as greater.
#[derive(Clone, Copy, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
struct Seen {
    version: i64,
    is_deleted: bool,
}

impl Versions {
    /// Reads the file. A missing or corrupt file counts as empty, and is filled again.
    pub(super) async fn read(tickets: &TicketFile) -> Result<Self, Failure> {
        let read = |path: &Path| match bounded::read_file(path, bounded::FILE_BYTES_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            read => Ok(serde_json::from_slice(&read?).unwrap_or_default()),
        };
        TicketFile::access(tickets.0.with_extension(EXTENSION), read).await
    }

    /// Replaces the content of the file durably.
    pub(super) async fn write(self, tickets: &TicketFile) -> Result<(), Failure> {
        let write = move |path: &Path| {
            let draft = Draft::at(&path.with_added_extension("new"), 0o600)?;
            draft.with_content(&serde_json::to_vec(&self)?)?.commit(path)
        };
        TicketFile::access(tickets.0.with_extension(EXTENSION), write).await
    }

    /// Returns the newest version of a record, or 0 if this node has never seen the record.
    pub(super) fn newest(&self, fingerprint: &str) -> i64 {
        self.0.get(fingerprint).map_or(0, |seen| seen.version)
    }

    /// Reports whether this node has seen the replacement or the deletion of this version.
    pub(super) fn is_superseded(&self, fingerprint: &str, version: i64) -> bool {
        self.0.get(fingerprint).is_some_and(|seen| Seen { version, is_deleted: false } < *seen)
    }

    /// Notes that a record has this version, unless a later state is known.
    pub(super) fn note(&mut self, fingerprint: &str, version: i64) {
        let seen = self.0.entry(fingerprint.to_owned()).or_default();
        *seen = Seen { version, is_deleted: false }.max(*seen);
    }

    /// Notes that all records but those in `present` are deleted.
    pub(super) fn note_deletions(&mut self, present: &[String]) {
        for (fingerprint, seen) in &mut self.0 {
            seen.is_deleted |= !present.contains(fingerprint);
        }
    }
}
