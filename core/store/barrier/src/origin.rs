//! Recognizes the data of Vault and OpenBao by its storage keys, without any decryption.
//!
//! The unseal keys of such data would open the barrier, because seal and keyring have the same
//! formats. But the records inside the barrier differ, so the server must not write to it.

use serde::Deserialize;

use crate::{Error, Result, Store};

/// Folder that contains all keys which tell the origin of the data.
const CORE: &str = "core/";

/// Keys that Vault or OpenBao write during their initialization, and that no release of this server
/// writes. A name with a final `/` is a folder. This server has the folders `core/audit/`,
/// `core/auth/` and `core/mounts/`, but no entries with these names.
const FOREIGN: [&str; 7] = [
    "core/audit",
    "core/auth",
    "core/index-header-hmac-key",
    "core/local-audit",
    "core/master",
    "core/mounts",
    "core/versions/",
];

/// Key that only an active node of this server writes, with the first change of its mount table.
/// It outweighs the keys that Vault adds if it is started on the data of this server by mistake.
const OWN: &str = "core/mount-generation";

/// Key of the plain entry that the destination of a migration or an import has until the copy is
/// verified.
pub const MIGRATION_MARKER: &str = "core/migration-state";

/// Value of the marker in a source that a migration has closed.
pub const MIGRATED: &[u8] = br#"{"migrated":true}"#;

/// The part of the marker that tells which command has written it.
#[derive(Deserialize)]
struct Marker {
    import: bool,
}

/// Collects what the keys of a storage or a snapshot tell about the server that has written them.
#[derive(Debug, Default)]
pub struct Origin {
    foreign_key: Option<&'static str>,
    has_own_key: bool,
}

impl Origin {
    /// Takes note of a storage key.
    pub fn add(&mut self, key: &str) {
        if self.foreign_key.is_none() {
            self.foreign_key =
                FOREIGN.into_iter().find(|foreign| is_key_or_in_folder(key, foreign));
        }
        self.has_own_key |= key == OWN;
    }

    /// Returns a key that proves that Vault or OpenBao has written the data, if there is one.
    pub fn foreign_key(&self) -> Option<&'static str> {
        self.foreign_key.filter(|_| !self.has_own_key)
    }
}

impl Store {
    /// Fails with [`Error::Foreign`] if the storage contains data of Vault or OpenBao, and with
    /// [`Error::UnfinishedMigration`] or [`Error::UnfinishedImport`] if it contains an incomplete
    /// copy. Fails with [`Error::Migrated`] if the data has moved. Writes nothing.
    pub async fn check_origin(&self) -> Result<()> {
        let keys: Vec<_> = self.names(CORE).await?.iter().map(|it| format!("{CORE}{it}")).collect();

        // The seal records follow the marker, so a listing that ends before it may be cut short.
        let may_have_marker = keys.iter().any(|key| key == MIGRATION_MARKER)
            || keys.last().is_some_and(|last| last.as_str() < MIGRATION_MARKER);
        if may_have_marker && let Some(marker) = self.get(MIGRATION_MARKER).await? {
            return Err(error_of_marker(&marker.value));
        }

        let mut origin = Origin::default();
        for key in &keys {
            origin.add(key);
        }
        origin.foreign_key().map_or(Ok(()), |key| Err(Error::Foreign(key)))
    }
}

/// Reports whether `key` is `name`, or is in the folder `name`. A folder ends with `/`.
fn is_key_or_in_folder(key: &str, name: &str) -> bool {
    if name.ends_with('/') { key.starts_with(name) } else { key == name }
}

/// Returns the error for a storage whose [`MIGRATION_MARKER`] has this value.
fn error_of_marker(marker: &[u8]) -> Error {
    match serde_json::from_slice(marker) {
        Ok(Marker { import: true }) => Error::UnfinishedImport,
        _ if marker == MIGRATED => Error::Migrated,
        _ => Error::UnfinishedMigration,
    }
}

#[cfg(test)]
mod tests {
    use super::Origin;

    fn foreign_key(keys: &[&str]) -> Option<&'static str> {
        let mut origin = Origin::default();
        for key in keys {
            origin.add(key);
        }
        origin.foreign_key()
    }

    #[test]
    fn keys_of_vault_and_openbao_are_foreign() {
        assert_eq!(foreign_key(&["core/keyring", "core/mounts", "sys/a"]), Some("core/mounts"));
        assert_eq!(foreign_key(&["core/audit", "core/mounts/1"]), Some("core/audit"));
        assert_eq!(foreign_key(&["core/versions/2.0.0"]), Some("core/versions/"));
    }

    #[test]
    fn similar_keys_of_this_server_are_not_foreign() {
        let folders = ["core/audit/", "core/audit/1", "core/auth/1", "core/mounts/1"];
        assert_eq!(foreign_key(&folders), None);
        assert_eq!(foreign_key(&["core/audited-headers", "logical/1/core/audit"]), None);
    }

    #[test]
    fn own_data_stays_own_after_vault_has_added_keys() {
        assert_eq!(foreign_key(&["core/audit", "core/mount-generation", "core/mounts"]), None);
    }
}
