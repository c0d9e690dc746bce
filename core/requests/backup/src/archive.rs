//! Checks a snapshot archive before a restore, and reads its entries.

use std::{fs::File, io, mem, sync::Arc};

use activation::{
    ACTIVATION, Active,
    background::presence::HEARTBEAT_KEY,
    storage_calls::{op, storage_error},
};
use async_trait::async_trait;
use barrier::Origin;
use futures_util::future::try_join_all;
use logical::{Error, Result};
use plugin_api::{Capabilities, EntryStream, ErrorKind, Storage};
use snapshot::Summary;
use tokio::{sync::mpsc, task::spawn_blocking};

use super::{
    Archives, Batch, KEYRING, PARALLEL, archive_error, blocking,
    checksums::{self, Verdict},
    copy::Edits,
    foreign::{self, ArchiveFilter},
    stage,
};

/// Start of the unencrypted keys that describe the storage, and belong to no snapshot.
const CHECK_KEYS: &str = "core/check-";
/// Number of bytes that are passed on at once when a snapshot is restored.
const BATCH_BYTES: usize = 1 << 20;
/// Maximum number of characters of a storage key in an error message.
const SHOWN_KEY_MAX: usize = 200;
/// Factor by which a key can grow when a storage escapes it.
const ESCAPE_GROWTH_MAX: usize = 8;

impl Archives {
    /// Checks a snapshot archive completely. Unless `force` is set, its checksums must be encrypted
    /// with a seal of this cluster. A snapshot of Vault or OpenBao is always refused.
    pub async fn check_snapshot(
        &self,
        active: &Active,
        archive: Arc<File>,
        force: bool,
    ) -> Result<()> {
        let summary = check_for(&self.storage, archive, force).await?;
        // A cluster on a storage with too low limits can still return to its own snapshots.
        if (force && self.limits_problem.is_none())
            || checksums::match_seal(&self.protection, active, &summary).await? == Verdict::Intact
        {
            return Ok(());
        }
        if let Some(problem) = &self.limits_problem {
            return Err(Error::invalid(format!(
                "cannot restore a snapshot with other keys: {problem}"
            )));
        }

        let keys = if self.protection.is_auto() { "autoseal key" } else { "set of unseal keys" };
        Err(Error::invalid(format!(
            "could not verify hash file, possibly the snapshot is using a different \
             {keys}; use the snapshot-force API to bypass this check"
        )))
    }
}

/// Checks that a storage can take an archive, and warns of the foreign entries of both.
pub(super) async fn check_for(
    storage: &Arc<dyn Storage>,
    archive: Arc<File>,
    force: bool,
) -> Result<Summary> {
    // The import of a clustered storage has its own limits, and a failed import changes nothing.
    let limits = if storage.clustered().is_some() { None } else { Some(storage.capabilities()) };
    let file = Arc::clone(&archive);
    let summary = blocking(move || Ok(check(&file, limits.as_ref()))).await??;
    if limits.is_some() {
        check_unusual_keys(storage.as_ref(), Arc::clone(&archive)).await?;
    }

    for warning in foreign::before_restore(storage, archive, force).await? {
        drop(logical::warn_early(warning));
    }
    Ok(summary)
}

/// Reads a snapshot archive completely, and checks that this server can use its entries. With
/// `limits`, it also checks their sizes.
pub(super) fn check(archive: &File, limits: Option<&Capabilities>) -> Result<Summary> {
    let mut origin = Origin::default();
    let mut has_keyring = false;
    let mut too_large = None;
    let mut filter = ArchiveFilter::new(archive);
    let read = snapshot::read(archive, |key, value| {
        origin.add(&key);
        has_keyring |= key == KEYRING && !value.is_empty();
        if too_large.is_none() && !filter.is_foreign(&key, &value)? {
            too_large = limits.and_then(|limits| check_size(limits, &key, value.len()).err());
        }
        Ok(())
    });

    // This comes first, because reading fails at a key that only Vault accepts.
    if let Some(key) = origin.foreign_key() {
        return Err(Error::invalid(format!(
            "the snapshot contains data of Vault or OpenBao (found {key:?}), which this server \
             cannot use; nothing was changed; convert the snapshot into an empty storage with \
             \"strongroom operator import\""
        )));
    }

    let summary = read.map_err(archive_error)?;
    if !has_keyring {
        return Err(Error::invalid("cannot restore a snapshot that contains no keyring"));
    }
    match too_large {
        Some(error) => Err(error),
        None => Ok(summary),
    }
}

