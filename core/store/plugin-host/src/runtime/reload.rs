//! Replaces the providers whose code or settings have changed, stanza by stanza.
//!
//! The caller uses [`StagedProviders`] in this order: `load`, `seal`, `backend`, `commit`.
//!
//! A new seal or HA lock is opened beside the old one, and goes into service with the commit. A
//! storage that can be opened only once cannot be checked in advance, so its replacement is the
//! last step that may fail.
//!
//! A [`Refusal`] says why a new storage or HA lock has failed its checks.
//! [`StagedProviders::backend`] turns it into a [`Change`], with which the reload continues, or
//! into an error, which drops the whole reload.

mod comparison;
mod ha_lock;
mod probe;
mod refusal;
mod service;
mod storage;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use plugin_api::{ErrorKind, Existing, HaLock, Op, Opened, Placement, Seal, Settings};
use tokio::time::timeout;

pub use self::refusal::Refusal;
use self::{service::Service, storage::StorageReload};
use super::{
    Contract, OpenProvider, RefusedSource, RunningSeal,
    metrics::ProviderMetrics,
    seal::{
        MeasuredSeal,
        retrying::{Handover, RetryingSeal},
    },
    source::Source,
};
use crate::{Catalog, Error, LoadedPlugin, PluginSpec, ProviderKind, Runtime};

/// Maximum time for which a reload waits for running calls of the old instance.
const RUNNING_CALLS_MAX: Duration = Duration::from_secs(30);
/// Time limit of each call that checks the old or new instance during a reload.
const CHECK_TIME_MAX: Duration = Duration::from_secs(10);

const NEW_TABLES: Refusal = Refusal::OtherData("the new settings select new tables");

/// The providers of a new configuration, before they are in use. Only one may exist at a time.
/// Dropping it without a commit keeps the old seals and HA lock.
pub struct StagedProviders<'r> {
    runtime: &'r Runtime,
    catalog: Catalog,
    /// All seals of the new configuration: the kept instances and the new ones.
    seals: Vec<Arc<OpenProvider>>,
    /// The running seals that must close before their replacements can open.
    handovers: Vec<StagedHandover>,
    ha_lock: Option<StagedLock>,
    /// The running providers that this reload would replace. Their status shows the reason if the
    /// reload is dropped.
    outdated: Vec<Arc<OpenProvider>>,
}

/// The seal of one stanza of the new configuration.
pub struct StagedSeal {
    /// The running seal, or a new one that the caller must check.
    pub seal: Arc<dyn Seal>,
    /// Whether the seal is the running one or a replacement.
    pub change: Change,
}

/// A running seal that allows no second instance, and so closes for its replacement.
struct StagedHandover {
    running: Arc<OpenProvider>,
    /// Dropped with the reload, which lets the running seal open again.
    _handover: Arc<Handover>,
}

/// The checked replacement of the running HA lock.
struct StagedLock {
    running: Arc<OpenProvider>,
    source: Source,
    new: Arc<dyn HaLock>,
}

/// The effect of a reload on one stanza. After `NeedsRestart`, `Kept` and `Refused`, the old
/// instance stays and the reload continues. The server logs a warning for the first two. For
/// `Refused` it logs an error, and reports the reload as refused.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Change {
    /// The stanza keeps its instance, because nothing has changed.
    None,
    /// The stanza gets a new instance.
    Replaced,
    /// The stanza keeps its instance, because only a restart can apply the change. The new
    /// settings lead to the same data.
    NeedsRestart,
    /// The stanza keeps its instance for this reason. The new settings may lead to other data or to
    /// another HA lock, so a restart of one node can split its cluster.
    Kept(String),
    /// An unchanged plugin file keeps its instance for this reason: a check with its new settings
    /// has failed, or they need a restart. The settings may be meant for a migration, so the reload
    /// continues.
    Refused(String),
}

impl<'r> StagedProviders<'r> {
    /// Begins a reload that takes its providers from `catalog`.
    pub fn new(runtime: &'r Runtime, catalog: Catalog) -> Self {
        for open in runtime.all() {
            let mut state = open.state.lock();
            state.reload_error = None;
            state.refused = None;
        }

        Self {
            runtime,
            catalog,
            seals: Vec::new(),
            handovers: Vec::new(),
            ha_lock: None,
            outdated: Vec::new(),
        }
    }

