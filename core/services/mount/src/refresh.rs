//! Changes of the mount table that another node or cluster has stored.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Result, View, read_each};

use crate::{Mount, MountClass, MountRecord, MountTable, routes::Routes, table::record_key};

/// The node on which a mount table follows the storage.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Follower {
    /// A standby, which writes nothing.
    Standby,
    /// An active node, on which clients may change other mounts at the same time.
    Active,
}

impl MountTable {
    /// Reads the records with these classes and UUIDs again. The table changes when the transaction
    /// is committed, and the caller must repeat the call after a conflict.
    pub async fn refresh(
        &self,
        view: &dyn View,
        changed: &[(MountClass, &str)],
        follower: Follower,
    ) -> Result<()> {
        let (catalog, routes) = match follower {
            Follower::Standby => (self.catalog()?, self.routes()),
            Follower::Active => (self.catalog()?, self.begin(view).await?),
        };
        let mut mounts: BTreeMap<&str, Arc<Mount>> =
            routes.with_hidden().map(|it| (it.record.uuid.as_str(), Arc::clone(it))).collect();
        let keys: Vec<String> = changed.iter().map(|it| record_key(it.0, it.1)).collect();
        let values = read_each(keys, |key| async move { view.peek(&key).await.map(Some) }).await?;
        for (&(class, uuid), value) in changed.iter().zip(values) {
            let (key, before) = (record_key(class, uuid), mounts.remove(uuid));
            if let Some(value) = value {
                let record = MountRecord::decode(&key, &value)?;
                if record.is_staging() {
                    continue;
                }

                // The backend stays open unless it depends on a setting that has changed.
                let is_alike = |before: &MountRecord| {
                    before.options == record.options
                        && before.config.plugin_version == record.config.plugin_version
                };
                let mount = match before.filter(|it| !it.is_damaged() && is_alike(&it.record)) {
                    Some(before) => before.with_record(record, self.system),
                    None => self.open_stored(&catalog, class, record),
                };
                mounts.insert(uuid, Arc::new(mount));
            }
        }
        let next = Routes::new(mounts.into_values().collect(), routes.generation() + 1);
        let is_changed = |it: &&Arc<Mount>| changed.iter().any(|(_, id)| *id == it.record.uuid);
        for mount in next.hidden().iter().filter(is_changed) {
            tracing::warn!(
                mount = mount.path(),
                "a local mount hides a mount of the primary, because their paths collide; move one \
                 of them"
            );
        }
        match follower {
            Follower::Standby => self.swap(view, next),
            Follower::Active => self.commit(view, next)?,
        }
        Ok(())
    }
}
