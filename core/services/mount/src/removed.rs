//! Removed mounts. Their backends first carry out open intents and revoke leases, then their data
//! is deleted.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use logical::{Error, INTENTS, LOCAL, Result, View, keys_below};
use parking_lot::Mutex;

use crate::{Mount, MountClass, MountRecord, MountTable, keys::REMOVED_MOUNTS, mount::data_prefix};

#[cfg(test)]
mod tests;

/// Folder of the intents to delete the data of removed mounts. The key of an intent ends in the
/// UUID of the mount, and its value is the prefix of the data.
pub const PURGE_INTENTS: &str = "core/purge/";

/// Maximum number of a removed mount's keys that one transaction deletes.
const PURGE_MAX: usize = 64;

/// The open backends of removed mounts that may have work left.
#[derive(Default)]
pub(crate) struct RemovedMounts(Mutex<OpenMounts>);

#[derive(Default)]
struct OpenMounts {
    by_uuid: BTreeMap<String, Arc<Mount>>,
    is_closed: bool,
}

impl RemovedMounts {
    /// Returns the mount with this UUID, which `open` creates if it is unknown. Returns `None` after
    /// [`close`](Self::close).
    fn get_or_open(&self, uuid: &str, open: impl FnOnce() -> Arc<Mount>) -> Option<Arc<Mount>> {
        let mut mounts = self.0.lock();
        if mounts.is_closed {
            return None;
        }

        Some(Arc::clone(mounts.by_uuid.entry(uuid.to_owned()).or_insert_with(open)))
    }

    pub(crate) fn close(&self) {
        let mut mounts = self.0.lock();
        mounts.is_closed = true;
        mounts.by_uuid.values().for_each(|mount| mount.close());
    }
}

/// Deletes shared and local data of a removed mount, as much as one transaction can. `key` is the
/// storage key of the intent, which is written again if there is more to delete. The caller makes
/// sure that the backend has no leases left, and no intents that this cluster carries out.
///
/// With `keeps_local`, the local data stays. A performance secondary asks for that if a path filter
/// has removed the mount.
pub async fn purge(view: &dyn View, key: &str, keeps_local: bool) -> Result<()> {
    let Some(value) = view.get(key).await? else { return Ok(()) };
    let prefix = String::from_utf8_lossy(&value);
    view.delete(&key.replacen(PURGE_INTENTS, REMOVED_MOUNTS, 1))?;

    let mut folders = vec![prefix.to_string(), format!("{INTENTS}{prefix}")];
    if !keeps_local {
        folders.push(format!("{LOCAL}{prefix}"));
    }

    let mut left = PURGE_MAX.min(view.writes_max());
    for folder in folders {
        let names = keys_below(view, &folder, left).await?;
        for name in &names {
            view.delete(&format!("{folder}{name}"))?;
        }

        left -= names.len();
        if left == 0 {
            return view.put(key, value);
        }
    }

    view.delete(key)
}

/// Stores the intent to delete the data of a mount that the primary has removed. With the last
/// stored `record`, the backend first revokes the leases of this cluster.
pub fn start_purge(
    view: &dyn View,
    class: MountClass,
    uuid: &str,
    record: Option<&MountRecord>,
) -> Result<()> {
    if let Some(record) = record {
        view.put(&format!("{REMOVED_MOUNTS}{uuid}"), record.encode()?)?;
    }
    view.put(&format!("{PURGE_INTENTS}{uuid}"), Bytes::from(data_prefix(class, uuid)))
}

impl MountTable {
    /// Keeps the record and the open backend of a mount until its data is deleted, and stores an
    /// intent to delete the data.
    ///
    /// The intent is needed even if the mount seems to be empty: a request that runs meanwhile may
    /// still write to the mount.
    pub(crate) fn keep_removed(&self, view: &dyn View, mount: &Arc<Mount>) -> Result<()> {
        let uuid = &mount.record.uuid;
        start_purge(view, mount.class, uuid, Some(&mount.record))?;

        let removed = Arc::clone(&self.removed);
        let mount = Arc::clone(mount);
        let uuid = uuid.clone();
        view.on_commit(Box::new(move || drop(removed.get_or_open(&uuid, || mount))));
        Ok(())
    }

    /// Drops a removed mount after the commit, which closes its backend. `key` is the storage key
    /// of the intent to delete its data.
    pub fn forget_removed(&self, view: &dyn View, key: &str) {
        let removed = Arc::clone(&self.removed);
        let uuid = key.replacen(PURGE_INTENTS, "", 1);
        view.on_commit(Box::new(move || drop(removed.0.lock().by_uuid.remove(&uuid))));
    }

    /// Returns the removed mount that has its data at a prefix, so that its backend can finish its
    /// work.
    pub async fn removed(&self, view: &dyn View, prefix: &str) -> Result<Option<Arc<Mount>>> {
        let Some((class, uuid)) = parse_data_prefix(prefix) else { return Ok(None) };

        let key = format!("{REMOVED_MOUNTS}{uuid}");
        let Some(value) = view.get(&key).await? else { return Ok(None) };
        let record = MountRecord::decode(&key, &value)?;

        let catalog = self.catalog()?;
        let open = || Arc::new(self.open_stored(&catalog, class, record));
        self.removed.get_or_open(uuid, open).map(Some).ok_or_else(|| {
            Error::unavailable("the mount table is closed; retry the request", "not active")
        })
    }
}

/// Returns the class and the UUID of the mount with this [`data_prefix`].
fn parse_data_prefix(prefix: &str) -> Option<(MountClass, &str)> {
    [MountClass::Secret, MountClass::Auth].into_iter().find_map(|class| {
        let folder = prefix.strip_prefix(class.data())?;
        Some((class, folder.trim_end_matches('/')))
    })
}
