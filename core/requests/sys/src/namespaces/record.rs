//! The stored records of namespaces, and their indexes by name and by ID.
//!
//! All functions take the view of the root namespace, which covers the whole barrier.
//!
//! The index by name is stored in the parent namespace, and the other folders in the root
//! namespace. The value of an index entry is the UUID under which the record is stored.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use jiff::Timestamp;
use logical::{NAMESPACE_NAMES, Namespace, Parse, Result, View};
use serde::{Deserialize, Serialize};

use crate::namespaces::{name, progress::DeletionProgress};

/// Folder of the records of all namespaces, by UUID.
pub const NAMESPACE_RECORDS: &str = "core/namespaces/";

/// Folder of the intents to delete namespaces, by UUID.
pub const NAMESPACE_DELETIONS: &str = "core/namespace-deletions/";

/// Folder of the UUIDs of all namespaces, by ID.
pub const NAMESPACE_IDS: &str = "core/namespace-ids/";

/// Key in a namespace that is overwritten whenever the namespace gets a child. A commit does not
/// check listings. So the deletion of a namespace reads this key, and conflicts with a new child.
const NEWEST_CHILD: &str = "core/newest-namespace";

/// Number of characters of a namespace ID.
const ID_LENGTH: usize = 6;

/// The record of a namespace other than the root.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct NamespaceRecord {
    pub(crate) id: String,
    /// UUID that names the namespace's part of the storage.
    pub uuid: String,
    /// Full path, such as `a/b/`.
    pub path: String,
    /// UUID of the parent; empty for a child of the root.
    pub parent: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) custom_metadata: BTreeMap<String, String>,
    /// SHA-256 hash of the unlock key in hexadecimal digits, while the namespace is locked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lock: Option<String>,
    /// Time of the deletion. The record then stays only until the leases are revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<Timestamp>,
}

/// The value of an index entry.
struct Uuid(String);

impl NamespaceRecord {
    /// Returns the record of the namespace with this UUID, also during its deletion.
    pub async fn by_uuid(root: &dyn View, uuid: &str) -> Result<Option<Arc<Self>>> {
        root.get_parsed(&format!("{NAMESPACE_RECORDS}{uuid}")).await
    }

    /// Returns the records of all namespaces, including deleted ones.
    pub async fn all(root: &dyn View) -> Result<Vec<Arc<Self>>> {
        let uuids = root.list(NAMESPACE_RECORDS, "", 0).await?.keys;
        logical::read_each(uuids, |uuid| async move { Self::by_uuid(root, &uuid).await }).await
    }

    /// Returns the record of the namespace with this ID. `id` may be any text.
    pub async fn by_id(root: &dyn View, id: &str) -> Result<Option<Arc<Self>>> {
        if !is_id(id) {
            return Ok(None);
        }
        Self::by_index(root, &format!("{NAMESPACE_IDS}{id}")).await
    }

    /// Returns the record of a child of the namespace with the UUID `parent`. `name` may be any text.
    pub async fn child(root: &dyn View, parent: &str, name: &str) -> Result<Option<Arc<Self>>> {
        match name::check(name) {
            Ok(()) => Self::by_index(root, &name_key(parent, name)).await,
            Err(_) => Ok(None),
        }
    }

    /// Returns the namespace that the record describes.
    pub fn namespace(&self) -> Namespace {
        Namespace {
            id: self.id.as_str().into(),
            path: self.path.as_str().into(),
            uuid: self.uuid.as_str().into(),
        }
    }

    /// Reports whether an administrator has locked the namespace.
    pub const fn is_locked(&self) -> bool {
        self.lock.is_some()
    }

    /// Returns the names of a namespace's children. A `limit` of 0 returns all.
    pub(crate) async fn child_names(
        root: &dyn View,
        parent: &str,
        limit: usize,
    ) -> Result<Vec<String>> {
        Ok(root.list(&name_key(parent, ""), "", limit).await?.keys)
    }

    /// Reports whether the namespace has children. The commit fails if it gets one meanwhile.
    pub(crate) async fn has_children(&self, root: &dyn View) -> Result<bool> {
        root.get(&newest_child_key(&self.uuid)).await?;
        Ok(!Self::child_names(root, &self.uuid, 1).await?.is_empty())
    }

