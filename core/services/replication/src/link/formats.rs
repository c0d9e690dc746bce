//! The data formats that secondaries can read, and the format that this cluster requires of them.
//!
//! The "oldest" reader is the node or cluster that supports the lowest data format.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::link::{Kind, LinkState, addresses::printable, messages::Greeting};

/// The newest format of stored data that this release reads. The crate `activation` lists the features of
/// each format.
pub const DATA_FORMAT: u32 = 3;

/// Time without a heartbeat after which a secondary no longer blocks a new format. Its connection is
/// closed by then.
const ABSENCE_MAX: Duration = Duration::from_secs(30);

/// A node or a cluster that gets the data of this cluster.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Reader {
    /// Name for messages, such as `the dr secondary east`.
    pub name: String,
    /// The newest data format that the reader supports.
    pub format: u32,
}

/// The data format that this cluster requires, and the formats that its secondaries support.
///
/// One lock protects both fields, so no secondary with a lower format is admitted while the
/// requirement rises.
#[derive(Default)]
pub(super) struct Formats {
    required: u32,
    secondaries: BTreeMap<(Kind, String), Announcement>,
}

/// The formats that one secondary has announced in its greeting and its heartbeats.
struct Announcement {
    /// Time of the last greeting or heartbeat.
    heard: Instant,
    /// Format of the secondary's active node.
    format: u32,
    /// Among the standbys and secondaries of this secondary, the one with the lowest format.
    oldest_reader: Option<Reader>,
}

impl LinkState {
    /// Returns one reader for each secondary that was connected recently: the one with the lowest
    /// format among the secondary, its standbys and its own secondaries.
    pub fn readers(&self) -> Vec<Reader> {
        self.formats.lock().readers()
    }

    /// Raises the required format to at least `format`, and returns the previous requirement.
    ///
    /// If recently connected readers do not support `format`, this returns them and changes
    /// nothing. Unlike [`require_format`](Self::require_format), it never lowers the requirement or
    /// disconnects a secondary.
    pub fn try_require_format(&self, format: u32) -> Result<u32, Vec<Reader>> {
        let mut formats = self.formats.lock();
        let mut older = formats.readers();
        older.retain(|reader| reader.format < format);
        if !older.is_empty() {
            return Err(older);
        }

        let before = formats.required;
        formats.required = before.max(format);
        Ok(before)
    }

    /// Sets the required format, and disconnects the secondaries whose active node does not support
    /// it.
    ///
    /// This can also lower the requirement, which undoes
    /// [`try_require_format`](Self::try_require_format) after a failed commit.
    pub fn require_format(&self, format: u32) {
        let mut formats = self.formats.lock();
        formats.required = format;
        let older: Vec<_> =
            formats.secondaries.extract_if(.., |_, it| it.format < format).collect();
        drop(formats);

        for ((kind, id), _) in older {
            self.forget(kind, &id);
        }
    }
}

impl Formats {
    /// Reports whether a secondary supports the required format, and records its format if so.
    pub(super) fn admit(&mut self, greeting: &Greeting) -> bool {
        let format = greeting.data_format;
        if format < self.required {
            return false;
        }

        let key = (greeting.kind, greeting.id.clone());
        let oldest_reader = self.secondaries.remove(&key).and_then(|it| it.oldest_reader);
        self.secondaries.insert(key, Announcement { heard: Instant::now(), format, oldest_reader });
        true
    }

    pub(super) fn note_heartbeat(&mut self, kind: Kind, id: &str, oldest: Option<&Reader>) {
        if let Some(known) = self.secondaries.get_mut(&(kind, id.to_owned())) {
            known.heard = Instant::now();
            known.oldest_reader =
                oldest.map(|it| Reader { name: printable(&it.name), format: it.format });
        }
    }

    pub(super) fn forget(&mut self, kind: Kind, id: &str) {
        self.secondaries.remove(&(kind, id.to_owned()));
    }

    fn readers(&self) -> Vec<Reader> {
        let present = self.secondaries.iter().filter(|(_, it)| it.heard.elapsed() < ABSENCE_MAX);
        present.map(|((kind, id), announced)| announced.lowest_format_reader(*kind, id)).collect()
    }
}

impl Announcement {
    /// Returns the secondary itself, or its standby or secondary if that one has a lower format.
    fn lowest_format_reader(&self, kind: Kind, id: &str) -> Reader {
        let name = format!("the {kind} secondary {id}");
        match &self.oldest_reader {
            Some(oldest) if oldest.format < self.format => {
                Reader { name: format!("{} of {name}", oldest.name), format: oldest.format }
            }
            Some(_) | None => Reader { name, format: self.format },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::Identity;

    fn admit(state: &LinkState, data_format: u32) -> bool {
        let (cluster_id, cluster_name, api_address, release) = Default::default();
        let identity = Identity { cluster_id, cluster_name, api_address, release, data_format };
        state.formats.lock().admit(&Greeting::new(identity, Kind::Dr, "east", 0))
    }

    #[test]
    fn an_older_secondary_blocks_a_format_until_it_is_gone() {
        let state = LinkState::default();
        assert!(admit(&state, 1));
        assert_eq!(state.try_require_format(2).unwrap_err()[0].name, "the dr secondary east");
        state.formats.lock().secondaries.values_mut().for_each(|it| it.heard -= ABSENCE_MAX);
        state.try_require_format(2).unwrap();
        assert!(!admit(&state, 1));
        assert!(admit(&state, 2));
        assert!(state.try_require_format(3).is_err());

        assert!(admit(&state, 3));
        let standby = Reader { name: "the standby b".to_owned(), format: 2 };
        state.formats.lock().note_heartbeat(Kind::Dr, "east", Some(&standby));
        let older = state.try_require_format(3).unwrap_err();
        assert_eq!(older[0].name, "the standby b of the dr secondary east");
        state.forget(Kind::Dr, "east");
        state.try_require_format(3).unwrap();
    }
}
