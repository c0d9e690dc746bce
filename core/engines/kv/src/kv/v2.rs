//! KV version 2: secrets with several versions and with metadata.
//!
//! `data/` holds the secrets and `metadata/` their metadata. `delete/`, `undelete/` and `destroy/`
//! change versions. `subkeys/` returns the keys inside a secret without the values.

use async_trait::async_trait;
use logical::{
    Backend, BackgroundCall, Call, EndpointInfo, Error, Operation, Outcome, Path, Response, Result,
    Table, WriteTarget,
};

mod background;
mod cas;
mod config;
mod custom;
mod data;
mod delete;
mod listing;
mod merge;
mod metadata;
mod record;
mod store;
mod subkeys;

pub use crate::kv::v2::custom::{
    CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX, CUSTOM_METADATA_VALUE_BYTES_MAX,
};
use crate::kv::v2::store::Store;

/// Engine of a KV version 2 mount.
pub(super) struct Kv2 {
    table: Table<Store>,
    store: Store,
}

impl Kv2 {
    /// Creates the KV version 2 engine.
    pub(super) fn new() -> Self {
        let paths = vec![
            config::path(),
            data::path(),
            delete::path_delete(),
            delete::path_undelete(),
            delete::path_destroy(),
            metadata::path(),
            listing::path_detailed(),
            subkeys::path(),
            path_unknown(),
        ];
        Self { table: Table::new(paths), store: Store::default() }
    }
}

#[async_trait]
impl Backend for Kv2 {
    fn endpoint(&self, path: &str, _: Operation) -> EndpointInfo {
        self.table.endpoint(path)
    }

    fn current_path(&self, path: &str) -> Option<String> {
        // Both endpoints list the same names.
        path.strip_prefix("detailed-metadata/").map(|rest| format!("metadata/{rest}"))
    }

    async fn exists(&self, target: WriteTarget<'_>) -> Result<Option<bool>> {
        self.table.exists(&self.store, target).await.map_err(strip_validation_prefix)
    }

    async fn handle(&self, call: Call<'_>) -> Result<Response> {
        if !call.operation.lists() && is_root(call.path) {
            let text = "Non-listing operations on the root of a K/V v2 mount are not supported.";
            return Ok(Response::warning(text).with_outcome(Outcome::NotFound));
        }
        self.table.handle(&self.store, call).await
    }

    async fn resume(&self, work: &[u8], call: BackgroundCall<'_>) -> Result<()> {
        background::resume(&self.store, call.view, work).await
    }

    fn has_internal_intents(&self) -> bool {
        true
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        background::upgrade(&self.store, call.view).await
    }
}

/// Reports whether a path names only a KV endpoint, such as `data/`, and no secret.
fn is_root(path: &str) -> bool {
    matches!(
        path.strip_suffix('/').unwrap_or(path),
        "data" | "delete" | "undelete" | "destroy" | "metadata" | "detailed-metadata" | "subkeys"
    )
}

/// Removes the prefix `Field validation failed: ` from an error, because clients do not expect it
/// from an existence check.
fn strip_validation_prefix(mut error: Error) -> Error {
    if let Some(text) = error.public.strip_prefix("Field validation failed: ") {
        error.public = text.to_owned().into();
    }
    error
}

/// Handles all unknown paths of a KV version 2 mount. Usually the client treats the mount as
/// version 1.
fn path_unknown() -> Path<Store> {
    Path::new(":path*")
        .help("Unknown path. Secrets are below data/ and metadata/.")
        .free_form()
        .on(Operation::Read, |_, _, _| Box::pin(unknown_path("get")))
        .on(Operation::Update, |_, _, _| Box::pin(unknown_path("put")))
        .on(Operation::Patch, |_, _, _| Box::pin(unknown_path("patch")))
        .on(Operation::Delete, |_, _, _| Box::pin(unknown_path("delete")))
        .on(Operation::List, |_, _, _| Box::pin(unknown_path("list")))
        .on(Operation::Scan, |_, _, _| Box::pin(unknown_path("scan")))
}

async fn unknown_path(verb: &str) -> Result<Response> {
    let text = format!(
        "Invalid path for a versioned K/V secrets engine. See the API docs for the appropriate \
         API endpoints to use. If using the OpenBao CLI, use 'bao kv {verb}' for this operation."
    );
    Ok(Response::warning(text).with_outcome(Outcome::NotFound))
}
