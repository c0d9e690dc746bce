//! Moves the data of the current version to an entry of its own, when a secret gets a new version.
//!
//! The old and the new data may not fit into one commit together. The node then commits a copy of
//! the old data first, and the handler runs again. Readers ignore the copy of a current version, so
//! a crash in between changes nothing for them.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use logical::{Call, Code, EarlyWrite};
use sdk::{Error, Result, View};
use serde_json::value::RawValue;

use crate::kv::v2::{
    record::Record,
    store::{Store, version_key},
};

/// Size in bytes from which a version may need its copy in an earlier commit. A smaller version
/// always fits, because [`View::value_bytes_max`] leaves that much of a commit free.
const LARGE_BYTES: usize = 4 << 10;
/// Length in bytes from which a path may be too long for the key of a version.
const LONG_PATH_BYTES: usize = 128;

/// The copy of a secret's current version, in a commit of its own.
struct Archival {
    path: String,
}

/// The key in the request's memo that records that an earlier attempt has asked for a copy. Without
/// it, the handler does not look for a copy.
#[derive(PartialEq)]
struct Requested;

#[async_trait]
impl EarlyWrite for Archival {
    /// Writes the copy. The commit checks that the secret is unchanged.
    async fn write(&self, view: &dyn View) -> Result<()> {
        let record = Store::default().load(view, &self.path).await?;
        let Some(record) = record.filter(is_large) else { return Ok(()) };
        let key = version_key(&self.path, record.current);
        let data = data_of(&record);

        // A second copy would cause a conflict in the request that relies on the first one.
        let stored = Error::unless_damaged(view.peek(&key).await)?.flatten();
        if stored.is_some_and(|copy| copy == data) { Ok(()) } else { view.put(&key, data) }
    }
}

/// Writes the data of the current version to its own entry, unless an earlier commit has done so.
/// If the key of that entry would be too long, the data stays inside the record.
///
/// Returns true if this has written large data, which an [`Archival`] could move to an earlier
/// commit.
pub(super) async fn keep_current(
    call: &Call<'_>,
    path: &str,
    record: &mut Record<Box<RawValue>>,
) -> Result<bool> {
    let current = record.versions.get_mut(&record.current);
    let Some(current) = current.filter(|version| !version.destroyed) else { return Ok(false) };

    if !has_valid_key(call.view, path, record.current).await {
        current.inline = Some(record.data.get().to_owned());
        return Ok(false);
    }

    let key = version_key(path, record.current);
    let data = data_of(record);
    let has_requested_copy = call.memo.get::<_, ()>(&Requested).is_some();
    if has_requested_copy && call.view.get(&key).await?.is_some_and(|copy| copy == data) {
        return Ok(false);
    }

    call.view.put(&key, data)?;
    Ok(is_large(record))
}

/// Returns the error that makes the node commit an [`Archival`], and then run the handler again.
/// The handler must fail with this error.
pub(super) fn request(call: &Call<'_>, path: &str) -> Error {
    call.memo.insert(Requested, ());
    let copy: Arc<dyn EarlyWrite> = Arc::new(Archival { path: path.to_owned() });
    Error::needs(copy)
}

/// Returns the number of the current version if it may have a copy, which must not outlive it. The
/// caller deletes the copy even if it is missing now, because another request may be writing it.
pub(super) async fn possible_copy(
    view: &dyn View,
    path: &str,
    record: &Record<Box<RawValue>>,
) -> Option<u64> {
    if is_large(record) && has_valid_key(view, path, record.current).await {
        Some(record.current)
    } else {
        None
    }
}

/// Reports whether the storage accepts the key of a version, which is longer than that of its record.
async fn has_valid_key(view: &dyn View, path: &str, number: u64) -> bool {
    if path.len() < LONG_PATH_BYTES {
        return true;
    }

    match view.peek(&version_key(path, number)).await {
        Ok(_) => true,
        Err(error) => !matches!(error.code, Code::TooLarge | Code::InvalidRequest),
    }
}

/// Reports whether the current version is large enough for an [`Archival`].
pub(super) fn is_large(record: &Record<Box<RawValue>>) -> bool {
    record.data.get().len() >= LARGE_BYTES
}

fn data_of(record: &Record<Box<RawValue>>) -> Bytes {
    Bytes::copy_from_slice(record.data.get().as_bytes())
}
