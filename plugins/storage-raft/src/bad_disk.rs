//! Lets a leader hand over if its disk is full, or much slower than those of the other voters.
//!
//! If most disks have the same fault, another leader would do no better. So the leader stays, and
//! still answers reads.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{node::Node, types::NodeId};

/// Duration of a sync from which on a disk is slow.
const SLOW_SYNC: Duration = Duration::from_millis(500);
/// Factor by which another disk must be faster than the leader's to be worth a change of leader.
const SPEEDUP_MIN: u32 = 4;
/// Time for which the leader's disk alone must be bad. A single slow sync changes nothing, and
/// nodes that share a disk notice at different times that it is full.
const BAD_TIME_MAX: Duration = Duration::from_secs(3);

/// The time since which the disk of this leader alone has been slow or full.
#[derive(Default)]
pub(crate) struct BadDisk(Mutex<Option<Instant>>);

impl Node {
    /// Compares this node's disk with those of the other voters.
    pub(crate) fn watch_disk(&self) {
        let is_slow = self.log.sync_time() >= SLOW_SYNC;
        if is_slow {
            // Without writes, the node would never learn that its disk has recovered.
            self.log.sync_if_idle();
        }

        let is_bad = is_slow || self.is_full();
        let is_only_bad_disk = is_bad && self.is_leader() && self.has_better_majority();

        let mut since = self.bad_disk.0.lock();
        *since = is_only_bad_disk.then(|| since.unwrap_or_else(Instant::now));
    }

    fn has_better_majority(&self) -> bool {
        let members = self.members();
        let better = members.voter_ids().filter(|id| self.has_better_disk(id));
        better.count() > members.voter_ids().count() / 2
    }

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
    pub(crate) fn successor(&self) -> Option<NodeId> {
        let since = (*self.bad_disk.0.lock())?;
        if since.elapsed() < BAD_TIME_MAX {
            return None;
        }
        self.ready_voter(|id| self.has_better_disk(id))
    }

    /// Returns why this leader has a [`successor`](Self::successor).
    pub(crate) fn disk_fault(&self) -> String {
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
