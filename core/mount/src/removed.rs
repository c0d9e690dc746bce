//! Removed mounts. Their backends first carry out open intents and revoke leases, then their data
//! is deleted.

use std::sync::Arc;

use bytes::Bytes;
use logical::{Result, View, Walk};

use crate::{Mount, MountClass, MountRecord, MountTable};

#[cfg(test)]
mod tests;

/// Folder of the intents to delete the data of removed mounts. The key of an intent ends in the
/// UUID of the mount, and its value is the prefix of the data.
pub const PURGE_INTENTS: &str = "core/purge/";

/// Folder of the records of removed mounts, by UUID.
const RECORDS: &str = "core/removed/";

/// Maximum number of a removed mount's keys that one transaction deletes. Some storages take only
/// 128 writes in a batch.
const PURGE_MAX: usize = 64;

/// Keeps the record of a mount until its data is deleted, and stores an intent to delete the data.
///
/// The intent is needed even if the mount seems to be empty: a request that runs meanwhile may
/// still write to the mount.
pub(crate) fn put(view: &dyn View, mount: &Mount) -> Result<()> {
    let (uuid, prefix) = (&mount.record.uuid, mount.data_prefix());
    view.put(&format!("{RECORDS}{uuid}"), mount.record.encode()?)?;
    view.put(&format!("{PURGE_INTENTS}{uuid}"), Bytes::copy_from_slice(prefix.as_bytes()))
}

/// Deletes data of a removed mount, as much as one transaction can. `key` is the storage key of the
/// intent, which is written again if there is more to delete. The caller makes sure that the
/// backend has neither intents nor leases left.
pub async fn purge(view: &dyn View, key: &str) -> Result<()> {
    let Some(value) = view.get(key).await? else { return Ok(()) };
    let prefix = String::from_utf8_lossy(&value);
    view.delete(&key.replacen(PURGE_INTENTS, RECORDS, 1))?;
    let names = Walk::new(view, &*prefix).with_page_size(PURGE_MAX).take(PURGE_MAX).await?;
    for name in &names {
        view.delete(&format!("{prefix}{name}"))?;
    }
    match names.len() {
        PURGE_MAX => view.put(key, value),
        _ => view.delete(key),
    }
}

impl MountTable {
    /// Opens the removed mount that has its data at a prefix, so that its backend can finish its
    /// work.
    pub async fn removed(&self, view: &dyn View, prefix: &str) -> Result<Option<Arc<Mount>>> {
        let part = |class: MountClass| Some((class, prefix.strip_prefix(class.data())?));
        let Some((class, uuid)) = [MountClass::Secret, MountClass::Auth].into_iter().find_map(part)
        else {
            return Ok(None);
        };
        let key = format!("{RECORDS}{}", uuid.trim_end_matches('/'));
        let Some(value) = view.get(&key).await? else { return Ok(None) };
        let record = MountRecord::decode(&key, &value)?;
        Ok(Some(Arc::new(self.open_stored(&*self.catalog()?, class, record))))
    }
}
