//! Replaces plugins by new versions while the server runs.
//!
//! The new version is opened beside the old one and gets calls only if it is healthy and sees the
//! same data. Some storages can be opened only once, for example because they lock a folder. Then
//! the old version is closed first, calls wait, and the old version is opened again if the new one
//! fails.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use plugin_api::{
    Bytes, Entry, ErrorKind, HaLock, Op, Opened, Provider, Secret, Settings, Storage,
};

use crate::{
    Error, LoadedPlugin, PluginSpec, ProviderKind, Runtime,
    runtime::{
        Contract, OpenProvider, ha_lock::ReloadableHaLock, seal::ReloadableSeal,
        storage::ReloadableStorage,
    },
};

/// Maximum time for which a reload waits for running calls of the old plugin version.
const RUNNING_CALLS_MAX: Duration = Duration::from_secs(30);
/// Time limit of each call that checks the old or new plugin during a reload.
const CHECK_TIME_MAX: Duration = Duration::from_secs(10);
/// Prefix of the storage key for testing a plugin reload. The old version writes the entry, and the
/// new version must read it. The entry is then deleted.
const PROBE_PREFIX: &str = "core/plugin-reload-probe-";
/// Number of attempts to open the old plugin again after a failed reload. Its lock may be released
/// late.
const REOPEN_TRIES: u32 = 50;
/// Pause between two attempts to reopen the old plugin version after a failed reload.
const REOPEN_PAUSE: Duration = Duration::from_millis(200);
/// A public text that the old version of a seal wraps and the new one must unwrap.
const SEAL_PROBE: &[u8; 32] = b"strongroom: one key, two readers";

/// The current configuration of a plugin.
pub struct ReloadRequest {
    /// The `plugin` stanza of the plugin to reload.
    pub spec: PluginSpec,
    /// Settings of the stanza that uses the plugin, if there is one. If the plugin is open for
    /// several stanzas, each of them keeps its settings.
    pub settings: Option<Settings>,
}

/// The result of reloading one plugin.
#[derive(Debug)]
pub struct ReloadResult {
    /// Kind of the plugin that the reload result is about.
    pub kind: ProviderKind,
    /// Name of the plugin that the reload result is about.
    pub name: String,
    /// What the reload of the plugin changed, or why its old version is still used.
    pub outcome: Result<Change, Error>,
}

/// The effect of reloading one plugin.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Change {
    /// The plugin's configuration has not changed.
    None,
    /// The new plugin version is loaded, but no configuration stanza uses it.
    Loaded,
    /// The new version of the plugin has replaced the old one.
    Replaced {
        /// Number of the new plugin version. It starts at 1 and grows with each replacement.
        generation: u64,
    },
}

impl Runtime {
    /// Reloads every plugin whose configuration has changed. A plugin that fails keeps its old
    /// version.
    pub async fn reload(&self, requests: Vec<ReloadRequest>) -> Vec<ReloadResult> {
        let _guard = self.reloading.lock().await;
        let mut all = Vec::with_capacity(requests.len());
        for ReloadRequest { spec, settings } in requests {
            let (kind, name) = (spec.kind, spec.name.clone());
            let outcome = self.reload_one(spec, settings).await;
            let error = outcome.as_ref().err().map(ToString::to_string);
            for provider in self.open_providers(kind, &name) {
                provider.state.lock().reload_error.clone_from(&error);
            }
            all.push(ReloadResult { kind, name, outcome });
        }
        all
    }

    async fn reload_one(
        &self,
        spec: PluginSpec,
        settings: Option<Settings>,
    ) -> Result<Change, Error> {
        let old = self.catalog.lock().loaded_as(spec.kind, &spec.name).cloned();
        let open = self.open_providers(spec.kind, &spec.name);
        let settings = settings.filter(|_| open.len() == 1);
        let tls_digest = spec.tls_digest();
        let same =
            old.clone().filter(|(it, it_loaded)| *it == spec && it_loaded.tls_digest == tls_digest);
        let is_current = |it: &Arc<OpenProvider>| it.is_opened_with(settings.as_ref());
        if same.is_some() && open.iter().all(is_current) {
            return Ok(Change::None);
        }
        if old.is_none() && !open.is_empty() {
            return Err(failed(
                &spec,
                "a bundled provider of this name is in use; restart the server",
            ));
        }
        let loaded = match same {
            Some((_, loaded)) => loaded,
            None => self.load(&spec, &tls_digest).await?,
        };
        if let Err(error) = self.check_cluster(&spec, &loaded) {
            self.keep_spare(spec, loaded);
            return Err(error);
        }
        let (old, mut change) = (old.map(|(_, loaded)| loaded.provider), Change::Loaded);
        for provider in &open {
            let settings = settings.clone();
            let settings = settings.unwrap_or_else(|| provider.state.lock().settings.clone());
            let replacement =
                Replacement { provider, old: old.as_ref(), new: &loaded, settings: &settings };
            if let Err(why) = replacement.run().await {
                let error = failed(&spec, &why);
                self.keep_spare(spec, loaded);
                return Err(error);
            }
            change = provider.record_replacement(settings);
        }
        self.catalog.lock().replace(spec, loaded);
        Ok(change)
    }

