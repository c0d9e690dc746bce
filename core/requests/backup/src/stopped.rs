//! Saves and restores snapshots on the storage of stopped servers, without any keys.

use std::{fs::File, sync::Arc};

use activation::{
    ACTIVATION,
    background::presence::HEARTBEAT_KEY,
    storage_calls::{op, storage_error},
};
use logical::{Error, Result};
use plugin_api::{Check, EntryStream, ErrorKind, Storage};
use snapshot::Writer;
use storage::EntryScan;

use super::{
    PARALLEL,
    archive::{self, ArchiveEntries, is_skipped},
    blocking,
    copy::Edits,
    replace::{self, KnownArchive, Writing},
    stage::Stage,
    transfer_op,
};

/// A storage on which no server should be active.
pub struct StoppedStorage {
    storage: Arc<dyn Storage>,
    /// Preconditions that no server has been active since this value was created.
    inactivity_checks: Vec<Check>,
}

impl StoppedStorage {
    /// Notes the versions of the claim and the heartbeat, which each active server changes. The
    /// caller then checks that the last server has stopped.
    pub async fn new(storage: Arc<dyn Storage>) -> Result<Self> {
        let mut inactivity_checks = Vec::new();
        for key in [ACTIVATION, HEARTBEAT_KEY].map(str::to_owned) {
            match storage.get(op(), &key).await {
                Ok(Some(entry)) => inactivity_checks.push(Check::VersionIs(key, entry.version)),
                Ok(None) => inactivity_checks.push(Check::Absent(key)),
                Err(error) if error.kind == ErrorKind::Corrupt => {}
                Err(error) => return Err(storage_error(error)),
            }
        }
        Ok(Self { storage, inactivity_checks })
    }

    /// Checks that a storage can take an archive, and logs the foreign entries of both.
    pub async fn check(storage: &Arc<dyn Storage>, archive: Arc<File>, force: bool) -> Result<()> {
        archive::check_for(storage, archive, force).await.map(drop)
    }

    /// Writes a snapshot to an empty file. No seal encrypts its checksums. `backend` names the storage
    /// backend in errors.
    pub async fn save(&self, file: File, backend: &str) -> Result<File> {
        // An interrupted restore has left a mixture, which no key opens.
        replace::finish(&self.storage, None, None, Writing::Direct).await.map_err(storage_error)?;

        let scan = EntryScan::new(Arc::clone(&self.storage), PARALLEL);
        save_scan(scan.of_backend(backend), file).await
    }

    /// Writes the entries that the storage can still read to an empty file.
    pub async fn save_readable(&self, file: File) -> Result<File> {
        save_scan(EntryScan::new(Arc::clone(&self.storage), PARALLEL).tolerating_faults(), file)
            .await
    }

    /// Replaces all data by that of a checked archive. After a crash, the data is unchanged or the
    /// next server finishes the restore. A clustered storage must have no other voters.
    pub async fn restore(&self, archive: Arc<File>, opens_undo_window: bool) -> Result<()> {
        if let Some(clustered) = self.storage.clustered() {
            let edits = Edits::default().with_undo_window(opens_undo_window);
            let entries = Box::new(ArchiveEntries::edited(archive, edits));
            return clustered.import(transfer_op(), entries).await.map_err(storage_error);
        }

        let mut stage = Stage::upload_stopped(self.storage.as_ref(), &archive).await?;
        stage.opens_undo_window = opens_undo_window;
        match stage.mark_stopped(self.storage.as_ref(), &self.inactivity_checks).await {
            Err(error) if error.failed_check.is_some() => {
                return Err(Error::invalid("a server has become active on the storage"));
            }
            marked => marked.map_err(storage_error)?,
        }

        let known = KnownArchive { marker: stage.marker(), archive };
        replace::finish(&self.storage, None, Some(known), Writing::Direct)
            .await
            .map_err(storage_error)
    }
}

/// Writes the entries of a scan to an empty file, without any keys.
pub(super) async fn save_scan(mut scan: EntryScan, file: File) -> Result<File> {
    let mut writer = blocking(move || Writer::new(file, 0, 0)).await?;
    let mut claim = None;
    loop {
        let mut batch = scan.next().await.map_err(storage_error)?;
        if batch.is_empty() {
            return blocking(move || writer.end()?.finish(&[])).await;
        }

        // The claim precedes the journal in the order of the keys.
        let found = batch.iter().find(|(key, _)| key == ACTIVATION);
        claim = claim.or(found.map(|(_, value)| value.clone()));

        batch.retain(|(key, _)| {
            !is_skipped(key) && !barrier::is_outdated_record(key, claim.as_deref())
        });
        writer = super::save::add(writer, &mut seal::StoredKeys::default(), batch).await?;
    }
}
