//! The definition of the entries that belong to a cluster, for storages and for snapshots.
//!
//! Each valid key below [`OWN_PREFIXES`] belongs to the cluster. Elsewhere only `sys/raw` writes,
//! and the barrier encrypts all that it writes. So an unencrypted entry there is *foreign*. If it
//! is one of the text records that accompany a keyring, its whole folder is another cluster. For
//! example, a text at `team/core/seal-config` makes all of `team/` foreign. A *stray* is a foreign
//! path outside such a folder.
//!
//! No request can store an unencrypted entry, so no request can hide data. The rule needs no keys,
//! which a migration and an interrupted restore do not have. Without keys, an encrypted keyring
//! alone proves nothing. Its folder is copied, but a restore [deletes
//! nothing](Foreign::keyrings_missing_in) in it.

use std::collections::BTreeSet;

use plugin_api::key::{LOCK_KEY, WRITER_KEY};

/// Key of the heartbeat, by which a command recognizes a running server. Any node may write it.
pub const HEARTBEAT_KEY: &str = "core/in-use";
/// Key of the marker that all nodes of a shared storage write without batches (`single_writes.rs`).
/// Release 0.6.0 leaves keys with this prefix out of its snapshots too.
pub const SINGLE_WRITES_KEY: &str = "core/check-single-writes";
/// The entries that decide which node may write, and how.
pub const LOCK_ENTRIES: [&str; 3] = [LOCK_KEY, WRITER_KEY, SINGLE_WRITES_KEY];
/// Folder of the namespaces. The layout of the storage repeats below `namespaces/<uuid>/`.
pub(crate) const NAMESPACES: &str = "namespaces/";
/// The top-level folders in which the server stores its data.
pub const OWN_PREFIXES: [&str; 7] =
    ["audit/", "auth/", "core/", "local/", "logical/", "namespaces/", "sys/"];
/// Names of the folder in which a cluster stores its keyring. A bucket backend with
/// `Layout::Marked` appends `.~` to each folder name. A cluster without that layout sees the
/// `core/` of such a neighbor as `core.~/`.
pub(crate) const CORE_FOLDERS: [&str; 2] = ["core/", "core.~/"];
/// Names of the entries in `core/` that reveal a cluster. Each cluster of this server, Vault or
/// OpenBao has at least one of them unencrypted, even during an initialization, migration or
/// restore.
pub(crate) const KEYRING_RECORDS: [&str; 5] =
    ["init-unfinished", "migration-state", "keyring", "seal-config", "seals"];
/// Maximum number of paths in a warning.
const NAMED_MAX: usize = 10;
/// Maximum number of characters of a path in a warning.
const SHOWN_CHARS_MAX: usize = 200;

/// The foreign entries that were found in a storage or a snapshot.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Foreign {
    /// Folders of other clusters.
    pub(crate) clusters: BTreeSet<String>,
    /// Folders with a keyring that `sys/raw` may have written.
    keyrings: BTreeSet<String>,
    /// The first few foreign paths outside the folders of other clusters, for the warning.
    strays: BTreeSet<String>,
    /// Folder of another cluster below [`OWN_PREFIXES`], whose entries count as this cluster's.
    pub(crate) overlap: Option<String>,
}

/// Splits a path into the folder of its namespace, which is empty for the root, and the rest.
pub(crate) fn split_namespace(path: &str) -> (&str, &str) {
    let below = path.strip_prefix(NAMESPACES).and_then(|rest| rest.split_once('/'));
    path.split_at(below.map_or(0, |(_uuid, inner)| path.len() - inner.len()))
}

