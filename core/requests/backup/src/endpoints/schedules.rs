//! `sys/storage/raft/snapshot-auto`: schedules for snapshots, which the active node saves in a
//! folder or in a bucket. `sys/storage/raft/snapshot-status` sums up all snapshots.

use std::{collections::BTreeMap, sync::Arc};

use activation::Active;
use sdk::{
    Context, Flag, JsonSchema, Keys, Nothing, PathAuth, Reply, Result, Routes, View, Writes,
};
use serde::{Deserialize, Serialize};
use sys::{Services, Time};

use crate::{
    Archives, folder,
    schedule::{ScheduleChanges, ScheduleHistory, SnapshotSchedule},
    schedules::{self, Schedules},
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
struct Status {
    /// Number of failed attempts since the last one that succeeded.
    consecutive_errors: u32,
    /// Error of the last attempt. Empty if it succeeded.
    last_snapshot_error: String,
    /// Time of the newest snapshot.
    last_snapshot_start: Option<Time>,
    /// Location of the newest snapshot.
    last_snapshot_url: Option<String>,
    /// Time of the next snapshot, or null if it is due.
    next_snapshot_start: Option<Time>,
}

#[derive(JsonSchema, Serialize)]
struct Overview {
    /// Time of the last snapshot that a client requested since this node became active.
    last_download: Option<Time>,
    /// Status of each schedule, by its name.
    schedules: BTreeMap<String, ScheduleOverview>,
}

#[derive(JsonSchema, Serialize)]
struct ScheduleOverview {
    /// Seconds between two snapshots.
    interval: u64,
    #[serde(flatten)]
    status: Status,
}

pub(super) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("storage/raft/snapshot-auto/config", "Lists the schedules for automatic snapshots.")
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .list(list);

    let help = "Reads, changes or deletes a schedule for automatic snapshots.";
    routes
        .at("storage/raft/snapshot-auto/config/:name", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .read(read)
        .write(write)
        .writes(Writes::Local)
        .delete(delete)
        .writes(Writes::Local);

    let help = "Returns the last and next snapshot of a schedule on the active node.";
    routes
        .at("storage/raft/snapshot-auto/status/:name", help)
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .read(status);

    let help = "Returns the times of the last snapshots: downloaded ones and automatic ones.";
    routes
        .at("storage/raft/snapshot-status", help)
        .reaches(&["storage/raft/snapshot-auto/status"])
        .flags(&[Flag::OnDrSecondaries])
        .auth(PathAuth::Sudo)
        .read(overview);
}

async fn list(_: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Keys>> {
    Ok(Reply::keys(SnapshotSchedule::read_all(cx.view).await?.into_keys().collect()))
}

async fn read(_: &Services, cx: Context<'_>, input: Named) -> Result<Reply<SnapshotSchedule>> {
    Reply::found(SnapshotSchedule::read(cx.view, &input.name).await?)
}

async fn write(sys: &Services, cx: Context<'_>, input: ScheduleWrite) -> Result<Reply> {
    let name = &input.schedule.name;
    let before = SnapshotSchedule::read(cx.view, name).await?;
    let mut schedule = before.clone().unwrap_or_default();
    schedule.update(input.changes)?;

    let mut reply = Reply::none();
    if !schedule.is_local() {
        reply = reply.with_warnings(sys.part::<Archives>()?.check_bucket(&schedule).await?);
    } else if let Err(error) = folder::check(&schedule).await {
        // A script may create the folder next, so this is no error.
        reply = reply.with_warning(format!("the schedule saves no snapshots: {}", error.public));
    }

    schedule.store(cx.view, name).await?;
    let has_new_destination = !before.as_ref().is_some_and(|it| it.has_same_files(&schedule));
    if has_new_destination {
        let history = ScheduleHistory::read(cx.view, name).await?;
        // A new schedule takes nothing from a stored history. An earlier release leaves the history
        // behind when it deletes a schedule of the same name.
        let last = if before.is_some() { history.and_then(|history| history.last) } else { None };
        ScheduleHistory { since: cx.now, last, extra: None }.store(cx.view, name)?;
    }
    notify_node(sys, cx.view);
    Ok(reply)
}

async fn delete(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply> {
    SnapshotSchedule::delete(cx.view, &input.name)?;
    notify_node(sys, cx.view);
    Ok(Reply::none())
}

fn notify_node(sys: &Services, view: &dyn View) {
    // The next activation reads the schedules itself.
    let Ok(active) = sys.part::<Active>() else { return };
    let active = Arc::downgrade(&active);
    view.on_commit(Box::new(move || {
        if let Some(active) = active.upgrade() {
            Schedules::of(&active).changed.notify_one();
        }
    }));
}

async fn status(sys: &Services, cx: Context<'_>, input: Named) -> Result<Reply<Status>> {
    let found = SnapshotSchedule::read(cx.view, &input.name).await?;
    let Some(schedule) = found else { return Ok(Reply::none()) };
    Reply::new(&status_of(sys, &input.name, schedule).await?)
}

async fn overview(sys: &Services, cx: Context<'_>, _: Nothing) -> Result<Reply<Overview>> {
    let mut schedules = BTreeMap::new();
    for (name, schedule) in SnapshotSchedule::read_all(cx.view).await? {
        let interval = schedule.interval;
        let status = status_of(sys, &name, schedule).await?;
        schedules.insert(name, ScheduleOverview { interval, status });
    }

    let active = sys.part::<Active>().ok();
    let last_download = active.and_then(|active| *Schedules::of(&active).last_download.lock());
    Reply::new(&Overview { last_download: last_download.map(Time), schedules })
}

async fn status_of(sys: &Services, name: &str, schedule: SnapshotSchedule) -> Result<Status> {
    let status = schedules::status(&*sys.part()?, name, &schedule).await?;

    Ok(Status {
        consecutive_errors: status.errors,
        last_snapshot_error: status.last_error,
        last_snapshot_start: status.last.as_ref().map(|last| Time(last.time)),
        last_snapshot_url: status.last.map(|last| last.url),
        next_snapshot_start: status.next.map(Time),
    })
}
