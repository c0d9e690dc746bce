//! A node of the cluster: openraft with its log, its state machine and its peers.

use std::{
    path::PathBuf,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use openraft::{
    Config, ServerState, SnapshotPolicy, StepDownPolicy, async_runtime::WatchReceiver as _,
};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, NodeIdentity, Op, Result, Secret, Transport, async_trait};
use tokio::{task::JoinHandle, time::timeout};

use crate::{
    folder::NodeFolder,
    lock::LockState,
    log::{LogError, LogStore},
    machine::StateMachine,
    members::Members,
    network::Network,
    recovery::Recovery,
    settings::RaftSettings,
    state::{State, with_full_path},
    types::{Membership, Metrics, NodeId, NodeInfo, Raft},
    upkeep,
};

/// Free space that the log and the state machine need, in bytes. Below it, the node accepts no
/// entries.
const RESERVE: u64 = 128 << 20;

/// Time for the only voter of a cluster to become its leader. It applies its log first.
const ELECTION_MAX: Duration = Duration::from_secs(30);

/// A node of the cluster.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    /// Name of the node (`node_id` in the configuration).
    pub(crate) name: String,
    pub(crate) settings: RaftSettings,
    pub(crate) raft: Raft,
    pub(crate) metrics: Metrics,
    pub(crate) log: LogStore,
    pub(crate) state: State,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) directory: Arc<Members>,
    pub(crate) lock: LockState,
    /// Nodes of the cluster that this node joins. It accepts their connections although it does not
    /// know the members yet.
    pub(crate) sponsors: Mutex<Vec<NodeIdentity>>,
    /// Time until which this node does not vote, because it may have confirmed a leader's lease
    /// before it was restarted.
    pub(crate) votes_from: Instant,
    pub(crate) is_seeking_election: AtomicBool,
    /// Locked while the members are changed.
    pub(crate) member_change: tokio::sync::Mutex<()>,
    pub(crate) recovery: Mutex<Option<Recovery>>,
    /// Time at which this node last accepted entries or a heartbeat, or was started.
    pub(crate) leader_contact: Mutex<Instant>,
    pub(crate) is_full: Arc<AtomicBool>,
    #[cfg(test)]
    pub(crate) simulates_full_disk: AtomicBool,
    upkeep: Mutex<Option<JoinHandle<()>>>,
}

/// Passes the connections of other nodes to a node that does not exist yet when the transport is
/// started.
#[derive(Default)]
struct PeerAcceptor(OnceLock<Weak<Node>>);

#[async_trait]
impl plugin_api::PeerService for PeerAcceptor {
    async fn serve(&self, connection: plugin_api::Connection) {
        if let Some(node) = self.0.get().and_then(Weak::upgrade) {
            node.serve(connection).await;
        }
    }
}

impl Node {
    /// Opens the data of a node and starts to take part in its cluster.
    pub(crate) async fn start(
        settings: RaftSettings,
        transport: Arc<dyn Transport>,
    ) -> Result<Arc<Self>> {
        let (folder, mut log, state) = open_files(settings.path.clone()).await?;
        let key = load_key(&folder, &log, &state, transport.as_ref()).await?;
        let acceptor = Arc::new(PeerAcceptor::default());
        let fingerprint = transport.start(&key, acceptor.clone())?;
        let default = fingerprint.get(..16).unwrap_or(&fingerprint);
        let name = folder.node_id(settings.node_id.as_deref(), default)?;
        let id = NodeId::new(fingerprint);

        let directory = Arc::new(Members::default());
        let network = Network { transport: transport.clone(), members: directory.clone() };
        let config = Arc::new(config(&settings)?);
        let mut machine = StateMachine::new(state.clone());
        let recovery = Recovery::begin(folder.path(), &id, &mut log, &mut machine).await?;
        let raft = Raft::new(id.clone(), config, network, log.clone(), machine).await;
        let raft = raft.map_err(|error| Error::new(ErrorKind::Corrupt, error.to_string()))?;
        let metrics = loaded_metrics(&raft).await?;
        directory.observe(metrics.clone());

        let has_other_voters =
            metrics.borrow_watched().membership_config.voter_ids().any(|voter| voter != id);
        let pause = if has_other_voters { settings.timing.election_max } else { Duration::ZERO };
        let node = Arc::new(Self {
            id,
            name,
            settings,
            raft,
            metrics,
            log,
            state,
            transport,
            directory,
            lock: LockState::default(),
            sponsors: Mutex::default(),
            votes_from: Instant::now() + pause,
            is_seeking_election: AtomicBool::new(false),
            member_change: tokio::sync::Mutex::default(),
            recovery: Mutex::new(recovery),
            leader_contact: Mutex::new(Instant::now()),
            is_full: Arc::default(),
            #[cfg(test)]
            simulates_full_disk: AtomicBool::new(false),
            upkeep: Mutex::default(),
        });
        acceptor.0.get_or_init(|| Arc::downgrade(&node));
        node.start_work(pause).await?;
        Ok(node)
    }

