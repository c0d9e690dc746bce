//! Automatic snapshots in a folder of the active node.
//!
//! The names of the files contain the times of the snapshots. So a node knows when the next one is
//! due, also after a restart. Each node has its own files, so a new active node soon saves its
//! first snapshot.

use std::{
    io,
    path::{Path, PathBuf},
};

use jiff::{SignedDuration, Timestamp};
use logical::{Code, Error, Result, is_ahead};
use sys::{SavedSnapshot, SnapshotSchedule};
use tokio::{
    fs::{self, File, OpenOptions},
    task::spawn_blocking,
};

use super::Archives;
use crate::active::Active;

struct SavedFile {
    time: Timestamp,
    path: PathBuf,
    bytes: u64,
}

/// Returns the newest snapshot in the folder of a schedule.
pub(super) async fn newest(schedule: &SnapshotSchedule, now: Timestamp) -> Option<SavedSnapshot> {
    // If the folder cannot be read, the next attempt reports the error.
    let file = saved_files(schedule, now).await.ok()?.pop()?;
    Some(SavedSnapshot { url: file.path.display().to_string(), time: file.time })
}

/// Counts the snapshots in the folder of a schedule that are younger than `age`.
pub(super) async fn count_recent(
    schedule: &SnapshotSchedule,
    now: Timestamp,
    age: SignedDuration,
) -> Result<u64> {
    let files = saved_files(schedule, now).await.map_err(|error| failure(schedule, &error))?;
    Ok(files.iter().map(|file| u64::from(now.duration_since(file.time) < age)).sum())
}

/// Writes and deletes a test file in the folder of a schedule.
pub(crate) async fn check(schedule: &SnapshotSchedule) -> Result<()> {
    refuse_temporary(schedule).await?;
    let name = format!("{}.{}.test", schedule.file_prefix, crypto::random::uuid());
    let path = Path::new(&schedule.path_prefix).join(name);
    let written = fs::write(&path, b"test").await;
    let removed = fs::remove_file(&path).await;
    written.and(removed).map_err(|error| failure(schedule, &error))
}

/// Fails for a folder that systemd deletes when the server stops.
async fn refuse_temporary(schedule: &SnapshotSchedule) -> Result<()> {
    let mounts = fs::read_to_string("/proc/self/mountinfo").await.unwrap_or_default();
    let runtime = std::env::var("RUNTIME_DIRECTORY").unwrap_or_default();
    let folder = &schedule.path_prefix;
    let real = fs::canonicalize(folder).await.unwrap_or_else(|_| folder.into());
    if !is_temporary(&real, &mounts, &runtime) {
        return Ok(());
    }
    let text = format!("systemd deletes {folder} when the server stops; choose another folder");
    Err(Error::new(Code::Internal, text))
}

/// Reports whether a folder lies in a `PrivateTmp` among the `mounts`, or in a `RuntimeDirectory`.
fn is_temporary(folder: &Path, mounts: &str, runtime_folders: &str) -> bool {
    let sources_and_targets = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(3);
        fields.next().zip(fields.next())
    });
    let above = sources_and_targets.filter(|(_, target)| folder.starts_with(target));
    let innermost = above.max_by_key(|(_, target)| target.len());
    innermost.is_some_and(|(source, _)| source.contains("/systemd-private-"))
        || runtime_folders.split(':').any(|it| !it.is_empty() && folder.starts_with(it))
}

fn failure(schedule: &SnapshotSchedule, error: &io::Error) -> Error {
    let remedy = match error.kind() {
        io::ErrorKind::NotFound => "; create the folder on each node",
        io::ErrorKind::PermissionDenied => "; give the folder to the user of the server",
        io::ErrorKind::ReadOnlyFilesystem => "; under systemd, add the folder to ReadWritePaths",
        _ => "",
    };
    let text = format!("cannot save a file in {}: {error}{remedy}", schedule.path_prefix);
    Error::new(Code::Internal, text)
}

