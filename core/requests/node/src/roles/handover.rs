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

/// The result of [`Handover::take_next`].
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Taken {
    /// One snapshot schedule has left the record, and the handover goes on.
    OneSchedule,
    /// The handover is complete, and the record is deleted.
    All,
}

impl Rotation {
    fn read(barrier: &Barrier) -> Result<Self> {
        let config = barrier.rotation_config().map_err(translate)?;
        Ok(Self {
            enabled: config.enabled,
            max_operations: config.max_operations,
            interval_seconds: config.interval.as_secs(),
        })
    }

    fn apply(&self, transaction: &Transaction) -> Result<()> {
        let change = RotationChange {
            enabled: Some(self.enabled),
            max_operations: Some(self.max_operations),
            interval: Some(Duration::from_secs(self.interval_seconds)),
        };
        transaction.configure_rotation(change).map_err(translate)?;
        Ok(())
    }
}

impl Handover {
    /// Moves the schedules into the record. Two clusters with the same schedule would delete each
    /// other's snapshots, so this cluster keeps none.
    pub(super) async fn store(root: &dyn View, barrier: &Barrier) -> Result<()> {
        // If the record of an earlier move still exists, no primary has taken its schedules. They
        // are passed on too.
        let mut earlier_rotation = None;
        let mut snapshots = BTreeMap::new();
        if let Some(earlier) = Self::read(root).await? {
            earlier_rotation = Some(earlier.rotation);
            snapshots = earlier.snapshots;
        }

        let unchecked = PeekView(root);
        for (name, schedule) in SnapshotSchedule::read_all(&unchecked).await? {
            let history = ScheduleHistory::read(&unchecked, &name).await?;
            SnapshotSchedule::delete(root, &name)?;
            snapshots.insert(name, Snapshots { schedule, history });
        }

        let own_rotation = Rotation::read(barrier)?;
        let rotation = earlier_rotation.unwrap_or(own_rotation);
        Self { rotation, snapshots }.write(root)
    }

    fn write(&self, root: &dyn View) -> Result<()> {
        root.put(KEY, serde_json::to_vec(self).map_err(Error::internal)?.into())
    }

    /// Reads the record, which exists only until a primary has taken the schedules.
    pub(super) async fn read(root: &dyn View) -> Result<Option<Self>> {
        let Some(stored) = root.get(KEY).await? else { return Ok(None) };

        // The message of the parser could quote the credentials of a bucket.
        match serde_json::from_slice(&stored) {
            Ok(handover) => Ok(Some(handover)),
            Err(_) => Err(Error::internal(format!("the storage entry {KEY} is corrupt"))),
        }
    }

    /// Stores one of the remaining snapshot schedules, or else completes the handover.
    pub(super) async fn take_next(&mut self, transaction: &Transaction) -> Result<Taken> {
        let Some((name, Snapshots { schedule, history })) = self.snapshots.pop_first() else {
            self.rotation.apply(transaction)?;
            transaction.delete(KEY);
            return Ok(Taken::All);
        };

        let root = &TransactionView(transaction);
        match schedule.store(root, &name).await {
            Ok(()) => {
                if let Some(history) = history {
                    history.store(root, &name)?;
                }
            }
            // This cluster rejects the schedule. The schedule is dropped, and the handover
            // continues.
            Err(error) if error.code == Code::InvalidRequest => {
                tracing::warn!(schedule = name, %error, "a snapshot schedule has not moved");
            }
            Err(error) => return Err(error),
        }

        self.write(root)?;
        Ok(Taken::OneSchedule)
    }
}
