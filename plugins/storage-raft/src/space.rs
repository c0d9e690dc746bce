//! Decides which writes the free disk space of the nodes permits.
//!
//! On an almost full disk, a reserve remains for revocations and deletions. The leader decides
//! which writes may use the reserve. A follower uses its reserve for any entry, because it cannot
//! skip one.

use plugin_api::{Error, ErrorKind, Result, Write, key::RESERVE_KEY};

use crate::{
    command::Change, disk::FREE_BYTES_MIN, machine::URGENT_BYTES, node::Node, state::State,
    types::NodeId,
};

/// Free disk space at which the reserve ends, in bytes. The rest is for the next log segments.
const RESERVE_END_BYTES: u64 = 64 << 20;

/// The disk space that a node has, or that a write needs.
#[derive(Clone, Copy, Debug, Default, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Space {
    /// The node accepts no more writes.
    Exhausted,
    /// The node accepts only revocations and deletions.
    Reserve,
    /// The node accepts all writes.
    #[default]
    Enough,
}

impl Space {
    /// Returns the space that is left for entries. A node on an almost full disk makes no
    /// checkpoints, so its unsaved changes pile up in memory. The reserve counts as exhausted
    /// before their size would force a checkpoint.
    pub(crate) fn usable(self, state: &State) -> Self {
        match self {
            Self::Reserve if state.unsaved_bytes() >= URGENT_BYTES => Self::Exhausted,
            other => other,
        }
    }
}

impl Node {
    pub(crate) fn space(&self) -> Space {
        let measured = *self.space.lock();
        measured.usable(&self.state)
    }

    /// Reports whether the disk of this node is too full for ordinary writes.
    pub(crate) fn is_full(&self) -> bool {
        *self.space.lock() != Space::Enough
    }

    /// Fails unless this node and a majority of the voters have space for a change. An entry that
    /// the majority refuses would block all later ones.
    pub(crate) fn check_space(&self, change: &Change) -> Result<()> {
        let Some(needed) = needed_space(change) else { return Ok(()) };

        let problem = if self.space() < needed {
            let path = self.settings.path.display();
            format!("the disk of the storage is almost full; free some space in {path}")
        } else if self.blocks_majority(&self.followers.with_less_space(needed)) {
            "the disks of other voters are almost full; free some space there".to_owned()
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::Full, problem))
    }

    /// Reports whether this leader has no majority without these followers.
    fn blocks_majority(&self, followers: &[NodeId]) -> bool {
        if followers.is_empty() || !self.is_leader() {
            return false;
        }

        let members = self.members();
        let others = members.voter_ids().filter(|id| !followers.contains(id));
        others.count() <= members.voter_ids().count() / 2
    }

    /// Measures the free disk space, and logs each change of the writes that the node accepts.
    pub(crate) fn update_free_space(&self) {
        let Ok(free) = self.log.free_space() else { return };
        #[cfg(test)]
        let free = self.simulated_free_bytes.lock().unwrap_or(free);

        let space = match free {
            FREE_BYTES_MIN.. => Space::Enough,
            RESERVE_END_BYTES..FREE_BYTES_MIN => Space::Reserve.usable(&self.state),
            _ => Space::Exhausted,
        };

        let previous = std::mem::replace(&mut *self.space.lock(), space);
        if previous != space {
            log_space(space, free);
        }
    }
}

/// Returns the space that a change needs, or `None` if even a full disk must accept it. A write to
/// [`RESERVE_KEY`] marks a batch that may use the reserve.
fn needed_space(change: &Change) -> Option<Space> {
    let is_mark = |write: &Write| write.key() == RESERVE_KEY;
    match change {
        Change::Discard => None,
        Change::Apply { writes, .. } if writes.iter().any(is_mark) => Some(Space::Reserve),
        _ => Some(Space::Enough),
    }
}

fn log_space(space: Space, free_bytes: u64) {
    let accepted = match space {
        Space::Exhausted => "no writes",
        Space::Reserve => "only revocations and deletions",
        Space::Enough => {
            tracing::info!("the disk of the storage has enough free space again");
            return;
        }
    };

    let free = free_bytes >> 20;
    let needed = FREE_BYTES_MIN >> 20;
    tracing::error!(
        "only {free} MiB are free on the disk of the storage, so it accepts {accepted} until \
         {needed} MiB are free"
    );
}
