//! Reads, writes and removes whole secrets with their history, for `sys/kv/copy` and `sys/kv/move`.
//!
//! The caller checks the policies. A secret of KV version 1 has the form of a secret with one version.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;
use logical::{MountInfo, Page};
use sdk::{Data, Error, Result, View};
use serde_json::{Value, value::RawValue};

use crate::{
    kv::{
        v1,
        v2::{
            background::Intent,
            config::Config,
            record::{Record, Version},
            store::{Store, version_key},
        },
    },
    path, stored,
};

/// The secrets of a KV mount of either version.
pub struct Secrets<'a> {
    view: &'a dyn View,
    /// `None` for KV version 1.
    store: Option<Store>,
}

/// A secret with its metadata and versions.
pub struct Secret {
    pub(super) record: Record<Box<RawValue>>,
    /// Data of the versions before the current one, after [`Secrets::read_history`].
    history: BTreeMap<u64, Bytes>,
}

impl<'a> Secrets<'a> {
    /// Opens the secrets in the view of a mount. Returns `None` if the mount has another engine.
    pub fn open(mount: &MountInfo, view: &'a dyn View) -> Option<Self> {
        let version = mount.options.get("version").map_or("", String::as_str);
        (mount.kind == crate::kv::TYPE).then(|| Self::of_version(view, version))
    }

    /// Opens the secrets of a KV mount that has this `version` option.
    pub(super) fn of_version(view: &'a dyn View, version: &str) -> Self {
        Self { view, store: (version == "2").then(Store::default) }
    }

    /// Reports whether the mount has version 2 of the engine.
    pub fn is_versioned(&self) -> bool {
        self.store.is_some()
    }

    /// Returns the number of keys that the commit checks for each secret that is looked up.
    pub async fn reads_per_secret(&self) -> Result<usize> {
        match &self.store {
            Some(store) if !store.is_upgraded(self.view).await? => Ok(2),
            Some(_) | None => Ok(1),
        }
    }

    /// Lists at most `limit` names in a folder.
    pub async fn list(&self, folder: &str, limit: usize) -> Result<Page> {
        let folder = path::folder(folder)?;
        match &self.store {
            Some(store) => store.list(self.view, &folder, "", limit).await,
            None => self.view.list(&v1::key(&folder), "", limit).await,
        }
    }

    /// Reads a secret without the data of its older versions.
    pub async fn get(&self, path: &str) -> Result<Option<Secret>> {
        let key = v1::key(path::writable(path)?);
        let record = match &self.store {
            Some(store) => store.load(self.view, path).await?,
            None => match self.view.get(&key).await? {
                Some(value) => Some(Record::from_version_1(&key, &value)?),
                None => None,
            },
        };
        Ok(record.map(|record| Secret { record: record.detached(), history: BTreeMap::new() }))
    }

    /// Reads the data of the older versions of a secret.
    pub async fn read_history(&self, path: &str, secret: &mut Secret) -> Result<()> {
        for number in secret.older_versions() {
            secret.record.check_recovered(number)?;
            // This data changes only together with the record, which the commit checks.
            let key = version_key(path, number);
            let missing = || Error::internal(format!("the entry \"{key}\" is missing"));
            secret.history.insert(number, self.view.peek(&key).await?.ok_or_else(missing)?);
        }
        Ok(())
    }

    /// Applies `delete_version_after` to the versions of a secret from another mount, as if they
    /// were written now. Reports whether a version got an earlier deletion time.
    pub async fn limit_lifetime(&self, secret: &mut Secret, now: Timestamp) -> Result<bool> {
        if !self.is_versioned() {
            return Ok(false);
        }
        let config = Config::load(self.view).await?;
        let end = secret.record.deletion(&config, now);
        let Some(end) = end else { return Ok(false) };
        // Only a setting of the mount limits the versions. The secret's own setting has applied
        // already.
        if config.delete_version_after.0 <= 0 {
            return Ok(false);
        }

        let mut is_changed = false;
        for version in secret.record.versions.values_mut() {
            if !version.destroyed && version.deletion.is_none_or(|own| own > end) {
                version.deletion = Some(end);
                is_changed = true;
            }
        }
        Ok(is_changed)
    }

    /// Writes a secret with its history to a free path. This changes one key, and one more for each
    /// of [`Secret::older_versions`].
    pub fn put(&self, path: &str, secret: &Secret) -> Result<()> {
        let key = v1::key(path::writable(path)?);
        let record = &secret.record;
        let Some(store) = &self.store else {
            let stored = v1::StoredSecret { written: secret.written(), data: &record.data };
            return self.view.put(&key, sdk::encode(&key, &stored)?);
        };

        for (&number, data) in &secret.history {
            self.view.put(&version_key(path, number), data.clone())?;
        }
        store.save(self.view, path, record)
    }

