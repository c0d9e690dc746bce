//! What a node knows about itself and its cluster.
//!
//! Health, readiness and connectivity are functions of the [`Facts`]. The facts give no access to the
//! HA lock beyond asking for a step-down, and only `transition` can replace the `state`.

pub(crate) mod checks;
pub mod probes;
pub mod state;
pub mod transition;

use std::{collections::BTreeMap, sync::Arc};

use activation::{
    Active, NodeSettings,
    background::presence::HeartbeatWriter,
    errors::no_longer_active,
    status::{HealthState, WitnessState},
};
use arc_swap::ArcSwap;
use audit::DeclaredDevice;
use barrier::Store;
use ha::TestLocks;
use jiff::{SignedDuration, Timestamp};
use logical::{Clock, Error, Result};
use parking_lot::Mutex;
use plugin_api::{ClusteredStorage, Member, Membership, Progress, Secret, Storage};
use replication::link::Profile;
use seal::Protection;
use storage::Cache;
use sys::HaNode;

use crate::{
    cluster::sharing::caller::NodeCaller,
    facts::{
        checks::Checks,
        probes::ProbeProgress,
        state::{LeadershipCommand, State, Unsealed},
        transition::CurrentState,
    },
    runner::Observed,
};

/// Age up to which a heartbeat shows that a standby is unsealed and reaches the active node.
const HEARTBEAT_AGE_MAX: SignedDuration = SignedDuration::from_secs(10);

/// The configuration of a node, its state, and what its tasks have last found out.
pub struct Facts {
    /// Random ID of this process, by which it recognizes its own record in the storage.
    pub id: String,
    /// The node's settings from the configuration file.
    pub settings: NodeSettings,
    /// Audit devices that the configuration declares at present. A reload replaces them.
    pub declared_audit: ArcSwap<Vec<DeclaredDevice>>,
    /// The storage provider, wrapped in the storage layers.
    pub storage: Arc<dyn Storage>,
    /// The same storage, in the form that [`barrier::Barrier`] takes.
    pub store: Store,
    /// The storage cache, if it is enabled.
    pub cache: Option<Arc<Cache>>,
    /// The seals that protect the root key.
    pub protection: Arc<Protection>,
    /// The source of the current time.
    pub clock: Clock,
    locking: Locking,
    /// Writes the heartbeat in the storage while this node is active.
    pub heartbeats: Arc<HeartbeatWriter>,
    /// Carries questions to other nodes. `None` if this node has no network.
    pub(crate) caller: Option<Arc<dyn NodeCaller>>,

    /// Whether the node is uninitialized, sealed, a standby or active.
    pub state: CurrentState,
    /// The flag `-hold`, as long as it applies.
    pub hold_flag: Mutex<Option<HoldFlag>>,
    /// Unseal key of a Shamir seal. `None` until a joining node has found a cluster.
    pub(crate) join_key: Mutex<Option<JoinKey>>,

    /// Standbys that have sent a heartbeat to this node, by host name and cluster address.
    pub(crate) peers: Mutex<BTreeMap<String, HaNode>>,
    /// Members of a clustered storage, as `cluster::monitor` has last seen them.
    pub members: ArcSwap<Vec<Member>>,
    /// The conditions that the server reports, such as those of its certificates.
    pub observed: Observed,
    /// The last results of the checks of the storage and the other nodes.
    pub checks: Mutex<Checks>,
    /// The results of the probes of the readiness check.
    pub probes: Mutex<ProbeProgress>,
    /// Why a standby forwards all requests, if an operator can change that.
    pub standby_problem: Mutex<Option<&'static str>>,
    /// Why the other nodes cannot unseal this node, although it has `unseal_from_peers`.
    pub(crate) peer_unseal_problem: Mutex<Option<&'static str>>,
}

/// What decides which node is active.
pub enum Locking {
    /// The server is alone.
    None,
    /// The HA lock of the storage backend, or a separate one that is not clustered.
    Lock(TestLocks),
    /// The HA lock of a clustered storage that does not have the data.
    Cluster(Arc<dyn Storage>),
}

/// The flag `-hold` of this process.
#[derive(Clone, Copy)]
pub struct HoldFlag {
    /// Time at which the process has set the flag.
    pub since: Timestamp,
    /// Whether this node has been active while the cluster was no DR secondary.
    pub has_served: bool,
}