    /// Returns the providers of the new configuration.
    pub const fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Adds the file of a `plugin` stanza to the catalog. Loads it only if it has changed.
    pub async fn load(&mut self, spec: PluginSpec) -> Result<(), Error> {
        match self.runtime.load(&spec).await {
            Ok(loaded) => {
                self.catalog.replace(spec, loaded);
                Ok(())
            }
            Err(error) => {
                let users = self.runtime.all().into_iter().filter(|open| open.source().uses(&spec));
                self.outdated.extend(users);
                Err(error)
            }
        }
    }

    /// Returns the provider of a `seal` stanza: the running one, or a new one that the caller must check.
    ///
    /// If the provider allows only one instance, the first call of the new seal closes the old one.
    /// The old seal opens again if the reload is dropped.
    pub async fn seal(
        &mut self,
        name: &str,
        label: &str,
        settings: Settings,
    ) -> Result<StagedSeal, Error> {
        let source = Source::new(&self.catalog, ProviderKind::Seal, label, settings)?;

        // An unchanged seal keeps its instance, unless that instance must close so that the new
        // seal of an earlier stanza can open.
        if let Some(RunningSeal { provider, seal }) = self.runtime.running_seal(&source)
            && !self.handovers.iter().any(|handover| Arc::ptr_eq(&handover.running, &provider))
        {
            self.seals.push(provider);
            return Ok(StagedSeal { seal, change: Change::None });
        }

        let old = self.runtime.running(ProviderKind::Seal, name);
        self.outdated.extend(old.clone());

        // A health check may have tried the new credentials before the KMS knew them. So the reload
        // tries them once more, even if they were rejected.
        self.runtime.rejections.allow_retry(source.clone());
        let mut opened = self.runtime.open_seal(&source).await;

        // A conflict means that only one instance may be open.
        if opened.as_ref().is_err_and(|error| error.kind == ErrorKind::Conflict)
            && let Some(old) = &old
            && let Some(successor) = self.stage_handover(old, &source)
        {
            opened = Ok(successor);
        }
        let opened = opened.map_err(|error| source.open_error(error))?;

        let metrics = ProviderMetrics::new(ProviderKind::Seal, label);
        let seal = Arc::new(MeasuredSeal::new(opened, &metrics));
        let new = OpenProvider::new(name, source, Contract::Seal(Arc::clone(&seal)), metrics);
        // The new provider starts at generation 1, so this gives it the old generation plus 1.
        let old_generation = old.map_or(0, |old| old.state.lock().generation);
        new.state.lock().generation += old_generation;

        self.seals.push(new);
        Ok(StagedSeal { seal, change: Change::Replaced })
    }

    /// Returns a seal whose first call closes `old`, and opens `source` in its place. Returns
    /// `None` if an earlier stanza has kept `old`.
    fn stage_handover(&mut self, old: &Arc<OpenProvider>, source: &Source) -> Option<RetryingSeal> {
        let Contract::Seal(exclusive) = &old.contract else { return None };
        if contains(&self.seals, old) {
            return None;
        }

        let successor = exclusive.seal.successor(source.clone());
        let running = Arc::clone(old);
        self.handovers.push(StagedHandover { running, _handover: successor.handover });
        Some(successor.seal)
    }

