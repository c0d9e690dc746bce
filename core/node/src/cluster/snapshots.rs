//! Snapshots of a clustered storage: archives with all its entries.

use std::{fs::File, io, mem, sync::Arc, time::Duration};

use async_trait::async_trait;
use barrier::Origin;
use bytes::Bytes;
use crypto::Secret;
use logical::{Code, Error, Result};
use plugin_api::{EntryStream, ErrorKind, Op};
use snapshot::{Summary, Writer};
use tokio::{sync::mpsc, task::spawn_blocking};

use crate::{
    Node,
    active::{ACTIVATION, Active, gate::Invalidation},
    errors::{no_longer_active, seal_error},
    node::state::State,
    storage_calls::storage_error,
};

/// Maximum time to export or import all entries of a snapshot.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Number of bytes that the storage gets at once when a snapshot is restored.
const BATCH_BYTES: usize = 1 << 20;
const KEYRING: &str = "core/keyring";

type Batch = Vec<(String, Bytes)>;

impl Node {
    /// Writes a snapshot to an empty file. Requests continue meanwhile.
    pub(crate) async fn create_snapshot(&self, active: &Active, file: File) -> Result<File> {
        let clustered = self.clustered()?;
        let progress = clustered.progress();
        let mut entries = clustered.export(op()).await.map_err(storage_error)?;
        let mut writer =
            blocking(move || Writer::new(file, progress.applied, progress.term)).await?;
        loop {
            let batch = entries.next().await.map_err(storage_error)?;
            if batch.is_empty() {
                break;
            }
            writer = blocking(move || {
                for (key, value) in batch {
                    writer.add(key, value)?;
                }
                Ok(writer)
            })
            .await?;
        }
        let ended = blocking(move || writer.end()).await?;
        let checksums = Secret::new(ended.checksums().as_bytes().to_vec());
        let key = self.combined_key(active).await?;
        let sealed = self.protection.wrap(key.as_ref(), &checksums).await.map_err(seal_error)?;
        blocking(move || ended.finish(&sealed)).await
    }

    /// Checks a snapshot archive completely. Unless `force` is set, its checksums must be encrypted
    /// with a seal of this cluster. A snapshot of Vault or OpenBao is always refused.
    pub(crate) async fn check_snapshot(
        &self,
        active: &Active,
        archive: Arc<File>,
        force: bool,
    ) -> Result<()> {
        let summary = blocking(move || Ok(check_archive(&archive))).await??;
        if force {
            return Ok(());
        }
        let key = self.combined_key(active).await?;
        match self.protection.unwrap(key.as_ref(), &summary.sealed).await {
            Ok(checksums) if summary.has_checksums(checksums.expose()) => Ok(()),
            Err(seal::Error::Seal(error)) if error.retryable => {
                Err(seal_error(seal::Error::Seal(error)))
            }
            Ok(_) | Err(_) => {
                let keys = match self.protection.is_auto() {
                    true => "autoseal key",
                    false => "set of unseal keys",
                };
                Err(Error::invalid(format!(
                    "could not verify hash file, possibly the snapshot is using a different \
                     {keys}; use the snapshot-force API to bypass this check"
                )))
            }
        }
    }

    /// Replaces all data by that of an archive, which was checked before, and loads the server
    /// state from it. If the archive comes from a cluster with other keys, this node is sealed
    /// afterwards.
    pub(crate) async fn restore(&self, archive: Arc<File>) -> Result<()> {
        let _transition = self.transition.lock().await;
        let state = self.state.load_full();
        let State::Active(activation) = &*state else { return Err(no_longer_active()) };
        let active = &activation.active;
        // Writes would be lost from now on. They fail, and clients repeat them.
        active.gate.retire().await;
        let imported = self.import(archive).await;
        // Requests wait from now on until the new activation has loaded its state.
        active.gate.invalidate(Invalidation::Outdated);
        // The snapshot contains no claim. After a failure, the claim is still there.
        let claim = active.claim.as_ref().filter(|_| imported.is_err());
        let reloaded = self.reload(activation, claim).await;
        imported?;
        tracing::warn!("a snapshot was restored and has replaced all data in the storage");
        reloaded.map(drop).map_err(|error| {
            let text = "the snapshot was restored, but this node cannot read the new data";
            Error::unconfirmed(text, error)
        })
    }

