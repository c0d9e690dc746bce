//! The limits of the storages of secondaries, which this module calls *followers*. A primary
//! refuses an entry that one of them cannot store, because that entry would stop its link.

use std::{collections::BTreeMap, sync::Arc};

use plugin_api::{ErrorKind, Write};
use serde::{Deserialize, Serialize};

use crate::{Barrier, Class, CommitLimits, CommitLog, Error, Result, entry::OVERHEAD};

/// The largest entry that a cluster can store. All sizes are in bytes, before encryption.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct EntryLimits {
    /// Maximum length of a key.
    pub key_bytes: usize,
    /// Maximum length of a value.
    pub value_bytes: usize,
    /// Maximum length of a key and its value together.
    pub entry_bytes: usize,
}

/// The limits of each secondary, by the narrowest class that it receives and by its ID. For
/// example, a secondary with `Class::Local` receives local and shared entries.
pub(super) type Followers = BTreeMap<(Class, String), EntryLimits>;

impl EntryLimits {
    /// Returns the part of an entry that is too large (`key` or `value`), its size and its limit.
    pub fn excess(&self, key: &str, value_bytes: usize) -> Option<(&'static str, usize, usize)> {
        let room = self.entry_bytes.saturating_sub(key.len()).min(self.value_bytes);
        let sizes = [("key", key.len(), self.key_bytes), ("value", value_bytes, room)];
        sizes.into_iter().find(|(_, bytes, limit)| bytes > limit)
    }

    /// Returns the limits of an entry that both clusters can store.
    fn least(self, other: &Self) -> Self {
        Self {
            key_bytes: self.key_bytes.min(other.key_bytes),
            value_bytes: self.value_bytes.min(other.value_bytes),
            entry_bytes: self.entry_bytes.min(other.entry_bytes),
        }
    }
}

impl Barrier {
    /// Returns the largest entry that the storage can take from a primary.
    pub fn entry_limits(&self) -> EntryLimits {
        let own = CommitLimits::of(self);
        EntryLimits {
            key_bytes: own.key_bytes,
            value_bytes: own.value_bytes,
            entry_bytes: own.bytes.saturating_sub(OVERHEAD),
        }
    }
}

impl CommitLog {
    /// Replaces the limits of the secondaries. Each is listed with the narrowest class that it
    /// receives, and its ID. Deletions and commits from a primary are never refused.
    pub fn set_followers(&self, followers: BTreeMap<(Class, String), EntryLimits>) {
        *self.0.followers.lock() = Arc::new(followers);
    }

    /// Returns the largest entry that this cluster can store.
    pub fn own_entry_limits(&self) -> EntryLimits {
        self.0.context.barrier.entry_limits()
    }

    /// Returns the largest entry that this cluster and all its secondaries can store.
    pub fn entry_limits(&self) -> EntryLimits {
        self.0.followers.lock().values().fold(self.own_entry_limits(), EntryLimits::least)
    }
}

/// Checks that each secondary that receives an encrypted write can store it.
pub(super) fn check(followers: &Followers, write: &Write, class: Class) -> Result<()> {
    let Write::Put(key, value) = write else { return Ok(()) };
    let value_bytes = value.len().saturating_sub(OVERHEAD);

    let receivers = followers.iter().filter(|((least, _), _)| class >= *least);
    for ((_, id), limits) in receivers {
        if let Some((part, bytes, limit)) = limits.excess(key, value_bytes) {
            let message = format!(
                "the {part} of an entry has {bytes} bytes, but the replication secondary {id} \
                 stores at most {limit}; use a shorter path or less data, or raise that limit"
            );
            return Err(Error::Storage(plugin_api::Error::new(ErrorKind::TooLarge, message)));
        }
    }
    Ok(())
}
