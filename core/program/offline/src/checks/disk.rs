//! Checks that a folder for data is writable, has space, and syncs fast enough.

use std::{
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use server::criteria::FREE_BYTES_MIN;

use super::{Checked, Finding, TIMEOUT, failure, limit, passed, with_warnings};

/// Median time of a sync above which a disk counts as slow. Each write waits for one sync.
const SYNC_MAX: Duration = Duration::from_millis(50);
/// Maximum number of syncs that are measured.
const SAMPLES: usize = 15;
/// Time after which no further sync begins.
const SAMPLING_MAX: Duration = Duration::from_secs(1);
/// Numbers by which Linux identifies tmpfs and ramfs.
const MEMORY_FILE_SYSTEMS: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// Checks the disk of a folder, which need not exist. A slow or nearly full disk is a warning.
pub fn disk(folder: &Path) -> Finding {
    check(folder, TIMEOUT)
}

pub(super) fn check(folder: &Path, time: Duration) -> Finding {
    let folder = folder.to_owned();
    limit::run(&format!("the disk of {}", folder.display()), time, move |_| async move {
        let existing = nearest_folder(&folder)?;
        let failed = |error: io::Error| unwritable(&existing, &error);
        let sync = median_sync(&existing).map_err(failed)?;

        let space = rustix::fs::statvfs(&existing).map_err(|error| failed(error.into()))?;
        let kind = rustix::fs::statfs(&existing).map_err(|error| failed(error.into()))?.f_type;
        let is_memory = MEMORY_FILE_SYSTEMS.contains(&(kind as u32));
        Ok(judge(&folder, sync, space.f_bavail.saturating_mul(space.f_frsize), is_memory))
    })
}

/// Returns the finding for the measurements of a disk. `sync` is the median time of a sync.
fn judge(folder: &Path, sync: Duration, free_bytes: u64, is_memory: bool) -> Finding {
    let folder = folder.display();
    let free_mib = free_bytes >> 20;

    let mut problems = Vec::new();
    if is_memory {
        problems.push(format!(
            "{folder} is in memory and loses its data at a reboot; use a folder on a disk"
        ));
    }
    if free_bytes < FREE_BYTES_MIN {
        problems.push(format!(
            "the disk of {folder} has only {free_mib} MiB free; free space, or use another disk"
        ));
    }
    if sync > SYNC_MAX {
        problems.push(format!(
            "the disk of {folder} needs {sync:.0?} for a sync, and each write waits that long; \
             use a disk that needs less than {SYNC_MAX:?}"
        ));
    }

    let speed =
        format!("the disk of {folder} syncs in {sync:.1?} and has {} GiB free", free_mib >> 10);
    with_warnings(passed(speed), &problems)
}

/// Returns the folder itself, or else the nearest existing folder above it.
pub(super) fn nearest_folder(folder: &Path) -> Checked<PathBuf> {
    let absolute = std::path::absolute(folder)
        .map_err(|_| failure("the path is empty or invalid; name a folder"))?;
    let existing = absolute.ancestors().find(|path| path.symlink_metadata().is_ok());
    match existing.unwrap_or(&absolute) {
        path if path.is_dir() => Ok(path.to_owned()),
        path => Err(failure(format!("{} is not a folder; name one", path.display()))),
    }
}

/// Returns the failure for a folder in which a write has failed.
pub(super) fn unwritable(folder: &Path, error: &io::Error) -> Finding {
    let remedy = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => "free space, or use another disk",
        ErrorKind::PermissionDenied => "run this command as the server's user, or change the owner",
        _ => "choose another folder",
    };
    failure(format!("cannot write to {}: {error}; {remedy}", folder.display()))
}

/// Appends blocks to a file and syncs each, as a write-ahead log does. The file has no name, so it
/// also disappears if the process is killed.
fn median_sync(folder: &Path) -> io::Result<Duration> {
    let mut file = tempfile::tempfile_in(folder)?;
    let begin = Instant::now();
    let mut times = Vec::new();
    while times.is_empty() || (times.len() < SAMPLES && begin.elapsed() < SAMPLING_MAX) {
        let start = Instant::now();
        file.write_all(&[0x5a; 4096])?;
        file.sync_data()?;
        times.push(start.elapsed());
    }

    times.sort();
    Ok(times.get(times.len() / 2).copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Severity;

    #[test]
    fn slow_small_and_volatile_disks_are_warnings() {
        let (fast, slow) = (Duration::from_millis(2), Duration::from_millis(80));
        for (sync, free, is_memory, status, text) in [
            (fast, 5 << 30, false, Severity::Note, "syncs in 2.0ms and has 5 GiB free"),
            (slow, 5 << 30, false, Severity::Warning, "needs 80ms for a sync"),
            (fast, 9 << 20, false, Severity::Warning, "only 9 MiB free"),
            (fast, 5 << 30, true, Severity::Warning, "loses its data at a reboot"),
        ] {
            let outcome = judge(Path::new("/data"), sync, free, is_memory);
            assert!(outcome.severity == status && outcome.message().contains(text), "{outcome:?}");
        }
    }
}