/// Fails if an entry exceeds the limits of a storage.
fn check_size(limits: &Capabilities, key: &str, value_bytes: usize) -> Result<()> {
    if key.len() > limits.max_key_bytes {
        return Err(too_large(key, "key", key.len(), limits.max_key_bytes));
    }

    // A batch must have room for the key too.
    let value_max = limits.max_value_bytes.min(limits.max_batch_bytes.saturating_sub(key.len()));
    if value_bytes > value_max {
        return Err(too_large(key, "value", value_bytes, value_max));
    }
    Ok(())
}

fn too_large(key: &str, part: &str, bytes: usize, limit: usize) -> Error {
    let key: String = key.chars().take(SHOWN_KEY_MAX).collect();
    Error::invalid(format!(
        "the entry {key:?} of the snapshot has a {part} of {bytes} bytes, and this storage accepts \
         at most {limit}; nothing was changed; raise the limit, or restore the snapshot into \
         another storage"
    ))
}

/// Lets the storage check the long keys with special characters, by reading them. A storage that
/// escapes such characters may refuse a key that is shorter than its declared limit.
async fn check_unusual_keys(storage: &dyn Storage, archive: Arc<File>) -> Result<()> {
    // A key of up to this length fits even if the storage escapes each of its characters.
    let safe_bytes = storage.capabilities().max_key_bytes / ESCAPE_GROWTH_MAX;

    let mut entries = ArchiveEntries::read(archive);
    loop {
        let mut batch = entries.next().await.map_err(storage_error)?;
        if batch.is_empty() {
            return Ok(());
        }

        batch.retain(|(key, _)| key.len() > safe_bytes && !key.bytes().all(is_plain));
        for group in batch.chunks(PARALLEL) {
            let reads: Vec<_> = group.iter().map(|(key, _)| check_key(storage, key)).collect();
            try_join_all(reads).await?;
        }
    }
}

/// Reports whether a character of a key is not special.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"/-_".contains(&byte)
}

async fn check_key(storage: &dyn Storage, key: &str) -> Result<()> {
    match storage.get(op(), key).await {
        Ok(_) => Ok(()),
        Err(error) if matches!(error.kind, ErrorKind::TooLarge | ErrorKind::InvalidArgument) => {
            let key: String = key.chars().take(SHOWN_KEY_MAX).collect();
            Err(Error::invalid(format!(
                "this storage cannot hold the entry {key:?} of the snapshot ({error}); nothing was \
                 changed; restore the snapshot into another storage"
            )))
        }
        Err(error) => Err(storage_error(error)),
    }
}

/// Reports whether a storage key is neither saved in a snapshot nor changed by a restore.
///
/// The claim belongs to the running cluster: a restored one could make the commits of an earlier
/// activation valid again. The active node writes its heartbeat at any time. Only an operator may
/// end the report of a rollback.
pub(super) fn is_skipped(key: &str) -> bool {
    [ACTIVATION, HEARTBEAT_KEY].contains(&key)
        || storage::is_lock_entry(key)
        || key.starts_with(CHECK_KEYS)
        || stage::is_staged(key)
}

/// The entries of a snapshot archive that a restore writes.
pub struct ArchiveEntries {
    batches: mpsc::Receiver<plugin_api::Result<Batch>>,
}

impl ArchiveEntries {
    /// Starts a thread that reads the archive. The thread ends when the result is dropped.
    pub(crate) fn read(archive: Arc<File>) -> Self {
        Self::edited(archive, Edits::default())
    }

    /// Works like [`read`](Self::read), and changes the entries on the way.
    pub fn edited(archive: Arc<File>, edits: Edits) -> Self {
        let (sender, batches) = mpsc::channel(1);
        spawn_blocking(move || send_entries(&archive, &edits, &sender));
        Self { batches }
    }
}

#[async_trait]
impl EntryStream for ArchiveEntries {
    async fn next(&mut self) -> plugin_api::Result<Batch> {
        match self.batches.recv().await {
            Some(batch) => batch,
            None => {
                Err(plugin_api::Error::new(ErrorKind::Internal, "snapshot reading ended too early"))
            }
        }
    }
}

/// Reads a snapshot archive and sends its storage entries to a channel, followed by an empty batch
/// or an error.
fn send_entries(archive: &File, edits: &Edits, batches: &mpsc::Sender<plugin_api::Result<Batch>>) {
    let mut batch = Batch::new();
    let mut bytes = 0;
    let mut filter = ArchiveFilter::new(archive);
    let read = edits.read(archive, |key, value| {
        if is_skipped(&key) || filter.is_foreign(&key, &value)? {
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
