//! Automatic snapshots in a folder of the active node.
//!
//! The names of the files contain the times of the snapshots. So a node knows when the next one is
//! due, also after a restart. Each node has its own files, so a new active node soon saves its
//! first snapshot.

use std::{
    io,
    path::{Path, PathBuf},
};

use activation::Active;
use jiff::Timestamp;
use logical::{Code, Error, Result, is_ahead};
use tokio::{
    fs::{self, File, OpenOptions},
    task::spawn_blocking,
};

use super::Archives;
use crate::schedule::{SavedSnapshot, SnapshotKind, SnapshotSchedule};

/// A complete snapshot in a folder.
pub(super) struct SavedFile {
    pub(super) time: Timestamp,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
}

/// The private file that a snapshot has until it is complete.
pub(super) struct UnfinishedFile {
    pub(super) path: PathBuf,
    pub(super) file: std::fs::File,
}

/// How a new snapshot fits in among the older ones.
struct Placement<'f> {
    /// Time in the name of the new file.
    time: Timestamp,
    replaced: Vec<&'f SavedFile>,
}

/// Returns the newest snapshot of a kind in the folder of a schedule.
pub(super) async fn newest(
    schedule: &SnapshotSchedule,
    kind: SnapshotKind,
    now: Timestamp,
) -> Option<SavedSnapshot> {
    // If the folder cannot be read, the next attempt reports the error.
    let files = saved_files(schedule, now).await.ok()?;
    let file = files.iter().rfind(|file| SnapshotKind::of(file.time) == kind)?;
    Some(SavedSnapshot { url: file.path.display().to_string(), time: file.time })
}

/// Creates the empty file for the next snapshot of a schedule.
pub(super) async fn create_unfinished(schedule: &SnapshotSchedule) -> io::Result<UnfinishedFile> {
    // A `Draft` would block the async runtime while it deletes a large file from a slow disk.
    let path = Path::new(&schedule.path_prefix).join(format!("{}.part", schedule.file_prefix));
    // A crash may have left this file.
    drop(fs::remove_file(&path).await);

    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true).mode(0o600);
    let file = options.open(&path).await?;
    Ok(UnfinishedFile { path, file: file.into_std().await })
}

/// Writes and deletes a test file in the folder of a schedule.
pub async fn check(schedule: &SnapshotSchedule) -> Result<()> {
    refuse_temporary(schedule).await?;
    let name = format!("{}.{}.test", schedule.file_prefix, crypto::random::uuid());
    let path = Path::new(&schedule.path_prefix).join(name);

    let written = fs::write(&path, b"test").await;
    let removed = fs::remove_file(&path).await;
    written.and(removed).map_err(|error| failure(schedule, &error))
}

/// Fails for a folder that systemd deletes when the server stops.
pub(super) async fn refuse_temporary(schedule: &SnapshotSchedule) -> Result<()> {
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
    mount_of(folder, mounts).contains("/systemd-private-")
        || runtime_folders.split(':').any(|it| !it.is_empty() && folder.starts_with(it))
}

/// Reports whether a restart of the service, its container or the machine empties a folder.
pub(super) async fn is_volatile(folder: &Path) -> bool {
    let mounts = fs::read_to_string("/proc/self/mountinfo").await.unwrap_or_default();
    let real = fs::canonicalize(folder).await.unwrap_or_else(|_| folder.into());

    let mount = mount_of(&real, &mounts);
    is_temporary(&real, &mounts, "")
        || ["tmpfs", "ramfs", "overlay"].iter().any(|kind| mount.contains(&format!(" - {kind} ")))
}

/// Returns the line of the innermost file system mount that contains a folder. `mounts` is the text
/// of `/proc/self/mountinfo`, in which the fifth field of a line is the mount point.
fn mount_of<'m>(folder: &Path, mounts: &'m str) -> &'m str {
    let mut innermost = "";
    let mut target_bytes = 0;
    for line in mounts.lines() {
        let Some(target) = line.split(' ').nth(4) else { continue };
        // Of two mounts with the same target, the later one hides the earlier one.
        if folder.starts_with(target) && target.len() >= target_bytes {
            innermost = line;
            target_bytes = target.len();
        }
    }
    innermost
}

