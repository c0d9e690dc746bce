//! Compares the settings of a stanza with the running storage or HA lock, and replaces nothing.
//!
//! The comparison runs the same tests as a reload. These write test entries or acquire test locks,
//! so callers first ask `is_in_use`, and skip settings that have not changed.

use std::sync::Arc;

use plugin_api::{Existing, HaLock, Opened, Settings, Storage};

use super::{
    NEW_TABLES, Refusal, Service, cannot_open, check_op, ha_lock,
    probe::{self, Probe},
    storage::close,
};
use crate::{
    PluginSpec, ProviderKind, Runtime, quiet,
    runtime::{Contract, source::Source, storage::ReloadableStorage},
};

impl Runtime {
    /// Reports whether the running instance of a stanza has this label and these settings.
    pub fn is_in_use(&self, kind: ProviderKind, label: &str, settings: &Settings) -> bool {
        self.running(kind, label).is_some_and(|open| open.source().settings == *settings)
    }

    /// Checks that a `storage` stanza leads to the data of the running storage.
    pub async fn compare_data(&self, label: &str, settings: Settings) -> Result<(), Refusal> {
        let new = self.source_to_compare(ProviderKind::Storage, label, settings)?;
        let running = self.running_storage().ok_or("no storage is open")?;

        // This reference counts as a running call, so a reload waits for it before closing the
        // instance.
        let old = running.slot.current(check_op()).await.map_err(|error| error.to_string())?;
        run_to_end(async move { compare_data(old.plugin.as_ref(), &new).await }).await
    }

    /// Checks that a `storage` or `ha_storage` stanza leads to the HA lock in use.
    pub async fn compare_lock(
        &self,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<(), Refusal> {
        let new = self.source_to_compare(kind, label, settings)?;
        let old = self.running_lock().ok_or(Refusal::OtherLock)?;
        run_to_end(async move { compare_lock(old.as_ref(), &new).await }).await
    }

    /// Returns why the last reload has refused these settings, if it tried them with one of the
    /// files in `plugins`.
    ///
    /// Only a reload opens a plugin file with new settings, so its result stands in for a
    /// comparison.
    pub fn refusal_of_plugin(
        &self,
        kind: ProviderKind,
        label: &str,
        settings: &Settings,
        plugins: &[PluginSpec],
    ) -> Option<Refusal> {
        let refused = self.running(kind, label)?.state.lock().refused.clone()?;
        let (spec, _) = refused.source.plugin.as_ref()?;

        let is_same = refused.source.settings == *settings && plugins.contains(spec);
        is_same.then_some(refused.why)
    }

    fn source_to_compare(
        &self,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<Source, String> {
        Source::new(&self.catalog(), kind, label, settings).map_err(|error| error.to_string())
    }

    fn running_storage(&self) -> Option<Arc<ReloadableStorage>> {
        self.all().iter().find_map(|open| match &open.contract {
            Contract::Storage(storage) => Some(Arc::clone(storage)),
            Contract::HaLock(_) | Contract::Seal(_) => None,
        })
    }

    /// Returns the lock of the `ha_storage` stanza, or else the lock of the storage.
    fn running_lock(&self) -> Option<Arc<dyn HaLock>> {
        let separate = self.all().iter().find_map(|open| match &open.contract {
            Contract::HaLock(lock) => Some(Arc::clone(lock)),
            Contract::Storage(_) | Contract::Seal(_) => None,
        });
        separate.or_else(|| self.running_storage()?.ha_lock.clone())?.plugin()
    }
}

/// Runs a comparison even if the caller stops waiting, so that it removes its test entries.
async fn run_to_end(
    comparison: impl Future<Output = Result<(), Refusal>> + Send + 'static,
) -> Result<(), Refusal> {
    let task = tokio::spawn(quiet::inherit(comparison));
    task.await.map_err(|error| error.to_string())?
}

/// Checks that the running storage and the new settings each read what the other writes.
async fn compare_data(old: &dyn Storage, new: &Source) -> Result<(), Refusal> {
    check_reads(old, new).await?;
    let checked = check_writes(old, new).await;

    // A read-only replica rejects writes with the same errors as a service that is down. It counts
    // as read-only if it still passes the read test, and then fails another write.
    if matches!(checked, Err(Refusal::Failed(_))) {
        check_reads(old, new).await?;
        try_write(new).await.map_err(|error| Refusal::ReadOnly(error.to_string()))?;
    }
    checked
}

/// Checks that the new settings read a write of the running storage. Creates and writes nothing with
/// them, because they may lead to other data.
async fn check_reads(old: &dyn Storage, new: &Source) -> Result<(), Refusal> {
    let reader = open_existing(new, NEW_TABLES).await?.storage.ok_or(probe::LACKS_DATA)?;
    let reached = check_probe_arrives(old, reader.as_ref()).await;
    close(reader.as_ref()).await;
    reached
}

/// Checks that the running storage reads a write with the new settings.
async fn check_writes(old: &dyn Storage, new: &Source) -> Result<(), Refusal> {
    let opened = new.open().await.map_err(|error| cannot_open(&error))?;
    let writer = opened.storage.ok_or(probe::LACKS_DATA)?;
    let checked = probe::check_writes_back(writer.as_ref(), Some(old)).await;
    close(writer.as_ref()).await;
    checked
}

/// Writes and deletes one test entry with the new settings.
async fn try_write(new: &Source) -> plugin_api::Result<()> {
    let Some(writer) = new.open().await?.storage else { return Ok(()) };
    let written = Probe::write(writer.as_ref()).await;
    if let Ok(probe) = &written {
        probe.remove(writer.as_ref()).await;
    }

    close(writer.as_ref()).await;
    written.map(drop)
}

/// Writes a test entry through `old`, and checks that `new` reads it.
async fn check_probe_arrives(old: &dyn Storage, new: &dyn Storage) -> Result<(), Refusal> {
    let failed = |error| format!("a test write with the settings in use failed: {error}");
    let probe = Probe::write(old).await.map_err(failed)?;

    let reached = probe.check_reaches(new, Some(old)).await;
    probe.remove(old).await;
    reached.map(drop)
}

/// Checks that the new settings lead to the same lock service as `old`.
async fn compare_lock(old: &dyn HaLock, new: &Source) -> Result<(), Refusal> {
    let opened = open_existing(new, Refusal::OtherLock).await?;
    let checked = match &opened.ha_lock {
        Some(new) => ha_lock::check_is_shared(old, new.as_ref(), Service::MayDiffer).await,
        None => Err(Refusal::OtherLock),
    };

    if let Some(storage) = opened.storage {
        close(storage.as_ref()).await;
    }
    checked
}

/// Opens the new settings without creating anything. Fails with `without_tables` if the database
/// has no tables yet.
async fn open_existing(new: &Source, without_tables: Refusal) -> Result<Opened, Refusal> {
    match new.provider.open_existing(new.settings.clone()).await {
        Ok(Existing::Open(opened)) => Ok(opened),
        Ok(Existing::NoTables(_)) => Err(without_tables),
        Err(error) => Err(cannot_open(&error).into()),
    }
}
