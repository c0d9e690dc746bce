//! The open providers of a running server, their status, and their replacement by a reload.
//!
//! Each stanza has its own instance. Bundled providers and plugins take the same steps, except
//! where `reload.rs` and `reload/service.rs` name a difference.
//!
//! - `source.rs`: the code and settings of a stanza. `reload.rs`: checks and applies their changes.
//! - `storage.rs`, `ha_lock.rs`, `seal.rs`: implement the contracts by calls of the open instance.
//! - `slot.rs`: replaces a storage while calls are running. `seen.rs`: identifies a broken one's data.
//! - `metrics.rs`: statistics about calls. `failures.rs`: log lines about failed calls.
//! - `status.rs`: `sys/plugins/runtime`.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use parking_lot::Mutex;
use plugin_api::{ErrorKind, HaLock, Op, Properties, Provider, Seal, Settings, Storage, Transport};

use crate::{
    Catalog, Error, LoadedPlugin, PluginSpec, ProviderKind,
    runtime::{
        ha_lock::ReloadableHaLock,
        metrics::ProviderMetrics,
        seal::{MeasuredSeal, logins::Rejections, retrying::RetryingSeal},
        source::Source,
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
mod source;
mod status;
mod storage;

pub use crate::runtime::reload::{Change, Refusal, StagedProviders, StagedSeal};

/// Time after which a seal continues to open in the background.
const SEAL_OPEN_WAIT: Duration = Duration::from_secs(10);

/// Opens the providers of a server, and keeps track of those in use.
pub struct Runtime {
    catalog: Mutex<Catalog>,
    open: Mutex<Vec<Arc<OpenProvider>>>,
    /// The last file that a reload has loaded for each plugin, even if the reload was refused. The
    /// next reload reuses it, because a native library can never be unloaded.
    last_loaded: Mutex<Vec<(PluginSpec, LoadedPlugin)>>,
    /// The credentials of seals that their KMS has rejected.
    rejections: Arc<Rejections>,
}

/// An open storage, with the HA lock of the same provider if it has one.
pub struct OpenedStorage {
    /// Storage interface of the opened provider.
    pub storage: Arc<dyn Storage>,
    /// HA lock of the provider, if its stanza enables it.
    pub ha_lock: Option<Arc<dyn HaLock>>,
}

/// A provider that has an open instance.
pub struct ProviderInUse {
    /// Label of the provider's stanza.
    pub label: String,
    /// The provider that opened the instance.
    pub provider: Arc<dyn Provider>,
    /// Settings with which the current instance was opened.
    pub settings: Settings,
}

/// The provider of one stanza.
struct OpenProvider {
    kind: ProviderKind,
    /// The name of a seal, or the label of another stanza.
    name: String,
    contract: Contract,
    metrics: Arc<ProviderMetrics>,
    state: Mutex<ProviderState>,
}

/// The wrapper through which the server calls an open provider.
enum Contract {
    Storage(Arc<ReloadableStorage>),
    HaLock(Arc<ReloadableHaLock>),
    Seal(Arc<MeasuredSeal>),
}

/// A seal that is in service.
struct RunningSeal {
    provider: Arc<OpenProvider>,
    seal: Arc<MeasuredSeal>,
}

/// The part of an [`OpenProvider`] that a reload changes.
struct ProviderState {
    source: Source,
    /// Number of the instance in use. It starts at 1 and grows with each replacement.
    generation: u64,
    opened_at: Timestamp,
    /// Why the last reload has not replaced the instance.
    reload_error: Option<String>,
    refused: Option<RefusedSource>,
}

/// The source of a storage or HA lock that the last reload has tried and refused.
#[derive(Clone)]
struct RefusedSource {
    source: Source,
    why: Refusal,
}

impl OpenProvider {
    fn new(
        name: &str,
        source: Source,
        contract: Contract,
        metrics: Arc<ProviderMetrics>,
    ) -> Arc<Self> {
        let kind = source.kind;
        let opened_at = Timestamp::now();
        let state =
            ProviderState { source, generation: 1, opened_at, reload_error: None, refused: None };
        Arc::new(Self { kind, name: name.to_owned(), contract, metrics, state: Mutex::new(state) })
    }

    fn source(&self) -> Source {
        self.state.lock().source.clone()
    }

    /// Returns `false` after a reload that could open neither the new nor the old storage.
    fn has_instance(&self) -> bool {
        match &self.contract {
            Contract::Storage(storage) => storage.slot.plugin().is_some(),
            Contract::HaLock(_) | Contract::Seal(_) => true,
        }
    }
}

impl Runtime {
    /// Creates a plugin runtime without open providers.
    pub fn new(catalog: Catalog) -> Self {
        Self {
            catalog: Mutex::new(catalog),
            open: Mutex::default(),
            last_loaded: Mutex::default(),
            rejections: Arc::default(),
        }
    }

    /// Returns the providers whose code is loaded.
    pub fn catalog(&self) -> Catalog {
        self.catalog.lock().clone()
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
        let catalog = self.catalog();
        let source = Source::new(&catalog, ProviderKind::Storage, label, settings.clone())?;
        let (opened, ha_lock) = catalog.storage(label, settings, transport).await?;

        let metrics = ProviderMetrics::new(ProviderKind::Storage, label);
        let ha_lock = ha_lock.map(|lock| Arc::new(ReloadableHaLock::new(lock, &metrics)));
        let is_permanent = source.is_irreplaceable();
        let storage = ReloadableStorage::new(opened, ha_lock.clone(), is_permanent, &metrics);
        let storage = Arc::new(storage);

        let contract = Contract::Storage(Arc::clone(&storage));
        self.open.lock().push(OpenProvider::new(label, source, contract, metrics));
        Ok(OpenedStorage { storage, ha_lock: ha_lock.map(|lock| lock as _) })
    }

    /// Opens the provider of an `ha_storage` stanza.
    pub async fn ha_lock(&self, label: &str, settings: Settings) -> Result<Arc<dyn HaLock>, Error> {
        let catalog = self.catalog();
        let source = Source::new(&catalog, ProviderKind::HaLock, label, settings.clone())?;
        let opened = catalog.ha_lock(label, settings).await?;
        Ok(self.add_lock(source, opened))
    }

    /// Opens a clustered storage for an `ha_storage` stanza. The result has an HA lock.
    pub async fn clustered_lock(
        &self,
        label: &str,
        settings: Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<OpenedStorage, Error> {
        let kind = ProviderKind::HaLock;
        let catalog = self.catalog();
        let source = Source::new(&catalog, kind, label, settings.clone())?;
        let (storage, lock) = catalog.storage(label, settings, Some(transport)).await?;

        let lock = lock.ok_or_else(|| Error::WrongKind { kind, label: label.to_owned() })?;
        Ok(OpenedStorage { storage, ha_lock: Some(self.add_lock(source, lock)) })
    }

    /// Puts the HA lock of an `ha_storage` stanza into service.
    fn add_lock(&self, source: Source, opened: Arc<dyn HaLock>) -> Arc<dyn HaLock> {
        let label = source.label.clone();
        let metrics = ProviderMetrics::new(ProviderKind::HaLock, &label);
        let lock = Arc::new(ReloadableHaLock::new(opened, &metrics));

        let contract = Contract::HaLock(Arc::clone(&lock));
        self.open.lock().push(OpenProvider::new(&label, source, contract, metrics));
        lock
    }

    /// Opens a new instance for a `seal` stanza, without putting it into service.
    ///
    /// Succeeds even if the KMS is down or denies access; the seal's calls then return that error.
    /// If the provider allows only one instance, returns the running one.
    pub async fn seal(&self, label: &str, settings: Settings) -> Result<Arc<dyn Seal>, Error> {
        let source = Source::new(&self.catalog(), ProviderKind::Seal, label, settings)?;
        let opened = self.open_seal(&source).await;
        let running = self.running_seal(&source);

        match (opened, running) {
            (Ok(seal), _) => Ok(Arc::new(seal)),
            // A conflict means that the provider allows only one instance.
            (Err(error), Some(running)) if error.kind == ErrorKind::Conflict => Ok(running.seal),
            (Err(error), _) => Err(source.open_error(error)),
        }
    }

    /// Reports whether [`seal`](Self::seal) would send a PIN that was already rejected under other
    /// settings. A *PIN* is any setting whose wrong value can lock the service after a few logins.
    /// Returns `false` if a running seal has exactly these settings.
    pub fn would_repeat_pin(&self, label: &str, settings: Settings) -> bool {
        let source = Source::new(&self.catalog(), ProviderKind::Seal, label, settings);
        source.is_ok_and(|source| {
            self.running_seal(&source).is_none() && self.rejections.would_repeat_pin(source)
        })
    }

    /// Returns the provider and the current settings of each open instance.
    pub fn in_use(&self) -> Vec<ProviderInUse> {
        self.all()
            .into_iter()
            .map(|open| open.source())
            .map(|Source { label, provider, settings, .. }| ProviderInUse {
                label,
                provider,
                settings,
            })
            .collect()
    }

    /// Fails if the catalog has no provider with this kind and label.
    pub fn find(&self, kind: ProviderKind, label: &str) -> Result<(), Error> {
        self.catalog.lock().find(kind, label).map(drop)
    }

    /// Opens a seal, and waits at most [`SEAL_OPEN_WAIT`] for the result.
    async fn open_seal(&self, source: &Source) -> plugin_api::Result<RetryingSeal> {
        let op = Op::within(SEAL_OPEN_WAIT);
        RetryingSeal::open(op, source.clone(), Arc::clone(&self.rejections)).await
    }

    /// Returns a copy of the list of open providers, so that the caller holds no lock.
    fn all(&self) -> Vec<Arc<OpenProvider>> {
        self.open.lock().clone()
    }

    /// Finds an open provider by its kind and name.
    fn running(&self, kind: ProviderKind, name: &str) -> Option<Arc<OpenProvider>> {
        self.all().into_iter().find(|open| open.kind == kind && open.name == name)
    }

    /// Finds a seal by its code and settings, whatever its name.
    fn running_seal(&self, source: &Source) -> Option<RunningSeal> {
        self.all().iter().find_map(|open| match &open.contract {
            Contract::Seal(seal) if open.source() == *source => {
                Some(RunningSeal { provider: Arc::clone(open), seal: Arc::clone(seal) })
            }
            _ => None,
        })
    }
}

/// Reports whether a service has answered, but does not accept the credentials for the call.
const fn is_denial(error: &plugin_api::Error) -> bool {
    matches!(error.kind, ErrorKind::Unauthenticated | ErrorKind::PermissionDenied)
}
