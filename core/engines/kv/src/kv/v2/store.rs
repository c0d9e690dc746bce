//! Storage layout of a version 2 mount.
//!
//! | key | value |
//! |---|---|
//! | `config` | settings of the mount |
//! | `keys/<path>` | record of a secret, with the data of its current version; see `compression` |
//! | `versions/<path>/<number>` | data of an older version, as the original JSON text; see `archival` |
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
use exact_json::with_reserved_keys_last;
use logical::{Call, Page, budget};
use sdk::{Encoded, Error, Object, Parse, Reply, Result, View};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::kv::{
    v1,
    v2::{
        archival, compression,
        output::{SecretVersion, VersionMetadata},
        record::{Record, Version},
    },
};

/// Folder of the records of the secrets.
pub(in crate::kv) const RECORDS: &str = "keys/";

/// Access to the records and versions of a KV version 2 mount.
#[derive(Debug, Default)]
pub(super) struct Store {
    /// Set when no KV version 1 entry is left. New ones cannot appear.
    upgraded: Arc<AtomicBool>,
}

/// The parsed form of a record for reads: its current version, if it has one.
struct Latest(Option<EncodedVersion>);

/// A version of a secret, with the data of the response to a read.
struct EncodedVersion {
    number: u64,
    version: Version,
    data: Encoded<SecretVersion>,
    /// The cost of a response with this data, in units of the task's CPU budget. Audit devices and
    /// wrapping parse the data.
    units: usize,
}

impl Parse for Latest {
    fn parse(key: &str, value: Bytes) -> Result<Self> {
        let mut record: Record<Box<RawValue>> = compression::decode(key, &value)?;
        let number = record.current;
        let Some(metadata) = VersionMetadata::of(&record, number) else { return Ok(Self(None)) };
        let Some(version) = record.versions.remove(&number) else { return Ok(Self(None)) };

        let units = budget::of_bytes(record.data.get().len());
        let data = Encoded::new(&SecretVersion { data: Some(Object(record.data)), metadata })?;
        Ok(Self(Some(EncodedVersion { number, version, data, units })))
    }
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
            (Some(value), _) => compression::decode(&key, &value).map(Some),
            (None, Some(value)) => Record::from_version_1(&v1::key(path), &value).map(Some),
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

    /// Writes the record of a secret, with as many of its authors as fit. Call this after the other
    /// writes of the request, because they reduce the room for the record.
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
        view.put(&key, record.encode(&key, view)?)
    }

    /// Removes the record of a secret. Returns the numbers of the versions whose data has a
    /// separate entry, which the caller must remove.
    pub(super) async fn remove(&self, view: &dyn View, path: &str) -> Result<Vec<u64>> {
        let record = match Error::unless_damaged(self.load::<Box<RawValue>>(view, path).await)? {
            Some(Some(record)) => record,
            Some(None) => return Ok(Vec::new()),
            None => return remove_damaged(view, path).await,
        };
        view.delete(&if record.is_version_1() { v1::key(path) } else { key(path) })?;

        let copy = archival::possible_copy(view, path, &record).await;
        let older = record.versions.keys().copied().filter(|&number| record.has_entry(number));
        Ok(older.chain(copy).collect())
    }

    /// Returns the reply to the most common request, a read of a current version that is not
    /// deleted. An unchanged record is neither parsed nor encoded again. After `None`, the caller
    /// uses [`find`](Self::find).
    pub(super) async fn read_current(
        &self,
        call: &Call<'_>,
        path: &str,
        number: u64,
    ) -> Result<Option<Reply<SecretVersion>>> {
        // During the upgrade, `kv1/` must be read first.
        if !self.upgraded.load(Ordering::Relaxed) {
            return Ok(None);
        }

        let latest = call.view.get_parsed::<Latest>(&key(path)).await?;
        let current = latest.as_deref().and_then(|latest| latest.0.as_ref());
        budget::spend(current.map_or(0, |it| it.units)).await;

        let Some(current) = current else { return Ok(None) };
        let is_requested = number == 0 || number == current.number;
        if !is_requested || current.version.is_gone(call.now) {
            return Ok(None);
        }
        Ok(Some(Reply::encoded(&current.data)))
    }

    /// Returns a version of a secret; 0 means the current one.
    pub(super) async fn find(
        &self,
        call: &Call<'_>,
        path: &str,
        number: u64,
    ) -> Result<Option<SecretVersion>> {
        let Some(record) = self.load::<Box<RawValue>>(call.view, path).await? else {
            return Ok(None);
        };
        let number = if number == 0 { record.current } else { number };
        let Some(metadata) = VersionMetadata::of(&record, number) else { return Ok(None) };
        let Some(version) = record.versions.get(&number) else { return Ok(None) };

        let data = if version.is_gone(call.now) {
            None
        } else if number == record.current {
            Some(Object(record.data))
        } else {
            Some(read_older(call.view, path, &record, number).await?)
        };
        Ok(Some(SecretVersion { data, metadata }))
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

/// Removes a damaged record in both formats. Returns the numbers of the stored versions.
async fn remove_damaged(view: &dyn View, path: &str) -> Result<Vec<u64>> {
    view.delete(&v1::key(path))?;
    view.delete(&key(path))?;
    // The versions of the secrets below this path are in subfolders, whose names are no numbers.
    let names = view.list(&format!("versions/{path}/"), "", 0).await?.keys;
    Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Reads the data of a secret's version that is not the current one.
async fn read_older(
    view: &dyn View,
    path: &str,
    record: &Record<Box<RawValue>>,
    number: u64,
) -> Result<Object> {
    let key = &version_key(path, number);
    if let Some(json) = record.versions.get(&number).and_then(|version| version.inline.as_ref()) {
        return sdk::decode(key, &with_reserved_keys_last(json.as_bytes()));
    }

    record.check_recovered(number)?;
    match view.get(key).await? {
        Some(value) => sdk::decode(key, &with_reserved_keys_last(&value)),
        None => Err(Error::internal(format!(
            "the entry \"{key}\" is missing in the storage, although another entry refers to it"
        ))),
    }
}

pub(super) fn key(path: &str) -> String {
    [RECORDS, path].concat()
}

pub(super) fn version_key(path: &str, number: u64) -> String {
    ["versions/", path, "/", &number.to_string()].concat()
}

/// Returns the API path of the record or the older version that is stored at a key.
pub(in crate::kv) fn path_of_entry(key: &str) -> Option<String> {
    if let Some(path) = key.strip_prefix("keys/") {
        return Some(format!("metadata/{path}"));
    }
    let (path, number) = key.strip_prefix("versions/")?.rsplit_once('/')?;
    Some(format!("data/{path}?version={number}"))
}
