//! Applies the path filter of a secondary to the changes that the primary sends.
//!
//! Keys name UUIDs, and filters name paths. So the present records decide, or the last record of a
//! removed mount. Data without a record is never sent.

use std::sync::Arc;

use async_trait::async_trait;
use barrier::Barrier;
use logical::{NAMESPACE_NAMES, Namespace, Result, View};
use mount::{MountClass, MountRecord, TransactionView, keys};
use replication::{Change, Filter};
use sys::{NAMESPACE_RECORDS, NamespaceRecord, PathFilter, PathFilters, is_built_in};

use crate::active::Active;

struct SecondaryFilter {
    barrier: Barrier,
    id: String,
}

/// Returns the filter of the performance secondary with this ID. It follows the stored filter.
pub fn filter(active: &Active, id: &str) -> Arc<dyn Filter> {
    Arc::new(SecondaryFilter { barrier: active.barrier.clone(), id: id.to_owned() })
}

#[async_trait]
impl Filter for SecondaryFilter {
    async fn apply(&self, changes: &[Change], keep: &mut [bool]) -> replication::Result<u64> {
        Ok(self.decide(changes, keep).await.map_err(super::target::to_barrier)?)
    }
}

impl SecondaryFilter {
    async fn stored(&self) -> Result<Option<PathFilter>> {
        let filters = PathFilters::read(&TransactionView(&self.barrier.begin())).await?;
        Ok(filters.of(&self.id).cloned())
    }

    /// Clears the flags in `keep` of the changes that the secondary does not get. Returns the
    /// generation of the filter, or 0 if there is none.
    async fn decide(&self, changes: &[Change], keep: &mut [bool]) -> Result<u64> {
        while let Some(filter) = self.stored().await? {
            // The transaction reads each record only once.
            let transaction = self.barrier.begin();
            let mut sent = Vec::new();
            for change in changes {
                sent.push(is_sent(&filter, &TransactionView(&transaction), change).await?);
            }

            // A mount may have moved across the filter since the filter was read.
            if self.stored().await?.is_some_and(|after| after.generation == filter.generation) {
                for (keep, is_sent) in keep.iter_mut().zip(sent) {
                    *keep &= is_sent;
                }
                return Ok(filter.generation);
            }
        }
        Ok(0)
    }
}

/// Reports whether a secondary with this filter gets a change.
async fn is_sent(filter: &PathFilter, root: &dyn View, change: &Change) -> Result<bool> {
    let key = change.key.as_str();
    let is_deletion = change.value.is_none();

    // The filters name paths that this secondary must not learn.
    if key == sys::SHARED_FILTERS {
        return Ok(false);
    }
    // The record of a deleted namespace is gone, so the filter cannot judge its path. The deletion
    // goes to each secondary, because its key reveals only a UUID.
    if is_deletion && key.starts_with(NAMESPACE_RECORDS) {
        return Ok(true);
    }

    let owner = keys::owner(key, change.value.as_deref());
    let mut namespace_path = String::new();
    if !owner.namespace.is_empty() {
        match NamespaceRecord::by_uuid(root, owner.namespace).await? {
            Some(record) if filter.has_namespace(&record.path) => {
                namespace_path.clone_from(&record.path)
            }
            Some(_) | None => return Ok(false),
        }
    }

    // `core/namespace-names/<name>` holds the UUID of a child namespace. A deletion has no value,
    // so the name in the key decides.
    let (_, inner) = Namespace::split_key(key);
    if is_deletion && let Some(name) = inner.strip_prefix(NAMESPACE_NAMES) {
        return Ok(filter.has_namespace(&format!("{namespace_path}{name}/")));
    }

    let Some(uuid) = owner.mount else { return Ok(true) };
    let prefix = Namespace::storage_prefix_of(owner.namespace);
    if let Some(mount) = path_of_enabled(root, &prefix, uuid).await? {
        return Ok(is_built_in(&mount) || filter.has_mount(&format!("{namespace_path}{mount}")));
    }

    // The mount is removed. Of its deletions, only that of its record is sent.
    if is_deletion {
        return Ok(keys::mount_record(key).is_some());
    }
    let Some(class) = keys::class_of_data(key) else { return Ok(false) };
    let removed = format!("{prefix}{}{uuid}", keys::REMOVED_MOUNTS);
    let Some(record) = root.get_parsed::<MountRecord>(&removed).await? else { return Ok(false) };
    Ok(filter.has_mount(&format!("{namespace_path}{}{}", class.prefix(), record.path)))
}

/// Returns the path by which filters judge an enabled mount. `prefix` is the storage prefix of its
/// namespace.
async fn path_of_enabled(root: &dyn View, prefix: &str, uuid: &str) -> Result<Option<String>> {
    for class in [MountClass::Secret, MountClass::Auth] {
        let key = format!("{prefix}{}{uuid}", class.records());
        if let Some(record) = root.get_parsed::<MountRecord>(&key).await? {
            return Ok(Some(record.filtered_path(class)));
        }
    }
    Ok(None)
}
