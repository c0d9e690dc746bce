//! Stored record of a secret: settings, versions, and the data of the current version.
//!
//! Reading the current version needs one storage read, because its data is in the record.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use exact_json::with_reserved_keys_last;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;

use crate::kv::{
    v1,
    v2::{author::Author, compression, config::Config},
};

mod canonical;

/// Number of versions to keep if neither the mount nor the secret sets one.
const VERSIONS_DEFAULT: u64 = 10;

/// Record of a KV secret. `D` is the type of the data: its JSON text, or `IgnoredAny`. The module
/// `canonical` expects the fields in this order.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Record<D> {
    #[serde(with = "crate::time::required")]
    pub(super) created: Timestamp,
    /// Time of the last write to the secret's versions or settings.
    #[serde(with = "crate::time::required")]
    pub(super) updated: Timestamp,
    /// Number of the secret's current version; 0 if there is none.
    pub(super) current: u64,
    /// Number of the secret's oldest version; 0 until a version was removed.
    pub(super) oldest: u64,
    /// Existing secret versions by number.
    pub(super) versions: BTreeMap<u64, Version>,
    /// Number of secret versions to keep. 0 means the setting of the mount.
    pub(super) max_versions: u32,
    /// Whether writes need the check-and-set parameter.
    pub(super) cas_required: bool,
    /// Time in seconds after which a version is deleted; 0 means never.
    pub(super) delete_version_after: u64,
    /// Key-value pairs that users have attached to the secret.
    pub(super) custom_metadata: BTreeMap<String, String>,
    /// Number of writes to the secret's settings.
    pub(super) metadata_version: u64,
    /// Whether writes of the secret's settings need the check-and-set parameter.
    pub(super) metadata_cas_required: bool,
    /// The authors to which the record and its versions refer by index. Most versions of a secret
    /// have the same few authors, so a long history stays small.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    authors: Vec<Author>,
    /// Index of the author who has last written, deleted or restored a version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) updated_by: Option<usize>,
    /// A recovery has not yet written the entries of all versions below this number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) incomplete_below: Option<u64>,
    /// Data of the secret's current version; null if it does not exist or was destroyed.
    pub(super) data: D,
    /// Whether the secret was stored in the format of KV version 1 or 2.
    #[serde(skip)]
    origin: Origin,
    /// Size of the data that a new version has replaced, in bytes. `None` if the data is unchanged.
    #[serde(skip)]
    replaced_bytes: Option<usize>,
    /// Whether the stored record is known to have no field of a newer release.
    #[serde(skip)]
    knows_all_fields: bool,
}

/// Format of the storage entry from which a KV secret's record was read.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
enum Origin {
    /// The secret's record has the format of KV version 2, or is new.
    #[default]
    Version2,
    /// The secret's storage entry has the format of KV version 1, from before the upgrade of the
    /// mount.
    Version1,
    /// The record comes from another path, and may share its commit with many others.
    Copy,
}

/// Metadata of a secret version.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Version {
    #[serde(with = "crate::time::required")]
    pub(super) created: Timestamp,
    /// Time from which the secret version counts as deleted.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "crate::time::optional")]
    pub(super) deletion: Option<Timestamp>,
    /// Whether the secret version's data was destroyed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) destroyed: bool,
    /// Index of the author who has written the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) created_by: Option<usize>,
    /// Index of the author who has deleted the version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) deleted_by: Option<usize>,
    /// JSON text of an older version whose own storage key would be too long.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) inline: Option<String>,
}

impl Version {
    /// Creates a version without authors.
    pub(super) fn new(created: Timestamp, deletion: Option<Timestamp>) -> Self {
        Self { created, deletion, ..Self::default() }
    }

    /// Reports whether the data has its own storage entry, unless the version is the current one.
    fn has_entry(&self) -> bool {
        !self.destroyed && self.inline.is_none()
    }

    /// Reports whether the secret version is deleted or destroyed.
    pub(super) fn is_gone(&self, now: Timestamp) -> bool {
        self.destroyed || self.deletion.is_some_and(|deletion| deletion <= now)
    }
}

impl Record<Box<RawValue>> {
    /// Creates the record of a secret without versions.
    pub(super) fn new(now: Timestamp) -> Self {
        Self { replaced_bytes: Some(0), ..Self::empty(now, RawValue::NULL.to_owned()) }
    }

