//! A schedule for automatic snapshots, and its validation.

mod cloud;
mod history;

use std::{collections::BTreeMap, path::Path};

use jiff::Timestamp;
use sdk::{Error, JsonSchema, Result, SignedSeconds, View};
use serde::{Deserialize, Serialize};

pub use self::{
    cloud::{CloudSettings, StorageType},
    history::{SavedSnapshot, ScheduleHistory, ScheduleStatus},
};

/// Storage folder of the snapshot schedules.
pub(crate) const FOLDER: &str = "core/raft/snapshot-auto/";
/// Storage key that each change of a snapshot schedule reads and writes. Two concurrent changes
/// then conflict, although commits do not check listings.
const LAST_CHANGED: &str = "core/raft/snapshot-auto-changed";
/// Minimum time between two automatic snapshots, in seconds.
const INTERVAL_MIN: u64 = 60;
/// Maximum length of both prefixes in a bucket, in bytes. The name of an object has at most 1,024.
const PREFIX_BYTES_MAX: usize = 900;

/// A schedule for automatic snapshots.
#[derive(Clone, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub struct SnapshotSchedule {
    /// Time between automatic snapshots, in seconds.
    pub interval: u64,
    /// Number of automatic snapshots to keep.
    pub retain: u64,
    /// Directory for automatic snapshots, on each node or in the bucket.
    pub path_prefix: String,
    /// File name prefix for automatic snapshots.
    pub file_prefix: String,
    /// Maximum total size of the schedule's snapshots, in bytes. 0 means no maximum.
    pub local_max_space: u64,
    /// Destination type for automatic snapshots.
    #[serde(default)]
    pub storage_type: StorageType,
    /// Bucket and credentials, unless the destination is a local folder.
    #[serde(flatten)]
    pub cloud: CloudSettings,
}

/// The reason for an automatic snapshot.
///
/// Scripts and older releases know only one form of file name. So the time in the name encodes the
/// kind: that of an extra snapshot ends in 999,999,999 nanoseconds.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum SnapshotKind {
    /// The interval has passed. Only these snapshots count towards `retain`.
    Regular,
    /// The keys or seals have changed. The next snapshot of either kind replaces this one.
    Extra,
}

impl SnapshotKind {
    /// Returns the kind of the snapshot that has this time.
    pub fn of(time: Timestamp) -> Self {
        if time.subsec_nanosecond() == 999_999_999 { Self::Extra } else { Self::Regular }
    }

    /// Returns the time of a snapshot that starts now. An extra one gets the last nanosecond of the
    /// previous second.
    pub fn time(self, now: Timestamp) -> Timestamp {
        match self {
            Self::Regular => now,
            Self::Extra => Timestamp::new(now.as_second() - 1, 999_999_999).unwrap_or(now),
        }
    }
}

/// The settings of a schedule that a request changes.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct ScheduleChanges {
    /// Time between snapshots, at least 1m.
    interval: Option<SignedSeconds>,
    /// Number of snapshots to keep. The default is 1.
    #[schemars(extend("x-ignores-null" = true))]
    retain: Option<i64>,
    /// Destination type: "local", "aws-s3", "azure-blob" or "google-gcs".
    storage_type: Option<String>,
    /// Absolute path of an existing directory, or the prefix in the bucket.
    path_prefix: Option<String>,
    /// File name prefix. Schedules that share a directory need different prefixes.
    #[schemars(extend("x-ignores-null" = true))]
    file_prefix: Option<String>,
    /// Maximum size of all snapshots of the schedule, in bytes. 0 means no maximum.
    local_max_space: Option<i64>,
    #[serde(flatten)]
    cloud: CloudSettings,
}

impl Default for SnapshotSchedule {
    fn default() -> Self {
        Self {
            interval: 0,
            retain: 1,
            path_prefix: String::new(),
            file_prefix: "vault-snapshot".to_owned(),
            local_max_space: 0,
            storage_type: StorageType::Local,
            cloud: CloudSettings::default(),
        }
    }
}

impl SnapshotSchedule {
    /// Reads all snapshot schedules with their names.
    pub async fn read_all(view: &dyn View) -> Result<BTreeMap<String, Self>> {
        let mut all = BTreeMap::new();
        for name in view.list(FOLDER, "", 0).await?.keys {
            all.extend(Self::read(view, &name).await?.map(|schedule| (name, schedule)));
        }
        Ok(all)
    }

    /// Reads one snapshot schedule.
    pub async fn read(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let stored = view.get(&format!("{FOLDER}{name}")).await?;
        stored.map(|stored| serde_json::from_slice(&stored).map_err(Error::internal)).transpose()
    }

    /// Stores the snapshot schedule. Fails if another schedule has the same file names, because
    /// each would delete the snapshots of the other.
    pub async fn store(&self, view: &dyn View, name: &str) -> Result<()> {
        // This read makes the commit conflict with a concurrent change of any other schedule.
        view.get(LAST_CHANGED).await?;
        for (other_name, other) in Self::read_all(view).await? {
            if other_name != name && self.has_same_files(&other) {
                return Err(Error::invalid(format!(
                    "the schedule \"{other_name}\" has the same path_prefix and file_prefix, so \
                     the schedules would delete each other's snapshots; choose another file_prefix"
                )));
            }
        }

        view.put(LAST_CHANGED, name.to_owned().into())?;
        view.put_record(&format!("{FOLDER}{name}"), self)
    }

