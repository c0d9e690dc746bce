//! A schedule for automatic snapshots, and its validation.

use std::path::Path;

use sdk::{Error, JsonSchema, Result, SignedSeconds, View};
use serde::{Deserialize, Serialize};

/// Storage folder of the snapshot schedules.
pub(crate) const FOLDER: &str = "core/raft/snapshot-auto/";
/// Storage key that each change of a snapshot schedule reads and writes. Two concurrent changes
/// then conflict, although commits do not check listings.
const LAST_CHANGED: &str = "core/raft/snapshot-auto-changed";
/// Minimum time between two automatic snapshots, in seconds.
const INTERVAL_MIN: u64 = 60;

/// A schedule for automatic snapshots.
#[derive(Clone, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub struct SnapshotSchedule {
    /// Time between two automatic snapshots, in seconds.
    pub interval: u64,
    /// Number of automatic snapshots to keep.
    pub retain: u64,
    /// Folder of the automatic snapshots, on each node.
    pub path_prefix: String,
    /// Prefix of the file names of the automatic snapshots.
    pub file_prefix: String,
    /// Maximum total size of the schedule's snapshots, in bytes. 0 means no maximum.
    pub local_max_space: u64,
}

/// The settings of a schedule that a request changes.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ScheduleChanges {
    /// Time between two snapshots, at least 1m.
    interval: Option<SignedSeconds>,
    /// Number of snapshots to keep. The default is 1.
    retain: Option<i64>,
    /// Must be "local".
    storage_type: Option<String>,
    /// Absolute path of an existing folder.
    path_prefix: Option<String>,
    /// Beginning of the file names. Schedules with the same folder need different ones.
    file_prefix: Option<String>,
    /// Maximum size of all snapshots of the schedule, in bytes. 0 means no maximum.
    local_max_space: Option<i64>,
}

impl Default for SnapshotSchedule {
    fn default() -> Self {
        Self {
            interval: 0,
            retain: 1,
            path_prefix: String::new(),
            file_prefix: "vault-snapshot".to_owned(),
            local_max_space: 0,
        }
    }
}

impl SnapshotSchedule {
    /// Reads all snapshot schedules with their names.
    pub async fn read_all(view: &dyn View) -> Result<Vec<(String, Self)>> {
        let mut all = Vec::new();
        for name in view.list(FOLDER, "", 0).await?.keys {
            if let Some(schedule) = Self::read(view, &name).await? {
                all.push((name, schedule));
            }
        }
        Ok(all)
    }

    /// Reads one snapshot schedule.
    pub(crate) async fn read(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let stored = view.get(&format!("{FOLDER}{name}")).await?;
        stored.map(|stored| serde_json::from_slice(&stored).map_err(Error::internal)).transpose()
    }

    /// Stores the snapshot schedule. Fails if another schedule has the same file names, because
    /// each would delete the snapshots of the other.
    pub(crate) async fn store(&self, view: &dyn View, name: &str) -> Result<()> {
        view.get(LAST_CHANGED).await?;
        for (other_name, other) in Self::read_all(view).await? {
            let is_same_folder = Path::new(&other.path_prefix) == Path::new(&self.path_prefix);
            if other_name != name && is_same_folder && other.file_prefix == self.file_prefix {
                return Err(Error::invalid(format!(
                    "the schedule \"{other_name}\" has the same path_prefix and file_prefix, so \
                     the schedules would delete each other's snapshots; choose another file_prefix"
                )));
            }
        }
        view.put(LAST_CHANGED, name.to_owned().into())?;
        let stored = serde_json::to_vec(self).map_err(Error::internal)?;
        view.put(&format!("{FOLDER}{name}"), stored.into())
    }

    /// Changes the given settings of a snapshot schedule, and checks all of them.
    pub(crate) fn update(&mut self, changes: ScheduleChanges) -> Result<()> {
        let number = |given: Option<i64>, current: u64| {
            given.map_or(current, |given| u64::try_from(given).unwrap_or(0))
        };
        self.interval = number(changes.interval.map(|seconds| seconds.0), self.interval);
        self.retain = number(changes.retain, self.retain);
        self.local_max_space = number(changes.local_max_space, self.local_max_space);
        if let Some(given) = changes.path_prefix {
            self.path_prefix = given;
        }
        if let Some(given) = changes.file_prefix {
            self.file_prefix = given;
        }
        let kind = changes.storage_type.as_deref().unwrap_or_default();
        let problem = if !matches!(kind, "" | "local") {
            "storage_type must be \"local\"; other types are not supported"
        } else if self.interval < INTERVAL_MIN {
            "interval must be at least 1m"
        } else if self.retain == 0 {
            "retain must be at least 1"
        } else if !Path::new(&self.path_prefix).is_absolute() {
            "path_prefix must be the absolute path of a folder"
        } else if self.file_prefix.is_empty() || self.file_prefix.contains(['/', '\0']) {
            "file_prefix must be the beginning of a file name"
        } else {
            return Ok(());
        };
        Err(Error::invalid(problem))
    }
}