    /// Adds a version to the secret. Returns the numbers of the versions to remove, whose data is
    /// still stored.
    pub(super) fn push(
        &mut self,
        data: Box<RawValue>,
        config: &Config,
        now: Timestamp,
        author: Option<Author>,
    ) -> Vec<u64> {
        let deletion = self.deletion(config, now);
        self.current += 1;
        self.updated = now;
        self.replaced_bytes = Some(self.data.get().len());
        self.data = data;

        self.updated_by = self.add_author(author);
        let version = Version { created_by: self.updated_by, ..Version::new(now, deletion) };
        self.versions.insert(self.current, version);

        self.drop_oldest_versions(config)
    }

    /// Forgets the versions beyond the limit. Returns the numbers of those that have an entry.
    fn drop_oldest_versions(&mut self, config: &Config) -> Vec<u64> {
        let max = match self.max_versions.max(config.max_versions.0) {
            0 => VERSIONS_DEFAULT,
            max => u64::from(max),
        };
        if self.current.saturating_sub(self.oldest) < max {
            return Vec::new();
        }

        self.oldest = self.current.saturating_sub(max) + 1;
        let dropped = self.versions.extract_if(..self.oldest, |_, _| true);
        dropped.filter(|(_, it)| it.has_entry()).map(|(number, _)| number).collect()
    }

    /// Encodes the record, and keeps the fields that a newer release has stored.
    ///
    /// Metadata must never be the reason why the storage rejects a secret. So a record that does
    /// not fit into the commit loses authors, those of the oldest versions first. If it is still
    /// too large, it is compressed.
    pub(super) fn encode(&self, key: &str, view: &dyn sdk::View) -> sdk::Result<Bytes> {
        let room = view.value_room();
        let stored = if self.knows_all_fields { None } else { view.seen(key) };
        let old = stored.as_deref().and_then(|value| compression::expand(value).ok());
        let keep_unknown = |value| sdk::keep_unknown(old.as_deref(), value, sdk::recode::<Self>);

        let mut value = keep_unknown(sdk::encode(key, self)?);
        if value.len() > room {
            let mut smaller = self.clone();
            let mut count = self.versions.len();
            while value.len() > room && !smaller.authors.is_empty() {
                smaller.keep_authors(count);
                value = keep_unknown(sdk::encode(key, &smaller)?);
                count /= 2;
            }
        }

        // Compression must not admit data that is too large by itself, because the next version
        // moves the data uncompressed to an entry of its own. Data that has not grown is known to
        // fit.
        let bytes = self.data.get().len();
        let data_fits = self.replaced_bytes.is_none_or(|replaced| bytes <= replaced)
            || (self.current > 1 && bytes <= room);
        let limit = if self.origin == Origin::Copy { view.value_bytes_max() } else { room };
        if value.len() > limit && data_fits { compression::compress(value) } else { Ok(value) }
    }

    /// Marks a secret version as destroyed. Returns whether its data has a separate entry, which
    /// the caller must remove.
    pub(super) fn destroy(&mut self, number: u64) -> bool {
        let has_entry = self.has_entry(number);
        if let Some(version) = self.versions.get_mut(&number) {
            version.destroyed = true;
            version.inline = None;
        }
        if number == self.current {
            self.data = RawValue::NULL.to_owned();
        }
        has_entry
    }

    /// Returns the deletion time of a secret version that is created now. If both mount and secret
    /// set `delete_version_after`, the shorter time applies.
    pub(super) fn deletion(&self, config: &Config, now: Timestamp) -> Option<Timestamp> {
        // A negative setting of the mount turns automatic deletion off.
        let mount = u64::try_from(config.delete_version_after.0).ok()?;
        let after = match (mount, self.delete_version_after) {
            (0, 0) => return None,
            (0, only) | (only, 0) => only,
            (mount, own) => mount.min(own),
        };
        let after = SignedDuration::from_secs(i64::try_from(after).unwrap_or(i64::MAX));
        Some(now.checked_add(after).unwrap_or(Timestamp::MAX))
    }
}

impl<D> Record<D> {
    /// Converts a KV version 1 entry to a KV version 2 record with one version of the secret.
    pub(super) fn from_version_1(key: &str, value: &[u8]) -> sdk::Result<Self>
    where
        D: DeserializeOwned,
    {
        let v1::StoredSecret { written, data } = sdk::decode(key, &with_reserved_keys_last(value))?;

        Ok(Self {
            current: 1,
            oldest: 1,
            versions: BTreeMap::from([(1, Version::new(written, None))]),
            origin: Origin::Version1,
            ..Self::empty(written, data)
        })
    }