    /// Reports whether a path holds all that [`put`](Self::put) stores of `original`. This includes
    /// the times of its versions, so a separate write of the same data is no copy.
    pub async fn has_copy(&self, path: &str, original: &Secret, now: Timestamp) -> Result<bool> {
        let Some(mut copy) = self.get(path).await? else { return Ok(false) };
        if !self.is_versioned() {
            return Ok(copy.written() == original.written()
                && copy.current_data(now)? == original.current_data(now)?);
        }

        let versions = &copy.record.versions;
        let originals = &original.record.versions;
        let has_same_metadata = copy.settings() == original.settings()
            && versions.keys().eq(originals.keys())
            && versions.values().zip(originals.values()).all(|(it, from)| is_copy(it, from, now));
        if !has_same_metadata {
            return Ok(false);
        }

        self.read_history(path, &mut copy).await?;
        let contents = |secret: &Secret| secret.contents().collect::<Result<Vec<_>>>();
        Ok(contents(&copy)? == contents(original)?)
    }

    /// Removes a secret with its history. This changes [`Secret::writes_to_remove`] keys.
    pub async fn remove(&self, path: &str) -> Result<()> {
        let Some(store) = &self.store else { return self.view.delete(&v1::key(path)) };
        let versions = store.remove(self.view, path).await?;
        if versions.is_empty() {
            return Ok(());
        }
        // A task removes the older versions, so that more secrets fit into the commit.
        let intent = Intent::Remove { path: path.to_owned(), versions };
        sdk::add_task(self.view, &crypto::random::uuid(), &intent)
    }
}

/// Compares the metadata of two versions. [`Secrets::limit_lifetime`] may have scheduled an earlier
/// deletion of the copy.
fn is_copy(copy: &Version, original: &Version, now: Timestamp) -> bool {
    let is_limited = |end| now < end && original.deletion.is_none_or(|own| end < own);

    copy.created == original.created
        && copy.destroyed == original.destroyed
        && (copy.deletion == original.deletion || copy.deletion.is_some_and(is_limited))
}

impl Secret {
    /// Returns the time at which the current version was written.
    fn written(&self) -> Timestamp {
        self.record.versions.get(&self.record.current).map_or(self.record.updated, |it| it.created)
    }

    /// Forgets all versions but the `count` newest.
    pub fn keep_newest(&mut self, count: u64) {
        let first = self.record.current.saturating_sub(count) + 1;
        if self.record.versions.keys().any(|&number| number < first) {
            self.record.versions.retain(|&number, _| number >= first);
            self.record.oldest = first;
        }
    }

    /// Returns the numbers of the versions before the current one whose data is stored.
    pub fn older_versions(&self) -> Vec<u64> {
        self.record.versions.keys().copied().filter(|&it| self.record.has_entry(it)).collect()
    }

    /// Returns the numbers of the versions that are deleted, but can be restored.
    pub fn deleted_versions(&self, now: Timestamp) -> Vec<u64> {
        let deleted =
            self.record.versions.iter().filter(|(_, it)| !it.destroyed && it.is_gone(now));
        deleted.map(|(&number, _)| number).collect()
    }

    /// Returns the number of keys that [`Secrets::remove`] changes: the record, and perhaps a task
    /// that removes the entries of versions.
    pub fn writes_to_remove(&self) -> usize {
        1 + usize::from(
            !self.older_versions().is_empty() || super::archival::is_large(&self.record),
        )
    }

    /// Returns the size of the authors and of the data of all versions that have been read, in bytes.
    pub fn bytes(&self) -> usize {
        let history: usize = self.older_data().map(<[u8]>::len).sum();
        self.record.data.get().len() + self.record.author_bytes() + history
    }

    /// Returns the data of the current version and of all older versions that have been read.
    pub fn contents(&self) -> impl Iterator<Item = Result<Value>> {
        let current = self.record.data.get().as_bytes();
        let all = [current].into_iter().chain(self.older_data());
        all.map(|data| stored::value("of a version", data))
    }

    fn older_data(&self) -> impl Iterator<Item = &[u8]> {
        self.history.values().map(|data| &**data).chain(self.record.inline_data())
    }

    /// Returns the data of the current version, unless it is deleted or empty.
    pub fn current_data(&self, now: Timestamp) -> Result<Option<Data>> {
        let current = self.record.versions.get(&self.record.current);
        if current.is_none_or(|version| version.is_gone(now)) {
            return Ok(None);
        }
        let data = stored::data("of a version", self.record.data.get().as_bytes())?;
        Ok(data.filter(|data| !data.is_empty()))
    }

    /// Returns the parameters of `metadata/` that would give a new secret these settings.
    pub fn settings(&self) -> Data {
        let record = &self.record;
        let mut settings = Data::new();

        if record.max_versions > 0 {
            settings.insert("max_versions".to_owned(), record.max_versions.into());
        }
        if record.cas_required {
            settings.insert("cas_required".to_owned(), true.into());
        }
        if record.metadata_cas_required {
            settings.insert("metadata_cas_required".to_owned(), true.into());
        }
        if record.delete_version_after > 0 {
            settings.insert("delete_version_after".to_owned(), record.delete_version_after.into());
        }
        if !record.custom_metadata.is_empty() {
            let pairs = record.custom_metadata.clone().into_iter().collect();
            settings.insert("custom_metadata".to_owned(), pairs);
        }
        settings
    }
}