    /// Applies the new settings of the `storage` or `ha_storage` stanza.
    ///
    /// A storage that passes the checks is replaced at once, and an HA lock with the commit. If the
    /// checks fail, the old instance stays, and the result says why. That is an error only if the
    /// plugin file has changed.
    pub async fn backend(
        &mut self,
        kind: ProviderKind,
        label: &str,
        settings: Settings,
    ) -> Result<Change, Error> {
        let Some(open) = self.runtime.running(kind, label) else {
            return Ok(Change::Kept(format!("no {kind} of this type is running")));
        };

        let old = open.source();
        let new = Source::new(&self.catalog, kind, label, settings)?;
        if new == old && open.has_instance() {
            return Ok(Change::None);
        }
        if has_other_directory(&old, &new) {
            return Ok(Change::Kept("the new settings name another directory".to_owned()));
        }
        if old.is_irreplaceable() {
            return Ok(Change::NeedsRestart);
        }

        self.outdated.push(Arc::clone(&open));
        let Err(refusal) = self.replace(&open, &new).await else { return Ok(Change::Replaced) };
        let why = refusal.to_string();
        open.record_refusal(&new, &refusal);

        // Only a new plugin file that does not pass fails the whole reload.
        let is_plugin = new.plugin.is_some();
        if is_plugin && !new.has_code_of(&old) {
            return Err(Error::Reload { kind, name: new.label, why });
        }
        Ok(match refusal {
            // Only these two refusals have another result for a plugin file than for a bundled
            // provider.
            Refusal::NeedsRestart(_) | Refusal::Failed(_) if is_plugin => Change::Refused(why),
            // The checks have shown the same data and the same lock, so a restart is safe.
            Refusal::NeedsRestart(_) => Change::NeedsRestart,
            // The checks have found other data, another lock or a replica, or had no result. So a
            // restart may not be safe.
            Refusal::OtherData(_)
            | Refusal::OtherLock
            | Refusal::ReadOnly(_)
            | Refusal::Failed(_) => Change::Kept(why),
        })
    }

    /// Puts the new providers into service. An old seal closes when its last user drops it.
    pub fn commit(self) {
        // The storage was already replaced by `backend`, so only the HA lock and the seals remain.
        if let Some(StagedLock { running, source, new }) = self.ha_lock
            && let Contract::HaLock(lock) = &running.contract
        {
            lock.replace(Some(new));
            running.record_replacement(source);
        }

        let mut all = self.runtime.all();
        for seal in self.seals.iter().filter(|seal| !contains(&all, seal)) {
            seal.log_replacement();
        }

        // This also removes the seals that have no stanza any more.
        all.retain(|open| open.kind != ProviderKind::Seal);
        all.extend(self.seals);

        *self.runtime.open.lock() = all;
        *self.runtime.catalog.lock() = self.catalog;
    }

    /// Shows in the status of the old providers why the whole reload is dropped instead of
    /// committed. The cause can be any error, and need not be a [`Refusal`].
    pub fn note_refusal(&self, why: &str) {
        for open in &self.outdated {
            open.state.lock().reload_error = Some(why.to_owned());
        }
    }

    /// Replaces a storage, or stages an HA lock. An error says why the old instance stays.
    async fn replace(&mut self, open: &Arc<OpenProvider>, new: &Source) -> Result<(), Refusal> {
        let old = open.source();
        let service = Service::between(&old, new);
        if new.settings != old.settings {
            check_tables_exist(new, service).await?;
        }

        match &open.contract {
            Contract::Storage(storage) => {
                let is_shared = storage.ha_lock.is_some()
                    || self.runtime.all().iter().any(|open| open.kind == ProviderKind::HaLock);
                StorageReload { provider: open, storage, is_shared, service }.run(new).await?;
                open.record_replacement(new.clone());
            }
            Contract::HaLock(old) => {
                let opened = new.open().await.map_err(|error| cannot_open(&error))?;
                let lock = opened.ha_lock.ok_or("the new instance provides no HA lock")?;
                ha_lock::check(old.plugin().as_deref(), lock.as_ref(), service).await?;

                let running = Arc::clone(open);
                self.ha_lock = Some(StagedLock { running, source: new.clone(), new: lock });
            }
            Contract::Seal(_) => return Err("a seal is no backend".into()),
        }
        Ok(())
    }
}

fn contains(providers: &[Arc<OpenProvider>], wanted: &Arc<OpenProvider>) -> bool {
    providers.iter().any(|provider| Arc::ptr_eq(provider, wanted))
}

/// Reports whether the new settings of a local storage name another data directory.
fn has_other_directory(old: &Source, new: &Source) -> bool {
    let Some(name) = new.provider.properties().directory_setting else { return false };
    old.settings.clone().take(name) != new.settings.clone().take(name)
}

