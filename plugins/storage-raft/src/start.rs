//! The start of a Raft node: opens its files, and starts openraft and the periodic maintenance.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock, Weak, atomic::AtomicBool},
    time::{Duration, Instant},
};

use openraft::{Config, SnapshotPolicy, StepDownPolicy, async_runtime::WatchReceiver as _};
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result, Secret, Transport, async_trait};

use crate::{
    folder::NodeFolder,
    lock_state::LockState,
    log::LogStore,
    machine::{Raft, StateMachine},
    maintenance,
    members::Members,
    network::Network,
    node::{Node, corrupt},
    recovery::Recovery,
    settings::RaftSettings,
    state::{State, with_full_path},
    types::{Metrics, NodeId},
};

/// Time for the only voter of a cluster to become its leader. It applies its log first.
const ELECTION_MAX: Duration = Duration::from_secs(30);

/// Acceptor that passes peer connections to the local Raft node, which is created after the
/// transport starts.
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
    /// Opens the data of a Raft node and starts to take part in its cluster.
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

        let known_members = Arc::new(Members::default());
        let network = Network { transport: transport.clone(), members: known_members.clone() };
        let config = Arc::new(config(&settings)?);
        let mut machine = StateMachine::new(state.clone());
        let recovery = Recovery::begin(folder.path(), &id, &mut log, &mut machine).await?;
        let raft = Raft::new(id.clone(), config, network, log.clone(), machine).await;
        let raft = raft.map_err(corrupt)?;
        let metrics = loaded_metrics(&raft).await?;
        known_members.observe(metrics.clone());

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
            known_members,
            lock: LockState::default(),
            join_peers: Mutex::default(),
            votes_from: Instant::now() + pause,
            is_seeking_election: AtomicBool::new(false),
            member_change: tokio::sync::Mutex::default(),
            recovery: Mutex::new(recovery),
            leader_contact: Mutex::new(Instant::now()),
            is_full: Arc::default(),
            #[cfg(test)]
            simulates_full_disk: AtomicBool::new(false),
            maintenance: Mutex::default(),
        });
        acceptor.0.get_or_init(|| Arc::downgrade(&node));
        node.start_maintenance(pause).await?;
        Ok(node)
    }

    /// Starts the Raft node's periodic maintenance. The node takes part in elections after `pause`.
    async fn start_maintenance(self: &Arc<Self>, pause: Duration) -> Result<()> {
        self.update_free_space();
        let is_alone = self.members().voter_ids().eq([self.id.clone()]);
        if is_alone {
            // No other node can be the leader, so there is nothing to wait for.
            self.become_leader(Op::within(ELECTION_MAX)).await?;
        }
        *self.maintenance.lock() =
            Some(tokio::spawn(maintenance::run(Arc::downgrade(self), pause)));
        Ok(())
    }
}

/// Opens the Raft log and the state machine below the configured path, or creates them for a new
/// node.
async fn open_files(path: PathBuf) -> Result<(NodeFolder, LogStore, State)> {
    let opened = tokio::task::spawn_blocking(move || {
        let (folder, lock) = NodeFolder::open(&path)?;
        let log = LogStore::open(&folder.log_path()?, lock).map_err(corrupt)?;
        let state = State::open(folder.path());
        let state = state.map_err(|error| with_full_path(error.into(), folder.path()))?;
        Ok::<_, Error>((folder, log, state))
    });
    opened.await.map_err(|_| Error::new(ErrorKind::Cancelled, "Raft startup was interrupted"))?
}

/// Returns the private key of the Raft node. Only a node without data gets a new key.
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
    log.sync().await.map_err(corrupt)?;
    let key = transport.generate_key()?;
    folder.store_key(&key)?;
    Ok(key)
}

/// Returns the metrics of openraft, as soon as they contain the stored members.
async fn loaded_metrics(raft: &Raft) -> Result<Metrics> {
    let stored = raft.with_raft_state(|state| *state.membership_state.effective().log_id()).await;
    let stored = stored.map_err(corrupt)?;
    let mut metrics = raft.metrics();
    while *metrics.borrow_watched().membership_config.log_id() < stored {
        metrics.changed().await.map_err(corrupt)?;
    }
    Ok(metrics)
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
        // `maintenance::run` allows elections as soon as this node may vote.
        enable_elect: false,
        enable_leader_restore: Some(false),
        removed_leader_step_down: StepDownPolicy::Never,
        quorum_loss_probe_interval: Some(millis(timing.election_max) * 2),
        ..Config::default()
    };
    let invalid = |error: openraft::ConfigError| Error::new(ErrorKind::Internal, error.to_string());
    config.validate().map_err(invalid)
}
