//! Lists and scans secrets, with or without their metadata.

use async_trait::async_trait;
use futures_util::{StreamExt, stream};
use logical::{
    Call, Data, Error, Field, FieldType, Fields, KeyTree, Operation, Page, Path, PeekView,
    Response, Result, View,
};
use serde::de::IgnoredAny;

use crate::{kv::v2::store::Store, path, scan};

/// Maximum number of concurrent reads for a list with metadata.
const READS_MAX: usize = 16;

const FIELDS: &[Field] = &[
    Field::new("after", FieldType::String, "List names after this one."),
    Field::new("limit", FieldType::Int, "Maximum number of names."),
];

/// Tree of the paths of all KV secrets, including those that are not yet converted from version 1.
struct SecretTree<'a> {
    store: &'a Store,
    view: &'a dyn View,
}

#[async_trait]
impl KeyTree for SecretTree<'_> {
    type Error = Error;

    async fn children(&self, folder: &str, after: &str, limit: usize) -> Result<Page> {
        self.store.list(self.view, folder, after, limit).await
    }
}

/// Returns the KV version 2 endpoint `detailed-metadata/:path*`.
pub(super) fn path_detailed() -> Path<Store> {
    Path::new("detailed-metadata/:path*")
        .help("Lists secrets together with their metadata.")
        .fields(FIELDS)
        .on(Operation::List, |store, call, fields| Box::pin(list_detailed(store, call, fields)))
        .on(Operation::Scan, |store, call, fields| Box::pin(scan_detailed(store, call, fields)))
}

/// Lists the children of a folder of KV secrets.
pub(super) async fn list(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let folder = path::folder(fields.str("path"))?;
    children(store, &call, &folder, &fields).await.map(Response::keys)
}

/// Handles a scan request of KV version 2: lists the secrets in a folder and its subfolders.
pub(super) async fn scan(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let folder = path::folder(fields.str("path"))?;
    descendants(store, &call, &folder, &fields).await.map(Response::keys)
}

async fn list_detailed(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let folder = path::folder(fields.str("path"))?;
    let keys = children(store, &call, &folder, &fields).await?;
    detailed(store, &call, &folder, keys).await
}

async fn scan_detailed(store: &Store, call: Call<'_>, fields: Fields) -> Result<Response> {
    let folder = path::folder(fields.str("path"))?;
    let keys = descendants(store, &call, &folder, &fields).await?;
    detailed(store, &call, &folder, keys).await
}

async fn children(
    store: &Store,
    call: &Call<'_>,
    folder: &str,
    fields: &Fields,
) -> Result<Vec<String>> {
    let entries = store.list(call.view, folder, fields.str("after"), limit(fields)).await?;
    Ok(entries.keys)
}

async fn descendants(
    store: &Store,
    call: &Call<'_>,
    top: &str,
    fields: &Fields,
) -> Result<Vec<String>> {
    scan::keys(&SecretTree { store, view: call.view }, top, fields.str("after"), limit(fields))
        .await
}

/// Returns the maximum number of names that a list or scan request asks for. 0 means no limit.
fn limit(fields: &Fields) -> usize {
    fields.int("limit").and_then(|limit| usize::try_from(limit).ok()).unwrap_or(0)
}

async fn detailed(
    store: &Store,
    call: &Call<'_>,
    folder: &str,
    keys: Vec<String>,
) -> Result<Response> {
    let mut details = Data::new();
    let reads = stream::iter(keys.clone()).map(|name| metadata(store, call.view, folder, name));
    let mut reads = reads.buffered(READS_MAX);
    while let Some(read) = reads.next().await {
        let (name, metadata) = read?;
        details.insert(name, metadata.into());
    }
    let mut response = Response::keys(keys);
    if let Some(data) = response.data.as_mut().filter(|_| !details.is_empty()) {
        data.insert("key_info".to_owned(), details.into());
    }
    Ok(response)
}

/// Returns a listed name with the metadata of its secret. A folder has no metadata.
async fn metadata(
    store: &Store,
    view: &dyn View,
    folder: &str,
    name: String,
) -> Result<(String, Data)> {
    if name.ends_with('/') {
        return Ok((name, Data::new()));
    }
    let record = store.load::<IgnoredAny>(&PeekView(view), &format!("{folder}{name}")).await?;
    Ok((name, record.map(|record| record.metadata()).unwrap_or_default()))
}
