//! The open providers of a running server, their status, and their replacement by a reload.
//!
//! ```text
//! stanza ──▶ catalog ──▶ open ──▶ slot ◀── calls
//!                                  ▲
//! reload: load ─▶ open ─▶ check ───┘ replace the plugin, wait for its calls, close it
//! ```
//!
//! - `slot.rs`: replaces an open plugin while calls are running.
//! - `storage.rs`, `ha_lock.rs`, `seal.rs`: implement the contracts by calls of the current plugin.
//! - `metrics.rs`: statistics about calls. `failures.rs`: log lines about failed calls.
//! - `reload.rs`: loads and checks a new version. `seen.rs`: identifies the data of a broken storage.
//! - `status.rs`: `sys/plugins/runtime`.

use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;
use plugin_api::{HaLock, Properties, Provider, Seal, Settings, Storage, Transport};

use crate::{
    Catalog, EarlierContract, Error, LoadedPlugin, PluginSpec, ProviderKind,
    runtime::{
        ha_lock::ReloadableHaLock, metrics::ProviderMetrics, seal::ReloadableSeal,
        storage::ReloadableStorage,
    },
};

mod failures;
mod ha_lock;
mod metrics;
mod reload;
mod seal;
mod seen;
mod slot;
mod status;
mod storage;

pub use crate::runtime::reload::{Change, ReloadRequest, ReloadResult};

/// Opens the providers of a server and replaces their plugins.
pub struct Runtime {
    catalog: Mutex<Catalog>,
    open: Mutex<Vec<Arc<OpenProvider>>>,
    /// Plugins that a reload loaded but could not use. The next reload may use them.
    spare: Mutex<Vec<(PluginSpec, LoadedPlugin)>>,
    /// Held during a reload, so that reloads run one after the other.
    reloading: tokio::sync::Mutex<()>,
}

/// An open storage, with the HA lock of the same provider if it has one.
pub struct OpenedStorage {
    /// Storage interface of the opened provider.
    pub storage: Arc<dyn Storage>,
    /// HA lock of the provider, if its stanza enables it.
    pub ha_lock: Option<Arc<dyn HaLock>>,
}

/// An open provider. Its plugin may be replaced.
struct OpenProvider {
    kind: ProviderKind,
    name: String,
    contract: Contract,
    metrics: Arc<ProviderMetrics>,
    state: Mutex<ProviderState>,
}

enum Contract {
    Storage(Arc<ReloadableStorage>),
    HaLock(Arc<ReloadableHaLock>),
    Seal(Arc<ReloadableSeal>),
}

struct ProviderState {
    /// Settings that the current version of the plugin was opened with.
    settings: Settings,
    /// Number of the plugin version in use. It starts at 1 and grows with each replacement.
    generation: u64,
    opened_at: Timestamp,
    /// Why the last reload of the plugin failed, if it did.
    reload_error: Option<String>,
}

impl OpenProvider {
    /// Reports whether a plugin is open. There is none after a reload that could open neither the
    /// new nor the old version.
    fn has_plugin(&self) -> bool {
        match &self.contract {
            Contract::Storage(storage) => storage.slot.plugin().is_some(),
            Contract::HaLock(lock) => lock.plugin().is_some(),
            Contract::Seal(seal) => seal.slot.plugin().is_some(),
        }
    }

    /// Reports whether a plugin is open with these settings, or with any if `None`.
    fn is_opened_with(&self, settings: Option<&Settings>) -> bool {
        self.has_plugin() && settings.is_none_or(|it| *it == self.state.lock().settings)
    }
}

impl Runtime {
    /// Creates a plugin runtime without open providers.
    pub fn new(catalog: Catalog) -> Self {
        Self {
            catalog: Mutex::new(catalog),
            open: Mutex::default(),
            spare: Mutex::default(),
            reloading: Default::default(),
        }
    }

    /// Returns the properties of a storage backend.
    pub fn properties(&self, label: &str) -> Properties {
        self.catalog.lock().properties(label)
    }

    /// Opens the provider of a `storage` stanza. A clustered storage needs a `transport` to its
    /// other nodes.
    pub async fn storage(
        &self,
        label: &str,
        settings: Settings,
        transport: Option<Arc<dyn Transport>>,
    ) -> Result<OpenedStorage, Error> {
        let catalog = self.catalog.lock().clone();
        let (opened, ha_lock) = catalog.storage(label, settings.clone(), transport).await?;
        let metrics = ProviderMetrics::new(ProviderKind::Storage, label);
        let bundled = catalog.loaded_as(ProviderKind::Storage, label).is_none();
        let ha_lock = ha_lock.map(|lock| Arc::new(ReloadableHaLock::new(lock, &metrics)));
        let storage = ReloadableStorage::new(opened, ha_lock.clone(), bundled, &metrics);
        let storage = Arc::new(storage);
        let contract = Contract::Storage(Arc::clone(&storage));
        self.add(ProviderKind::Storage, label, contract, metrics, settings);
        Ok(OpenedStorage { storage, ha_lock: ha_lock.map(|lock| lock as _) })
    }