    /// Starts the regular work. The node takes part in elections after `pause`.
    async fn start_work(self: &Arc<Self>, pause: Duration) -> Result<()> {
        self.update_free_space();
        let is_alone = self.members().voter_ids().eq([self.id.clone()]);
        if is_alone {
            // No other node can be the leader, so there is nothing to wait for.
            self.become_leader(Op::within(ELECTION_MAX)).await?;
        }
        *self.upkeep.lock() = Some(tokio::spawn(upkeep::run(Arc::downgrade(self), pause)));
        Ok(())
    }

    /// Makes the only voter of a cluster its leader.
    pub(crate) async fn become_leader(&self, op: Op) -> Result<()> {
        self.raft.trigger().elect(false).await.map_err(|error| self.failure(&error))?;
        let mut metrics = self.metrics.clone();
        let leads =
            async { while self.leadership().is_none() && metrics.changed().await.is_ok() {} };
        timeout(op.remaining(), leads)
            .await
            .map_err(|_| Error::new(ErrorKind::Timeout, "the storage cluster has no leader yet"))
    }

    /// Returns this node as the other members know it.
    pub(crate) fn identity(&self) -> NodeIdentity {
        NodeIdentity {
            id: self.name.clone(),
            address: self.transport.address().to_owned(),
            fingerprint: self.id.to_string(),
        }
    }

    /// Returns the members of the cluster that this node knows.
    pub(crate) fn members(&self) -> Membership {
        self.metrics.borrow_watched().membership_config.membership().clone()
    }

    /// Returns the member with this name.
    pub(crate) fn member_with_name(&self, name: &str) -> Option<(NodeId, NodeInfo)> {
        let metrics = self.metrics.borrow_watched();
        let mut found = metrics.membership_config.nodes().filter(|(_, info)| info.name == name);
        found.next().map(|(id, info)| (id.clone(), info.clone()))
    }

    /// Returns the name of a member.
    pub(crate) fn name_of(&self, id: &NodeId) -> String {
        let metrics = self.metrics.borrow_watched();
        metrics
            .membership_config
            .get_node(id)
            .map_or_else(|| id.to_string(), |info| info.name.clone())
    }

    pub(crate) fn is_member(&self, id: &NodeId) -> bool {
        self.metrics.borrow_watched().membership_config.get_node(id).is_some()
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.metrics.borrow_watched().state == ServerState::Leader
    }

