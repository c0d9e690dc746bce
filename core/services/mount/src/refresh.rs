//! Changes of the mount table that another node or cluster has stored.

use std::{collections::BTreeMap, sync::Arc};

use logical::{Result, View, read_each};

use crate::{Mount, MountClass, MountRecord, MountTable, record::record_key, routes::Routes};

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
        let catalog = self.catalog()?;
        let routes = match follower {
            Follower::Standby => self.routes(),
            Follower::Active => self.begin_change(view).await?,
        };
        let mut by_uuid: BTreeMap<&str, Arc<Mount>> =
            routes.with_hidden().map(|it| (it.record.uuid.as_str(), Arc::clone(it))).collect();

        let keys: Vec<String> =
            changed.iter().map(|&(class, uuid)| record_key(class, uuid)).collect();
        let values = read_each(keys, |key| async move { view.peek(&key).await.map(Some) }).await?;

        for (&(class, uuid), value) in changed.iter().zip(values) {
            // A mount leaves the table here, and stays out if its record is deleted or is a staging
            // record.
            let before = by_uuid.remove(uuid);
            let Some(value) = value else { continue };
            let record = MountRecord::decode(&record_key(class, uuid), &value)?;
            if record.is_staging() {
                continue;
            }

            let mount = match before.filter(|before| keeps_backend(before, &record)) {
                Some(before) => before.with_record(record, self.system),
                None => self.open_stored(&catalog, class, record),
            };
            by_uuid.insert(uuid, Arc::new(mount));
        }

        let next = Routes::new(by_uuid.into_values().collect(), routes.generation() + 1);
        warn_of_hidden_mounts(&next, changed);

        match follower {
            Follower::Standby => self.swap_on_commit(view, next),
            Follower::Active => self.finish_change(view, next)?,
        }
        Ok(())
    }
}

/// Reports whether the open backend of a mount can stay, because it depends on no changed setting.
fn keeps_backend(before: &Mount, record: &MountRecord) -> bool {
    !before.is_damaged()
        && before.record.options == record.options
        && before.record.config.plugin_version == record.config.plugin_version
}

/// Logs each changed mount that no request can reach.
fn warn_of_hidden_mounts(routes: &Routes, changed: &[(MountClass, &str)]) {
    for mount in routes.hidden() {
        if changed.iter().any(|(_, uuid)| *uuid == mount.record.uuid) {
            tracing::warn!(
                mount = mount.path(),
                "a local mount hides a mount of the primary, because their paths collide; move one \
                 of them"
            );
        }
    }
}