    /// Opens the provider of an `ha_storage` stanza. Fails if the open storage serves only a single
    /// node.
    pub async fn ha_lock(&self, label: &str, settings: Settings) -> Result<Arc<dyn HaLock>, Error> {
        let catalog = self.catalog.lock().clone();
        for (spec, loaded) in catalog.loaded() {
            if let Some(contract) = self.single_node_contract(spec, loaded) {
                return Err(Error::SingleNode { storage: spec.name.clone(), contract });
            }
        }
        let opened = catalog.ha_lock(label, settings.clone()).await?;
        let metrics = ProviderMetrics::new(ProviderKind::HaLock, label);
        let lock = Arc::new(ReloadableHaLock::new(opened, &metrics));
        self.add(
            ProviderKind::HaLock,
            label,
            Contract::HaLock(Arc::clone(&lock)),
            metrics,
            settings,
        );
        Ok(lock)
    }

    /// Opens the provider of a `seal` stanza.
    pub async fn seal(&self, label: &str, settings: Settings) -> Result<Arc<dyn Seal>, Error> {
        let catalog = self.catalog.lock().clone();
        let opened = catalog.seal(label, settings.clone()).await?;
        let metrics = ProviderMetrics::new(ProviderKind::Seal, label);
        let seal = Arc::new(ReloadableSeal::new(opened, &metrics));
        // A reload of other seals opens this one again, and nothing may use it afterwards.
        for earlier in self.open_providers(ProviderKind::Seal, label) {
            if let Contract::Seal(known) = &earlier.contract
                && earlier.is_opened_with(Some(&settings))
            {
                seal.last_blob.lock().clone_from(&known.last_blob.lock());
            }
        }
        self.add(ProviderKind::Seal, label, Contract::Seal(Arc::clone(&seal)), metrics, settings);
        Ok(seal)
    }

    /// Reports whether the provider of a seal is a program of its own.
    pub fn is_program(&self, label: &str) -> bool {
        self.catalog.lock().is_program(ProviderKind::Seal, label)
    }

    /// Returns the label, the provider and the current settings of each open instance.
    pub fn in_use(&self) -> Vec<(String, Arc<dyn Provider>, Settings)> {
        let catalog = self.catalog.lock().clone();
        let open = self.open.lock().clone();
        let describe = |open: &Arc<OpenProvider>| {
            let provider = catalog.find(open.kind, &open.name).ok()?;
            Some((open.name.clone(), Arc::clone(provider), open.state.lock().settings.clone()))
        };
        open.iter().filter_map(describe).collect()
    }

    /// Closes the seals that are no longer in use.
    pub fn close_unused_seals(&self) {
        let is_used = |it: &Arc<OpenProvider>| match &it.contract {
            Contract::Seal(seal) => Arc::strong_count(seal) > 1,
            Contract::Storage(_) | Contract::HaLock(_) => true,
        };
        self.open.lock().retain(is_used);
    }

    /// Fails if the catalog has no provider with this kind and label.
    pub fn find(&self, kind: ProviderKind, label: &str) -> Result<(), Error> {
        self.catalog.lock().find(kind, label).map(drop)
    }

    fn add(
        &self,
        kind: ProviderKind,
        name: &str,
        contract: Contract,
        metrics: Arc<ProviderMetrics>,
        settings: Settings,
    ) {
        let opened_at = Timestamp::now();
        let state = ProviderState { settings, generation: 1, opened_at, reload_error: None };
        let state = Mutex::new(state);
        let provider = OpenProvider { kind, name: name.to_owned(), contract, metrics, state };
        self.open.lock().push(Arc::new(provider));
    }

    /// Returns the contract of a plugin that is the open storage and serves only a single node.
    fn single_node_contract(
        &self,
        spec: &PluginSpec,
        loaded: &LoadedPlugin,
    ) -> Option<EarlierContract> {
        let is_open = !self.open_providers(spec.kind, &spec.name).is_empty();
        loaded.earlier_contract.filter(|_| is_open && spec.kind == ProviderKind::Storage)
    }

    /// Returns the open providers with this kind and name. Several stanzas can use the same seal.
    fn open_providers(&self, kind: ProviderKind, name: &str) -> Vec<Arc<OpenProvider>> {
        let open = self.open.lock();
        open.iter().filter(|it| it.kind == kind && it.name == name).cloned().collect()
    }
}