    /// Fails if the new version of the storage serves only a single node, but an `ha_storage`
    /// stanza is in use.
    fn check_cluster(&self, spec: &PluginSpec, loaded: &LoadedPlugin) -> Result<(), Error> {
        let has_lock = self.open.lock().iter().any(|it| it.kind == ProviderKind::HaLock);
        match self.single_node_contract(spec, loaded) {
            Some(contract) if has_lock => Err(failed(spec, &contract.single_node(&spec.name))),
            _ => Ok(()),
        }
    }

    /// Loads a plugin's file, or reuses the identical plugin from an earlier failed reload. Native
    /// libraries are never unloaded, so loading the same one again would waste memory.
    async fn load(&self, spec: &PluginSpec, tls_digest: &[u8; 32]) -> Result<LoadedPlugin, Error> {
        let spare = {
            let mut all = self.spare.lock();
            let index =
                all.iter().position(|(it, loaded)| it == spec && loaded.tls_digest == *tls_digest);
            index.map(|index| all.swap_remove(index).1)
        };
        if let Some(loaded) = spare {
            return Ok(loaded);
        }
        let loading = spec.clone();
        // Compiling a component takes seconds.
        let loaded = tokio::task::spawn_blocking(move || crate::load(&loading)).await;
        loaded.map_err(|_panicked| failed(spec, "the loader panicked"))?
    }

    fn keep_spare(&self, spec: PluginSpec, loaded: LoadedPlugin) {
        let mut spare = self.spare.lock();
        spare.retain(|(it, _)| (it.kind, &it.name) != (spec.kind, &spec.name));
        spare.push((spec, loaded));
    }
}

impl OpenProvider {
    /// Records that the plugin was replaced and opened with these settings.
    fn record_replacement(&self, settings: Settings) -> Change {
        let mut state = self.state.lock();
        state.generation += 1;
        state.opened_at = Timestamp::now();
        state.settings = settings;
        Change::Replaced { generation: state.generation }
    }
}

fn failed(spec: &PluginSpec, why: &str) -> Error {
    Error::Reload { kind: spec.kind, name: spec.name.clone(), why: why.to_owned() }
}

/// An opened storage, and the HA lock of the same plugin.
type StorageAndLock = (Arc<dyn Storage>, Option<Arc<dyn HaLock>>);

/// The replacement of a running plugin by a new version. Errors are texts that say why the old
/// version stays.
struct Replacement<'r> {
    provider: &'r OpenProvider,
    /// Provider that can open the old plugin version again. `None` if the provider is bundled.
    old: Option<&'r Arc<dyn Provider>>,
    new: &'r LoadedPlugin,
    settings: &'r Settings,
}