    /// Reports whether this node accepts no entries, because its disk is almost full.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    pub(crate) fn update_free_space(&self) {
        let Ok(free) = self.log.free_space() else { return };
        #[cfg(test)]
        let free = if self.simulates_full_disk.load(Ordering::Relaxed) { 0 } else { free };
        let is_full = free < RESERVE;
        if is_full != self.is_full.swap(is_full, Ordering::Relaxed) {
            let (free, reserve) = (free >> 20, RESERVE >> 20);
            if is_full {
                tracing::error!(
                    "only {free} MiB are free on the disk of the storage, so it accepts no writes \
                     until {reserve} MiB are free"
                );
            } else {
                tracing::info!("the disk of the storage has enough free space again");
            }
        }
    }

    /// Returns the error of a node whose log or state machine has failed.
    pub(crate) fn failure(&self, error: &impl ToString) -> Error {
        match self.log.failure() {
            Some(error) => damaged(error),
            None => {
                let error = Error::new(ErrorKind::Corrupt, error.to_string());
                with_full_path(error, &self.settings.path.join(NodeFolder::NAME))
            }
        }
    }

    /// Stops the node and closes its files.
    pub(crate) async fn stop(&self) -> Result<()> {
        if let Some(upkeep) = self.upkeep.lock().take() {
            upkeep.abort();
        }
        self.raft.shutdown().await.ok();
        // The next start then reads no log entries. It works without a checkpoint, too.
        let state = self.state.clone();
        let checkpoint = crate::state::blocking(move || state.checkpoint().map(drop)).await;
        if let Err(error) = checkpoint {
            tracing::warn!(
                "storage \"raft\": the checkpoint at shutdown failed, so the next start applies \
                 more log entries and takes longer: {error}"
            );
        }
        self.log.close().await;
        Ok(())
    }
}

/// Opens the log and the state below the configured path, or creates them for a new node.
async fn open_files(path: PathBuf) -> Result<(NodeFolder, LogStore, State)> {
    let opened = tokio::task::spawn_blocking(move || {
        let (folder, lock) = NodeFolder::open(&path)?;
        let log = LogStore::open(&folder.log_path()?, lock).map_err(damaged)?;
        let state = State::open(folder.path());
        let state = state.map_err(|error| with_full_path(error.into(), folder.path()))?;
        Ok::<_, Error>((folder, log, state))
    });
    opened.await.map_err(|_| Error::new(ErrorKind::Cancelled, "the server stops"))?
}

/// Returns the key of the node. Only a node without data gets a new key.
async fn load_key(
    folder: &NodeFolder,
    log: &LogStore,
    state: &State,
    transport: &dyn Transport,
) -> Result<Secret<Vec<u8>>> {
    if let Some(key) = folder.key()? {
        return Ok(key);
    }
    if log.last_log_id().is_some() || state.position().applied.is_some() {
        return Err(folder.key_is_missing());
    }
    // The first file of the log must exist before the key, see `NodeFolder::log_path`.
    log.sync().await.map_err(|error| Error::new(ErrorKind::Corrupt, error.to_string()))?;
    let key = transport.generate_key()?;
    folder.store_key(&key)?;
    Ok(key)
}

/// Returns the metrics of openraft, as soon as they contain the stored members.
async fn loaded_metrics(raft: &Raft) -> Result<Metrics> {
    let stopped = |error: &dyn std::fmt::Display| Error::new(ErrorKind::Corrupt, error.to_string());
    let stored = raft.with_raft_state(|state| *state.membership_state.effective().log_id()).await;
    let stored = stored.map_err(|error| stopped(&error))?;
    let mut metrics = raft.metrics();
    while *metrics.borrow_watched().membership_config.log_id() < stored {
        metrics.changed().await.map_err(|error| stopped(&error))?;
    }
    Ok(metrics)
}

/// Converts an error of the log. After it, only a restart can help.
fn damaged(error: LogError) -> Error {
    Error::new(ErrorKind::Corrupt, error.to_string())
}

fn config(settings: &RaftSettings) -> Result<Config> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let timing = settings.timing;
    let config = Config {
        cluster_name: "strongroom".to_owned(),
        heartbeat_interval: millis(timing.heartbeat),
        election_timeout_min: millis(timing.election_min),
        election_timeout_max: millis(timing.election_max),
        install_snapshot_timeout: millis(Duration::from_secs(600)),
        // The node triggers checkpoints by the size of its log.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: settings.trailing_logs,
        replication_lag_threshold: u64::MAX,
        enable_pre_vote: Some(true),
        // `upkeep` allows elections as soon as this node may vote.
        enable_elect: false,
        enable_leader_restore: Some(false),
        removed_leader_step_down: StepDownPolicy::Never,
        quorum_loss_probe_interval: Some(millis(timing.election_max) * 2),
        ..Config::default()
    };
    let invalid = |error: openraft::ConfigError| Error::new(ErrorKind::Internal, error.to_string());
    config.validate().map_err(invalid)
}
