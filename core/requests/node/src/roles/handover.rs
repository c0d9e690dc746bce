//! The schedules that a cluster passes to its successor in a move: those of snapshots, and that of
//! the rotation of the encryption key.
//!
//! Replication copies neither, because they are private. So the last commit of the old cluster puts
//! them into a local record. The next primary takes them from there, even if that is the old cluster.

use std::{collections::BTreeMap, time::Duration};

use backup::schedule::{ScheduleHistory, SnapshotSchedule};
use barrier::{Barrier, RotationChange, Transaction};
use logical::{Code, Error, PeekView, Result, View};
use mount::{TransactionView, translate};
use serde::{Deserialize, Serialize};

const KEY: &str = "core/replication/local/dr/handover";

/// The schedules of a cluster that has moved.
#[derive(Deserialize, Serialize)]
pub(super) struct Handover {
    rotation: Rotation,
    snapshots: BTreeMap<String, Snapshots>,
}

#[derive(Deserialize, Serialize)]
struct Rotation {
    enabled: bool,
    max_operations: u64,
    interval_seconds: u64,
}

#[derive(Deserialize, Serialize)]
struct Snapshots {
    schedule: SnapshotSchedule,
    history: Option<ScheduleHistory>,
}

impl Handover {
    /// Moves the schedules into the record. Two clusters with the same schedule would delete each
    /// other's snapshots, so this cluster keeps none.
    pub(super) async fn store(root: &dyn View, barrier: &Barrier) -> Result<()> {
        let (unchecked, untaken) = (PeekView(root), Self::read(root).await?);
        let (rotation, snapshots) = untaken.map(|it| (it.rotation, it.snapshots)).unzip();
        let mut snapshots = snapshots.unwrap_or_default();
        for (name, schedule) in SnapshotSchedule::read_all(&unchecked).await? {
            let history = ScheduleHistory::read(&unchecked, &name).await?;
            SnapshotSchedule::delete(root, &name)?;
            snapshots.insert(name, Snapshots { schedule, history });
        }
        let config = barrier.rotation_config().map_err(translate)?;
        let rotation = rotation.unwrap_or(Rotation {
            enabled: config.enabled,
            max_operations: config.max_operations,
            interval_seconds: config.interval.as_secs(),
        });
        Self { rotation, snapshots }.write(root)
    }

    fn write(&self, root: &dyn View) -> Result<()> {
        root.put(KEY, serde_json::to_vec(self).map_err(Error::internal)?.into())
    }

    /// Reads the record, which exists only until a primary has taken the schedules.
    pub(super) async fn read(root: &dyn View) -> Result<Option<Self>> {
        // The message of the parser could quote the credentials of a bucket.
        let corrupt = |_| Error::internal(format!("the storage entry {KEY} is corrupt"));
        root.get(KEY).await?.map(|it| serde_json::from_slice(&it).map_err(corrupt)).transpose()
    }

    /// Stores one of the remaining snapshot schedules, or else completes the handover. Returns
    /// `false` in the last case.
    pub(super) async fn take_next(&mut self, transaction: &Transaction) -> Result<bool> {
        let root = &TransactionView(transaction);
        let Some((name, Snapshots { schedule, history })) = self.snapshots.pop_first() else {
            let Rotation { enabled, max_operations, interval_seconds } = self.rotation;
            let change = RotationChange {
                enabled: Some(enabled),
                max_operations: Some(max_operations),
                interval: Some(Duration::from_secs(interval_seconds)),
            };
            transaction.configure_rotation(change).map_err(translate)?;
            transaction.delete(KEY);
            return Ok(false);
        };
        match schedule.store(root, &name).await {
            Ok(()) => history.map_or(Ok(()), |history| history.store(root, &name))?,
            Err(error) if error.code == Code::InvalidRequest => {
                tracing::warn!(schedule = name, %error, "a snapshot schedule has not moved");
            }
            Err(error) => return Err(error),
        }
        self.write(root).map(|()| true)
    }
}