/// Returns the snapshot files that a schedule has saved, the newest one last. Files from the future
/// neither count nor are deleted, because either their time or the present one may be wrong.
async fn saved_files(schedule: &SnapshotSchedule, now: Timestamp) -> io::Result<Vec<SavedFile>> {
    let mut files = Vec::new();
    let mut folder = fs::read_dir(&schedule.path_prefix).await?;
    while let Some(file) = folder.next_entry().await? {
        if let Some(time) = file.file_name().to_str().and_then(|name| schedule.time_of_file(name)) {
            files.push(SavedFile { time, path: file.path(), bytes: file.metadata().await?.len() });
        }
    }
    files.retain(|file| !is_ahead(file.time, now));
    files.sort_by_key(|file| file.time);
    Ok(files)
}

impl Archives {
    /// Saves a snapshot in the folder of a schedule, and deletes old ones.
    pub(crate) async fn save_in_folder(
        &self,
        active: &Active,
        schedule: &SnapshotSchedule,
    ) -> Result<SavedSnapshot> {
        refuse_temporary(schedule).await?;
        let folder = Path::new(&schedule.path_prefix);
        // A `Draft` would block the async runtime while it deletes a large file from a slow disk.
        let unfinished = folder.join(format!("{}.part", schedule.file_prefix));
        let failed = |error: io::Error| failure(schedule, &error);
        // A crash may have left this file.
        drop(fs::remove_file(&unfinished).await);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(&unfinished).await.map_err(failed)?.into_std().await;
        let saved = async {
            let file = File::from_std(self.create_snapshot(active, file).await?);
            file.sync_all().await.map_err(failed)?;
            let bytes = file.metadata().await.map_err(failed)?.len();
            let time = active.clock.now();
            let mut old = saved_files(schedule, time).await.map_err(failed)?;
            let kept = old.split_off(old.len().saturating_sub(schedule.older_to_keep()));
            let total = kept.iter().map(|file| file.bytes).sum::<u64>() + bytes;
            if schedule.local_max_space > 0 && total > schedule.local_max_space {
                let text = format!("local_max_space is too small: {total} bytes are necessary");
                return Err(Error::invalid(text));
            }
            let path = folder.join(schedule.file_name(time));
            let (from, to) = (unfinished.clone(), path.clone());
            // The old files must not disappear before the new one is durable.
            let renamed = spawn_blocking(move || atomic_file::rename(&from, &to)).await;
            renamed.map_err(Error::internal)?.map_err(failed)?;
            for file in old {
                fs::remove_file(file.path).await.map_err(failed)?;
            }
            Ok(SavedSnapshot { url: path.display().to_string(), time })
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
    use super::{SignedDuration, SnapshotSchedule, count_recent, is_temporary, saved_files};

    #[tokio::test]
    async fn only_younger_files_count_as_recent() {
        let (folder, now) = (tempfile::tempdir().unwrap(), jiff::Timestamp::now());
        let path_prefix = folder.path().display().to_string();
        let schedule = SnapshotSchedule { path_prefix, ..SnapshotSchedule::default() };
        for hours in [0, 1, 3] {
            let name = schedule.file_name(now - SignedDuration::from_hours(hours));
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        assert_eq!(count_recent(&schedule, now, SignedDuration::from_hours(2)).await.unwrap(), 2);
    }

    #[test]
    fn only_the_folders_that_systemd_deletes_are_temporary() {
        let mounts = "1 0 0:1 / / ro - ext4 /dev/vda rw\n\
                      2 1 0:2 / /tmp rw - tmpfs tmpfs rw\n\
                      3 2 0:2 /systemd-private-e4-a.service-nw/tmp /tmp rw - tmpfs tmpfs rw\n\
                      4 3 0:3 /backup /tmp/bound rw - ext4 /dev/vdb rw\n";
        for folder in ["/tmp", "/tmp/a", "/run/b/c"] {
            assert!(is_temporary(folder.as_ref(), mounts, "/run/a:/run/b"), "{folder}");
        }
        for folder in ["/tmpx", "/tmp/bound/a", "/run/a"] {
            assert!(!is_temporary(folder.as_ref(), mounts, ""), "{folder}");
        }
    }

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
        let files = saved_files(&schedule, jiff::Timestamp::now()).await.unwrap();
        let paths: Vec<_> = files.into_iter().map(|file| file.path).collect();
        assert_eq!(paths, [folder.path().join("a-1.snap")]);
    }
}
