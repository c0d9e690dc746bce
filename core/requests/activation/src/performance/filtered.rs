//! Keeps the local data of the mounts and namespaces that a path filter takes from a secondary.
//!
//! No other cluster has this data, such as revoked certificates and the local mounts of a namespace.
//! The change set that removes such an object also stores a mark in [`FILTERED`]. The mark ends when
//! the object returns, or when the secondary learns that the primary has deleted it.

use logical::{LOCAL, Namespace, Result, View};
use mount::{MountClass, MountRecord, PURGE_INTENTS, keys};
use replication::Change;

/// Folder, in the root namespace, of the UUIDs of mounts and namespaces that a path filter has taken
/// from this secondary. Their local data stays. Each value is the key of the former record.
pub const FILTERED: &str = "core/replication/local/filtered/";

/// A folder whose listing is not finished.
struct OpenFolder {
    folder: String,
    /// The last name that was taken from the folder, or empty.
    after: String,
}

/// Returns the key of the mark for the record of a mount or a namespace.
pub(super) fn mark_key(record: &str) -> String {
    format!("{FILTERED}{}", record.rsplit('/').next().unwrap_or_default())
}

/// Returns the change that stores the mark for a record.
pub(super) fn mark(record: &str) -> Change {
    Change { key: mark_key(record), value: Some(record.to_owned().into()) }
}

/// Works like [`mount::purge`], but keeps the local data of a mount that a filter has removed.
pub(crate) async fn purge(view: &dyn View, intent: &str) -> Result<()> {
    // The intent `core/purge/<uuid>` and the mark of its mount end in the same UUID.
    let mark = intent.replacen(PURGE_INTENTS, FILTERED, 1);
    let is_filtered = view.in_namespace("")?.contains(&mark).await?;
    mount::purge(view, intent, is_filtered).await
}

/// Deletes as many keys of a removed namespace as one transaction can, except those below the
/// prefixes in `kept`. Local data stays if a filter has removed it. Reports whether there were any.
pub(crate) async fn erase_namespace(root: &dyn View, uuid: &str, kept: &[&str]) -> Result<bool> {
    let view = root.in_namespace(&Namespace::storage_prefix_of(uuid))?;
    let is_filtered = root.contains(&format!("{FILTERED}{uuid}")).await?;
    let limit = view.writes_max();

    let mut found = Vec::new();
    // A stack of folders replaces recursion. A folder with further pages goes back on the stack.
    let mut folders = vec![OpenFolder { folder: String::new(), after: String::new() }];
    while found.len() < limit
        && let Some(OpenFolder { folder, after }) = folders.pop()
    {
        let page = view.list(&folder, &after, limit - found.len()).await?;
        if page.more
            && let Some(last) = page.keys.last()
        {
            folders.push(OpenFolder { folder: folder.clone(), after: last.clone() });
        }

        for name in page.keys {
            let key = format!("{folder}{name}");
            if kept.iter().any(|prefix| key.starts_with(prefix))
                || (is_filtered && is_local(&*view, &key).await?)
            {
                continue;
            }

            if key.ends_with('/') {
                folders.push(OpenFolder { folder: key, after: String::new() });
            } else {
                found.push(key);
            }
        }
    }

    for key in &found {
        view.delete(key)?;
    }
    Ok(!found.is_empty())
}

/// Reports whether a key or a folder is the local data of a mount, or belongs to a local mount.
async fn is_local(view: &dyn View, key: &str) -> Result<bool> {
    if key.starts_with(LOCAL) {
        return Ok(true);
    }

    let Some(uuid) = keys::owner(key, None).mount.filter(|uuid| !uuid.is_empty()) else {
        return Ok(false);
    };
    for class in [MountClass::Secret, MountClass::Auth] {
        let key = format!("{}{uuid}", class.records());
        // `peek` adds no check to the commit, which could not check the records of all mounts.
        if let Some(value) = view.peek(&key).await? {
            return Ok(<MountRecord as logical::Parse>::parse(&key, value)?.local);
        }
    }
    Ok(false)
}
