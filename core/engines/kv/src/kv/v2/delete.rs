//! The endpoints `delete/`, `undelete/` and `destroy/`.
//!
//! A deleted version keeps its data and can be restored. Destroying a version removes its data.
//! Secrets and versions that do not exist are skipped with a warning.

use logical::Call;
use sdk::{Context, Error, JsonSchema, Reply, Result, Routes};
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{
    kv::v2::{Kv2, archival, author::Author, background, config::Config, record::Record},
    path::{self, AtPath},
};

/// Maximum number of skipped versions that a warning names.
const SKIPPED_MAX: usize = 20;

#[derive(Deserialize, JsonSchema)]
struct Versions {
    /// Path of the secret.
    path: String,
    /// Version numbers.
    #[serde(default)]
    versions: Vec<i64>,
}

/// Action that a request applies to secret versions: delete, undelete or destroy.
#[derive(Clone, Copy)]
enum Change {
    Delete,
    Undelete,
    Destroy,
}

/// Declares the endpoints `delete/`, `undelete/` and `destroy/`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes
        .at("delete/:path*", "Soft-deletes versions of a secret. They can be restored.")
        .write(delete)
        // Like any deletion, this write may use the space that a full storage backend keeps in
        // reserve.
        .using_reserve();
    routes.at("undelete/:path*", "Restores deleted versions of a secret.").write(undelete);
    routes
        .at("destroy/:path*", "Permanently destroys versions of a secret.")
        .write(destroy)
        .using_reserve();
}

/// Deletes the current secret version.
pub(super) async fn delete_current(kv: &Kv2, cx: Context<'_>, input: AtPath) -> Result<Reply> {
    let Some(path) = path::secret(&input.path)? else { return Ok(Reply::none()) };
    if let Some(mut record) = kv.store.load(cx.view, path).await? {
        let current = record.current;
        mark_deleted(&mut record, current, &cx);
        kv.store.save(cx.view, path, &record)?;
    }
    Ok(Reply::none())
}

async fn delete(kv: &Kv2, cx: Context<'_>, input: Versions) -> Result<Reply> {
    change(kv, cx, input, Change::Delete).await
}

async fn undelete(kv: &Kv2, cx: Context<'_>, input: Versions) -> Result<Reply> {
    change(kv, cx, input, Change::Undelete).await
}

async fn destroy(kv: &Kv2, cx: Context<'_>, input: Versions) -> Result<Reply> {
    change(kv, cx, input, Change::Destroy).await
}

/// Applies one kind of change to the listed versions of a secret.
async fn change(kv: &Kv2, cx: Context<'_>, input: Versions, change_kind: Change) -> Result<Reply> {
    let path = path::writable(&input.path)?;
    if input.versions.is_empty() {
        return Err(Error::invalid(match change_kind {
            Change::Delete | Change::Undelete => "No version number provided",
            Change::Destroy => "no version number provided",
        }));
    }

    let Some(mut record) = kv.store.load(cx.view, path).await? else {
        let text = "No secret has this path, so nothing was changed. Check the spelling.";
        return Ok(Reply::none().with_warning(text));
    };
    let reply = reply_for(&record, &input.versions, change_kind);
    let config = Config::load(cx.view).await?;

    let mut destroyed = Vec::new();
    for number in input.versions.into_iter().filter_map(|number| u64::try_from(number).ok()) {
        match change_kind {
            Change::Delete => mark_deleted(&mut record, number, &cx),
            Change::Undelete => restore(&mut record, number, &config, &cx),
            // The data of the current version is in the record, but may also have a copy.
            Change::Destroy if number == record.current => {
                destroyed.extend(archival::possible_copy(cx.view, path, &record).await);
                record.destroy(number);
            }
            Change::Destroy if record.destroy(number) => destroyed.push(number),
            Change::Destroy => {}
        }
    }

    // As in Vault, the caller becomes the last author even if no version has changed.
    match change_kind {
        Change::Delete => record.updated_by = record.add_author(Author::of(&cx)),
        Change::Undelete => {
            let author =
                Author::of(&cx).map(|author| Author { operation: "undelete".to_owned(), ..author });
            record.updated_by = record.add_author(author);
        }
        Change::Destroy => {}
    }

    background::remove(cx.view, path, destroyed)?;
    kv.store.save(cx.view, path, &record)?;
    Ok(reply)
}

/// Returns the empty reply, with a warning about the versions that a change cannot affect.
fn reply_for(record: &Record<Box<RawValue>>, numbers: &[i64], change_kind: Change) -> Reply {
    let skipped = numbers.iter().copied().filter(|&number| is_skipped(record, number, change_kind));
    let skipped: Vec<i64> = skipped.take(SKIPPED_MAX).collect();
    if skipped.is_empty() {
        return Reply::none();
    }

    let cause = match change_kind {
        Change::Undelete => "are destroyed or do not exist",
        Change::Delete | Change::Destroy => "do not exist",
    };
    Reply::none().with_warning(format!(
        "These versions {cause}, so they were skipped: {skipped:?}. The secret's metadata lists its \
         versions."
    ))
}

/// Reports whether a change cannot affect the version with this number.
fn is_skipped(record: &Record<Box<RawValue>>, number: i64, change_kind: Change) -> bool {
    let Ok(number) = u64::try_from(number) else { return true };
    let Some(version) = record.versions.get(&number) else { return true };
    matches!(change_kind, Change::Undelete) && version.destroyed
}

/// Sets the deletion time of a secret version. Ignores destroyed versions.
fn mark_deleted(record: &mut Record<Box<RawValue>>, number: u64, call: &Call<'_>) {
    let Some(version) = record.versions.get_mut(&number).filter(|v| !v.destroyed) else { return };
    // A version that is already deleted keeps its deletion time.
    if version.is_gone(call.now) {
        return;
    }

    version.deletion = Some(call.now);
    let author = record.add_author(Author::of(call));
    record.updated_by = author;
    record.versions.entry(number).and_modify(|version| version.deleted_by = author);
}

/// Gives a secret version the lifetime of a new one. Ignores destroyed versions.
fn restore(record: &mut Record<Box<RawValue>>, number: u64, config: &Config, call: &Call<'_>) {
    let deletion = record.deletion(config, call.now);
    if let Some(version) = record.versions.get_mut(&number).filter(|v| !v.destroyed) {
        version.deletion = deletion;
        version.deleted_by = None;
    }
}
