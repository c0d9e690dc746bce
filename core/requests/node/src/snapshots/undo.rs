//! Saves the present data before a restore that discards the only copy of a key or credential.

use std::{path::Path, time::Duration};

use jiff::SignedDuration;
use logical::{Error, Result};
use mount::TransactionView;
use sys::{SavedSnapshot, SnapshotSchedule};
use tokio::{fs, time::timeout};

use super::{Archives, folder::count_recent};
use crate::active::Active;

/// Time limit for each of the two destinations. Clients wait 60 s for the restore by default.
const SAVE_TIME_MAX: Duration = Duration::from_secs(20);
/// Number of snapshots that a cluster keeps in a directory, besides the recent ones.
const OLD_FILES_MAX: u64 = 10;
/// Age below which a file is neither deleted nor counted. Each retry of a failing restore saves a
/// file, which must not displace the only copy of an older credential.
const RECENT: SignedDuration = SignedDuration::from_hours(7 * 24);

impl Archives {
    /// Saves a snapshot, and returns a sentence about the outcome. A failure prevents no restore.
    pub(super) async fn save_before_restore(&self, active: &Active) -> String {
        let mut failures = Vec::new();
        for destination in destinations(active).await {
            // With this prefix, neither a schedule nor an unrelated cluster deletes the file.
            let id: String = active.cluster.id.chars().filter(char::is_ascii_hexdigit).collect();
            let file_prefix = format!("before-restore-{id:.8}");
            let schedule = SnapshotSchedule { file_prefix, local_max_space: 0, ..destination };
            match self.save_in_time(active, &schedule).await {
                Ok(SavedSnapshot { url, .. }) => {
                    return format!(
                        "The active node has saved the data from before the restore as {url:?}. \
                         Copy this snapshot: \"strongroom operator snapshot recover\" or a further \
                         restore brings the discarded credentials back."
                    );
                }
                Err(error) => failures.push(error.to_string()),
            }
        }
        format!("The data from before the restore could not be saved: {}.", failures.join("; "))
    }

    async fn save_in_time(&self, active: &Active, to: &SnapshotSchedule) -> Result<SavedSnapshot> {
        let saving = async {
            if to.is_local() {
                let recent = count_recent(to, active.clock.now(), RECENT).await?;
                // The new file counts toward `retain` too.
                let schedule =
                    SnapshotSchedule { retain: OLD_FILES_MAX + recent + 1, ..to.clone() };
                return self.save_in_folder(active, &schedule).await;
            }
            let bucket = self.open_bucket(to).await?;
            self.save_in_bucket(active, to, bucket.as_ref()).await
        };
        let saved = timeout(SAVE_TIME_MAX, Box::pin(saving)).await;
        if saved.is_err() && to.is_local() {
            let unfinished = Path::new(&to.path_prefix).join(format!("{}.part", to.file_prefix));
            drop(fs::remove_file(unfinished).await);
        }
        saved.map_err(|late| Error::unavailable(format!("{} is too slow", to.path_prefix), late))?
    }
}

/// Returns the destination of a schedule, if there is one, and then a directory of this node.
async fn destinations(active: &Active) -> Vec<SnapshotSchedule> {
    let schedules = SnapshotSchedule::read_all(&TransactionView(&active.begin())).await;
    let scheduled = schedules.unwrap_or_default().into_values().min_by_key(|it| !it.is_local());
    // The schedules of a copy name the destinations of its original.
    let scheduled = scheduled.filter(|_| !active.hold().closes_links());
    let variable = |name: &str| std::env::var(name).ok().filter(|it| Path::new(it).is_dir());
    // Under systemd, the temporary directory ends with the process.
    let directory = variable("STATE_DIRECTORY").or_else(|| variable("TMPDIR"));
    let path_prefix = directory.unwrap_or_else(|| "/var/tmp".to_owned());
    let own = SnapshotSchedule { path_prefix, ..SnapshotSchedule::default() };
    scheduled.into_iter().chain([own]).collect()
}
