//! Storage layout of a version 2 mount.
//!
//! | key | value |
//! |---|---|
//! | `config` | settings of the mount |
//! | `keys/<path>` | record of a secret, with the data of its current version |
//! | `versions/<path>/<number>` | data of an older version, as the original JSON text |
//! | `kv1/<path>` | secret from before the upgrade to version 2 |
//!
//! The last segment of a version's key is always a number, so the keys of two secrets never
//! collide.
//!
//! The upgrade can move a secret from `kv1/` to `keys/` between two reads of a request. So requests
//! read `kv1/` first. In the other order, they could miss the secret in both places.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use logical::{Call, Data, Page, Result, View};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, value::RawValue};

use crate::{
    Error, entry,
    kv::{v1, v2::record::Record},
};

/// Access to the records and versions of a KV version 2 mount.
#[derive(Debug, Default)]
pub(super) struct Store {
    /// Set when no KV version 1 entry is left. New ones cannot appear.
    upgraded: Arc<AtomicBool>,
}

/// A version of a secret.
pub(super) struct SecretVersion {
    pub(super) version: Data,
    /// Data of the secret version; `None` if it is deleted or destroyed.
    pub(super) secret: Option<Value>,
}

impl Store {
    /// Loads the stored record of a KV version 2 secret.
    pub(super) async fn load<D: DeserializeOwned>(
        &self,
        view: &dyn View,
        path: &str,
    ) -> Result<Option<Record<D>>> {
        let old = self.version_1(view, path).await?;
        let key = key(path);
        match (view.get(&key).await?, old) {
            (Some(value), _) => entry::decode(&key, &value).map(Some),
            (None, Some(value)) => {
                entry::decode(&v1::key(path), &value).map(Record::from_version_1).map(Some)
            }
            (None, None) => Ok(None),
        }
    }

    /// Reports whether a secret has a stored record, in the format of KV version 1 or 2.
    pub(super) async fn exists(&self, view: &dyn View, path: &str) -> Result<bool> {
        Ok(self.version_1(view, path).await?.is_some() || view.get(&key(path)).await?.is_some())
    }

    /// Returns the KV version 1 entry of a secret that is not converted to version 2 yet.
    async fn version_1(&self, view: &dyn View, path: &str) -> Result<Option<Bytes>> {
        if self.is_upgraded(view).await? { Ok(None) } else { view.get(&v1::key(path)).await }
    }

    /// Writes the record of a secret.
    pub(super) fn save(
        &self,
        view: &dyn View,
        path: &str,
        record: &Record<Box<RawValue>>,
    ) -> Result<()> {
        if record.is_version_1() {
            view.delete(&v1::key(path))?;
        }
        let key = key(path);
        view.put(&key, entry::encode(&key, record)?)
    }

    /// Removes the record of a secret. Returns the numbers of the versions whose data has a
    /// separate entry, which the caller must remove.
    pub(super) async fn remove(&self, view: &dyn View, path: &str) -> Result<Vec<u64>> {
        let Some(record) = self.load::<IgnoredAny>(view, path).await? else {
            return Ok(Vec::new());
        };
        view.delete(&if record.is_version_1() { v1::key(path) } else { key(path) })?;
        Ok(record.versions.keys().copied().filter(|&number| record.has_entry(number)).collect())
    }

    /// Returns a version of a secret; 0 means the current one.
    pub(super) async fn find(
        &self,
        call: &Call<'_>,
        path: &str,
        number: u64,
    ) -> Result<Option<SecretVersion>> {
        if number == 0 {
            // Fast path for the most common request: one storage read, parsed once.
            let Some(record) = self.load::<Value>(call.view, path).await? else { return Ok(None) };
            let number = record.current;
            let Some(version) = record.versions.get(&number) else { return Ok(None) };
            let (gone, version) = (version.is_gone(call.now), record.version(number));
            return Ok(Some(SecretVersion { version, secret: (!gone).then_some(record.data) }));
        }
        let Some(record) = self.load::<Box<RawValue>>(call.view, path).await? else {
            return Ok(None);
        };
        let Some(version) = record.versions.get(&number) else { return Ok(None) };
        let secret = match version.is_gone(call.now) {
            true => None,
            false if number == record.current => {
                Some(entry::decode(&key(path), record.data.get().as_bytes())?)
            }
            false => Some(read_older(call.view, version_key(path, number)).await?),
        };
        Ok(Some(SecretVersion { version: record.version(number), secret }))
    }

    /// Lists the names in a folder of KV secrets.
    pub(super) async fn list(
        &self,
        view: &dyn View,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> Result<Page> {
        if self.is_upgraded(view).await? {
            return view.list(&key(folder), after, limit).await;
        }
        let older = view.list(&v1::key(folder), after, limit).await?;
        let mut entries = view.list(&key(folder), after, limit).await?;
        entries.keys.extend(older.keys);
        entries.keys.sort_unstable();
        entries.keys.dedup();
        entries.more |= older.more;
        if limit > 0 && entries.keys.len() > limit {
            entries.keys.truncate(limit);
            entries.more = true;
        }
        Ok(entries)
    }

    /// Reports whether no entry of KV version 1 is left.
    pub(super) async fn is_upgraded(&self, view: &dyn View) -> Result<bool> {
        if self.upgraded.load(Ordering::Relaxed) {
            return Ok(true);
        }
        if !view.list(v1::PREFIX, "", 1).await?.keys.is_empty() {
            return Ok(false);
        }
        // Other requests may rely on the empty list only after this transaction is committed.
        let upgraded = Arc::clone(&self.upgraded);
        view.on_commit(Box::new(move || upgraded.store(true, Ordering::Relaxed)));
        Ok(true)
    }
}

/// Reads the data of a secret's version that is not the current one.
async fn read_older(view: &dyn View, key: String) -> Result<Value> {
    match view.get(&key).await? {
        Some(value) => entry::decode(&key, &value),
        None => Err(Error::Missing { key }.into()),
    }
}

fn key(path: &str) -> String {
    ["keys/", path].concat()
}

pub(super) fn version_key(path: &str, number: u64) -> String {
    format!("versions/{path}/{number}")
}
