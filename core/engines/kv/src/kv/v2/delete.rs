//! The endpoints `delete/`, `undelete/` and `destroy/`.
//!
//! A deleted version keeps its data and can be restored. Destroying a version removes its data.
//! Secrets and versions that do not exist are ignored.

use logical::{Call, Error, Field, FieldType, Fields, Operation, Path, Response, Result};
use serde_json::value::RawValue;

use crate::{
    kv::v2::{background, record::Record, store::Store},
    path,
};

const FIELDS: &[Field] = &[Field::new("versions", FieldType::IntList, "Version numbers.")];

/// Action that a request applies to secret versions: delete, undelete or destroy.
#[derive(Clone, Copy)]
enum Change {
    Delete,
    Undelete,
    Destroy,
}

/// Returns the KV version 2 endpoint `delete/:path*`.
pub(super) fn path_delete() -> Path<Store> {
    Path::new("delete/:path*")
        .help("Deletes versions of a secret. They can be restored.")
        .fields(FIELDS)
        .on(Operation::Update, |store, call, fields| {
            Box::pin(change(store, call, fields, Change::Delete))
        })
}

/// Returns the KV version 2 endpoint `undelete/:path*`.
pub(super) fn path_undelete() -> Path<Store> {
    Path::new("undelete/:path*")
        .help("Restores deleted versions of a secret.")
        .fields(FIELDS)
        .on(Operation::Update, |store, call, fields| {
            Box::pin(change(store, call, fields, Change::Undelete))
        })
}

/// Returns the KV version 2 endpoint `destroy/:path*`.
pub(super) fn path_destroy() -> Path<Store> {
    Path::new("destroy/:path*")
        .help("Permanently removes the data of versions of a secret.")
        .fields(FIELDS)
        .on(Operation::Update, |store, call, fields| {
            Box::pin(change(store, call, fields, Change::Destroy))
        })
}

/// Deletes the current secret version.
pub(super) async fn delete_current(
    store: &Store,
    call: Call<'_>,
    fields: Fields,
) -> Result<Response> {
    let Some(path) = path::secret(fields.str("path"))? else { return Ok(Response::none()) };
    if let Some(mut record) = store.load(call.view, path).await? {
        let current = record.current;
        mark(&mut record, current, &call, true);
        store.save(call.view, path, &record)?;
    }
    Ok(Response::none())
}

async fn change(
    store: &Store,
    call: Call<'_>,
    fields: Fields,
    change_kind: Change,
) -> Result<Response> {
    let path = path::writable(fields.str("path"))?;
    let numbers = fields.ints("versions").unwrap_or_default();
    if numbers.is_empty() {
        return Err(Error::invalid(match change_kind {
            Change::Delete | Change::Undelete => "No version number provided",
            Change::Destroy => "no version number provided",
        }));
    }
    let Some(mut record) = store.load(call.view, path).await? else { return Ok(Response::none()) };
    let mut destroyed = Vec::new();
    for number in numbers.into_iter().filter_map(|number| u64::try_from(number).ok()) {
        match change_kind {
            Change::Delete => mark(&mut record, number, &call, true),
            Change::Undelete => mark(&mut record, number, &call, false),
            Change::Destroy if record.destroy(number) => destroyed.push(number),
            Change::Destroy => {}
        }
    }
    store.save(call.view, path, &record)?;
    background::remove(call.view, path, destroyed)?;
    Ok(Response::none())
}

/// Sets or clears the deletion time of a secret version. Ignores destroyed versions.
fn mark(record: &mut Record<Box<RawValue>>, number: u64, call: &Call<'_>, deleted: bool) {
    let Some(version) = record.versions.get_mut(&number).filter(|v| !v.destroyed) else { return };
    match deleted {
        // A version that is already deleted keeps its deletion time.
        true if version.is_gone(call.now) => {}
        true => version.deletion = Some(call.now),
        false => version.deletion = None,
    }
}