/// Reports whether a key or a folder is below one of the [`OWN_PREFIXES`].
pub fn has_own_prefix(key: &str) -> bool {
    OWN_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

/// Reports whether a key is one of the [`LOCK_ENTRIES`]. It belongs to the running nodes and not to
/// the data, so nothing may copy, replace or delete it.
pub fn is_lock_entry(key: &str) -> bool {
    LOCK_ENTRIES.contains(&key)
}

/// Reports whether a value begins with the term and the version of a barrier entry.
pub(crate) fn is_encrypted(value: &[u8]) -> bool {
    // A barrier entry begins with the key term in four big-endian bytes, and one byte for the
    // version. The first byte is 0 for each term below 2^24.
    matches!(value, [0, _, _, _, 1 | 2, ..])
}

/// Reports whether a value is text, unlike a truncated, zeroed or otherwise corrupt barrier entry.
pub(crate) fn is_text(value: &[u8]) -> bool {
    !value.is_empty() && !value.contains(&0) && str::from_utf8(value).is_ok()
}

/// Returns the folders that contain a path, the outermost first. A folder contains itself.
pub fn folders_of(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').filter_map(|(slash, _)| path.get(..=slash))
}

/// Returns the folder of a nested cluster that would store one of its [`KEYRING_RECORDS`] at `key`.
/// For example, `team/core/keyring` yields `team/`.
pub(crate) fn cluster_folder(key: &str) -> Option<&str> {
    let core = KEYRING_RECORDS.iter().find_map(|name| key.strip_suffix(name))?;
    let folder = CORE_FOLDERS.iter().find_map(|name| core.strip_suffix(name))?;
    folder.ends_with('/').then_some(folder)
}

impl Foreign {
    /// Records an entry of a snapshot if it is foreign. Add all entries before you call
    /// [`has`](Self::has), because a later entry may reveal that a folder belongs to another
    /// cluster.
    pub fn add(&mut self, key: &str, value: &[u8]) {
        self.note_keyring(key);
        if !self.has(key, value) || self.has_cluster_at(key) {
            return;
        }

        match cluster_folder(key).filter(|_| is_text(value)) {
            Some(folder) => {
                self.strays.retain(|stray| !stray.starts_with(folder));
                self.clusters.insert(folder.to_owned());
            }
            None => self.add_stray(key.to_owned()),
        }
    }

    /// Reports whether an entry is foreign.
    pub fn has(&self, key: &str, value: &[u8]) -> bool {
        !has_own_prefix(key) && (!is_encrypted(value) || self.has_cluster_at(key))
    }

    /// Reports whether a key is in the folder of another cluster.
    pub fn has_cluster_at(&self, key: &str) -> bool {
        folders_of(key).any(|folder| self.clusters.contains(folder))
    }

    /// Returns the folders that have a keyring in this storage, but get none from `snapshot`. Each
    /// may be another cluster that has lost its seal records, so a restore deletes nothing in it.
    pub fn keyrings_missing_in(&self, snapshot: &Self) -> BTreeSet<String> {
        // A restore skips the folders of other clusters in the snapshot.
        let restored = &snapshot.keyrings - &snapshot.clusters;
        &self.keyrings - &restored
    }

    /// Reports whether any folder has a keyring that `sys/raw` may have written.
    pub fn has_keyrings(&self) -> bool {
        !self.keyrings.is_empty()
    }

    /// Returns the warnings for the operator. `place` is a phrase such as "the snapshot".
    pub fn warnings(&self, place: &str) -> Vec<String> {
        let clusters = self.clusters.iter().map(|it| format!("{} (another cluster)", shown(it)));
        let mut paths = clusters.chain(self.strays.iter().map(|stray| shown(stray)));
        let named = paths.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
        let rest = if paths.next().is_some() { ", and more" } else { "" };

        let skipped = (!named.is_empty()).then(|| {
            format!(
                "{place} contains foreign entries, which are neither copied nor changed: \
                 {named}{rest}"
            )
        });
        skipped.into_iter().chain(self.overlap()).collect()
    }

    /// Describes another cluster whose entries cannot be told from those of this cluster.
    pub fn overlap(&self) -> Option<String> {
        Some(format!(
            "another cluster stores its data at {}, inside a directory of this cluster, so a \
             restore or replication replaces that data; give the clusters separate storage paths",
            shown(self.overlap.as_ref()?)
        ))
    }

    /// Logs the warnings about a storage backend, and returns them.
    pub fn report(&self) -> Vec<String> {
        let warnings = self.warnings("the storage backend");
        for warning in &warnings {
            tracing::warn!("{warning}");
        }
        warnings
    }

    /// Records the folder of `key` if the key is a keyring outside the cluster's own prefixes.
    pub(crate) fn note_keyring(&mut self, key: &str) {
        if key.ends_with("/keyring") && !has_own_prefix(key) {
            self.keyrings.extend(cluster_folder(key).map(str::to_owned));
        }
    }

    /// Records a foreign path. Keeps one more than a warning names, so that it can say "and more".
    pub(crate) fn add_stray(&mut self, path: String) {
        if self.strays.len() <= NAMED_MAX {
            self.strays.insert(path);
        }
    }
}

/// Shortens and quotes a path for a message.
pub(crate) fn shown(path: &str) -> String {
    format!("{:?}", path.chars().take(SHOWN_CHARS_MAX).collect::<String>())
}
