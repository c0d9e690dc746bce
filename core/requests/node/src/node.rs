//! The [`Node`]: start, request entry point and status.
//!
//! The public async methods of a [`Node`] return boxed futures. So the compiler creates their code
//! once, and not again in each crate that awaits them.

pub(crate) mod admission;
pub(crate) mod cleanup;
pub(crate) mod control;
mod diagnostics;
pub(crate) mod expected;
mod initialization;
mod inquiry;
mod leader;
mod membership;
mod reports;
pub(crate) mod stored;
mod take_over;
mod ui_headers;

use std::sync::{Arc, Weak};

use activation::{
    Active, NodeSettings,
    errors::{no_longer_active, removed},
    read_state::ReadState,
    status::{HealthState, InitStatus, NodeSealStatus, SealBackend, WitnessState},
};
use arc_swap::ArcSwapOption;
use backup::{Archives, BackupSettings};
use barrier::Store;
use futures_util::future::BoxFuture;
use ha::Lock;
use logical::{Clock, Error, Flag, NodeAction, Raw, Request, Response, Result};
use metrics::gauge;
use pipeline::serve;
use plugin_api::Storage;
use seal::{Protection, SHAMIR};
use storage::{Cache, ProviderLimits, WriteGate};
use supervision::{
    cluster::{
        connectivity::{LocalConnectivity, description},
        join::Joining,
        sharing::caller::NodeCaller,
        witness,
    },
    facts::{Facts, Locking, state::State, transition::Transitions},
    health::{self, rollback::RollbackDetector, seals::SealProofs},
    readiness::rounds::Rounds,
};
use sys::{LogControl, MetricsFormat, UiHeaders};
use tokio::sync::Mutex;

use crate::{
    endpoints::in_flight::InFlight,
    lifecycle::{independent_seal::find_probe, restore::Restore},
    links::Replication,
    node::{initialization::Initialization, stored::StoredState},
};

/// The components from which [`Node::start`] builds a node.
pub struct NodeComponents {
    /// The storage provider, wrapped in the storage layers such as the cache.
    pub storage: Arc<dyn Storage>,
    /// Checks and explains the provider's limits. With `None`, the node accepts any limits.
    pub limits: Option<ProviderLimits>,
    /// The storage cache, if it is enabled. The node empties the cache whenever it becomes active,
    /// because another server may have written to the storage.
    pub cache: Option<Arc<Cache>>,
    /// The HA lock; `None` for a single server.
    pub lock: Option<Lock>,
    /// The clustered storage that provides the HA lock, unless it also has the data.
    pub lock_storage: Option<Arc<dyn Storage>>,
    /// The write gate among the storage layers. The HA lock is [tied](WriteGate::tie_to) to it.
    /// Without a lock, the gate is no layer, and only fences a former cluster.
    pub gate: Option<Arc<WriteGate>>,
    /// Carries questions to the other nodes of a shared storage; `None` without a network.
    pub caller: Option<Arc<dyn NodeCaller>>,
    /// The seals that protect the root key.
    pub protection: Protection,
    /// The node's settings from the configuration file.
    pub settings: NodeSettings,
    /// The places in which the node may save snapshots.
    pub backup: BackupSettings,
    /// The source of the current time.
    pub clock: Clock,
}

/// Reason why a node cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The stored seal configuration cannot be read, or belongs to a different seal.
    #[error(transparent)]
    Seal(#[from] seal::Error),
    /// The storage failed while the node looked for a keyring or an interrupted initialization.
    #[error(transparent)]
    Barrier(#[from] barrier::Error),
}

impl StartError {
    /// Reports whether the storage did not answer, but may do so later.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Seal(seal::Error::Storage(cause))
            | Self::Barrier(barrier::Error::Storage(cause)) => cause.retryable,
            _ => false,
        }
    }
}

