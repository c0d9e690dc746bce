//! `sys/storage/raft/snapshot-auto`: schedules for snapshots, which the active node saves in a
//! folder.

use sdk::{Context, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::{Deserialize, Serialize};

use crate::{
    Services, SnapshotSchedule,
    schedule::{FOLDER, ScheduleChanges},
    values::Time,
};

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// Name of the schedule.
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct ScheduleWrite {
    #[serde(flatten)]
    schedule: Named,
    #[serde(flatten)]
    changes: ScheduleChanges,
}

#[derive(JsonSchema, Serialize)]
struct ScheduleDetails {
    #[serde(flatten)]
    schedule: SnapshotSchedule,
    /// Always "local".
    storage_type: &'static str,
}

#[derive(JsonSchema, Serialize)]
struct Status {
    /// Number of failed attempts since the newest snapshot.
    consecutive_errors: u32,
    /// Error of the last attempt. Empty if it has succeeded.
    last_snapshot_error: String,
    /// Time of the newest snapshot.
    last_snapshot_start: Option<Time>,
    /// Location of the newest snapshot.
    last_snapshot_url: Option<String>,
    /// Time of the next snapshot, or null if it is due.
    next_snapshot_start: Option<Time>,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("storage/raft/snapshot-auto/config", "Lists the schedules for automatic snapshots.")
        .auth(PathAuth::Sudo)
        .list(list);
    let help = "Reads, changes or deletes a schedule for automatic snapshots.";
    routes
        .at("storage/raft/snapshot-auto/config/:name", help)
        .auth(PathAuth::Sudo)
        .read(read)
        .write(write)
        .writes(Writes::Local)
        .delete(delete)
        .writes(Writes::Local);
    let help = "Returns the last and next snapshot of a schedule on the active node.";
    routes.at("storage/raft/snapshot-auto/status/:name", help).auth(PathAuth::Sudo).read(status);
}

async fn list(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    sys.control.storage_cluster()?;
    Ok(Reply::keys(cx.view.list(FOLDER, "", 0).await?.keys))
}

async fn read(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply<ScheduleDetails>> {
    sys.control.storage_cluster()?;
    let found = SnapshotSchedule::read(cx.view, &input.name).await?;
    Reply::found(found.map(|schedule| ScheduleDetails { schedule, storage_type: "local" }))
}

async fn write(sys: &Services, cx: Context<'_>, input: ScheduleWrite) -> Result<Reply> {
    sys.control.storage_cluster()?;
    let name = &input.schedule.name;
    let mut schedule = SnapshotSchedule::read(cx.view, name).await?.unwrap_or_default();
    schedule.update(input.changes)?;
    schedule.store(cx.view, name).await?;
    Ok(Reply::none())
}

async fn delete(_: &Services, cx: Context<'_>, input: Named) -> Result<Reply> {
    cx.view.delete(&format!("{FOLDER}{}", input.name))?;
    Ok(Reply::none())
}

async fn status(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply<Status>> {
    let cluster = sys.control.storage_cluster()?;
    let found = SnapshotSchedule::read(cx.view, &input.name).await?;
    let Some(schedule) = found else { return Ok(Reply::none()) };
    let status = cluster.schedule_status(&input.name, schedule).await?;
    let (url, start) = status.last.unzip();
    Reply::new(&Status {
        consecutive_errors: status.errors,
        last_snapshot_error: status.last_error,
        last_snapshot_start: start.map(Time),
        last_snapshot_url: url,
        next_snapshot_start: status.next.map(Time),
    })
}
