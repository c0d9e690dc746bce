//! Checks and replaces the instance of a storage.
//!
//! The new instance gets calls only if it is healthy and sees the same data. Some storages can be
//! opened only once, for example because they lock a folder. Then the old instance is closed first,
//! calls wait, and the old instance is opened again if the new one fails.
//!
//! A *probe* is a test entry that one instance writes and the other must read (`probe.rs`).

use std::{sync::Arc, time::Duration};

use plugin_api::{Entry, ErrorKind, HaLock, Opened, Storage};

use super::{
    RUNNING_CALLS_MAX, Refusal, Service, cannot_open, check_op, ha_lock,
    probe::{self, Probe},
};
use crate::{
    ha_enabled,
    runtime::{OpenProvider, OpenedStorage, source::Source, storage::ReloadableStorage},
};

/// Number of attempts to open the old plugin again after a failed reload. Its lock may be released
/// late.
const REOPEN_TRIES: u32 = 50;
/// Pause between two attempts to reopen the old plugin version after a failed reload.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);

/// The reload of an open storage. Errors say why the old instance stays.
pub(super) struct StorageReload<'r> {
    pub(super) provider: &'r OpenProvider,
    pub(super) storage: &'r ReloadableStorage,
    /// Whether other nodes may write to the storage.
    pub(super) is_shared: bool,
    /// Whether the new settings may lead to another service.
    pub(super) service: Service,
}

