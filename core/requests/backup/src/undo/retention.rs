//! Chooses the safety snapshots that a folder or a bucket no longer keeps.
//!
//! An operator who has made a mistake often tries several restores in a row. Only the first snapshot
//! of such a series has the data from before the mistake, so the later ones never displace it.

use jiff::{SignedDuration, Timestamp};

/// Number of latest snapshots that are kept, and also of first snapshots of a series.
const KEPT_MAX: usize = 10;
/// Time without a snapshot after which a new series begins.
const PAUSE: SignedDuration = SignedDuration::from_hours(1);

/// Takes the times and sizes of the snapshots, the oldest first, and returns the times of those to
/// delete. The kept ones take at most half of the space that is free without them. The first and the
/// last snapshot of the latest series always stay.
pub(super) fn expired(all: &[(Timestamp, u64)], free_bytes: u64) -> Vec<Timestamp> {
    let mut firsts = Vec::new();
    let mut previous = Timestamp::MIN;
    for snapshot @ (time, _) in all {
        if time.duration_since(previous) >= PAUSE {
            firsts.push(snapshot);
        }
        previous = *time;
    }

    let mut kept = Vec::from_iter(firsts.last().copied().into_iter().chain(all.last()));
    kept.dedup();

    let budget = free_bytes.saturating_add(all.iter().map(|(_, bytes)| bytes).sum()) / 2;
    for snapshot in firsts.into_iter().rev().take(KEPT_MAX).chain(all.iter().rev().take(KEPT_MAX)) {
        let used: u64 = kept.iter().map(|(_, bytes)| bytes).sum();
        if !kept.contains(&snapshot) && used + snapshot.1 <= budget {
            kept.push(snapshot);
        }
    }

    all.iter().filter(|snapshot| !kept.contains(snapshot)).map(|(time, _)| *time).collect()
}

#[cfg(test)]
mod tests {
    use super::{Timestamp, expired};

    /// Saves 100 bytes at each of these minutes, and returns the minutes that are left.
    fn kept(minutes: impl IntoIterator<Item = i64>, disk_bytes: u64) -> Vec<i64> {
        let mut files = Vec::new();
        for minute in minutes {
            files.push((Timestamp::from_second(minute * 60).unwrap(), 100));
            let expired = expired(&files, disk_bytes - 100 * files.len() as u64);
            files.retain(|(time, _)| !expired.contains(time));
        }
        files.iter().map(|(time, _)| time.as_second() / 60).collect()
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