    fn empty(now: Timestamp, data: D) -> Self {
        Self {
            created: now,
            updated: now,
            current: 0,
            oldest: 0,
            versions: BTreeMap::new(),
            max_versions: 0,
            cas_required: false,
            delete_version_after: 0,
            custom_metadata: BTreeMap::new(),
            metadata_version: 0,
            metadata_cas_required: false,
            authors: Vec::new(),
            updated_by: None,
            incomplete_below: None,
            data,
            origin: Origin::default(),
            replaced_bytes: None,
            knows_all_fields: false,
        }
    }

    /// Returns the author with this index.
    pub(super) fn author(&self, index: Option<usize>) -> Option<Author> {
        self.authors.get(index?).cloned()
    }

    /// Returns the index of an author. A new author replaces one to which nothing refers, so the
    /// caller must store the index in the record before the next call.
    pub(super) fn add_author(&mut self, author: Option<Author>) -> Option<usize> {
        let author = author?;
        if let Some(index) = self.authors.iter().position(|known| *known == author) {
            return Some(index);
        }

        let of_versions = self.versions.values().flat_map(|it| [it.created_by, it.deleted_by]);
        let used: BTreeSet<usize> = of_versions.chain([self.updated_by]).flatten().collect();
        match self.authors.iter_mut().enumerate().find(|(index, _)| !used.contains(index)) {
            Some((index, unused)) => {
                *unused = author;
                Some(index)
            }
            None => {
                self.authors.push(author);
                Some(self.authors.len() - 1)
            }
        }
    }

    /// Keeps only the authors of the `count` newest versions, and that of the last change. A count of
    /// 0 removes all authors.
    fn keep_authors(&mut self, count: usize) {
        for version in self.versions.values_mut().rev().skip(count) {
            version.created_by = None;
            version.deleted_by = None;
        }
        if count == 0 {
            self.updated_by = None;
        }

        // The remaining authors get new indexes without gaps.
        let mut kept = Vec::new();
        let mut new_indexes = BTreeMap::new();
        let versions = self.versions.values_mut();
        let of_versions = versions.flat_map(|it| [&mut it.created_by, &mut it.deleted_by]);
        for index in of_versions.chain([&mut self.updated_by]).flatten() {
            let old = *index;
            *index = *new_indexes.entry(old).or_insert_with(|| {
                kept.push(self.authors.get(old).cloned().unwrap_or_default());
                kept.len() - 1
            });
        }
        self.authors = kept;
    }

    /// Returns the size of the encoded authors, in bytes.
    pub(super) fn author_bytes(&self) -> usize {
        self.authors.iter().map(|it| serde_json::to_vec(it).map_or(0, |json| json.len())).sum()
    }

    /// Returns the record for a write to another path. That path has no KV version 1 entry to
    /// delete.
    pub(super) fn detached(self) -> Self {
        Self { origin: Origin::Copy, knows_all_fields: false, ..self }
    }

    /// Returns a detached record for a commit without other records. The limits of the replication
    /// secondaries then also decide whether the record is compressed.
    pub(super) fn for_own_commit(self) -> Self {
        Self { origin: Origin::Version2, ..self }
    }

    /// Reports whether the secret's record was read from a KV version 1 entry.
    pub(super) fn is_version_1(&self) -> bool {
        self.origin == Origin::Version1
    }

    /// Reports whether the data of a secret version has its own storage entry. The data of the
    /// current version is in the secret's record.
    pub(super) fn has_entry(&self, number: u64) -> bool {
        number != self.current && self.versions.get(&number).is_some_and(Version::has_entry)
    }

    /// Returns the data of the older versions that have no storage entry.
    pub(super) fn inline_data(&self) -> impl Iterator<Item = &[u8]> {
        self.versions.values().filter_map(|version| version.inline.as_deref()).map(str::as_bytes)
    }

    /// Fails if the entry of an older version may still have the data of a replaced secret.
    pub(super) fn check_recovered(&self, number: u64) -> sdk::Result<()> {
        if self.incomplete_below.is_none_or(|end| number >= end) {
            return Ok(());
        }
        let text = "the recovery of this secret's older versions is not finished; retry the \
                    request, or recover the secret again";
        Err(sdk::Error::new(logical::Code::Unavailable, text))
    }
}
