//! KV version 1: each write replaces the whole secret.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use logical::{
    Backend, Call, Data, Error, FieldType, LeaseTerms, Operation, Path, Response, Result, Table,
    WriteTarget,
};
use serde::{Deserialize, Serialize};

use crate::{entry, path, scan};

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

/// Creates the engine of a KV version 1 mount.
pub fn open() -> Arc<dyn Backend> {
    let path = Path::new(":path*")
        .help("Stores secrets. A write replaces the whole secret.")
        .on(Operation::Read, |(), call, _| Box::pin(read(call)))
        .on(Operation::Update, |(), call, _| Box::pin(write(call)))
        .on(Operation::Delete, |(), call, _| Box::pin(delete(call)))
        .on(Operation::List, |(), call, _| Box::pin(list(call)))
        .on(Operation::Scan, |(), call, _| Box::pin(scan(call)))
        .exists(|(), target, _| Box::pin(exists(target)));
    Arc::new(Table::new(vec![path]))
}

/// Returns the storage key of a KV version 1 secret.
pub(super) fn key(path: &str) -> String {
    format!("{PREFIX}{path}")
}

async fn exists(target: WriteTarget<'_>) -> Result<bool> {
    let Some(path) = path::secret(target.path)? else { return Ok(false) };
    Ok(target.view.get(&key(path)).await?.is_some())
}

async fn read(call: Call<'_>) -> Result<Response> {
    let Some(path) = path::secret(call.path)? else { return Ok(Response::none()) };
    let key = key(path);
    let Some(value) = call.view.get(&key).await? else { return Ok(Response::none()) };
    let data = entry::decode::<StoredSecret<Data>>(&key, &value)?.data;
    let ttl = lease_ttl(&data).unwrap_or(call.mount.default_ttl);
    let lease = Some(LeaseTerms { ttl, ..LeaseTerms::default() });
    Ok(Response { lease, ..Response::data(data) })
}

/// Returns the lease time that the secret itself contains, in its field `ttl` or `lease`.
fn lease_ttl(data: &Data) -> Option<Duration> {
    let seconds =
        FieldType::Duration.convert(data.get("ttl").or_else(|| data.get("lease"))?).ok()?;
    seconds.as_u64().filter(|&seconds| seconds > 0).map(Duration::from_secs)
}

async fn write(call: Call<'_>) -> Result<Response> {
    let path = path::writable(call.path)?;
    let data = &call.request.data;
    if data.is_empty() {
        return Err(Error::invalid("missing data fields"));
    }
    let key = key(path);
    call.view.put(&key, entry::encode(&key, &StoredSecret { written: call.now, data })?)?;
    Ok(Response::none())
}

async fn delete(call: Call<'_>) -> Result<Response> {
    if let Some(path) = path::secret(call.path)? {
        call.view.delete(&key(path))?;
    }
    Ok(Response::none())
}

async fn list(call: Call<'_>) -> Result<Response> {
    let folder = path::folder(call.path)?;
    Ok(Response::keys(call.view.list(&key(&folder), "", 0).await?.keys))
}

async fn scan(call: Call<'_>) -> Result<Response> {
    let folder = path::folder(call.path)?;
    scan::keys(call.view, &key(&folder), "", 0).await.map(Response::keys)
}