impl Replacement<'_> {
    async fn run(&self) -> Result<(), String> {
        let opened = self.new.provider.open(self.settings.clone()).await;
        match (opened, &self.provider.contract) {
            (Ok(opened), Contract::Storage(storage)) => self.replace_storage(storage, opened).await,
            (Ok(opened), Contract::HaLock(lock)) => replace_ha_lock(lock, opened),
            (Ok(opened), Contract::Seal(seal)) => replace_seal(seal, opened).await,
            (Err(error), Contract::Storage(storage)) if error.kind == ErrorKind::Conflict => {
                self.close_and_open(storage).await
            }
            (Err(error), _) => Err(cannot_open(&error)),
        }
    }

    async fn replace_storage(
        &self,
        storage: &ReloadableStorage,
        opened: Opened,
    ) -> Result<(), String> {
        let ha_lock = opened.ha_lock;
        let new = opened.storage.ok_or("the new version provides no storage")?;
        let Some(old) = storage.slot.plugin() else {
            // An earlier reload closed the old version. Its probe entry is still there.
            let probe = storage.probe.lock().clone();
            let probe = Probe(probe.ok_or("no version of the plugin is open")?);
            check_or_close(storage, &new, ha_lock.is_some(), &probe).await?;
            resume(storage, (new, ha_lock), &probe).await;
            return Ok(());
        };
        let probe = Probe::write(old.as_ref()).await?;
        let checked = check_or_close(storage, &new, ha_lock.is_some(), &probe).await;
        probe.remove(old.as_ref()).await;
        drop(old);
        checked?;
        storage.replace_ha_lock(ha_lock);
        if let Some(old) = storage.slot.replace(new, RUNNING_CALLS_MAX).await {
            if !old.is_idle {
                let plugin = &self.provider.name;
                tracing::warn!(
                    plugin,
                    "closing the old version of a plugin, although calls are still running after \
                     {RUNNING_CALLS_MAX:?}; the requests that wait for these calls may fail"
                );
            }
            close(old.plugin.as_ref()).await;
        }
        Ok(())
    }

    /// Reloads a storage plugin by closing the old version before opening the new one.
    async fn close_and_open(&self, storage: &ReloadableStorage) -> Result<(), String> {
        let old = storage.slot.plugin().ok_or("another process uses the data")?;
        let probe = Probe::write(old.as_ref()).await?;
        drop(old);
        let Some(old) = storage.slot.take(RUNNING_CALLS_MAX).await else {
            if let Some(old) = storage.slot.plugin() {
                probe.remove(old.as_ref()).await;
            }
            return Err("calls of the old version do not end, so it cannot be closed".to_owned());
        };
        let closed = old.close().await;
        let closed = closed.map_err(|error| format!("the old version cannot be closed: {error}"));
        // If closing failed, the old version may still work. Otherwise it is opened again below.
        if let Err(why) = &closed
            && old.health(Op::within(CHECK_TIME_MAX)).await.is_ok()
        {
            probe.remove(old.as_ref()).await;
            storage.slot.fill(old);
            return Err(why.clone());
        }
        drop(old);
        let opened = match closed {
            Ok(()) => self.open_new(storage, &probe).await,
            Err(why) => Err(why),
        };
        let why = match opened {
            Ok(new) => {
                resume(storage, new, &probe).await;
                return Ok(());
            }
            Err(why) => why,
        };
        match self.reopen_old().await {
            Ok(old) => {
                resume(storage, old, &probe).await;
                Err(why)
            }
            Err(reopen) => {
                *storage.probe.lock() = Some(probe.0);
                Err(format!(
                    "{why}; the old version cannot be opened again either ({reopen}), so all calls \
                     wait: correct the configuration and reload"
                ))
            }
        }
    }

    async fn open_new(
        &self,
        storage: &ReloadableStorage,
        probe: &Probe,
    ) -> Result<StorageAndLock, String> {
        let opened = self.new.provider.open(self.settings.clone()).await;
        let opened = opened.map_err(|error| cannot_open(&error))?;
        let new = opened.storage.ok_or("the new version provides no storage")?;
        check_or_close(storage, &new, opened.ha_lock.is_some(), probe).await?;
        Ok((new, opened.ha_lock))
    }

    async fn reopen_old(&self) -> Result<StorageAndLock, String> {
        let provider = self.old.ok_or("it is not a loaded plugin")?;
        let settings = self.provider.state.lock().settings.clone();
        let mut tries = 0;
        loop {
            tries += 1;
            match provider.open(settings.clone()).await {
                Ok(opened) => {
                    let storage = opened.storage.ok_or("it provides no storage")?;
                    return Ok((storage, opened.ha_lock));
                }
                Err(error) if tries >= REOPEN_TRIES => return Err(error.to_string()),
                Err(_in_use) => tokio::time::sleep(REOPEN_PAUSE).await,
            }
        }
    }
}

/// Deletes the reload's test entry and puts an opened storage plugin into the empty slot, so that
/// calls continue.
async fn resume(storage: &ReloadableStorage, (plugin, ha_lock): StorageAndLock, probe: &Probe) {
    probe.remove(plugin.as_ref()).await;
    storage.replace_ha_lock(ha_lock);
    storage.slot.fill(plugin);
}

fn replace_ha_lock(lock: &ReloadableHaLock, opened: Opened) -> Result<(), String> {
    let new = opened.ha_lock.ok_or("the new version provides no HA lock")?;
    lock.replace(Some(new));
    Ok(())
}

