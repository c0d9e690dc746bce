//! Chooses the safety snapshots that a folder or a bucket no longer keeps.
//!
//! An operator who has made a mistake often tries several restores in a row. Only the first snapshot
//! of such a series has the data from before the mistake, so the later ones never displace it.

use jiff::{SignedDuration, Timestamp};

/// Number of latest snapshots that are kept, and also of first snapshots of a series.
const KEPT_MAX: usize = 10;
/// Time without a snapshot after which a new series begins.
const PAUSE: SignedDuration = SignedDuration::from_hours(1);

/// A safety snapshot in a folder or a bucket.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) struct Snapshot {
    pub(super) time: Timestamp,
    pub(super) bytes: u64,
}

/// Returns the times of the snapshots to delete. `all` is sorted, the oldest first.
///
/// The first and the last snapshot of the latest series always stay. Further ones stay while all
/// kept snapshots fit into a budget: half of the sum of `free_bytes` and the size of `all`. The
/// first snapshots of other series have priority over the latest snapshots.
pub(super) fn expired(all: &[Snapshot], free_bytes: u64) -> Vec<Timestamp> {
    let firsts = firsts_of_series(all);
    let mut kept = Vec::from_iter(firsts.last().into_iter().chain(all.last()).copied());
    kept.dedup();

    let budget = free_bytes.saturating_add(total_bytes(all)) / 2;
    let latest_firsts = firsts.iter().rev().take(KEPT_MAX);
    let latest = all.iter().rev().take(KEPT_MAX);
    for snapshot in latest_firsts.chain(latest) {
        if !kept.contains(snapshot) && total_bytes(&kept) + snapshot.bytes <= budget {
            kept.push(*snapshot);
        }
    }

    all.iter().filter(|snapshot| !kept.contains(snapshot)).map(|snapshot| snapshot.time).collect()
}

/// Returns the first snapshot of each series.
fn firsts_of_series(all: &[Snapshot]) -> Vec<Snapshot> {
    let mut firsts = Vec::new();
    let mut previous = Timestamp::MIN;
    for snapshot in all {
        if snapshot.time.duration_since(previous) >= PAUSE {
            firsts.push(*snapshot);
        }
        previous = snapshot.time;
    }
    firsts
}

fn total_bytes(snapshots: &[Snapshot]) -> u64 {
    snapshots.iter().map(|snapshot| snapshot.bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::{Snapshot, Timestamp, expired};

    /// Saves 100 bytes at each of these minutes, and returns the minutes that are left.
    fn kept(minutes: impl IntoIterator<Item = i64>, disk_bytes: u64) -> Vec<i64> {
        let mut files = Vec::new();
        for minute in minutes {
            files.push(Snapshot { time: Timestamp::from_second(minute * 60).unwrap(), bytes: 100 });
            let expired = expired(&files, disk_bytes - 100 * files.len() as u64);
            files.retain(|file| !expired.contains(&file.time));
        }
        files.iter().map(|file| file.time.as_second() / 60).collect()
    }

    #[test]
    fn retries_do_not_displace_the_first_snapshot() {
        assert_eq!(kept(0..50, 1 << 20), [0, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49]);
        assert_eq!(kept(0..50, 300), [0, 49]);
    }

    #[test]
    fn number_and_size_are_bounded() {
        assert_eq!(kept((0..99).map(|day| day * 1440), 1 << 20).len(), 10);
        assert_eq!(kept((0..9).map(|step| step * 100), 600), [600, 700, 800]);
        assert!(kept(0..5000, 1 << 20).len() <= 20);
    }
}
