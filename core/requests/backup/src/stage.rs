//! The copy of a snapshot archive in the storage, from which any node can finish a restore.
//!
//! | entry | content |
//! |---|---|
//! | `core/restore-parts/<id>/<number>` | a part of the archive; numbers have eight digits and begin at 0 |
//! | `core/restore` | the marker: JSON with `id`, the number of `parts`, and `opens_undo_window` |
//!
//! The barrier encrypts neither, because the snapshot may replace its keys. Parts without the marker
//! have no effect. Once the marker is stored, the restore must be finished.

use std::{
    fs::File,
    io::Write as _,
    os::unix::fs::FileExt,
    sync::{Arc, Weak},
};

use activation::{
    ACTIVATION, Active,
    background::StepResult,
    storage_calls::{op, storage_error},
};
use bytes::Bytes;
use logical::{Error, Result};
use mount::translate;
use plugin_api::{Check, ErrorKind, Storage, Write};
use serde::{Deserialize, Serialize};
use storage::KeyScan;

use super::{KEYRING, archive, blocking, kept::Kept};
use crate::Archives;

/// Storage key of the marker of an unfinished restore. While it exists, the storage contains a
/// mixture of old and new entries.
pub const RESTORE_MARKER: &str = "core/restore";
/// Storage folder of the parts.
pub(crate) const PARTS: &str = "core/restore-parts/";
/// Maximum size of a part, in bytes.
const PART_BYTES_MAX: usize = 256 << 10;
/// Value of the keyring during a restore. No release can decrypt it, so a node that does not know
/// the marker cannot serve the mixture.
const NO_KEYRING: &str = "a snapshot is being restored";

/// The description of an archive in the storage. It is the content of the marker.
#[derive(Deserialize, Serialize)]
pub struct Stage {
    /// Random ID. It also gives each marker its own version, if versions are digests.
    id: String,
    parts: u64,
    /// Whether the restore opens an undo window. This is known only after the upload.
    #[serde(default)]
    pub opens_undo_window: bool,
    /// Number of bytes that an upload has read.
    #[serde(skip)]
    offset: u64,
}

/// Reports whether a storage key is the marker or a part.
pub(crate) fn is_staged(key: &str) -> bool {
    key == RESTORE_MARKER || key.starts_with(PARTS)
}

impl Stage {
    /// Adds the kept entries to an archive, copies the result into the storage, and returns it.
    ///
    /// Requests normally continue meanwhile. `is_retired` says that the caller has retired the
    /// commit gate, so that `Active::commit` rejects all commits. The parts then bypass that gate.
    pub async fn upload(
        storage: &dyn Storage,
        active: &Active,
        archive: &Arc<File>,
        kept: &Kept,
        is_retired: bool,
    ) -> Result<(Self, Arc<File>)> {
        let archive = kept.apply(&active.barrier, archive).await?;

        let mut stage = Self::new();
        while let Some(part) = stage.next_part(storage, &archive).await? {
            let transaction = active.begin();
            transaction.write_plain(Check::Absent(part.key().to_owned()), part);
            if is_retired {
                transaction.commit().await.map_err(translate)?;
            } else {
                active.commit(transaction).await?;
            }
        }
        Ok((stage, archive))
    }

    /// Copies an archive into the storage of stopped servers. The next activation deletes the parts.
    pub(super) async fn upload_stopped(storage: &dyn Storage, archive: &Arc<File>) -> Result<Self> {
        let mut stage = Self::new();
        while let Some(part) = stage.next_part(storage, archive).await? {
            let Err(error) = storage.apply(op(), &[], &[part]).await else { continue };

            // The parts may have filled the storage.
            for number in 0..stage.parts {
                if storage.delete(op(), &stage.part_key(number)).await.is_err() {
                    break;
                }
            }
            return Err(storage_error(error));
        }
        Ok(stage)
    }

    fn new() -> Self {
        Self { id: crypto::random::uuid(), parts: 0, opens_undo_window: false, offset: 0 }
    }

    /// Returns the write that stores the next part of an archive, or `None` at its end.
    async fn next_part(
        &mut self,
        storage: &dyn Storage,
        archive: &Arc<File>,
    ) -> Result<Option<Write>> {
        let limits = storage.capabilities();
        let part_bytes = PART_BYTES_MAX.min(limits.max_value_bytes).min(limits.max_batch_bytes / 2);

        let archive = Arc::clone(archive);
        let offset = self.offset;
        let part = blocking(move || read_part(&archive, offset, part_bytes)).await?;
        if part.is_empty() {
            return Ok(None);
        }

        let key = self.part_key(self.parts);
        self.parts += 1;
        self.offset += part.len() as u64;
        Ok(Some(Write::Put(key, part.into())))
    }

    /// Stores the marker without a claim, if the checks hold or the storage has none.
    pub(super) async fn mark_stopped(
        &self,
        storage: &dyn Storage,
        checks: &[Check],
    ) -> plugin_api::Result<()> {
        let limits = storage.capabilities();
        let mut writes = vec![Write::Put(RESTORE_MARKER.to_owned(), self.marker())];
        if limits.atomic_batch() {
            writes.push(Write::Put(KEYRING.to_owned(), Bytes::from(NO_KEYRING)));
            // A server that was only paused or cut off can commit nothing without its claim.
            writes.push(Write::Delete(ACTIVATION.to_owned()));
        }

        let checks = if limits.checks { checks } else { &[] };
        storage.apply(op(), checks, &writes).await?;

        if !limits.atomic_batch() {
            // A claim that stayed would invalidate a journal record in the snapshot.
            storage.delete(op(), ACTIVATION).await?;
        }
        Ok(())
    }

