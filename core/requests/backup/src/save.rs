//! Writes the entries of the storage to a snapshot archive.

use std::{fs::File, sync::Arc};

use activation::{Active, errors::seal_error, storage_calls::storage_error};
use crypto::Secret;
use logical::{Error, Result};
use mount::translate;
use plugin_api::{ClusteredStorage, EntryStream};
use seal::{RESCUE, StoredKeys};
use snapshot::Writer;
use storage::EntryScan;

use super::{Archives, Batch, PARALLEL, archive::is_skipped, blocking, transfer_op};

impl Archives {
    /// Writes a snapshot to an empty file. Requests continue meanwhile. Fails if no seal opens it.
    pub async fn create_snapshot(&self, active: &Active, file: File) -> Result<File> {
        let progress = self.storage.clustered().map(|it| it.progress()).unwrap_or_default();
        let writer = blocking(move || Writer::new(file, progress.applied, progress.term)).await?;

        let mut keys = StoredKeys::default();
        let writer = match self.storage.clustered() {
            Some(clustered) => add_exported(writer, &mut keys, clustered).await?,
            None => self.add_scanned(writer, &mut keys, active).await?,
        };

        // A snapshot is useless unless at least one seal opens the keys in it.
        self.protection.prove_any(&keys, &active.barrier).await.map_err(no_seal_opens)?;

        let ended = blocking(move || writer.end()).await?;
        let checksums = Secret::new(ended.checksums().as_bytes().to_vec());
        let sealed = self.encrypt_checksums(active, &checksums).await?;
        blocking(move || ended.finish(&sealed)).await
    }

    /// Returns both encrypted copies of the checksums: that of the seals, and that of the keyring.
    async fn encrypt_checksums(
        &self,
        active: &Active,
        checksums: &Secret<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let key = super::combined_key(&self.protection, &active.barrier).await?;
        let sealed =
            self.protection.wrap_public(key.as_ref(), checksums).await.map_err(cannot_wrap)?;
        super::checksums::add_copy(&active.barrier, checksums.expose(), sealed)
    }

    /// Adds the entries that a storage without its own snapshots has at the time of this call.
    async fn add_scanned(
        &self,
        mut writer: Writer,
        keys: &mut StoredKeys,
        active: &Active,
    ) -> Result<Writer> {
        let view =
            active.barrier.point_in_time().await.map_err(|error| self.scan_start_error(error))?;
        let mut scan =
            EntryScan::new(Arc::clone(&self.storage), PARALLEL).of_backend(&self.backend);
        loop {
            let read = scan.next().await.map_err(storage_error)?;
            let is_end = read.is_empty();

            // Commits continue during the scan. The view takes their changes out of the batch
            // again.
            let mut batch = view.correct(read);
            batch.retain(|(key, _)| !is_skipped(key));

            // The view misses a write with an unknown outcome that takes effect late, and a restore.
            if active.gate.invalidation().is_some() {
                return Err(interrupted());
            }
            writer = add(writer, keys, batch).await?;
            if is_end {
                scan.foreign().report();
                break;
            }
        }

        // The view also misses the writes of another node, which replaces the claim first.
        if active.keeps_claim().await? { Ok(writer) } else { Err(interrupted()) }
    }

    /// Converts the error at the start of a scan, which reads the stored keyring.
    fn scan_start_error(&self, error: barrier::Error) -> Error {
        use barrier::Error::{NotInitialized, WrongRootKey};
        if !error.is_damage() && !matches!(error, NotInitialized | WrongRootKey) {
            return translate(error);
        }
        self.protection.request_proofs();
        let reason = "the root key does not open it";
        no_seal_opens(seal::Error::Corrupt { key: super::KEYRING.to_owned(), reason })
    }
}

/// Adds the entries that a clustered storage exports.
async fn add_exported(
    mut writer: Writer,
    keys: &mut StoredKeys,
    clustered: &dyn ClusteredStorage,
) -> Result<Writer> {
    let mut entries = clustered.export(transfer_op()).await.map_err(storage_error)?;
    loop {
        let batch = entries.next().await.map_err(storage_error)?;
        if batch.is_empty() {
            return Ok(writer);
        }
        writer = add(writer, keys, batch).await?;
    }
}

/// Adds entries to an archive, and those that an unseal reads to `keys`.
pub(super) async fn add(mut writer: Writer, keys: &mut StoredKeys, batch: Batch) -> Result<Writer> {
    for (key, value) in &batch {
        keys.add(key, value);
    }
    blocking(move || {
        for (key, value) in batch {
            writer.add(key, value)?;
        }
        Ok(writer)
    })
    .await
}

fn no_seal_opens(cause: seal::Error) -> Error {
    not_created("no seal opens it", cause, RESCUE)
}

fn cannot_wrap(cause: seal::Error) -> Error {
    let remedy = "if the key is retired, configure the one that \"strongroom operator seals list\" \
                  shows, and send SIGHUP; otherwise repair the access to the key";
    not_created("the active node cannot encrypt with the key in its seal stanza", cause, remedy)
}

fn not_created(reason: &str, cause: seal::Error, remedy: &str) -> Error {
    let public = format!("no snapshot was created, because {reason}: {cause}; {remedy}").into();
    Error { public, source: Some(Box::new(cause.clone())), ..seal_error(cause) }
}

fn interrupted() -> Error {
    let text = "a failover, a restore or a storage failure has interrupted the snapshot; retry the \
                request";
    Error::unavailable(text, "the activation has ended")
}