/// State of the unseal key of a node that joins a cluster: still missing, or combined.
pub(crate) enum JoinKey {
    /// The joining node waits for an operator to enter the unseal keys. Holds the cluster's wrapped
    /// secret, which these keys must unwrap.
    Missing(Vec<u8>),
    /// The combined unseal key.
    Combined(Secret<Vec<u8>>),
}

impl Facts {
    /// Creates the facts of a node on which no check has run.
    pub fn new(
        settings: NodeSettings,
        store: Store,
        cache: Option<Arc<Cache>>,
        protection: Protection,
        clock: Clock,
        locking: Locking,
        state: State,
    ) -> Self {
        let id = crypto::random::uuid();
        let heartbeats =
            HeartbeatWriter::new(id.clone(), Arc::clone(store.storage()), clock.clone());

        Self {
            id,
            heartbeats: Arc::new(heartbeats),
            caller: None,
            declared_audit: ArcSwap::from_pointee(settings.audit_devices.clone()),
            settings,
            storage: Arc::clone(store.storage()),
            store,
            cache,
            protection: Arc::new(protection),
            clock,
            locking,
            state: CurrentState::new(state),
            hold_flag: Mutex::default(),
            join_key: Mutex::default(),
            peers: Mutex::default(),
            members: ArcSwap::default(),
            observed: Observed::default(),
            checks: Mutex::default(),
            probes: Mutex::default(),
            standby_problem: Mutex::default(),
            peer_unseal_problem: Mutex::default(),
        }
    }

    /// Sets how this node reaches the cluster ports of other nodes.
    #[must_use]
    pub fn with_caller(self, caller: Option<Arc<dyn NodeCaller>>) -> Self {
        Self { caller, ..self }
    }

    /// Reports whether this node has an HA lock, so that other nodes may use the same storage.
    pub fn has_ha(&self) -> bool {
        !matches!(self.locking, Locking::None)
    }

    /// Reports whether the storage is initialized. This is also true for a node that joins a
    /// cluster.
    pub fn is_initialized(&self) -> bool {
        !matches!(&**self.state.load(), State::Uninitialized)
    }

    /// Reports whether this node can read the data of an initialized storage.
    pub fn has_data(&self) -> bool {
        !matches!(&**self.state.load(), State::Uninitialized | State::Joining)
    }

    /// Returns a state in the form that `sys/health` reports.
    pub fn health_state_of(&self, state: &State) -> HealthState {
        match state {
            State::Active(_) => HealthState::Active,
            _ if self.is_removed() => HealthState::Removed,
            State::Uninitialized => HealthState::Uninitialized,
            State::Joining | State::Sealed(_) => HealthState::Sealed,
            State::Standby(_) => HealthState::Standby,
        }
    }

    /// Returns the clustered storage that serves only as the HA lock.
    pub fn lock_storage(&self) -> Option<&dyn Storage> {
        match &self.locking {
            Locking::Cluster(storage) => Some(storage.as_ref()),
            Locking::None | Locking::Lock(_) => None,
        }
    }

    /// Returns the test locks, unless the HA lock is that of a separate clustered storage.
    pub(crate) fn test_locks(&self) -> Option<&TestLocks> {
        match &self.locking {
            Locking::Lock(test_locks) => Some(test_locks),
            Locking::None | Locking::Cluster(_) => None,
        }
    }

    /// Returns the members and the leader, if the storage or the HA lock is clustered. Code that needs
    /// the data of a clustered storage asks `storage` instead.
    pub fn cluster(&self) -> Option<&dyn ClusteredStorage> {
        self.lock_storage().unwrap_or(self.storage.as_ref()).clustered()
    }

    /// Works like [`cluster`](Self::cluster), but fails if there is none.
    pub fn clustered(&self) -> Result<&dyn ClusteredStorage> {
        self.cluster().ok_or_else(|| Error::invalid("raft storage is not in use"))
    }

    /// Returns the name of a node in all messages and tables: its ID in a clustered storage, or else
    /// the host and port of its cluster address. The API address is no name, because it is often that
    /// of a load balancer. A node without a cluster address has its `hostname`.
    pub fn name_of(&self, cluster_address: &str, hostname: &str) -> String {
        let address = cluster_address.trim_start_matches("https://");
        if address.is_empty() {
            return hostname.to_owned();
        }

        let this = self.cluster().map(|cluster| cluster.this_node());
        let members = self.members.load();
        let mut known = this.iter().chain(members.iter().map(|member| &member.node));
        known.find(|node| node.address == address).map_or(address, |node| &node.id).to_owned()
    }

