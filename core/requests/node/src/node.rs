//! The [`Node`]: start, request entry point and status.
//!
//! The public async methods of a [`Node`] return boxed futures. So the compiler creates their code
//! once, and not again in each crate that awaits them.

pub(crate) mod admission;
pub(crate) mod cleanup;
pub(crate) mod control;
mod diagnostics;
pub(crate) mod expected;
pub(crate) mod state;
pub(crate) mod stored;
mod ui_headers;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use arc_swap::ArcSwap;
use audit::DeclaredDevice;
use barrier::Store;
use futures_util::future::BoxFuture;
use ha::Lock;
use logical::{Clock, Error, Flag, NodeAction, Raw, Request, Response, Result};
use plugin_api::{ClusteredStorage, Member, Membership, Storage};
use seal::{Protection, SHAMIR, SealName};
use storage::Cache;
use sys::{HaNode, InFlight, LogControl, MetricsFormat};
use tokio::sync::Mutex;

use crate::{
    cluster::{connectivity::LocalConnectivity, join::Joining, witness},
    errors::{barrier_error, no_longer_active, removed, seal_error, sealed},
    health::{Checks, observed::Observed},
    links::Replication,
    metrics,
    node::{cleanup::Cleanup, state::State},
    readiness::rounds::Rounds,
    request::pipeline,
    settings::NodeSettings,
    snapshots::Archives,
    standby::StandbyReads,
    status::{Cluster, Health, HealthState, InitStatus, NodeSealStatus, SealBackend, WitnessState},
};