/// One server process, as the HTTP layer uses it.
pub struct Node {
    pub(crate) facts: Arc<Facts>,
    /// The HA lock. For a single server, it is always free.
    pub(crate) lock: Lock,
    /// The write gate that a cluster on the storage of this single server would have.
    pub(crate) unused_gate: Option<Arc<WriteGate>>,
    pub(crate) transition: Arc<Transitions>,
    pub(crate) initialization: Initialization,
    pub(crate) joining: Joining,
    pub(crate) archives: Arc<Archives>,
    pub(crate) seal_proofs: Arc<SealProofs>,
    pub(crate) rollback: Arc<RollbackDetector>,
    /// The probes of the readiness check.
    pub(crate) rounds: Arc<Rounds>,
    /// The last result of [`Node::local_connectivity`].
    local_connectivity: Mutex<Option<Arc<LocalConnectivity>>>,
    /// The sealed state for which the log says that the node waits for keys.
    pub(crate) logged_wait: parking_lot::Mutex<Weak<State>>,
    in_flight: InFlight,
    ui_headers: ui_headers::UiHeaderCache,
    /// The state with which this node answers reads while it is a standby.
    pub(crate) standby_reads: ArcSwapOption<ReadState>,
    /// The links to other clusters, and their status.
    pub replication: Replication,
    /// The recovery token, if this node is in recovery mode.
    pub(crate) recovery: std::sync::OnceLock<sys::RecoveryToken>,
    /// Reference to this node for the `sys/` endpoints and the background workers.
    pub(crate) weak_self: Weak<Self>,
}

impl Node {
    /// Creates a node whose state, uninitialized or sealed, follows from the content of the
    /// storage.
    ///
    /// A storage counts as initialized if it has seal records and a keyring, and no marker of an
    /// interrupted initialization. An interrupted initialization has returned no keys, so a new one
    /// may replace it. A member of a cluster whose data has not arrived yet is not uninitialized.
    ///
    /// Finishes an interrupted restore first. Waits as long as the storage cannot be reached.
    pub async fn start(components: NodeComponents) -> Result<Arc<Self>, StartError> {
        let NodeComponents {
            storage,
            limits,
            cache,
            lock,
            lock_storage,
            mut gate,
            caller,
            protection,
            settings,
            backup,
            clock,
        } = components;

        let locking = match (&lock, lock_storage) {
            (None, _) => Locking::None,
            (Some(lock), None) => Locking::Lock(lock.test_locks()),
            (Some(_), Some(storage)) => Locking::Cluster(storage),
        };
        let unused_gate = if lock.is_none() { gate.take() } else { None };
        let lock = lock.unwrap_or_else(Lock::always_free);

        let store =
            Store::new(storage).of_provider(limits).placed(settings.storage_placement).behind(gate);
        let StoredState { state, cleanup } =
            stored::await_state(&store, &lock, cache.as_deref(), &protection, &settings).await?;
        let facts = Facts::new(settings, store, cache, protection, clock, locking, state);
        let facts = Arc::new(facts.with_caller(caller));

        let archives = Archives::new(
            &facts.store,
            &facts.settings.storage_kind,
            facts.cache.clone(),
            &facts.protection,
            &facts.own_name(),
            backup,
        );
        let archives = Arc::new(archives);

        let transition = Arc::new(Transitions::new(&facts));
        let node = Arc::new_cyclic(|weak_self| Self {
            initialization: Initialization::new(cleanup),
            joining: Joining::new(&facts, &transition),
            seal_proofs: Arc::new(SealProofs::new(&facts, &archives)),
            rollback: Arc::new(RollbackDetector::new(&facts)),
            rounds: Arc::new(Rounds::new(&facts, &archives)),
            facts,
            lock,
            unused_gate,
            transition,
            archives,
            local_connectivity: Mutex::default(),
            logged_wait: parking_lot::Mutex::default(),
            in_flight: InFlight::default(),
            ui_headers: ui_headers::UiHeaderCache::default(),
            standby_reads: ArcSwapOption::empty(),
            replication: Replication::new(weak_self.clone()),
            recovery: std::sync::OnceLock::new(),
            weak_self: weak_self.clone(),
        });

        description::describe_to_storage(&node.facts);
        Ok(node)
    }

