//! The receipt of a verified copy: the fingerprint of its source, stored with the destination.
//!
//! `-mark-source` checks the receipt, because it cannot compare the storages once a server has
//! changed the copy. A running server also locks a local storage, so the receipt of such a storage
//! is a separate file.

use std::path::PathBuf;

use atomic_file::Draft;
use barrier::MIGRATION_MARKER;
use plugin_api::{ErrorKind, Existing, Opened, Settings, Storage, bounded};
use plugin_host::ProviderKind;
use server::error::{Error, Result};

use super::{KEYRING, Migration, failed, op, open, source::Source};

/// Name of the receipt in the folder of a local storage.
const FILE: &str = "migrated-from";
/// Key of the receipt in other storages. Snapshots and replication skip keys that begin with
/// `core/check-`.
const KEY: &str = "core/check-migrated-from";

const EMPTY: &str = "the destination is empty";
const OTHER_DATA: &str =
    "the destination has other data, or a server has used the source since the copy";

impl Migration {
    /// Records that the destination is a verified copy of the source whose fingerprint is `receipt`.
    /// The copy works without this.
    pub(super) async fn write_receipt(&self, receipt: String, destination: &dyn Storage) {
        let written = match self.receipt_file() {
            Some(path) => Draft::beside(&path)
                .and_then(|draft| draft.with_content(receipt.as_bytes())?.commit(&path))
                .map_err(|error| Error::new(format!("{}: {error}", path.display()))),
            None => destination.put(op(), KEY, receipt.into()).await.map(drop).map_err(Error::of),
        };

        if let Err(error) = written {
            tracing::warn!(%error, "cannot record the copy, so -mark-source cannot close an open source");
        }
    }

    /// Fails unless the destination has received a verified copy of the present data of `source`.
    /// Only warns if a server has locked a destination that keeps its receipt as an entry.
    pub(super) async fn check_receipt(&self, source: &Source) -> Result {
        let stanza = &self.config.destination;
        if open::is_unused_folder(&self.catalog, stanza) {
            return Err(not_verified(EMPTY));
        }
        if stanza.label == self.config.source.label
            && stanza.settings == self.config.source.settings
        {
            return Err(not_verified("the destination is the source itself"));
        }

        let file = self.receipt_file();
        let receipt =
            file.as_ref().and_then(|path| bounded::read_text(path, bounded::FILE_BYTES_MAX).ok());
        if receipt.as_ref() == Some(&source.fingerprint) {
            return Ok(());
        }

        let settings = Settings::new(stanza.flat());
        match self.catalog.open_existing(ProviderKind::Storage, &stanza.label, settings).await {
            Ok(Existing::Open(Opened { storage: Some(storage), .. })) => {
                let checked = check_entries(source, storage.as_ref()).await;
                open::close(storage.as_ref(), "storage_destination").await;
                checked
            }
            Ok(_) => Err(not_verified(EMPTY)),
            // A server has locked the destination. If the receipt is a file, it was read above and
            // did not match. If the receipt is an entry, as in a bucket, it cannot be read now. The
            // check then passes, because no server starts on an incomplete copy.
            Err(plugin_host::Error::Open { source: error, .. })
                if error.kind == ErrorKind::Conflict =>
            {
                if file.is_some() {
                    return Err(not_verified(
                        "the destination is in use, and has no matching receipt",
                    ));
                }

                tracing::warn!(
                    "cannot check the copy, because a server has locked the destination; if that \
                     server lacks the data of the source, run the command with -unmark-source"
                );
                Ok(())
            }
            Err(error) => Err(not_verified(&format!("cannot read the destination ({error})"))),
        }
    }

    fn receipt_file(&self) -> Option<PathBuf> {
        Some(open::folder(&self.catalog, &self.config.destination)?.join(FILE))
    }
}

/// Fails unless an open destination is complete, and has the receipt of `source`.
async fn check_entries(source: &Source, destination: &dyn Storage) -> Result {
    let read = async |key| {
        let entry = destination.get(op(), key).await;
        entry.map(|it| it.map(|it| it.value)).map_err(|error| failed("read the destination", error))
    };
    if read(MIGRATION_MARKER).await?.is_some() {
        return Err(not_verified("the destination is incomplete, or is marked as migrated"));
    }
    if read(KEYRING).await?.is_none() {
        return Err(not_verified(EMPTY));
    }
    if read(KEY).await?.is_some_and(|receipt| receipt == source.fingerprint) {
        return Ok(());
    }
    Err(not_verified(OTHER_DATA))
}

fn not_verified(problem: &str) -> Error {
    Error::new(format!(
        "-mark-source needs a verified copy: {problem}; nothing was changed; run the \
         command without -mark-source, into an empty destination"
    ))
}