/// The components from which [`Node::start`] builds a node.
pub struct NodeComponents {
    /// The storage provider, wrapped in the storage layers such as the cache.
    pub storage: Arc<dyn Storage>,
    /// The storage cache, if it is enabled. The node empties the cache whenever it becomes active,
    /// because another server may have written to the storage.
    pub cache: Option<Arc<Cache>>,
    /// The HA lock; `None` for a single server.
    pub lock: Option<Lock>,
    /// The seals that protect the root key.
    pub protection: Protection,
    /// The node's settings from the configuration file.
    pub settings: NodeSettings,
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
    /// Converts the error for a node that is already running.
    pub(crate) fn into_logical(self) -> Error {
        match self {
            Self::Seal(error) => seal_error(error),
            Self::Barrier(error) => barrier_error(error),
        }
    }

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
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) cache: Option<Arc<Cache>>,
    /// The storage of this node, in the form that [`barrier::Barrier`] takes.
    pub(crate) store: Store,
    /// The HA lock. For a single server, it is always free.
    pub(crate) lock: Lock,
    has_ha: bool,
    /// Random ID of this process, by which it recognizes its own record in the storage.
    pub(crate) id: String,
    /// Standbys that have sent a heartbeat to this node, by host name and cluster address.
    pub(crate) peers: parking_lot::Mutex<BTreeMap<String, HaNode>>,
    /// Members of a clustered storage, as [`Node::monitor_cluster`] has last seen them.
    pub(crate) members: ArcSwap<Vec<Member>>,
    /// The conditions that the server reports, such as those of its certificates.
    pub(crate) observed: Observed,
    /// The probes of the readiness check.
    pub(crate) rounds: Rounds,
    /// The last results of the checks of the storage and of the active node.
    pub(crate) checks: parking_lot::Mutex<Checks>,
    /// The last result of [`Node::local_connectivity`].
    pub(crate) local_connectivity: Mutex<Option<Arc<LocalConnectivity>>>,
    /// Audit devices that the configuration declares at present. A reload replaces them.
    pub(crate) declared_audit: ArcSwap<Vec<DeclaredDevice>>,
    pub(crate) protection: Arc<Protection>,
    pub(crate) settings: NodeSettings,
    pub(crate) clock: Clock,
    in_flight: InFlight,
    pub(crate) state: ArcSwap<State>,
    /// Mutex that serializes initialization, unsealing and the replacement of the active node's
    /// in-memory state.
    pub(crate) transition: Mutex<()>,
    pub(crate) archives: Archives,
    /// The flag `-hold`, as long as it applies.
    pub(crate) hold_flag: parking_lot::Mutex<Option<crate::lifecycle::hold::HoldFlag>>,
    /// Whether this node is being initialized.
    pub(crate) is_initializing: AtomicBool,
    /// Whether the `initialize` stanzas initialize the cluster, so that clients must not do it.
    pub(crate) initializes_itself: AtomicBool,
    /// What the self-initialization waits for.
    pub(crate) self_init_status: parking_lot::Mutex<Option<String>>,
    /// The activation on which a self-initialization runs its requests, before the node is active.
    pub(crate) configuring: parking_lot::Mutex<Weak<crate::active::Active>>,
    ui_headers: Mutex<ui_headers::CachedUiHeaders>,
    /// The state with which this node answers reads while it is a standby.
    pub(crate) standby: StandbyReads,
    /// Progress of this node in joining a cluster.
    pub(crate) joining: Joining,
    /// Pending cleanup after a failed initialization.
    pub(crate) pending_cleanup: Mutex<Option<Cleanup>>,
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
        let NodeComponents { storage, cache, lock, protection, settings, clock } = components;
        let store = Store::new(Arc::clone(&storage));
        let (state, pending_cleanup) =
            stored::await_state(&store, &storage, cache.as_deref(), &protection, &settings).await?;
        let (protection, buckets) = (Arc::new(protection), settings.snapshot_buckets.clone());
        let archives = Archives::new(&storage, cache.clone(), &protection, buckets);
        let node = Arc::new_cyclic(|weak_self| Self {
            storage,
            cache,
            store,
            has_ha: lock.is_some(),
            id: crypto::random::uuid(),
            peers: parking_lot::Mutex::default(),
            members: ArcSwap::default(),
            observed: Observed::default(),
            rounds: Rounds::default(),
            checks: parking_lot::Mutex::default(),
            local_connectivity: Mutex::default(),
            declared_audit: ArcSwap::from_pointee(settings.audit_devices.clone()),
            lock: lock.unwrap_or_else(Lock::always_free),
            protection,
            settings,
            clock,
            in_flight: InFlight::default(),
            state: ArcSwap::from_pointee(state),
            transition: Mutex::new(()),
            archives,
            hold_flag: parking_lot::Mutex::default(),
            is_initializing: AtomicBool::new(false),
            initializes_itself: AtomicBool::new(false),
            self_init_status: parking_lot::Mutex::default(),
            configuring: parking_lot::Mutex::default(),
            ui_headers: Mutex::default(),
            standby: StandbyReads::default(),
            joining: Joining::default(),
            pending_cleanup: Mutex::new(pending_cleanup),
            replication: Replication::new(weak_self.clone()),
            recovery: std::sync::OnceLock::new(),
            weak_self: weak_self.clone(),
        });
        node.describe_to_storage();
        Ok(node)
    }

    /// Checks whether another node has initialized the storage since this node was started, and
    /// then changes the state to sealed.
    pub(crate) async fn find_initialization(&self) -> Result<()> {
        if !self.has_ha || self.has_data() {
            return Ok(());
        }
        let _transition = self.transition.lock().await;
        let found =
            stored::state(&self.store, self.storage.as_ref(), &self.protection, &self.settings)
                .await;
        let (state, _) = found.map_err(StartError::into_logical)?;
        // A node that joins a cluster must not become uninitialized again.
        if !self.has_data() && (!self.is_initialized() || matches!(state, State::Sealed(_))) {
            self.state.store(Arc::new(state));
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
            let may_change_role =
                request.operation.writes() && sys::has_flag(&request.path, Flag::ChangesRole);
            let running =
                if may_change_role { None } else { Some(self.replication.requests.enter().await) };
            let state = self.valid_state().await?;
            let active = match &*state {
                State::Active(activation) => &activation.active,
                _ if self.is_removed() => return Err(removed()),
                _ if self.is_witness() => return Err(witness::serves_no_requests()),
                State::Standby(_) => return Err(no_longer_active()),
                State::Uninitialized | State::Joining | State::Sealed(_) => return Err(sealed()),
            };
            let response = pipeline::serve(active, request).await?;
            drop(running);
            if may_change_role {
                Box::pin(self.enter_new_role(active)).await?;
            }
            match &response.then {
                None => {}
                Some(NodeAction::Seal) => self.seal().await?,
                Some(NodeAction::StepDown) => self.step_down("a client has requested it"),
                Some(NodeAction::Restore(archive)) => {
                    Box::pin(self.restore(Arc::clone(archive))).await?
                }
            }
            Ok(response)
        })
    }

    /// Reports whether this node has an HA lock, so that other nodes may use the same storage.
    pub fn has_ha(&self) -> bool {
        self.has_ha
    }

    /// Replaces the node's state if `is_expected` returns true for the present one. Returns the
    /// replaced state.
    pub(crate) fn replace_state(
        &self,
        next: &Arc<State>,
        is_expected: impl Fn(&State) -> bool,
    ) -> Option<Arc<State>> {
        loop {
            let state = self.state.load_full();
            if !is_expected(&state) {
                return None;
            }
            // If the swap fails, the state has changed in the meantime, and the loop tries again.
            if Arc::ptr_eq(&self.state.compare_and_swap(&state, Arc::clone(next)), &state) {
                return Some(state);
            }
        }
    }

    /// Returns the cluster management of the storage. Fails if the nodes do not store the data
    /// themselves.
    pub(crate) fn clustered(&self) -> Result<&dyn ClusteredStorage> {
        self.storage.clustered().ok_or_else(|| Error::invalid("raft storage is not in use"))
    }

    /// Reports whether this node was removed from the cluster of its storage.
    pub(crate) fn is_removed(&self) -> bool {
        let clustered = self.storage.clustered();
        clustered.is_some_and(|clustered| clustered.membership() == Membership::Removed)
    }

    /// Reports whether the storage is initialized. This is also true for a node that joins a
    /// cluster.
    pub fn is_initialized(&self) -> bool {
        !matches!(&**self.state.load(), State::Uninitialized)
    }

    /// Reports whether this node can read the data of an initialized storage.
    pub(crate) fn has_data(&self) -> bool {
        !matches!(&**self.state.load(), State::Uninitialized | State::Joining)
    }

    /// Returns whether the storage is initialized, as reported by `sys/init`.
    pub fn init_status(&self) -> InitStatus {
        let initialized = self.is_initialized();
        let initializing = !initialized && self.is_initializing.load(Ordering::SeqCst);
        InitStatus { initialized, initializing: initializing.then(|| self.id.clone()) }
    }

    /// Returns the seal status, as reported by `sys/seal-status`.
    pub fn seal_status(&self) -> NodeSealStatus {
        let (kind, recovery_seal) = self.reported_seal();
        let state = self.state.load();
        let initialized = !matches!(&**state, State::Uninitialized);
        // An interrupted initialization leaves a seal configuration whose keys nobody has.
        let config = self.protection.authority().filter(|_| initialized);
        let progress = self.protection.progress();
        let is_removed = self.health_state_of(&state) == HealthState::Removed;
        NodeSealStatus {
            kind,
            initialized,
            sealed: is_removed || state.unsealed().is_none(),
            is_removed,
            is_witness: self.is_witness(),
            threshold: config.as_ref().map_or(0, |config| config.threshold),
            shares: config.as_ref().map_or(0, |config| config.shares),
            progress: progress.entered,
            nonce: progress.nonce,
            migration: initialized && self.protection.is_migrating(),
            cluster: cluster(&state),
            recovery_seal,
            storage_kind: self.settings.storage_kind.clone(),
            storage_placement: self.settings.storage_placement.name(),
            has_split_brain: self.has_split_brain(),
            faults: self.public_faults(),
            self_init_status: if initialized { None } else { self.self_init_status.lock().clone() },
        }
    }

    /// Returns the health of each seal, as reported by `sys/seal-backend-status`.
    pub fn seal_backends(&self) -> Vec<SealBackend> {
        let (stored, providers) = (self.protection.seals(), self.protection.providers());
        let failures = self.protection.failures();
        let backend = |name: &SealName| SealBackend {
            name: name.to_string(),
            is_stored: stored.iter().any(|seal| seal.name == *name),
            unhealthy_since: failures.iter().find(|it| it.seal == *name).map(|it| it.since),
        };
        let shamir = stored.iter().filter(|seal| seal.config.kind == SHAMIR).map(|seal| &seal.name);
        providers.iter().map(|(name, _)| name).chain(shamir).map(backend).collect()
    }

    /// Returns the health of this node, as reported by `sys/health`.
    pub fn health(&self) -> Health {
        let state = self.state.load();
        let roles = state.roles();
        let (state, cluster) = (self.health_state_of(&state), cluster(&state));
        let has_healthy_seals = self.protection.failures().is_empty();
        let (has_split_brain, witness) = (self.has_split_brain(), self.witness_state());
        Health {
            state,
            cluster,
            roles,
            now: self.clock.now(),
            has_split_brain,
            has_healthy_seals,
            witness,
            faults: self.public_faults(),
        }
    }

    /// Returns whether this node is uninitialized, sealed, a standby or active.
    pub fn health_state(&self) -> HealthState {
        self.health_state_of(&self.state.load())
    }

    pub(crate) fn health_state_of(&self, state: &State) -> HealthState {
        match state {
            State::Active(_) => HealthState::Active,
            _ if self.is_removed() => HealthState::Removed,
            State::Uninitialized => HealthState::Uninitialized,
            State::Joining | State::Sealed(_) => HealthState::Sealed,
            State::Standby(_) => HealthState::Standby,
        }
    }

    /// Returns the metrics of the process, as reported by `sys/metrics`.
    pub fn metrics(&self, format: MetricsFormat) -> Raw {
        let state = self.state.load();
        metrics::state_gauges(state.active().is_some(), state.unsealed().is_some());
        metrics::standby_gauge(self.reads_on_standby());
        metrics::witness_gauge(self.witness_state() == Some(WitnessState::Member));
        (self.settings.metrics)(format)
    }

    /// Returns the table in which the HTTP layer lists its running requests.
    pub fn in_flight(&self) -> &InFlight {
        &self.in_flight
    }

    /// Returns the log of the process.
    pub fn log(&self) -> Result<Arc<dyn LogControl>> {
        self.settings.log.clone().ok_or_else(Error::unsupported_path)
    }

    /// Returns the node's settings from the configuration file.
    pub fn settings(&self) -> &NodeSettings {
        &self.settings
    }
}

fn cluster(state: &State) -> Option<Cluster> {
    state.unsealed().and_then(|unsealed| unsealed.cluster.get().cloned())
}
