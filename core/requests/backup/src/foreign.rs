//! Keeps [`Foreign`] entries out of a restore. They belong to another cluster or program that uses
//! the same storage. The snapshots of earlier releases can contain them.

use std::{
    collections::BTreeSet,
    fs::File,
    io::{Seek, SeekFrom},
    sync::Arc,
};

use logical::{Error, Result};
use plugin_api::{ErrorKind, Storage};
use storage::{Foreign, KeyScan, has_own_prefix};

use super::{Archives, PARALLEL, blocking};

/// Recognizes the foreign entries of an archive while the caller reads it.
pub(super) struct ArchiveFilter<'a> {
    archive: &'a File,
    foreign: Option<Foreign>,
}

impl<'a> ArchiveFilter<'a> {
    pub(super) fn new(archive: &'a File) -> Self {
        Self { archive, foreign: None }
    }

    /// Reports whether an entry is foreign.
    ///
    /// Another cluster is recognized by its keyring, which sorts after some of its entries. So the
    /// first key outside this cluster's prefixes causes a separate pass over the whole archive.
    pub(super) fn is_foreign(&mut self, key: &str, value: &[u8]) -> snapshot::Result<bool> {
        if self.foreign.is_none() && !has_own_prefix(key) {
            let position = self.archive.stream_position()?;
            self.foreign = Some(find_in(self.archive)?);
            self.archive.seek(SeekFrom::Start(position))?;
        }
        Ok(self.foreign.as_ref().is_some_and(|foreign| foreign.has(key, value)))
    }
}

impl Archives {
    /// Returns the warnings about foreign entries. Unless `force` is set, fails if the data of a
    /// primary would replace the entries of another cluster.
    pub async fn check_neighbors(&self, force: bool) -> Result<Vec<String>> {
        check_overlap(&self.storage, force).await.map(warnings_of)
    }

    /// Returns the warnings about the foreign entries beside the cluster's own prefixes.
    pub async fn foreign_entries(&self) -> Vec<String> {
        match self.storage.clustered() {
            Some(_) => Vec::new(),
            None => warnings_of(Foreign::find(&self.storage).await),
        }
    }
}

/// Logs and returns the warnings about the foreign entries of an archive and of the storage. Unless
/// `force` is set, fails if the restore would replace the entries of another cluster.
pub(crate) async fn before_restore(
    storage: &Arc<dyn Storage>,
    archive: Arc<File>,
    force: bool,
) -> Result<Vec<String>> {
    let in_archive = blocking(move || find_in(&archive)).await?;
    let mut warnings = in_archive.warnings("the snapshot");

    let found = check_overlap(storage, force).await?;
    if let Ok(stored) = &found
        && let Some(folder) = stored.keyrings_missing_in(&in_archive).pop_first()
    {
        warnings.push(format!(
            "the restore deletes nothing in a directory such as {folder:?}, whose keyring may \
             belong to another cluster"
        ));
    }
    warnings.extend(warnings_of(found));

    for warning in &warnings {
        tracing::warn!("{warning}");
    }
    Ok(warnings)
}

/// Scans the whole storage for foreign entries. Unless `force` is set, fails if another cluster
/// lies inside this cluster's own prefixes. A failed scan is the inner error, because it must not
/// prevent an emergency restore.
async fn check_overlap(
    storage: &Arc<dyn Storage>,
    force: bool,
) -> Result<plugin_api::Result<Foreign>> {
    // No other program writes to a clustered storage.
    if storage.clustered().is_some() {
        return Ok(Ok(Foreign::default()));
    }

    let found = scan_all(storage).await;
    if !force && let Ok(Some(overlap)) = found.as_ref().map(Foreign::overlap) {
        return Err(Error::invalid(format!("{overlap}; nothing was changed")));
    }
    Ok(found)
}

/// Returns the folders in which the restore of an archive deletes nothing.
pub(super) async fn spared_folders(
    stored: &Foreign,
    archive: Arc<File>,
) -> plugin_api::Result<BTreeSet<String>> {
    if !stored.has_keyrings() {
        return Ok(BTreeSet::new());
    }

    match blocking(move || find_in(&archive)).await {
        Ok(in_archive) => Ok(stored.keyrings_missing_in(&in_archive)),
        Err(error) => Err(plugin_api::Error::new(ErrorKind::Internal, error.with_cause())),
    }
}

fn warnings_of(found: plugin_api::Result<Foreign>) -> Vec<String> {
    match found {
        Ok(foreign) => foreign.warnings("the storage backend"),
        Err(error) => vec![format!("cannot check the storage backend for other clusters: {error}")],
    }
}

/// Lists all keys of a storage, and returns its foreign entries.
pub(super) async fn scan_all(storage: &Arc<dyn Storage>) -> plugin_api::Result<Foreign> {
    let mut scan = KeyScan::new(Arc::clone(storage), PARALLEL);
    while scan.next().await?.is_some() {}
    Ok(scan.foreign().clone())
}

fn find_in(archive: &File) -> snapshot::Result<Foreign> {
    let mut foreign = Foreign::default();
    snapshot::read_any_keys(archive, |key, value| {
        foreign.add(&key, &value);
        Ok(())
    })?;
    Ok(foreign)
}