    /// Checks whether another node has initialized the storage since this node was started, and
    /// then changes the state to sealed.
    pub(crate) async fn find_initialization(&self) -> Result<()> {
        if !self.has_ha() || self.facts.has_data() {
            return Ok(());
        }

        let transition = self.transition.lock().await;
        let state = stored::read_again(&self.facts).await?.state;
        if self.facts.has_data() {
            return Ok(());
        }

        // The present state is `Uninitialized` or `Joining`. A joining node counts as initialized,
        // and changes only to `Sealed`: it must not become uninitialized again.
        if !self.is_initialized() || matches!(state, State::Sealed(_)) {
            transition.enter(Arc::new(state));
        }
        Ok(())
    }

    /// Runs a client request through the request pipeline. Fails with the code `Sealed` or
    /// `Standby` if the node is not active.
    pub fn handle(&self, request: Request) -> BoxFuture<'_, Result<Response>> {
        Box::pin(async move {
            if let Some(token) = self.recovery.get() {
                return Box::pin(self.recover(token, request)).await;
            }

            // A change of role pauses the running requests, so it must not count as one of them.
            let may_change_role =
                request.operation.writes() && crate::has_flag(&request.path, Flag::ChangesRole);
            let running =
                if may_change_role { None } else { Some(self.replication.requests.enter().await) };

            let state = self.valid_state().await?;
            let active = self.require_active(&state)?;
            let probe = find_probe(&request);
            let mut response = serve::serve(active, request).await?;
            drop(running);

            if let Some(probe) = probe {
                Box::pin(self.answer_probe(active, probe, &response)).await?;
            }
            if may_change_role {
                Box::pin(self.enter_new_role(active)).await?;
            }
            if let Some(action) = response.then.clone() {
                self.carry_out(action, &mut response).await?;
            }
            Ok(*response)
        })
    }

    /// Returns the activation of a state, or the reason why this node serves no requests.
    #[inline]
    fn require_active<'s>(&self, state: &'s State) -> Result<&'s Arc<Active>> {
        match state {
            State::Active(activation) => Ok(&activation.active),
            _ if self.facts.is_removed() => Err(removed()),
            _ if self.is_witness() => Err(witness::serves_no_requests()),
            State::Standby(_) => Err(no_longer_active()),
            State::Uninitialized | State::Joining | State::Sealed(_) => Err(Error::sealed()),
        }
    }

    /// Does what an endpoint has asked the node to do after the commit of its request.
    async fn carry_out(&self, action: NodeAction, response: &mut Response) -> Result<()> {
        match action {
            NodeAction::Seal => {
                self.seal().await?;
                self.log_wait_for_keys();
            }
            NodeAction::StepDown => self.facts.step_down("a client has requested it"),
            NodeAction::Restore { archive, rejects_losses, if_unsaved, is_forced } => {
                let restore = Restore {
                    archive,
                    rejects_losses,
                    if_unsaved,
                    is_forced,
                    warnings: Vec::new(),
                    window_notice: None,
                };
                Box::pin(self.restore(restore, response)).await?;
            }
        }
        Ok(())
    }

    /// Returns whether the storage is initialized, as reported by `sys/init`.
    pub fn init_status(&self) -> InitStatus {
        let initialized = self.is_initialized();
        let initializing = !initialized && self.initialization.is_running();
        InitStatus { initialized, initializing: initializing.then(|| self.facts.id.clone()) }
    }

    /// Returns the seal status, as reported by `sys/seal-status`.
    pub fn seal_status(&self) -> NodeSealStatus {
        let seal = self.reported_seal();
        let state = self.facts.state.load();
        let initialized = !matches!(&**state, State::Uninitialized);
        // An interrupted initialization leaves a seal configuration whose keys nobody has.
        let config = self.facts.protection.authority().filter(|_| initialized);
        let progress = self.facts.protection.progress();
        let is_removed = self.facts.health_state_of(&state) == HealthState::Removed;
        // On a sealed node, `migration` tells clients to unseal with the option `migrate`.
        let is_finishing =
            state.unsealed().is_some() && self.facts.protection.is_finishing_migration();

        NodeSealStatus {
            kind: seal.kind,
            initialized,
            sealed: is_removed || state.unsealed().is_none(),
            is_removed,
            is_witness: self.is_witness(),
            threshold: config.as_ref().map_or(0, |config| config.threshold),
            shares: config.as_ref().map_or(0, |config| config.shares),
            progress: progress.entered,
            nonce: progress.nonce,
            migration: is_finishing || (initialized && self.facts.protection.is_migrating()),
            cluster: state.cluster(),
            recovery_seal: seal.has_recovery_keys,
            storage_kind: self.facts.settings.storage_kind.clone(),
            storage_placement: self.facts.settings.storage_placement.name(),
            has_split_brain: self.facts.has_split_brain(),
            faults: health::public_faults(&self.facts),
            self_init_status: if initialized {
                None
            } else {
                self.initialization.status.lock().clone()
            },
        }
    }

    /// Returns the health of each seal, as reported by `sys/seal-backend-status`.
    pub fn seal_backends(&self) -> Vec<SealBackend> {
        let stored = self.facts.protection.seals();
        let providers = self.facts.protection.providers();
        let failures = self.facts.protection.failures();

        let auto_seals = providers.iter().map(|(name, _)| name);
        let shamir = stored.iter().filter(|seal| seal.config.kind == SHAMIR).map(|seal| &seal.name);

        let mut backends = Vec::new();
        for name in auto_seals.chain(shamir) {
            backends.push(SealBackend {
                name: name.to_string(),
                is_stored: stored.iter().any(|seal| seal.name == *name),
                unhealthy_since: failures.iter().find(|it| it.seal == *name).map(|it| it.since),
            });
        }
        backends
    }

    /// Returns whether this node is uninitialized, sealed, a standby or active.
    pub fn health_state(&self) -> HealthState {
        self.facts.health_state_of(&self.facts.state.load())
    }

    /// Returns the metrics of the process, as reported by `sys/metrics`.
    pub fn metrics(&self, format: MetricsFormat) -> Raw {
        let state = self.facts.state.load();
        let is_witness = self.facts.witness_state() == Some(WitnessState::Member);
        gauge!("vault.core.active").set(u8::from(state.active().is_some()));
        gauge!("vault.core.unsealed").set(u8::from(state.unsealed().is_some()));
        gauge!("vault.core.performance_standby").set(u8::from(self.reads_on_standby()));
        gauge!("vault.core.witness").set(u8::from(is_witness));

        (self.facts.settings.metrics)(format)
    }

    /// Returns the table in which the HTTP layer lists its running requests.
    pub fn in_flight(&self) -> &InFlight {
        &self.in_flight
    }

    /// Returns the log of the process.
    pub fn log(&self) -> Result<Arc<dyn LogControl>> {
        self.facts.settings.log.clone().ok_or_else(Error::unsupported_path)
    }

    /// Returns the node's settings from the configuration file.
    pub fn settings(&self) -> &NodeSettings {
        &self.facts.settings
    }

    /// Reports whether this node has an HA lock, so that other nodes may use the same storage.
    pub fn has_ha(&self) -> bool {
        self.facts.has_ha()
    }

    /// Reports whether the storage is initialized. This is also true for a node that joins a
    /// cluster.
    pub fn is_initialized(&self) -> bool {
        self.facts.is_initialized()
    }

    /// Returns the further headers for the files of the web UI. A node that cannot read them, such as
    /// a sealed one, returns those that it has last read.
    pub fn ui_headers(&self) -> BoxFuture<'_, Arc<UiHeaders>> {
        Box::pin(self.ui_headers.get(&self.facts.state))
    }
}
