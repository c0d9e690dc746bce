//! Converts a mount of KV version 2. All its entries are in one folder, whose name is a UUID.
//!
//! | key in this folder | value |
//! |---|---|
//! | `metadata/<encrypted path>` | the metadata of a secret |
//! | `versions/<hash of salt, path and number>` | the data of a version |
//! | `policy/`, `archive/` | the key that encrypts the paths |
//!
//! The metadata contains the path in clear text, so no name needs to be decrypted.

use std::collections::BTreeMap;

use bytes::Bytes;
use engine_kv::kv::v2::import::{self, Author, History, Version};
use logical::Data;

use super::messages::{Attribution, Config, Metadata, Upgrade, VersionData};
use crate::{
    Error, Result,
    part::Part,
    protobuf::{check_fields, decode, timestamp},
    report::ItemKind,
};

const UUID_CHARACTERS: usize = 36;

/// The result of one pass over the keys of a mount.
#[derive(Default)]
struct Layout {
    /// The folder of version 2, with its final slash.
    folder: Option<String>,
    entries: u64,
    /// Number of entries in `folder`.
    versioned: u64,
    /// Number of entries with the data of a version.
    versions: u64,
}

/// The entries of one folder that the pass has seen so far.
#[derive(Default)]
struct FolderCount {
    name: String,
    entries: u64,
    versions: u64,
    /// Whether this is [`Layout::folder`].
    is_versioned: bool,
}

/// Converts the settings and all secrets. Rejects a mount whose upgrade from version 1 is
/// unfinished.
pub(super) async fn convert(mount: &Part<'_>) -> Result {
    let layout = Layout::read(mount)?;
    let folder = layout.folder.as_deref().unwrap_or_default();
    let part = &Part { from: format!("{}{folder}", mount.from), ..mount.clone() };
    // Entries outside the folder are secrets of version 1.
    if layout.entries > layout.versioned && !is_upgraded(part)? {
        mount.covered(&[""]);
        let reason = "its upgrade to KV version 2 is not finished; let the old server run until \
                      the mount answers requests";
        return mount.refuse_item("", ItemKind::Mount, Error::item(reason)).await;
    }

    part.covered(&["upgrading", "salt", "policy/", "archive/", "metadata/", "versions/"]);
    part.each("config", "config", ItemKind::Setting, async |entry, target| {
        target.write("config", config(entry.value)?).await.map(drop)
    })
    .await?;

    let used_versions = convert_secrets(part).await?;
    if used_versions < layout.versions {
        part.note(
            "Stored versions that belong to no secret stay behind. No client could read them.",
        );
    }
    Ok(())
}

impl Layout {
    /// Finds the folder of version 2 by the entries that only it has, and counts the entries.
    fn read(mount: &Part<'_>) -> Result<Self> {
        let mut layout = Self::default();
        // The keys are sorted, so the entries of one folder follow each other.
        let mut current = FolderCount::default();
        for name in mount.names("") {
            let name = name?;
            let (folder, rest) = name.split_once('/').unwrap_or_default();
            if folder != current.name {
                current = FolderCount { name: folder.to_owned(), ..FolderCount::default() };
            }

            layout.entries += 1;
            current.entries += 1;
            current.versions += u64::from(rest.starts_with("versions/"));

            let is_marker = matches!(rest, "upgrading" | "policy/metadata");
            if is_marker && folder.len() == UUID_CHARACTERS && layout.folder.is_none() {
                layout.folder = Some(format!("{folder}/"));
                current.is_versioned = true;
            }
            if current.is_versioned {
                layout.versioned = current.entries;
                layout.versions = current.versions;
            }
        }
        Ok(layout)
    }
}

fn is_upgraded(part: &Part<'_>) -> Result<bool> {
    let entry = part.get("upgrading")?;
    Ok(entry.is_some_and(|entry| decode::<Upgrade>(entry).is_ok_and(|upgrade| upgrade.done)))
}

