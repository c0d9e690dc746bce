//! Lets a leader transfer the leadership if its disk is full, or much slower than those of the
//! other voters.
//!
//! If most disks have the same fault, another leader would do no better. So the leader stays, and
//! still answers reads.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{node::Node, types::NodeId};

/// Duration of a sync at which a disk counts as slow.
const SLOW_SYNC: Duration = Duration::from_millis(500);
/// Factor by which another disk must be faster than the leader's to be worth a change of leader.
const SPEEDUP_MIN: u32 = 4;
/// Time for which the leader's disk must stay worse than a majority before the leader steps down.
/// The wait ignores single slow syncs, and lets all nodes on a shared disk notice that it is full.
const BAD_TIME_MAX: Duration = Duration::from_secs(3);

/// The time since which this leader's disk has been slow or full while a majority has better disks.
/// `None` if that is not the case.
#[derive(Default)]
pub(crate) struct BadDisk(Mutex<Option<Instant>>);

impl Node {
    /// Compares this node's disk with those of the other voters, and updates [`BadDisk`].
    pub(crate) fn watch_disk(&self) {
        let is_slow = self.log.sync_time() >= SLOW_SYNC;
        if is_slow {
            // Without writes, the node would never learn that its disk has recovered.
            self.log.sync_if_idle();
        }

        let is_bad = is_slow || self.is_full();
        let is_only_bad_disk = is_bad && self.is_leader() && self.majority_has_better_disks();

        let mut since = self.bad_disk.0.lock();
        *since = is_only_bad_disk.then(|| since.unwrap_or_else(Instant::now));
    }

    fn majority_has_better_disks(&self) -> bool {
        let members = self.members();
        let better = members.voter_ids().filter(|id| self.has_better_disk(id));
        better.count() > members.voter_ids().count() / 2
    }

    /// Reports whether a voter has recently reported a disk that has space, and is fast enough to
    /// replace this leader.
    fn has_better_disk(&self, voter: &NodeId) -> bool {
        // If this disk is full, the speed of the other disk does not matter.
        let limit = if self.is_full() {
            Duration::MAX
        } else {
            (self.log.sync_time() / SPEEDUP_MIN).min(SLOW_SYNC)
        };

        let sync_time = self.followers.sync_time(voter, 2 * self.peers.timeout());
        sync_time.is_some_and(|time| time < limit)
    }

    /// Returns the voter that is to replace this leader because of its disk, if there is one.
    pub(crate) fn successor_with_better_disk(&self) -> Option<NodeId> {
        let since = (*self.bad_disk.0.lock())?;
        if since.elapsed() < BAD_TIME_MAX {
            return None;
        }
        self.ready_voter(|id| self.has_better_disk(id))
    }

    /// Returns the error message that explains why [`Self::successor_with_better_disk`] has found a
    /// voter.
    pub(crate) fn disk_fault_message(&self) -> String {
        if self.is_full() {
            return "the disk of this node is almost full, so another node takes over; free some \
                    space"
                .to_owned();
        }

        format!(
            "a sync on the disk of this node takes {} ms, so a node with a faster disk takes over; \
             check the disk",
            self.log.sync_time().as_millis()
        )
    }
}