    /// Returns the record of a new namespace, and stores its index entries.
    pub(crate) async fn create(root: &dyn View, parent: &Namespace, name: &str) -> Result<Self> {
        let id = crypto::random::base62(ID_LENGTH);
        if root.get(&format!("{NAMESPACE_IDS}{id}")).await?.is_some() {
            // The next attempt of the request draws another ID.
            return Err(mount::conflict());
        }
        Self::index(root, parent, name, id, crypto::random::uuid())
    }

    /// Stores the index entries of a new namespace with these IDs, and returns its record. The
    /// caller stores the record.
    pub(super) fn index(
        root: &dyn View,
        parent: &Namespace,
        name: &str,
        id: String,
        uuid: String,
    ) -> Result<Self> {
        let parent_uuid = &parent.uuid;
        for key in [
            format!("{NAMESPACE_IDS}{id}"),
            name_key(parent_uuid, name),
            newest_child_key(parent_uuid),
        ] {
            root.put(&key, Bytes::from(uuid.clone()))?;
        }

        Ok(Self {
            id,
            uuid,
            path: format!("{}{name}/", parent.path),
            parent: parent_uuid.to_string(),
            custom_metadata: BTreeMap::new(),
            lock: None,
            deleted: None,
        })
    }

    /// Stores the record.
    pub(crate) fn put(&self, root: &dyn View) -> Result<()> {
        root.put_record(&format!("{NAMESPACE_RECORDS}{}", self.uuid), self)
    }

    /// Marks a namespace that the primary has deleted, so that it stays until the leases of this
    /// cluster are revoked.
    pub fn keep_deleted(&self, root: &dyn View, now: Timestamp) -> Result<()> {
        Self { deleted: self.deleted.or(Some(now)), ..self.clone() }.put(root)
    }

    /// Makes the namespace unreachable, frees its name, and stores the intent to delete the rest.
    pub(crate) fn start_deletion(&self, root: &dyn View, name: &str, now: Timestamp) -> Result<()> {
        root.delete(&format!("{NAMESPACE_IDS}{}", self.id))?;
        root.delete(&name_key(&self.parent, name))?;
        root.put(&format!("{NAMESPACE_DELETIONS}{}", self.uuid), Bytes::new())?;
        Self { deleted: Some(now), ..self.clone() }.put(root)
    }

    /// Forces this cluster's unfinished deletions of the namespaces at or below a full path.
    /// Reports whether there are any.
    pub(crate) async fn force_deletions(root: &dyn View, path: &str) -> Result<bool> {
        let mut has_any = false;
        for uuid in root.list(NAMESPACE_DELETIONS, "", 0).await?.keys {
            let record = Self::by_uuid(root, &uuid).await?;
            if !record.is_some_and(|record| record.path.starts_with(path)) {
                continue;
            }

            let progress = DeletionProgress::Forcing(String::new());
            root.put(&format!("{NAMESPACE_DELETIONS}{uuid}"), progress.encode())?;
            has_any = true;
        }
        Ok(has_any)
    }

    async fn by_index(root: &dyn View, key: &str) -> Result<Option<Arc<Self>>> {
        let Some(uuid) = root.get_parsed::<Uuid>(key).await? else { return Ok(None) };
        Ok(Self::by_uuid(root, &uuid.0).await?.filter(|record| record.deleted.is_none()))
    }
}

impl Parse for NamespaceRecord {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        serde_json::from_slice(&value).map_err(|cause| {
            logical::Error::internal(format!("storage entry {key} is corrupt: {cause}"))
        })
    }
}

impl Parse for Uuid {
    fn parse(_: &str, value: Bytes) -> Result<Self> {
        Ok(Self(String::from_utf8_lossy(&value).into_owned()))
    }
}

/// Reports whether a text has the form of a namespace ID.
pub(super) fn is_id(id: &str) -> bool {
    id.len() == ID_LENGTH && id.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

fn name_key(parent: &str, name: &str) -> String {
    format!("{}{NAMESPACE_NAMES}{name}", Namespace::storage_prefix_of(parent))
}

fn newest_child_key(parent: &str) -> String {
    format!("{}{NEWEST_CHILD}", Namespace::storage_prefix_of(parent))
}
