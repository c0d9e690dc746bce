//! Writes a secret with all its versions, for the import from another server.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;
use sdk::{Error, Result, View};
use serde_json::value::RawValue;

pub use crate::kv::v2::author::Author;
use crate::{
    kv::v2::{
        record::{self, Record},
        store::{Store, version_key},
    },
    path,
};

pub(in crate::kv) mod recover;

/// A secret with its settings and all its versions.
pub struct History {
    /// Time at which the secret was created.
    pub created: Timestamp,
    /// Time of the last write to the secret's versions or settings.
    pub updated: Timestamp,
    /// Number of the current version; 0 if there is none.
    pub current: u64,
    /// Number of the oldest version; 0 until a version was removed.
    pub oldest: u64,
    /// Existing versions by number.
    pub versions: BTreeMap<u64, Version>,
    /// Number of versions to keep. 0 means the setting of the mount.
    pub max_versions: u32,
    /// Whether writes need the check-and-set parameter.
    pub cas_required: bool,
    /// Time in seconds after which a version is deleted; 0 means never.
    pub delete_version_after: u64,
    /// Key-value pairs that users have attached to the secret.
    pub custom_metadata: BTreeMap<String, String>,
    /// Number of writes to the secret's settings.
    pub metadata_version: u64,
    /// Whether writes of the secret's settings need the check-and-set parameter.
    pub metadata_cas_required: bool,
    /// The client that has last written, deleted or restored a version.
    pub updated_by: Option<Author>,
}

/// A version of a secret.
pub struct Version {
    /// Time at which the version was written.
    pub created: Timestamp,
    /// Time from which the version counts as deleted.
    pub deletion: Option<Timestamp>,
    /// The client that has written the version.
    pub created_by: Option<Author>,
    /// The client that has deleted the version.
    pub deleted_by: Option<Author>,
    /// The JSON text of the data, or `None` if the version is destroyed.
    pub data: Option<Bytes>,
}

/// Stores a secret at a path that has none yet.
pub fn put(view: &dyn View, path: &str, history: History) -> Result<()> {
    let path = path::writable(path)?;

    let mut record = Record::new(history.created);
    record.updated = history.updated;
    record.current = history.current;
    record.oldest = history.oldest;
    record.max_versions = history.max_versions;
    record.cas_required = history.cas_required;
    record.delete_version_after = history.delete_version_after;
    record.custom_metadata = history.custom_metadata;
    record.metadata_version = history.metadata_version;
    record.metadata_cas_required = history.metadata_cas_required;
    record.updated_by = record.add_author(history.updated_by);

    for (number, mut version) in history.versions {
        add_metadata(&mut record, number, &mut version);

        let Some(data) = version.data else { continue };
        exact_json::check(&data)
            .map_err(|error| Error::invalid(format!("in its version {number}, {error}")))?;

        let json = serde_json::from_slice::<&RawValue>(&data)
            .ok()
            .filter(|json| json.get().starts_with('{') || json.get() == "null")
            .ok_or_else(|| Error::invalid(format!("its version {number} is no JSON object")))?;
        if number == record.current {
            record.data = json.to_owned();
        } else {
            view.put(&version_key(path, number), json.get().to_owned().into())?;
        }
    }

    Store::default().save(view, path, &record)
}

/// Adds the times of a version to a record, and moves its authors there.
fn add_metadata(record: &mut Record<Box<RawValue>>, number: u64, version: &mut Version) {
    let stored = record::Version {
        destroyed: version.data.is_none(),
        created_by: record.add_author(version.created_by.take()),
        ..record::Version::new(version.created, version.deletion)
    };
    record.versions.insert(number, stored);

    // The version must be in the record before this call. Otherwise `add_author` would take the
    // index of `created_by` for unused, and reuse it.
    let deleted_by = record.add_author(version.deleted_by.take());
    record.versions.entry(number).and_modify(|stored| stored.deleted_by = deleted_by);
}