/// Replaces a seal's plugin if the new version unwraps what the old one wrapped, such as the root
/// key. If the old version wraps nothing, the new one must unwrap the last blob and one of its own.
async fn replace_seal(seal: &ReloadableSeal, opened: Opened) -> Result<(), String> {
    let new = opened.seal.ok_or("the new version provides no seal")?;
    let op = || Op::within(CHECK_TIME_MAX);
    let status = new.status(op()).await.map_err(|error| unhealthy(&error.to_string()))?;
    if !status.healthy {
        return Err(unhealthy(&status.detail));
    }
    let old = seal.slot.plugin().ok_or("the old version is not open")?;
    let probe = Secret::new(SEAL_PROBE.to_vec());
    let other_key =
        |error| format!("the new version cannot unwrap what the old one wrapped: {error}");
    let blob = match old.wrap(op(), &probe, b"reload").await {
        Ok(blob) => blob,
        // The reload may be the repair, for example after the old credentials were revoked.
        Err(_broken) => {
            let last_blob = seal.last_blob.lock().clone();
            if let Some((blob, aad)) = last_blob {
                new.unwrap(op(), &blob, &aad).await.map_err(other_key)?;
            }
            let blob = new.wrap(op(), &probe, b"reload").await;
            blob.map_err(|error| format!("neither version can wrap a test value: {error}"))?
        }
    };
    match new.unwrap(op(), &blob, b"reload").await {
        Ok(plain) if plain == probe => (),
        Ok(_) => return Err("the new version unwraps a test value to another value".to_owned()),
        Err(error) => return Err(other_key(error)),
    }
    drop(old);
    // Seals have no `close`. The last reference closes the old version.
    seal.slot.replace(new, RUNNING_CALLS_MAX).await;
    Ok(())
}

/// Checks that the new version of a storage plugin is healthy, and has the data and the HA lock of
/// the old version. Closes the new version otherwise.
async fn check_or_close(
    storage: &ReloadableStorage,
    new: &Arc<dyn Storage>,
    has_ha_lock: bool,
    probe: &Probe,
) -> Result<(), String> {
    let checked = match check_health(storage, new.as_ref()).await {
        Ok(()) if storage.has_ha_lock() && !has_ha_lock => {
            Err("the new version provides no HA lock; restart the server to use it".to_owned())
        }
        Ok(()) => probe.check(new.as_ref()).await,
        unhealthy => unhealthy,
    };
    if checked.is_err() {
        close(new.as_ref()).await;
    }
    checked
}

async fn check_health(storage: &ReloadableStorage, new: &dyn Storage) -> Result<(), String> {
    if new.capabilities() != storage.capabilities() {
        return Err(
            "the new version has other capabilities; restart the server to use it".to_owned()
        );
    }
    let health = new.health(Op::within(CHECK_TIME_MAX)).await;
    health.map_err(|error| unhealthy(&error.to_string()))
}

/// A test entry with a random value. It shows whether a reloaded plugin sees the same data. A copy
/// or an older state of the data lacks the entry.
struct Probe(Entry);

impl Probe {
    /// Returns the storage key of a test entry. It contains the random value, because several nodes
    /// may reload the plugin of a shared storage at the same time.
    fn key(value: &[u8]) -> String {
        format!("{PROBE_PREFIX}{}", hex::encode(value))
    }

    async fn write(old: &dyn Storage) -> Result<Self, String> {
        let value: [u8; 16] = crypto::random::bytes();
        let value = Bytes::copy_from_slice(&value);
        let written = old.put(Op::within(CHECK_TIME_MAX), &Self::key(&value), value.clone()).await;
        let failed = |error| format!("a test write of the old version failed: {error}");
        Ok(Self(Entry { value, version: written.map_err(failed)? }))
    }

    async fn check(&self, new: &dyn Storage) -> Result<(), String> {
        let read = new.get(Op::within(CHECK_TIME_MAX), &Self::key(&self.0.value)).await;
        let found = read.map_err(|error| format!("a test read of the new version failed: {error}"));
        match found? {
            Some(entry) if entry == self.0 => Ok(()),
            // Commits check versions that were read with the old plugin.
            Some(entry) if entry.value == self.0.value => Err(
                "the new version of the plugin reports other versions of the stored values; restart \
                 the server to use it"
                    .to_owned(),
            ),
            _ => Err("the new version does not see the data of the old one; check its settings \
                      and grants"
                .to_owned()),
        }
    }

    async fn remove(&self, storage: &dyn Storage) {
        let key = Self::key(&self.0.value);
        if let Err(error) = storage.delete(Op::within(CHECK_TIME_MAX), &key).await {
            tracing::warn!(
                %error,
                key,
                "cannot delete the storage entry that tested a reloaded plugin; no action is \
                 needed"
            );
        }
    }
}

fn cannot_open(error: &plugin_api::Error) -> String {
    format!("the new version cannot be opened: {error}")
}

fn unhealthy(why: &str) -> String {
    format!("the new version is unhealthy: {why}")
}

async fn close(storage: &dyn Storage) {
    if let Err(error) = storage.close().await {
        tracing::warn!(
            %error,
            "cannot close an unused version of the storage plugin; its files and connections may \
             stay open until the server restarts"
        );
    }
}