    /// Returns the name of this node.
    pub fn own_name(&self) -> String {
        self.name_of(&self.settings.identity.cluster_addr, &self.settings.identity.hostname)
    }

    /// Reports whether this node was removed from its cluster.
    pub fn is_removed(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.membership() == Membership::Removed)
    }

    /// Reports whether a former member runs a second cluster, after a take-over or a recovery.
    pub fn has_split_brain(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.has_split_brain())
    }

    /// Returns the indexes of the last committed and the last applied write of a clustered storage.
    pub fn storage_progress(&self) -> Option<Progress> {
        self.cluster().map(|cluster| cluster.progress())
    }

    /// Explains why this node of a clustered storage cannot become active, such as a full disk.
    pub(crate) fn storage_problem(&self) -> Option<String> {
        self.cluster()?.problem()
    }

    /// Reports whether the storage can lose commits without this process, and can prove that it has
    /// not. A clustered storage detects lost writes itself.
    pub fn watches_for_rollback(&self) -> bool {
        let capabilities = self.storage.capabilities();
        capabilities.atomic_batch()
            && capabilities.checks
            && self.storage.clustered().is_none()
            && self.settings.storage_placement != plugin_api::Placement::Memory
    }

    /// Reports whether another process could open the storage. A local folder has a file lock.
    pub fn has_shared_storage(&self) -> bool {
        self.settings.storage_placement == plugin_api::Placement::Shared
    }

    /// Reports whether another node could be active on this storage, or share the HA lock with a copy
    /// of it. The nodes of a clustered storage know each other.
    pub fn may_have_rival(&self) -> bool {
        let is_local = self.settings.storage_placement == plugin_api::Placement::Local;
        self.has_shared_storage() || (is_local && self.has_ha())
    }

    /// Reports whether the configuration makes this node a witness.
    pub fn is_witness(&self) -> bool {
        self.settings.is_witness
    }

    /// Returns whether this witness is a member, or `None` for any other node.
    pub fn witness_state(&self) -> Option<WitnessState> {
        if !self.is_witness() {
            return None;
        }

        let is_member = self.has_data() && !self.is_removed();
        Some(if is_member { WitnessState::Member } else { WitnessState::Outside })
    }

    /// Returns the current activation. Fails if this node is not active.
    pub fn active(&self) -> Result<Arc<Active>> {
        self.state.load().active().cloned().ok_or_else(no_longer_active)
    }

    /// Returns the keys and the lock of a standby, or `None` in any other state.
    pub fn as_standby(&self) -> Option<Arc<Unsealed>> {
        match &**self.state.load() {
            State::Standby(unsealed) if !self.is_removed() => Some(Arc::clone(unsealed)),
            _ => None,
        }
    }

    /// Makes this node a standby, so that another node can become active. Returns before that has
    /// happened. A single server stays active.
    pub fn step_down(&self, reason: &str) {
        if let State::Active(activation) = &**self.state.load()
            && self.has_ha()
        {
            tracing::info!("this node steps down, because {reason}");
            activation.unsealed.send(LeadershipCommand::StepDown);
        }
    }

    /// Returns why this standby forwards all reads, with the remedy. The text has no details, so that
    /// everybody may see it.
    pub fn standby_read_problem(&self) -> Option<&'static str> {
        self.as_standby().and(*self.standby_problem.lock())
    }

    /// Reports whether a standby has sent a heartbeat in the last seconds.
    pub(crate) fn has_fresh_heartbeat(&self, standby: &HaNode) -> bool {
        standby.last_echo.is_some_and(|at| self.clock.now().duration_since(at) < HEARTBEAT_AGE_MAX)
    }

    /// Returns the standbys that have sent a heartbeat in the last seconds.
    pub(crate) fn current_standbys(&self) -> Vec<HaNode> {
        self.peers.lock().values().filter(|it| self.has_fresh_heartbeat(it)).cloned().collect()
    }

    /// Reports whether a standby is a voter, or the storage backend has no voters.
    pub(crate) fn may_become_active(&self, standby: &HaNode) -> bool {
        let members = self.members.load();
        let address = standby.cluster_address.trim_start_matches("https://");
        members.is_empty() || members.iter().any(|it| it.voter && it.node.address == address)
    }

    /// Returns the part of the profile that the probes have found out.
    pub(crate) fn probe_results(&self) -> Profile {
        self.probes.lock().results.clone()
    }
}
