//! The cache of profiles and groups.
//!
//! A reader takes a [`Stamp`] of the change counters before it reads the storage. A commit increases
//! a counter before its client gets the response. A profile is used only while its counters are
//! unchanged, so no request that follows a change sees the state before it.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::RwLock;

use crate::{
    Profile,
    entity::{ENTITIES, MERGED},
    group::GROUPS,
    names::NameIndex,
    profile::Graph,
};

/// Maximum number of cached profiles of a namespace. A full cache is emptied.
const PROFILES_MAX: usize = 8192;
/// Maximum memory for what these profiles copy from their groups.
const COPIED_BYTES_MAX: usize = 32 << 20;

/// The values of the change counters at the start of a read.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stamp {
    groups: u64,
    /// Index of the entity's counter.
    shard: u8,
    entity: u64,
}

/// The cached profiles, groups and names of one namespace.
pub(crate) struct Cache {
    /// Number of changes that may concern every entity.
    groups: AtomicU64,
    /// Change counters of entities, indexed by a hash of the ID. With many counters, a login
    /// invalidates few profiles of other entities.
    entities: [AtomicU64; 256],
    /// The groups that were read since the last change. A change replaces the whole graph, so a
    /// reader that has started earlier adds its outdated groups only to the discarded graph.
    graph: RwLock<Arc<Graph>>,
    profiles: RwLock<CachedProfiles>,
    pub(crate) entity_names: NameIndex,
    pub(crate) group_names: NameIndex,
}

#[derive(Default)]
struct CachedProfiles {
    by_id: HashMap<String, Arc<Profile>>,
    /// Size of the copies that were added since the cache was last empty.
    copied_bytes: usize,
}

impl Cache {
    pub(crate) fn new() -> Self {
        Self {
            groups: AtomicU64::new(0),
            entities: [const { AtomicU64::new(0) }; 256],
            graph: RwLock::default(),
            profiles: RwLock::default(),
            entity_names: NameIndex::new(ENTITIES),
            group_names: NameIndex::new(GROUPS),
        }
    }

    /// Returns the stamp for a read of an entity, and the groups that the read may use and add to.
    pub(crate) fn begin(&self, id: &str) -> (Stamp, Arc<Graph>) {
        let graph = self.graph.read();
        (self.stamp(shard(id)), Arc::clone(&graph))
    }

    pub(crate) fn is_current(&self, stamp: Stamp) -> bool {
        let now = self.stamp(stamp.shard);
        now.groups == stamp.groups && now.entity == stamp.entity
    }

    pub(crate) fn find(&self, id: &str) -> Option<Arc<Profile>> {
        self.profiles.read().by_id.get(id).filter(|profile| self.is_current(profile.stamp)).cloned()
    }

    pub(crate) fn insert(&self, id: &str, profile: &Arc<Profile>) {
        let bytes = Profile::bytes_of_names(&profile.policies) + size_of_val(&*profile.groups);

        let mut profiles = self.profiles.write();
        if profiles.by_id.len() >= PROFILES_MAX || profiles.copied_bytes + bytes > COPIED_BYTES_MAX
        {
            *profiles = CachedProfiles::default();
        }

        profiles.copied_bytes += bytes;
        profiles.by_id.insert(id.to_owned(), Arc::clone(profile));
    }

    /// Invalidates the cached data that depends on a changed key of the identity mount.
    ///
    /// Other keys need no case here. Each change of members or of a group alias also writes the
    /// group's record, and each merge writes the records of its entities.
    pub(crate) fn forget(&self, key: &str) {
        if let Some(id) = key.strip_prefix(ENTITIES) {
            self.counter(shard(id)).fetch_add(1, Ordering::AcqRel);
            self.entity_names.outdate(id);
        } else if let Some(id) = key.strip_prefix(GROUPS) {
            self.forget_all();
            self.group_names.outdate(id);
        } else if key.starts_with(MERGED) {
            self.forget_all();
        }
    }

    pub(crate) fn forget_all(&self) {
        let mut graph = self.graph.write();
        self.groups.fetch_add(1, Ordering::AcqRel);
        *graph = Arc::default();

        // Outdated profiles would keep each earlier version of their groups in memory.
        *self.profiles.write() = CachedProfiles::default();
    }

    fn stamp(&self, shard: u8) -> Stamp {
        let entity = self.counter(shard).load(Ordering::Acquire);
        Stamp { groups: self.groups.load(Ordering::Acquire), shard, entity }
    }

    fn counter(&self, shard: u8) -> &AtomicU64 {
        // Each `u8` is a valid index, so the fallback is never used.
        self.entities.get(usize::from(shard)).unwrap_or(&self.groups)
    }
}

fn shard(id: &str) -> u8 {
    id.bytes().fold(0, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_are_freed_when_they_are_too_large_or_a_group_changes() {
        let cache = Cache::new();
        let profile = Arc::new(Profile {
            entity: crate::entity::Entity::new(jiff::Timestamp::UNIX_EPOCH),
            groups: Vec::new(),
            policies: ["p".repeat(COPIED_BYTES_MAX / 3)].into(),
            serial: 0,
            direct: [].into(),
            lapsed: Vec::new(),
            stamp: Stamp::default(),
        });
        let copies = || Arc::strong_count(&profile) - 1;
        for (id, kept) in [("a", 1), ("b", 2), ("c", 1)] {
            cache.insert(id, &profile);
            assert_eq!(copies(), kept, "{id}");
        }
        cache.forget(&format!("{GROUPS}g"));
        assert_eq!(copies(), 0);
    }
}
