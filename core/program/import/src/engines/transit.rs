//! Converts the engine `transit`.
//!
//! The source stores a key as `policy/<name>` and `archive/<name>`. Together they are the document
//! of a backup, which the engine can read.

use async_trait::async_trait;
use engine_transit::migration;
use serde_json::json;
use zeroize::Zeroizing;

use crate::{Error, Result, converter::Converter, part::Part, record::Record, report::ItemKind};

/// Name under which the source stores the wrapping key among the other keys.
const WRAPPING_KEY: &str = "import/wrapping-key";

/// The fields of a key that the engine reads from a backup.
const FIELDS: [&str; 23] = [
    "name",
    "type",
    "key_size",
    "keys",
    "derived",
    "kdf",
    "convergent_encryption",
    "convergent_version",
    "exportable",
    "allow_plaintext_backup",
    "deletion_allowed",
    "min_decryption_version",
    "min_encryption_version",
    "min_available_version",
    "latest_version",
    "archive_version",
    "archive_min_version",
    "backup_info",
    "restore_info",
    "version_template",
    "auto_rotate_period",
    "Imported",
    "AllowImportedKeyRotation",
];

/// A key of the source.
struct OldKey {
    /// The JSON document of its backup.
    backup: Zeroizing<Vec<u8>>,
    is_soft_deleted: bool,
}

pub(crate) struct Transit;

#[async_trait(?Send)]
impl Converter for Transit {
    async fn convert(&self, part: &Part<'_>) -> Result {
        // An archive without its key is the remainder of a deletion.
        part.covered(&["policy/", "archive/"]);
        for name in part.names("policy/") {
            match name?.as_str() {
                WRAPPING_KEY => convert_wrapping_key(part).await?,
                name => convert_key(part, name).await?,
            }
        }

        part.copy_each("config/keys", "config/keys", ItemKind::Setting, &["disable_upsert"])
            .await?;
        part.copy_each("config/cache", "cache-config", ItemKind::Setting, &["size"]).await
    }
}

async fn convert_key(part: &Part<'_>, name: &str) -> Result {
    let at = format!("keys/{name}");
    let moved = part.item(&at, ItemKind::EngineKey, async |target| {
        let key = read_key(part, name)?;
        Ok(migration::store_key(target.view, name, &key.backup, key.is_soft_deleted)?)
    });
    moved.await.map(drop)
}

async fn convert_wrapping_key(part: &Part<'_>) -> Result {
    let moved = part.item("wrapping_key", ItemKind::WrappingKey, async |target| {
        let key = read_key(part, WRAPPING_KEY)?;
        Ok(migration::store_wrapping_key(target.view, &key.backup)?)
    });
    moved.await.map(drop)
}

/// Reads a key and its archive of older versions.
fn read_key(part: &Part<'_>, name: &str) -> Result<OldKey> {
    let mut key = Record::parse(&part.get(&format!("policy/{name}"))?.unwrap_or_default())?;
    let is_soft_deleted = key.take("soft_deleted")?;
    let archive = part.record(&format!("archive/{name}"))?;
    Ok(OldKey { backup: backup(key, archive)?, is_soft_deleted })
}

/// Returns the JSON document of a backup.
fn backup(mut key: Record, archive: Option<Record>) -> Result<Zeroizing<Vec<u8>>> {
    key.keep(&FIELDS);
    let policy = key.finish()?;
    let archived_keys = match archive {
        Some(mut archive) => {
            archive.keep(&["keys"]);
            Some(archive.finish()?)
        }
        None => None,
    };

    let document = json!({ "policy": policy, "archived_keys": archived_keys });
    let json = serde_json::to_vec(&document).map_err(|_| Error::item("it cannot be encoded"))?;
    Ok(Zeroizing::new(json))
}