    async fn import(&self, archive: Arc<File>) -> Result<()> {
        let clustered = self.clustered()?;
        let (sender, batches) = mpsc::channel(1);
        // The thread ends when the storage drops the other end of the channel.
        spawn_blocking(move || send_entries(&archive, &sender));
        let imported = clustered.import(op(), Box::new(ArchiveEntries { batches })).await;
        imported.map_err(|error| {
            if error.maybe_applied {
                let text = "the storage did not confirm that the snapshot is restored; check the \
                            data before you repeat the request";
                return Error::unconfirmed(text, error);
            }
            let public = format!("the snapshot was not restored: {error}").into();
            Error { public, ..storage_error(error) }
        })
    }

    /// Returns the combined unseal key of a Shamir seal.
    pub(crate) async fn combined_key(&self, active: &Active) -> Result<Option<Secret<Vec<u8>>>> {
        match self.protection.is_auto() {
            true => Ok(None),
            false => seal::stored_seal_key(&active.barrier).await.map_err(seal_error),
        }
    }
}

/// Reads a snapshot archive completely, and checks that this server can use its entries.
fn check_archive(archive: &File) -> Result<Summary> {
    let (mut origin, mut has_keyring) = (Origin::default(), false);
    let read = snapshot::read(archive, |key, _| {
        origin.add(&key);
        has_keyring |= key == KEYRING;
        Ok(())
    });
    // This comes first, because reading fails at a key that only Vault accepts.
    if let Some(key) = origin.foreign_key() {
        return Err(Error::invalid(format!(
            "the snapshot contains data of Vault or OpenBao (found {key:?}), which this server \
             cannot use; nothing was changed; restore the snapshot with the server that saved it"
        )));
    }
    let summary = read.map_err(archive_error)?;
    if !has_keyring {
        return Err(Error::invalid("cannot restore a snapshot that contains no keyring"));
    }
    Ok(summary)
}

/// The entries of a snapshot archive.
struct ArchiveEntries {
    batches: mpsc::Receiver<plugin_api::Result<Batch>>,
}

#[async_trait]
impl EntryStream for ArchiveEntries {
    async fn next(&mut self) -> plugin_api::Result<Batch> {
        let ended =
            || Err(plugin_api::Error::new(ErrorKind::Internal, "snapshot reading ended too early"));
        self.batches.recv().await.unwrap_or_else(ended)
    }
}

/// Reads a snapshot archive and sends its storage entries to a channel, followed by an empty batch
/// or an error.
fn send_entries(archive: &File, batches: &mpsc::Sender<plugin_api::Result<Batch>>) {
    let (mut batch, mut bytes) = (Batch::new(), 0);
    let read = snapshot::read(archive, |key, value| {
        // Without its claim, the present activation can write nothing after the import.
        if key == ACTIVATION {
            return Ok(());
        }
        bytes += key.len() + value.len();
        batch.push((key, value));
        if bytes < BATCH_BYTES {
            return Ok(());
        }
        bytes = 0;
        let sent = batches.blocking_send(Ok(mem::take(&mut batch)));
        sent.map_err(|_closed| snapshot::Error::Io(io::ErrorKind::BrokenPipe.into()))
    });
    let last = match read {
        Ok(_) => vec![Ok(batch), Ok(Batch::new())],
        Err(error) => vec![Err(plugin_api::Error::new(ErrorKind::Corrupt, error.to_string()))],
    };
    for batch in last {
        drop(batches.blocking_send(batch));
    }
}

fn op() -> Op {
    Op::within(TRANSFER_TIME_MAX)
}

/// Reads or writes a snapshot archive on a thread that may block.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> snapshot::Result<T> + Send + 'static,
) -> Result<T> {
    spawn_blocking(work).await.map_err(Error::internal)?.map_err(archive_error)
}

fn archive_error(error: snapshot::Error) -> Error {
    let code = match &error {
        snapshot::Error::Invalid(_) => Code::InvalidRequest,
        snapshot::Error::Io(_) => Code::Internal,
    };
    Error::new(code, error.to_string())
}
