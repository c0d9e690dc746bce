//! The stored record of the last good snapshot of a schedule.

use jiff::Timestamp;
use sdk::{Error, Result, View};
use serde::{Deserialize, Serialize};

/// Storage folder of the records, by the name of the schedule.
const FOLDER: &str = "core/raft/snapshot-auto-history/";

/// What the next active node must know about the snapshots of a schedule.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ScheduleHistory {
    /// Time since which the schedule has its present destination.
    pub since: Timestamp,
    /// The last regular snapshot. If it is older than `since`, it is at an earlier destination.
    pub last: Option<SavedSnapshot>,
    /// The last extra snapshot. It counts only while it is newer than `last`.
    #[serde(default)]
    pub extra: Option<SavedSnapshot>,
}

/// An automatic snapshot that was saved completely.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct SavedSnapshot {
    /// Path of the file, or URL of the object.
    pub url: String,
    /// Time in the name of the file or object.
    pub time: Timestamp,
}

impl ScheduleHistory {
    /// Returns the history of a schedule that begins now.
    pub fn new(now: Timestamp) -> Self {
        Self { since: now, last: None, extra: None }
    }

    /// Reads the history of a schedule.
    pub async fn read(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let stored = view.get(&format!("{FOLDER}{name}")).await?;
        stored.map(|stored| serde_json::from_slice(&stored).map_err(Error::internal)).transpose()
    }

    /// Stores the history of a schedule.
    pub fn store(&self, view: &dyn View, name: &str) -> Result<()> {
        view.put_record(&format!("{FOLDER}{name}"), self)
    }

    pub(crate) fn delete(view: &dyn View, name: &str) -> Result<()> {
        view.delete(&format!("{FOLDER}{name}"))
    }
}

/// The state of a schedule on the active node.
#[derive(Clone, Debug, Default)]
pub struct ScheduleStatus {
    /// The newest automatic snapshot.
    pub last: Option<SavedSnapshot>,
    /// Time of the next automatic snapshot. `None` if it is due.
    pub next: Option<Timestamp>,
    /// Number of failed attempts since the last one that succeeded.
    pub(crate) errors: u32,
    /// Error of the last attempt to take an automatic snapshot. Empty if it has succeeded.
    pub(crate) last_error: String,
}