    /// Stores the marker under the claim, which decides that the restore takes place. The caller
    /// has retired the commit gate.
    pub async fn mark(&self, storage: &dyn Storage, active: &Active) -> barrier::Result<()> {
        let transaction = active.begin();
        let absent = Check::Absent(RESTORE_MARKER.to_owned());
        transaction.write_plain(absent, Write::Put(RESTORE_MARKER.to_owned(), self.marker()));

        // The journal of other storages needs the keyring.
        if storage.capabilities().atomic_batch() {
            let keyring = storage.get(op(), KEYRING).await?;
            let version = keyring.ok_or(barrier::Error::NotInitialized)?.version;
            let write = Write::Put(KEYRING.to_owned(), Bytes::from(NO_KEYRING));
            transaction.write_plain(Check::VersionIs(KEYRING.to_owned(), version), write);
        }
        transaction.commit().await
    }

    /// Parses the value of the marker.
    pub(crate) fn parse(marker: &[u8]) -> plugin_api::Result<Self> {
        serde_json::from_slice(marker).map_err(damaged)
    }

    /// Copies the archive to a temporary file, and checks it.
    pub(crate) async fn download(&self, storage: &dyn Storage) -> plugin_api::Result<Arc<File>> {
        let file = Arc::new(snapshot::temporary_file().map_err(not_stored)?);
        for number in 0..self.parts {
            let part = storage.get(op(), &self.part_key(number)).await?;
            let part = part.ok_or_else(|| damaged(format!("part {number} is missing")))?;
            let file = Arc::clone(&file);
            blocking(move || Ok(snapshot::NamedFile(&*file).write_all(&part.value)?))
                .await
                .map_err(not_stored)?;
        }

        let copy = Arc::clone(&file);
        let checked = blocking(move || Ok(archive::check(&copy, None))).await;
        checked.map_err(not_stored)?.map_err(damaged)?;
        Ok(file)
    }

    /// Returns the value of the marker.
    pub fn marker(&self) -> Bytes {
        serde_json::json!(self).to_string().into()
    }

    fn part_key(&self, number: u64) -> String {
        format!("{PARTS}{}/{number:08}", self.id)
    }
}

/// Reads up to `bytes_max` bytes of an archive. The result is empty at its end.
fn read_part(archive: &File, offset: u64, bytes_max: usize) -> snapshot::Result<Vec<u8>> {
    let mut part = vec![0; bytes_max];
    let length = archive.read_at(&mut part, offset)?;
    part.truncate(length);
    Ok(part)
}

/// Deletes the parts that a finished or interrupted restore has left. Each activation does this.
pub async fn clean(active: Arc<Active>, archives: Weak<Archives>) -> Result<StepResult> {
    // Without a claim, the storage accepts no writes.
    if active.claim.is_some()
        && let Some(archives) = archives.upgrade()
    {
        let _restoring = archives.staging.lock().await;
        remove_parts(&archives.storage, &active).await?;
    }
    Ok(StepResult::Done)
}

/// Deletes all parts. The caller has locked `Archives::staging`. The claim protects the parts that
/// another node has written since.
pub async fn remove_parts(storage: &Arc<dyn Storage>, active: &Active) -> Result<()> {
    let found = active.barrier.list(PARTS, "", 1).await.map_err(translate)?;
    if found.keys.is_empty() {
        return Ok(());
    }

    let mut keys = KeyScan::after(Arc::clone(storage), 1, PARTS).tolerating_omissions();
    while let Some(key) = keys.next().await.map_err(storage_error)? {
        if !key.starts_with(PARTS) {
            break;
        }
        let transaction = active.begin();
        transaction.delete(&key);
        active.commit(transaction).await?;
    }
    Ok(())
}

fn damaged(cause: impl ToString) -> plugin_api::Error {
    let message = format!(
        "the copy of the snapshot in the storage is damaged ({}); initialize an empty storage, and \
         restore the snapshot there with -force -as-original",
        cause.to_string()
    );
    plugin_api::Error::new(ErrorKind::Corrupt, message)
}

fn not_stored(cause: impl ToString) -> plugin_api::Error {
    let message =
        format!("cannot copy the snapshot out of the storage backend: {}", cause.to_string());
    plugin_api::Error::new(ErrorKind::Internal, message)
}

/// Returns the error of a restore that has certainly changed no data.
pub fn not_restored(error: Error) -> Error {
    let text = "the snapshot was not restored, and the data is unchanged";
    match error.code {
        // Only the write of a part has an unknown outcome, and parts without the marker have no
        // effect.
        logical::Code::Unconfirmed => {
            Error::unavailable(format!("{text}; retry the request"), error)
        }
        _ => Error { public: format!("{text}: {error}").into(), ..error },
    }
}