impl StorageReload<'_> {
    /// Opens and checks the new instance, and sends the calls to it.
    pub(super) async fn run(&self, new: &Source) -> Result<(), Refusal> {
        if !self.is_shared
            && ha_enabled::is_set(&new.settings)
            && !ha_enabled::is_set(&self.provider.source().settings)
        {
            return Err("a running server cannot enable its HA lock".into());
        }

        match new.open().await {
            Ok(opened) => {
                let checked = self.check_beside_old(opened).await?;
                self.replace(checked).await;
            }
            // A conflict means that only one instance may be open.
            Err(error) if error.kind == ErrorKind::Conflict => self.close_and_open(new).await?,
            Err(error) => return Err(cannot_open(&error).into()),
        }
        Ok(())
    }

    /// Checks a new instance while the old one serves the calls.
    async fn check_beside_old(&self, opened: Opened) -> Result<OpenedStorage, Refusal> {
        let Some(old) = self.storage.slot.plugin() else {
            // An earlier reload has closed the old instance, and could then open neither the new
            // nor the old one. It has left its probe in the storage, if it could write one.
            let probe = self.storage.probe.lock().clone().map(Probe);
            return self.check_or_close(opened, probe.as_ref(), None).await;
        };

        // If the reload ends here, the new instance must not stay open.
        let probe = self.probe_of_old(old.as_ref()).await;
        if let (Err(_), Some(new)) = (&probe, &opened.storage) {
            close(new.as_ref()).await;
        }
        let probe = probe?;

        let old_lock = self.storage.ha_lock.as_ref().and_then(|lock| lock.plugin());
        let checked = self.check_or_close(opened, probe.as_ref(), old_lock.as_deref()).await;
        remove(probe.as_ref(), old.as_ref()).await;
        checked
    }

    /// Sends all further calls to a checked instance. Closes the previous instance after its
    /// running calls.
    async fn replace(&self, OpenedStorage { storage: new, ha_lock }: OpenedStorage) {
        // Deletes the probe that was kept while no instance was open.
        let left_over = self.storage.probe.lock().take().map(Probe);
        remove(left_over.as_ref(), new.as_ref()).await;

        if let Some(current) = &self.storage.ha_lock {
            current.replace(ha_lock);
        }

        if let Some(generation) = self.storage.slot.replace(new) {
            let old = Arc::clone(&generation.plugin);
            if generation.wait_for_calls(RUNNING_CALLS_MAX).await.is_err() {
                let plugin = &self.provider.name;
                tracing::warn!(
                    plugin,
                    "closing the old instance of a plugin, although calls are still running after \
                     {RUNNING_CALLS_MAX:?}; the requests that wait for these calls may fail"
                );
            }
            close(old.as_ref()).await;
        }
    }

    /// Closes the old instance, and then opens and checks the new one. Reopens the old one if that fails.
    async fn close_and_open(&self, new: &Source) -> Result<(), Refusal> {
        let probe = self.close_old().await?;
        let opened = match new.open().await {
            Ok(opened) => self.check_or_close(opened, probe.as_ref(), None).await,
            Err(error) => Err(cannot_open(&error).into()),
        };

        // If neither version opens, the next reload needs the entry to recognize the data.
        *self.storage.probe.lock() = probe.map(|probe| probe.0);

        let why = match opened {
            Ok(new) => {
                self.replace(new).await;
                return Ok(());
            }
            Err(why) => why,
        };

        match self.reopen_old().await {
            Ok(old) => {
                self.replace(old).await;
                Err(why)
            }
            Err(reopen) => Err(format!(
                "{why}; the old instance cannot be opened again either ({reopen}), so all calls \
                 wait: correct the configuration and reload"
            )
            .into()),
        }
    }

    /// Takes the old instance out of service, and closes it. Returns the probe that it has written
    /// before, or `None` if it was too broken to write one.
    async fn close_old(&self) -> Result<Option<Probe>, String> {
        let slot = &self.storage.slot;
        // If an earlier reload has left no instance open, the conflict cannot come from this
        // server.
        let old = slot.plugin().ok_or("another process uses the data")?;
        let probe = self.probe_of_old(old.as_ref()).await?;

        if slot.empty(RUNNING_CALLS_MAX).await.is_err() {
            remove(probe.as_ref(), old.as_ref()).await;
            return Err("calls of the old instance do not end, so it cannot be closed".to_owned());
        }

        // If closing fails and the old instance still works, it returns into service. A broken
        // instance is given up, because it must not prevent its own repair.
        if let Err(error) = old.close().await
            && probe.is_some()
            && old.health(check_op()).await.is_ok()
        {
            remove(probe.as_ref(), old.as_ref()).await;
            slot.replace(old);
            return Err(format!("the old instance cannot be closed: {error}"));
        }
        Ok(probe)
    }

    /// Opens the old instance again after the new one has failed.
    async fn reopen_old(&self) -> Result<OpenedStorage, String> {
        let old = self.provider.source();
        let mut tries = 0;
        loop {
            tries += 1;
            match old.open().await {
                Ok(opened) => {
                    let storage = opened.storage.ok_or("it provides no storage")?;
                    return Ok(OpenedStorage { storage, ha_lock: opened.ha_lock });
                }
                Err(error) if tries >= REOPEN_TRIES => return Err(error.to_string()),
                Err(_in_use) => tokio::time::sleep(REOPEN_PAUSE).await,
            }
        }
    }

    /// Writes a probe with the old instance. Returns `None` if that instance is broken and the
    /// reload may be the repair, for example after the old password was revoked.
    async fn probe_of_old(&self, old: &dyn Storage) -> Result<Option<Probe>, String> {
        match Probe::write(old).await {
            Ok(probe) => Ok(Some(probe)),
            Err(error) => self.service.check_repair(&error).map(|()| None),
        }
    }

    /// Returns the new instance if it passes all checks, and closes it otherwise.
    async fn check_or_close(
        &self,
        opened: Opened,
        probe: Option<&Probe>,
        old_lock: Option<&dyn HaLock>,
    ) -> Result<OpenedStorage, Refusal> {
        let new = opened.storage.ok_or("the new instance provides no storage")?;
        let checked = self.check(new.as_ref(), opened.ha_lock.as_deref(), probe, old_lock).await;
        if checked.is_err() {
            close(new.as_ref()).await;
        }
        checked.map(|()| OpenedStorage { storage: new, ha_lock: opened.ha_lock })
    }

    /// Checks that the new instance is healthy, has the data and the HA lock of the old one, and writes.
    async fn check(
        &self,
        new: &dyn Storage,
        new_lock: Option<&dyn HaLock>,
        probe: Option<&Probe>,
        old_lock: Option<&dyn HaLock>,
    ) -> Result<(), Refusal> {
        new.health(check_op())
            .await
            .map_err(|error| format!("the new instance is unhealthy: {error}"))?;
        let needs_lock = self.storage.ha_lock.is_some();
        if needs_lock && new_lock.is_none() {
            return Err("the new instance provides no HA lock".into());
        }

        // The old instance takes part only if it is still open and has written a probe. Without a
        // probe, the entries that it returned earlier identify the data.
        let old = probe.and_then(|_| self.storage.slot.plugin());
        let mut has_same_versions = true;
        match probe {
            Some(probe) => {
                let version = probe.check_reaches(new, old.as_deref()).await?;
                has_same_versions = version == probe.0.version;
            }
            None => self.check_seen_entries(new).await?,
        }
        probe::check_writes_back(new, old.as_deref()).await?;

        if let Some(new_lock) = new_lock.filter(|_| needs_lock) {
            ha_lock::check(old_lock, new_lock, self.service).await?;
        }

        // These refusals come last, because a restart is safe only with the same data and lock.
        if new.capabilities() != self.storage.capabilities() {
            return Err(Refusal::NeedsRestart("has other capabilities"));
        }
        // Later commits check versions that the old instance has reported, and would fail.
        if !has_same_versions {
            return Err(Refusal::NeedsRestart("reports other versions of the stored values"));
        }
        Ok(())
    }

    /// Checks that the new instance has the last write of this node. Other nodes may have replaced
    /// any entry of a shared storage, so there one of the recent entries is enough. The same
    /// applies if no last write is known. Without any known entry, the check passes.
    async fn check_seen_entries(&self, new: &dyn Storage) -> Result<(), Refusal> {
        let seen = self.storage.seen.lock().clone();
        if !self.is_shared
            && let Some((key, entry)) = &seen.last_write
        {
            return expect_entry(new, key, entry).await;
        }

        let mut checked = Ok(());
        for (key, entry) in &seen.recent {
            checked = expect_entry(new, key, entry).await;
            if checked.is_ok() {
                break;
            }
        }
        checked
    }
}

/// Checks that the new instance returns an entry of the old one.
async fn expect_entry(new: &dyn Storage, key: &str, expected: &Entry) -> Result<(), Refusal> {
    let read = new.get(check_op(), key).await;
    match read.map_err(|error| format!("a test read of the new instance failed: {error}"))? {
        Some(entry) if entry == *expected => Ok(()),
        Some(entry) if entry.value == expected.value => {
            Err("the new instance reports other versions of the stored values".into())
        }
        _ => Err(probe::LACKS_DATA),
    }
}

/// Deletes a test entry, if there is one.
async fn remove(probe: Option<&Probe>, storage: &dyn Storage) {
    if let Some(probe) = probe {
        probe.remove(storage).await;
    }
}

/// Closes a version of a storage that is not in service. A failure is only logged.
pub(super) async fn close(storage: &dyn Storage) {
    if let Err(error) = storage.close().await {
        tracing::warn!(
            %error,
            "cannot close an unused version of the storage plugin; its files and connections may \
             stay open until the server restarts"
        );
    }
}
