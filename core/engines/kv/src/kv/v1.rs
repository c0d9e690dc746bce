//! KV version 1: each write replaces the whole secret.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::FieldType;
use sdk::{Backend, Context, Data, Engine, Error, Keys, Reply, Result, Routes, View, WriteTarget};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    path::{self, AtPath, WholeSecret},
    scan, stored,
};

/// Prefix of the storage keys of KV version 1 secrets.
pub(super) const PREFIX: &str = "kv1/";

/// Stored entry of a KV version 1 secret.
#[derive(Deserialize, Serialize)]
pub(super) struct StoredSecret<D> {
    /// Time at which the secret was written. Used after an upgrade of the mount to KV version 2.
    #[serde(with = "crate::time::required")]
    pub(super) written: Timestamp,
    /// The secret, a JSON object.
    pub(super) data: D,
}

struct Kv1;

impl Engine for Kv1 {
    const HELP: &'static str = "Stores secrets as JSON objects, without versions. A ttl field in a \
        secret tells clients how often to read it again; the secret does not expire.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_FOLDERS: bool = true;
    const IF_ABSENT: Option<&'static str> = Some(super::NO_SECRET);

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at(":path*", "Stores secrets. A write replaces the whole secret.")
            .read(read)
            .write(write)
            .using_all_parameters()
            .delete(delete)
            .list(list)
            .scan(scan)
            .exists(exists);
    }
}

/// Creates the engine of a KV version 1 mount.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Kv1)
}

/// Stores a secret from its JSON text, for the import from another server.
pub fn import(view: &dyn View, path: &str, json: &[u8], written: Timestamp) -> Result<()> {
    let key = key(path::writable(path)?);
    exact_json::check(json).map_err(|error| Error::invalid(error.to_string()))?;

    // The message of the parser could quote the secret.
    let invalid = || Error::invalid("it is no JSON object, or it is nested too deeply");
    let data: &RawValue = serde_json::from_slice(json).map_err(|_| invalid())?;
    let value = sdk::encode(&key, &StoredSecret { written, data })?;
    sdk::decode::<StoredSecret<Data>>(&key, &value).map_err(|_| invalid())?;
    view.put(&key, value)
}

/// Returns the storage key of a KV version 1 secret.
pub(super) fn key(path: &str) -> String {
    format!("{PREFIX}{path}")
}

async fn exists(_: &Kv1, target: WriteTarget<'_>, input: AtPath) -> Result<bool> {
    let Some(path) = path::secret(&input.path)? else { return Ok(false) };
    target.view.contains(&key(path)).await
}

async fn read(_: &Kv1, cx: Context<'_>, input: AtPath) -> Result<Reply<Data>> {
    let Some(path) = path::secret(&input.path)? else { return Ok(Reply::none()) };
    let key = key(path);
    let Some(value) = cx.view.get(&key).await? else { return Ok(Reply::none()) };
    let mut entry = stored::members(&key, stored::value(&key, &value)?)?;
    let data = stored::members(&key, entry.remove("data").unwrap_or_default())?;

    let ttl = lease_ttl(&data).unwrap_or(cx.mount.default_ttl);
    Ok(Reply::data(data).with_ttl(ttl))
}

/// Returns the lease time that the secret itself contains, in its field `ttl` or `lease`.
fn lease_ttl(data: &Data) -> Option<Duration> {
    let seconds =
        FieldType::Duration.convert(data.get("ttl").or_else(|| data.get("lease"))?).ok()?;
    seconds.as_u64().filter(|&seconds| seconds > 0).map(Duration::from_secs)
}

async fn write(_: &Kv1, cx: Context<'_>, input: WholeSecret) -> Result<Reply> {
    let path = path::writable(&input.path)?;
    let data = &cx.request.data;
    if data.is_empty() {
        return Err(Error::invalid("missing data fields"));
    }
    let key = key(path);
    cx.view.put(&key, sdk::encode(&key, &StoredSecret { written: cx.now, data })?)?;
    Ok(Reply::none())
}

async fn delete(_: &Kv1, cx: Context<'_>, input: AtPath) -> Result<Reply> {
    if let Some(path) = path::secret(&input.path)? {
        cx.view.delete(&key(path))?;
    }
    Ok(Reply::none())
}

async fn list(_: &Kv1, cx: Context<'_>, input: AtPath) -> Result<Reply<Keys>> {
    let folder = path::folder(&input.path)?;
    Ok(Reply::keys(cx.view.list(&key(&folder), "", 0).await?.keys))
}

async fn scan(_: &Kv1, cx: Context<'_>, input: AtPath) -> Result<Reply<Keys>> {
    let folder = path::folder(&input.path)?;
    scan::keys(cx.view, &key(&folder), "", 0).await.map(Reply::keys)
}
