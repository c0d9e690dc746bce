//! The data as it will be when the whole Raft log is applied.
//!
//! The server authorizes a [take-over](crate::take_over) with this data. So it rejects a revoked
//! token even if the revocation is only in the log.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Page, Result, Storage, Version, Write,
    async_trait,
};

use super::{
    State,
    apply::decode_command,
    changes::{Changes, VersionedValue},
    list::page_size,
};
use crate::{
    command::Change,
    types::{self, Outcome, Payload},
};

/// A storage that shows the state machine together with further log entries. Its own writes stay in
/// memory.
pub(crate) struct Preview {
    state: State,
    overlay: Mutex<Overlay>,
}

/// The changes of the further log entries and of the preview's own writes. They take precedence
/// over the state machine.
struct Overlay {
    changes: Changes,
    /// Index of the last log entry. Each write to the preview takes the next index as its version.
    index: u64,
}

impl Preview {
    /// Creates the preview from the log entries that follow the last applied one.
    pub(crate) fn new(state: &State, entries: Vec<types::Entry>) -> Result<Self> {
        let mut changes = Changes::new();
        let mut index = state.position().applied.map_or(0, |applied| applied.index);

        for entry in entries {
            index = entry.log_id.index;
            let Payload::Normal(command) = entry.payload else { continue };
            match decode_command(&command, index)? {
                Change::Apply { checks, writes } => {
                    state.write_entries(&mut changes, index, &checks, writes)?;
                }
                Change::Stage { .. } | Change::Discard => {}
                Change::Import { .. } => {
                    let problem = "the restore of a snapshot was interrupted, so this node cannot \
                                   check tokens or keys; recover the cluster with peers.json";
                    return Err(Error::new(ErrorKind::Conflict, problem));
                }
            }
        }

        Ok(Self { state: state.clone(), overlay: Mutex::new(Overlay { changes, index }) })
    }
}

#[async_trait]
impl Storage for Preview {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic().with_batches(usize::MAX, usize::MAX).with_checks()
    }

    async fn get(&self, _: Op, key: &str) -> Result<Option<Entry>> {
        let change = self.overlay.lock().changes.get(key).cloned();
        match change {
            Some(change) => Ok(change.map(VersionedValue::into_entry)),
            None => Ok(self.state.get(key)?),
        }
    }

    /// Lists a folder. The list still has a subfolder whose last key the log deletes.
    async fn list(&self, _: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        let limit = page_size(limit);
        let changes = &self.overlay.lock().changes;

        // The changes may delete any number of names, so one page of the state may not be enough.
        let exists = |name: &String| !matches!(changes.get(&format!("{prefix}{name}")), Some(None));
        let mut names = BTreeSet::new();
        let mut from = after.to_owned();
        loop {
            let page = self.state.list(prefix, &from, limit)?;
            from = page.keys.last().cloned().unwrap_or_default();
            names.extend(page.keys.into_iter().filter(exists));
            if !page.more || names.len() > limit {
                break;
            }
        }

        let written = written_children(changes, prefix).filter(|name| *name > after);
        names.extend(written.map(str::to_owned));

        let more = names.len() > limit;
        Ok(Page { keys: names.into_iter().take(limit).collect(), more })
    }

    async fn apply(&self, _: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let Overlay { changes, index } = &mut *self.overlay.lock();
        *index += 1;

        let version = |write: &Write| match write {
            Write::Put(..) => Version::from(*index),
            Write::Delete(_) => Version::NONE,
        };
        match self.state.write_entries(changes, *index, checks, writes.to_vec())? {
            Outcome::Applied => Ok(writes.iter().map(version).collect()),
            Outcome::CheckFailed(check) => Err(Error::check_failed(check)),
        }
    }
}

/// Returns the names of a folder's children to which the changes write. The name of a subfolder
/// ends with a slash, and may occur several times.
fn written_children<'a>(changes: &'a Changes, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let written = changes.iter().filter(|(_, change)| change.is_some());
    let in_folder = written.filter_map(move |(key, _)| key.strip_prefix(prefix));
    in_folder.filter_map(|rest| rest.split_inclusive('/').next())
}