    /// Deletes a schedule and its history.
    pub fn delete(view: &dyn View, name: &str) -> Result<()> {
        view.delete(&format!("{FOLDER}{name}"))?;
        ScheduleHistory::delete(view, name)
    }

    /// Changes the given settings of a snapshot schedule, and checks all of them.
    pub(crate) fn update(&mut self, changes: ScheduleChanges) -> Result<()> {
        set_number(&mut self.interval, changes.interval.map(|seconds| seconds.0));
        set_number(&mut self.retain, changes.retain);
        set_number(&mut self.local_max_space, changes.local_max_space);
        if let Some(given) = changes.path_prefix {
            self.path_prefix = given;
        }
        if let Some(given) = changes.file_prefix {
            self.file_prefix = given;
        }

        self.storage_type = match changes.storage_type.as_deref().unwrap_or_default() {
            "" => self.storage_type,
            "local" => StorageType::Local,
            "aws-s3" => StorageType::AwsS3,
            "azure-blob" => StorageType::AzureBlob,
            "google-gcs" => StorageType::GoogleGcs,
            _ => {
                let text = "storage_type must be \"local\", \"aws-s3\", \"azure-blob\" or \
                            \"google-gcs\"";
                return Err(Error::invalid(text));
            }
        };
        self.cloud.update(self.storage_type, changes.cloud).map_err(Error::invalid)?;

        match self.problem() {
            Some(problem) => Err(Error::invalid(problem)),
            None => Ok(()),
        }
    }

    /// Returns the reason why the settings are invalid.
    fn problem(&self) -> Option<&'static str> {
        if self.interval < INTERVAL_MIN {
            return Some("interval must be at least 1m");
        }
        if self.retain == 0 {
            return Some("retain must be at least 1");
        }

        if self.is_local() && !Path::new(&self.path_prefix).is_absolute() {
            return Some("path_prefix must be the absolute path of a folder");
        }
        if self.file_prefix.is_empty() || self.file_prefix.contains(['/', '\0']) {
            return Some("file_prefix must be the beginning of a file name");
        }
        if !self.is_local() && self.path_prefix.len() + self.file_prefix.len() > PREFIX_BYTES_MAX {
            return Some("path_prefix and file_prefix together must have at most 900 bytes");
        }

        self.cloud.problem(self.storage_type)
    }

    /// Reports whether the snapshots go to a folder of the active node.
    pub fn is_local(&self) -> bool {
        self.storage_type == StorageType::Local
    }

    /// Reports whether two schedules give their snapshots the same names in the same place.
    pub(crate) fn has_same_files(&self, other: &Self) -> bool {
        let own_folder = Path::new(self.path_prefix.trim_matches('/'));
        let other_folder = Path::new(other.path_prefix.trim_matches('/'));
        own_folder == other_folder
            && self.file_prefix == other.file_prefix
            && self.cloud.bucket() == other.cloud.bucket()
    }

    /// Returns those of the `older` snapshots that a new one replaces: all extra snapshots, and the
    /// regular ones beyond the newest `retain`. A new regular snapshot counts as one of the
    /// `retain`.
    pub fn replaced_by(
        &self,
        new: SnapshotKind,
        older: impl Iterator<Item = Timestamp>,
    ) -> Vec<Timestamp> {
        let kept = match new {
            SnapshotKind::Regular => self.retain.saturating_sub(1),
            SnapshotKind::Extra => self.retain,
        };

        let (mut regular, extra): (Vec<_>, _) =
            older.partition(|time| SnapshotKind::of(*time) == SnapshotKind::Regular);
        regular.sort();
        regular.truncate(regular.len().saturating_sub(kept.try_into().unwrap_or(usize::MAX)));
        [regular, extra].concat()
    }

    /// Returns the name of the file or object for the snapshot of this time.
    pub fn file_name(&self, time: Timestamp) -> String {
        format!("{}-{}.snap", self.file_prefix, time.as_nanosecond())
    }

    /// Returns the time of a snapshot, if [`file_name`](Self::file_name) can have created the name.
    pub fn time_of_file(&self, name: &str) -> Option<Timestamp> {
        let rest = name.strip_prefix(&self.file_prefix)?;
        // The number has no sign, so that the files of the prefix "a-" do not match the prefix "a".
        let time: u64 = rest.strip_prefix('-')?.strip_suffix(".snap")?.parse().ok()?;
        Timestamp::from_nanosecond(time.into()).ok().filter(|time| self.file_name(*time) == name)
    }
}

/// Replaces a setting if the request has a value for it. A negative value counts as 0.
fn set_number(setting: &mut u64, given: Option<i64>) {
    if let Some(given) = given {
        *setting = u64::try_from(given).unwrap_or(0);
    }
}