/// Fails if `Provider::open` would create tables with the new settings, which a reload must not do
/// in another database. Also fails if the settings may select another service and cannot be opened.
async fn check_tables_exist(new: &Source, service: Service) -> Result<(), Refusal> {
    if new.provider.properties().placement != Placement::Shared {
        return Ok(());
    }

    // The new settings may name a service that does not run yet. The time limit keeps it from
    // delaying the new seals, which wait for the commit.
    let opening = timeout(CHECK_TIME_MAX, new.provider.open_existing(new.settings.clone()));
    let late = |_| Err(plugin_api::Error::new(ErrorKind::Timeout, "its service does not respond"));
    match opening.await.unwrap_or_else(late) {
        Ok(Existing::NoTables(_)) => return Err(NEW_TABLES),
        Ok(Existing::Open(Opened { storage: Some(opened), .. })) => {
            storage::close(opened.as_ref()).await
        }
        // The settings may select other data, so any error ends the attempt. Even a conflict does:
        // it means that another server uses that data, and closing the old instance would not help.
        Err(error) if service == Service::MayDiffer => return Err(cannot_open(&error).into()),
        _ => (),
    }
    Ok(())
}

impl Runtime {
    /// Loads a plugin's file, unless it is loaded already. Native libraries are never unloaded, so
    /// a second copy would waste memory.
    async fn load(&self, spec: &PluginSpec) -> Result<LoadedPlugin, Error> {
        if let Some(loaded) = self.find_loaded(spec) {
            return Ok(loaded);
        }

        // Compiling a component takes seconds.
        let loading = spec.clone();
        let loaded = tokio::task::spawn_blocking(move || crate::load(&loading)).await;
        let why = "the loader panicked".to_owned();
        let panicked = Error::Reload { kind: spec.kind, name: spec.name.clone(), why };
        let loaded = loaded.unwrap_or(Err(panicked))?;
        tracing::info!(kind = %spec.kind, plugin = spec.name, "plugin loaded");

        let mut last = self.last_loaded.lock();
        last.retain(|(known, _)| known.kind != spec.kind || known.name != spec.name);
        last.push((spec.clone(), loaded.clone()));
        Ok(loaded)
    }

    /// Returns a plugin that was loaded with this stanza and with the current content of its TLS
    /// files.
    fn find_loaded(&self, spec: &PluginSpec) -> Option<LoadedPlugin> {
        let mut known: Vec<_> = self.all().iter().filter_map(|open| open.source().plugin).collect();
        known.extend_from_slice(self.catalog().loaded());
        known.extend_from_slice(&self.last_loaded.lock());

        let tls_digest = spec.tls_digest();
        known
            .into_iter()
            .find(|(known, loaded)| known == spec && loaded.tls_digest == tls_digest)
            .map(|(_, loaded)| loaded)
    }
}

impl OpenProvider {
    /// Remembers why `source` has not replaced the instance, for the status and for later
    /// comparisons.
    fn record_refusal(&self, source: &Source, why: &Refusal) {
        let mut state = self.state.lock();
        state.reload_error = Some(why.to_string());
        state.refused = Some(RefusedSource { source: source.clone(), why: why.clone() });
    }

    /// Records and logs that an instance from `source` is now in service.
    fn record_replacement(&self, source: Source) {
        let mut state = self.state.lock();
        state.generation += 1;
        state.opened_at = Timestamp::now();
        state.source = source;
        // `log_replacement` takes the lock again.
        drop(state);

        self.log_replacement();
    }

    fn log_replacement(&self) {
        let generation = self.state.lock().generation;
        let Source { kind, label, plugin, .. } = self.source();
        // The first instance of a new stanza replaces nothing.
        if generation == 1 {
            return;
        }

        if plugin.is_some() {
            // Scripts wait for this line.
            tracing::info!(%kind, plugin = label, generation, "plugin replaced by its new version");
        } else {
            tracing::info!(%kind, name = self.name, generation, "provider replaced");
        }
    }
}

fn cannot_open(error: &plugin_api::Error) -> String {
    format!("the new instance cannot be opened: {error}")
}

/// Returns the deadline for one call that checks an instance.
fn check_op() -> Op {
    Op::within(CHECK_TIME_MAX)
}
