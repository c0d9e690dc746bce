//! `sys/storage/raft/snapshot-auto`: schedules for snapshots, which the active node saves in a
//! folder.

use logical::{Call, Field, FieldType, Fields, Operation, Path, PathAuth, Response, Result};
use serde_json::json;

use crate::{Services, SnapshotSchedule, schedule::FOLDER};

const FIELDS: &[Field] = &[
    Field::new("interval", FieldType::Duration, "Time between two snapshots, at least 1m."),
    Field::new("retain", FieldType::Int, "Number of snapshots to keep. The default is 1."),
    Field::new("storage_type", FieldType::String, "Must be \"local\"."),
    Field::new("path_prefix", FieldType::String, "Absolute path of an existing folder."),
    Field::new(
        "file_prefix",
        FieldType::String,
        "Beginning of the file names. Schedules with the same folder need different ones.",
    ),
    Field::new(
        "local_max_space",
        FieldType::Int,
        "Maximum size of all snapshots of the schedule, in bytes. 0 means no maximum.",
    ),
];

pub(crate) fn paths() -> Vec<Path<Services>> {
    vec![
        Path::new("storage/raft/snapshot-auto/config")
            .auth(PathAuth::Sudo)
            .help("Lists the schedules for automatic snapshots.")
            .on(Operation::List, |sys, call, _| Box::pin(list(sys, call))),
        Path::new("storage/raft/snapshot-auto/config/:name")
            .auth(PathAuth::Sudo)
            .fields(FIELDS)
            .help("Reads, changes or deletes a schedule for automatic snapshots.")
            .on(Operation::Read, |sys, call, fields| Box::pin(read(sys, call, fields)))
            .on(Operation::Update, |sys, call, fields| Box::pin(write(sys, call, fields)))
            .on(Operation::Delete, |_, call, fields| {
                Box::pin(async move {
                    call.view.delete(&format!("{FOLDER}{}", fields.str("name")))?;
                    Ok(Response::none())
                })
            }),
        Path::new("storage/raft/snapshot-auto/status/:name")
            .auth(PathAuth::Sudo)
            .help("Returns the last and next snapshot of a schedule on the active node.")
            .on(Operation::Read, |sys, call, fields| Box::pin(status(sys, call, fields))),
    ]
}

async fn list(sys: &Services, call: Call<'_>) -> Result<Response> {
    sys.control.storage_cluster()?;
    Ok(Response::keys(call.view.list(FOLDER, "", 0).await?.keys))
}

async fn read(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    sys.control.storage_cluster()?;
    let found = SnapshotSchedule::read(call.view, fields.str("name")).await?;
    let Some(schedule) = found else { return Ok(Response::none()) };
    Ok(Response::json(json!({
        "file_prefix": schedule.file_prefix,
        "interval": schedule.interval,
        "local_max_space": schedule.local_max_space,
        "path_prefix": schedule.path_prefix,
        "retain": schedule.retain,
        "storage_type": "local",
    })))
}

async fn write(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    sys.control.storage_cluster()?;
    let name = fields.str("name");
    let mut schedule = SnapshotSchedule::read(call.view, name).await?.unwrap_or_default();
    schedule.update(&fields)?;
    schedule.store(call.view, name).await?;
    Ok(Response::none())
}

async fn status(sys: &Services, call: Call<'_>, fields: Fields) -> Result<Response> {
    let cluster = sys.control.storage_cluster()?;
    let name = fields.str("name");
    let found = SnapshotSchedule::read(call.view, name).await?;
    let Some(schedule) = found else { return Ok(Response::none()) };
    let status = cluster.schedule_status(name, schedule).await?;
    let (url, start) = status.last.unzip();
    Ok(Response::json(json!({
        "consecutive_errors": status.errors,
        "last_snapshot_error": status.last_error,
        "last_snapshot_start": start.map(|time| time.to_string()),
        "last_snapshot_url": url,
        "next_snapshot_start": status.next.map(|time| time.to_string()),
    })))
}
