//! Lists and scans secrets, with or without their metadata.

use std::collections::BTreeMap;

use async_trait::async_trait;
use logical::{KeyTree, Operation, Page, PeekView, read_each};
use sdk::{Context, Error, JsonSchema, Keys, Paging, Reply, Result, Routes, View};
use serde::{Deserialize, Serialize, de::IgnoredAny};

use crate::{
    kv::v2::{Kv2, output::Metadata, store::Store},
    path, scan,
};

/// The input of a list or scan.
#[derive(Deserialize, JsonSchema)]
pub(super) struct List {
    /// Path of the folder.
    path: String,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(JsonSchema, Serialize)]
struct DetailedKeys {
    /// Metadata for each name. It is empty for a folder.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    key_info: BTreeMap<String, KeyInfo>,
    /// Names of secrets and folders. The name of a folder ends in a slash.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
}

#[derive(JsonSchema, Serialize)]
struct KeyInfo {
    #[serde(flatten)]
    metadata: Option<Metadata>,
}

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

/// Declares the endpoint `detailed-metadata/`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes
        .at("detailed-metadata/:path*", "Lists secrets together with their metadata.")
        // A `deny` for `metadata/` also applies here, because this endpoint returns the same data.
        .reaches(&["metadata/:path*"])
        .list(list_detailed)
        .scan(list_detailed);
}

/// Handles a list or a scan of a folder of KV secrets.
pub(super) async fn list(kv: &Kv2, cx: Context<'_>, input: List) -> Result<Reply<Keys>> {
    let folder = path::folder(&input.path)?;
    names(&kv.store, &cx, &folder, &input.paging).await.map(Reply::keys)
}

async fn list_detailed(kv: &Kv2, cx: Context<'_>, input: List) -> Result<Reply<DetailedKeys>> {
    let folder = path::folder(&input.path)?;
    let keys = names(&kv.store, &cx, &folder, &input.paging).await?;

    let reads = read_each(&keys, |name| key_info(&kv.store, cx.view, &folder, name));
    let key_info = BTreeMap::from_iter(reads.await?);
    Reply::new(&DetailedKeys { key_info, keys })
}

/// Returns a listed name with its metadata. The result is never `None`, so no name is left out.
async fn key_info(
    store: &Store,
    view: &dyn View,
    folder: &str,
    name: &str,
) -> Result<Option<(String, KeyInfo)>> {
    let record = if name.ends_with('/') {
        None
    } else {
        store.load::<IgnoredAny>(&PeekView(view), &format!("{folder}{name}")).await?
    };
    Ok(Some((name.to_owned(), KeyInfo { metadata: record.as_ref().map(Metadata::of) })))
}

/// Returns the children of a folder for a list, and the secrets in all its subfolders for a scan.
async fn names(
    store: &Store,
    cx: &Context<'_>,
    folder: &str,
    paging: &Paging,
) -> Result<Vec<String>> {
    if cx.operation == Operation::Scan {
        let tree = SecretTree { store, view: cx.view };
        return scan::keys(&tree, folder, &paging.after, paging.limit()).await;
    }
    Ok(store.list(cx.view, folder, &paging.after, paging.limit()).await?.keys)
}
