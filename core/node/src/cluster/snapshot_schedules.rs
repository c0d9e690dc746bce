//! Automatic snapshots: the active node saves them in a folder, and deletes old ones.
//!
//! The names of the files contain the times of the snapshots. So a node knows when the next one is
//! due, also after a restart. Each node has its own files, so a new active node soon saves its
//! first snapshot.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use jiff::Timestamp;
use logical::{Code, Error, Result};
use mount::TransactionView;
use sys::{ScheduleStatus, SnapshotSchedule};
use tokio::{
    fs::{self, File, OpenOptions},
    time::sleep,
};

use crate::{Node, active::Active, background::workers::StepResult};

/// Time between two checks whether a snapshot is due.
const PERIOD: Duration = Duration::from_secs(10);
/// Pause after a failed attempt to save a scheduled snapshot.
const RETRY: Duration = Duration::from_secs(60);

struct SavedFile {
    time: Timestamp,
    path: PathBuf,
    bytes: u64,
}

/// Saves the snapshots that are due, and waits until the next check.
pub(crate) async fn run(active: Arc<Active>, node: Weak<Node>) -> Result<StepResult> {
    let node = node.upgrade().filter(|node| node.clustered().is_ok());
    let Some(node) = node else { return Ok(StepResult::Done) };
    let schedules = {
        let transaction = active.begin();
        SnapshotSchedule::read_all(&TransactionView(&transaction)).await?
    };
    for (name, schedule) in schedules {
        let now = active.clock.now();
        if status(&active, &name, &schedule).await.next.is_some_and(|next| next > now) {
            continue;
        }
        let saved = node.save_snapshot(&active, &schedule).await;
        let mut failed = active.failed_schedules.lock();
        match saved {
            Ok(()) => drop(failed.remove(&name)),
            Err(error) => {
                let error = error.with_cause();
                tracing::error!(
                    schedule = name,
                    error,
                    "cannot save a snapshot, retrying in 1 min"
                );
                let status = failed.entry(name).or_default();
                status.next = Some(after(now, RETRY));
                status.errors += 1;
                status.last_error = error;
            }
        }
    }
    drop(node);
    sleep(PERIOD).await;
    Ok(StepResult::Repeat)
}

/// Returns the status of a snapshot schedule: its last snapshot and the time of the next one.
pub(crate) async fn status(
    active: &Active,
    name: &str,
    schedule: &SnapshotSchedule,
) -> ScheduleStatus {
    // If the folder cannot be read, the next attempt reports the error.
    let last = saved_files(schedule).await.unwrap_or_default().pop();
    let interval = Duration::from_secs(schedule.interval);
    let next = last.as_ref().map(|last| after(last.time, interval));
    let last = last.map(|last| (last.path.display().to_string(), last.time));
    match active.failed_schedules.lock().get(name) {
        None => ScheduleStatus { last, next, ..ScheduleStatus::default() },
        Some(failed) => ScheduleStatus { last, ..failed.clone() },
    }
}

fn after(time: Timestamp, pause: Duration) -> Timestamp {
    time.saturating_add(pause).unwrap_or(time)
}

/// Returns the snapshot files that a schedule has saved, the newest one last.
async fn saved_files(schedule: &SnapshotSchedule) -> io::Result<Vec<SavedFile>> {
    let time = |name: &str| {
        let rest = name.strip_prefix(&schedule.file_prefix)?;
        // The number has no sign, so that the files of the prefix "a-" do not match the prefix "a".
        let time: u64 = rest.strip_prefix('-')?.strip_suffix(".snap")?.parse().ok()?;
        Timestamp::from_nanosecond(time.into()).ok()
    };
    let mut files = Vec::new();
    let mut folder = fs::read_dir(&schedule.path_prefix).await?;
    while let Some(file) = folder.next_entry().await? {
        if let Some(time) = file.file_name().to_str().and_then(time) {
            files.push(SavedFile { time, path: file.path(), bytes: file.metadata().await?.len() });
        }
    }
    files.sort_by_key(|file| file.time);
    Ok(files)
}

impl Node {
    pub(crate) async fn save_snapshot(
        &self,
        active: &Active,
        schedule: &SnapshotSchedule,
    ) -> Result<()> {
        let folder = Path::new(&schedule.path_prefix);
        let unfinished = folder.join(format!("{}.part", schedule.file_prefix));
        let failed = |error: io::Error| {
            let text = format!("cannot save a file in {}: {error}", schedule.path_prefix);
            Error::new(Code::Internal, text)
        };
        // A crash may have left this file.
        drop(fs::remove_file(&unfinished).await);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(&unfinished).await.map_err(failed)?.into_std().await;
        let saved = async {
            let file = File::from_std(self.create_snapshot(active, file).await?);
            file.sync_all().await.map_err(failed)?;
            let bytes = file.metadata().await.map_err(failed)?.len();
            let mut old = saved_files(schedule).await.map_err(failed)?;
            let kept = usize::try_from(schedule.retain.saturating_sub(1)).unwrap_or(usize::MAX);
            let kept = old.split_off(old.len().saturating_sub(kept));
            let total = kept.iter().map(|file| file.bytes).sum::<u64>() + bytes;
            if schedule.local_max_space > 0 && total > schedule.local_max_space {
                let text = format!("local_max_space is too small: {total} bytes are necessary");
                return Err(Error::invalid(text));
            }
            let time = active.clock.now().as_nanosecond();
            let path = folder.join(format!("{}-{time}.snap", schedule.file_prefix));
            fs::rename(&unfinished, path).await.map_err(failed)?;
            // The old files must not disappear before the new one is durable.
            File::open(folder).await.map_err(failed)?.sync_all().await.map_err(failed)?;
            for file in old {
                fs::remove_file(file.path).await.map_err(failed)?;
            }
            Ok(())
        };
        let saved = saved.await;
        if saved.is_err() {
            drop(fs::remove_file(&unfinished).await);
        }
        saved
    }
}

#[cfg(test)]
mod tests {
    use super::{SnapshotSchedule, saved_files};

    #[tokio::test]
    async fn the_files_of_similar_prefixes_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["a-1.snap", "a--2.snap", "a-1-3.snap", "ab-4.snap"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let schedule = SnapshotSchedule {
            path_prefix: folder.path().display().to_string(),
            file_prefix: "a".to_owned(),
            ..SnapshotSchedule::default()
        };
        let files = saved_files(&schedule).await.unwrap();
        let paths: Vec<_> = files.into_iter().map(|file| file.path).collect();
        assert_eq!(paths, [folder.path().join("a-1.snap")]);
    }
}