/// Converts the error of a file in the folder of a schedule, and adds the remedy.
pub(super) fn failure(schedule: &SnapshotSchedule, error: &io::Error) -> Error {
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
pub(super) async fn saved_files(
    schedule: &SnapshotSchedule,
    now: Timestamp,
) -> io::Result<Vec<SavedFile>> {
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

/// Returns the files that a new snapshot replaces. Fails if the rest exceeds `local_max_space`.
fn replaced<'f>(
    schedule: &SnapshotSchedule,
    kind: SnapshotKind,
    older: &'f [SavedFile],
    new_bytes: u64,
) -> Result<Vec<&'f SavedFile>> {
    let times = schedule.replaced_by(kind, older.iter().map(|file| file.time));
    let (old, kept): (Vec<_>, _) = older.iter().partition(|file| times.contains(&file.time));

    let total = kept.iter().map(|file| file.bytes).sum::<u64>() + new_bytes;
    if schedule.local_max_space > 0 && total > schedule.local_max_space {
        let text = format!("local_max_space is too small: {total} bytes are necessary");
        return Err(Error::invalid(text));
    }
    Ok(old)
}

/// Chooses the time and the replaced files of a snapshot that has begun at `start`.
async fn place<'f>(
    schedule: &SnapshotSchedule,
    kind: SnapshotKind,
    start: Timestamp,
    older: &'f [SavedFile],
    new_bytes: u64,
) -> Result<Placement<'f>> {
    let usual = replaced(schedule, kind, older, new_bytes);
    let folder = Path::new(&schedule.path_prefix);
    if kind == SnapshotKind::Regular || (usual.is_ok() && has_room(folder, new_bytes).await) {
        return Ok(Placement { time: kind.time(start), replaced: usual? });
    }

    // An extra snapshot without room deletes what the next regular one would delete.
    let replaced = replaced(schedule, SnapshotKind::Regular, older, new_bytes)?;
    // With `retain = 1`, the new file is the only one left. It then gets the time of a regular
    // snapshot, because otherwise a regular one would be due at once.
    let time = if schedule.retain <= 1 { start } else { kind.time(start) };
    Ok(Placement { time, replaced })
}

/// Reports whether the disk can take the next snapshot, which is written before any file is deleted.
async fn has_room(folder: &Path, bytes: u64) -> bool {
    let folder = folder.to_owned();
    let space = spawn_blocking(move || rustix::fs::statvfs(&folder)).await;
    !matches!(space, Ok(Ok(space)) if space.f_bavail.saturating_mul(space.f_frsize) < bytes)
}

impl Archives {
    /// Saves a snapshot in the folder of a schedule, and deletes old ones.
    pub async fn save_in_folder(
        &self,
        active: &Active,
        schedule: &SnapshotSchedule,
        kind: SnapshotKind,
    ) -> Result<SavedSnapshot> {
        refuse_temporary(schedule).await?;
        let created = create_unfinished(schedule).await;
        let UnfinishedFile { path, file } = created.map_err(|error| failure(schedule, &error))?;

        let saved = self.write_and_rename(active, schedule, kind, &path, file).await;
        if saved.is_err() {
            drop(fs::remove_file(&path).await);
        }
        saved
    }

    /// Writes a snapshot to the file at `unfinished`, gives it its name, and deletes old ones.
    async fn write_and_rename(
        &self,
        active: &Active,
        schedule: &SnapshotSchedule,
        kind: SnapshotKind,
        unfinished: &Path,
        file: std::fs::File,
    ) -> Result<SavedSnapshot> {
        let failed = |error: io::Error| failure(schedule, &error);

        // The snapshot must have every change of keys from before its time.
        let start = active.clock.now();
        let file = File::from_std(self.create_snapshot(active, file).await?);
        file.sync_all().await.map_err(failed)?;
        let bytes = file.metadata().await.map_err(failed)?.len();

        let older = saved_files(schedule, start).await.map_err(failed)?;
        let Placement { time, replaced } = place(schedule, kind, start, &older, bytes).await?;

        // The old files must not disappear before the new one is durable.
        let path = Path::new(&schedule.path_prefix).join(schedule.file_name(time));
        let from = unfinished.to_owned();
        let to = path.clone();
        let renamed = spawn_blocking(move || atomic_file::rename(&from, &to)).await;
        renamed.map_err(Error::internal)?.map_err(failed)?;

        for file in replaced.iter().filter(|file| file.path != path) {
            fs::remove_file(&file.path).await.map_err(failed)?;
        }
        Ok(SavedSnapshot { url: path.display().to_string(), time })
    }
}

#[cfg(test)]
mod tests {
    use super::{SnapshotSchedule, is_temporary, saved_files};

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