/// Returns the parameters of the endpoint `config` for the stored settings.
fn config(value: Bytes) -> Result<Data> {
    // The numbers are the protobuf fields of `Config`.
    check_fields(&value, |number| matches!(number, 1..=3 | 400))?;
    let config: Config = decode(value)?;
    let after = config.delete_version_after.unwrap_or_default().seconds;
    Ok(Data::from_iter([
        ("max_versions".to_owned(), config.max_versions.into()),
        ("cas_required".to_owned(), config.cas_required.into()),
        ("metadata_cas_required".to_owned(), config.metadata_cas_required.into()),
        ("delete_version_after".to_owned(), after.into()),
    ]))
}

/// Converts all secrets. Returns the number of versions whose data the metadata refers to.
async fn convert_secrets(part: &Part<'_>) -> Result<u64> {
    let salt = part.get("salt")?.unwrap_or_default();
    let mut versions = 0;
    for name in part.names("metadata/") {
        let key = format!("metadata/{}", name?);
        let value = part.get(&key)?.unwrap_or_default();
        let metadata = match decode::<Metadata>(value.clone()) {
            Ok(metadata) => metadata,
            // Only the encrypted path is known.
            Err(error) => {
                part.refuse_item(&key, ItemKind::Secret, error).await?;
                continue;
            }
        };
        versions += metadata.versions.values().map(|it| u64::from(!it.destroyed)).sum::<u64>();

        let path = without_empty_segments(&metadata.path);
        part.item(&format!("data/{path}"), ItemKind::Secret, async |target| {
            // The numbers are the protobuf fields of `Metadata`.
            check_fields(&value, |number| matches!(number, 1..=11 | 400 | 401))?;
            Ok(import::put(target.view, &path, read_history(part, &salt, metadata)?)?)
        })
        .await?;
    }
    Ok(versions)
}

/// Returns the path under which the source lists a secret. The metadata has the path of the first
/// request, in which older versions of Vault allowed empty segments.
fn without_empty_segments(path: &str) -> String {
    path.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join("/")
}

/// Converts the metadata of a secret, and reads the data of each version that is not destroyed.
fn read_history(part: &Part<'_>, salt: &[u8], metadata: Metadata) -> Result<History> {
    let mut versions = BTreeMap::new();
    for (&number, state) in &metadata.versions {
        let version = Version {
            created: timestamp(state.created)?,
            deletion: state.deletion.map(|time| timestamp(Some(time))).transpose()?,
            created_by: state.created_by.clone().map(author),
            deleted_by: state.deleted_by.clone().map(author),
            data: if state.destroyed {
                None
            } else {
                Some(read_version(part, salt, &metadata.path, number)?)
            },
        };
        versions.insert(number, version);
    }

    let after = metadata.delete_version_after.unwrap_or_default().seconds;
    Ok(History {
        created: timestamp(metadata.created)?,
        updated: timestamp(metadata.updated)?,
        current: metadata.current,
        oldest: metadata.oldest,
        versions,
        max_versions: metadata.max_versions,
        cas_required: metadata.cas_required,
        delete_version_after: u64::try_from(after).unwrap_or(0),
        custom_metadata: metadata.custom,
        metadata_version: metadata.settings_version,
        metadata_cas_required: metadata.settings_cas_required,
        updated_by: metadata.updated_by.map(author),
    })
}

fn author(Attribution { actor, operation, entity_id, client_id }: Attribution) -> Author {
    Author { actor, client_id, entity_id, operation }
}

/// Returns the JSON text of a version.
fn read_version(part: &Part<'_>, salt: &[u8], path: &str, number: u64) -> Result<Bytes> {
    for spelling in [path, &without_empty_segments(path)] {
        if let Some(value) = part.get(&version_key(salt, spelling, number))? {
            return Ok(decode::<VersionData>(value)?.json);
        }
    }

    Err(Error::item(format!(
        "the data of its version {number} is missing; destroy this version in the source"
    )))
}

/// Returns the key under which the source stores the data of a version.
fn version_key(salt: &[u8], path: &str, number: u64) -> String {
    let named = format!("{path}|{number}");
    let mut hash = hex::encode(crypto::sha256(&[salt, named.as_bytes()].concat()));
    // The source uses the first three digits as a folder.
    hash.insert(3, '/');
    format!("versions/{hash}")
}
