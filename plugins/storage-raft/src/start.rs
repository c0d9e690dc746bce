//! The start of a Raft node: opens its files, and starts openraft and the periodic maintenance.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};

use openraft::async_runtime::WatchReceiver as _;
use outlined::outlined;
use parking_lot::Mutex;
use plugin_api::{Error, ErrorKind, Op, Result, Secret, Transport, async_trait};

use crate::{
    announcement,
    bad_disk::BadDisk,
    clones::{self, Clones},
    election::{self, Election},
    empty_files,
    folder::NodeFolder,
    former_members::{self, FormerMembers},
    heartbeat, internals,
    lock_state::LockState,
    log::LogStore,
    lost_entries::LostEntries,
    machine::{Raft, StateMachine},
    maintenance,
    network::Network,
    node::{Node, corrupt},
    peers,
    promise::Promise,
    recovery::Recovery,
    repair,
    settings::RaftSettings,
    state::{self, State, with_full_path},
    types::{Metrics, NodeId},
};

/// Time for the only voter of a cluster to become its leader. It applies its log first.
const ELECTION_MAX: Duration = Duration::from_secs(30);

/// Acceptor that passes peer connections to the local Raft node, which is created after the
/// transport starts.
struct PeerAcceptor {
    process: u64,
    id: OnceLock<NodeId>,
    node: OnceLock<Weak<Node>>,
}

#[async_trait]
#[outlined]
impl plugin_api::PeerService for PeerAcceptor {
    async fn serve(&self, connection: plugin_api::Connection) {
        let has_own_key = self.id.get().is_some_and(|id| id.fingerprint() == connection.peer);

        match self.node.get().map(Weak::upgrade) {
            Some(Some(node)) => node.serve(connection).await,
            None if has_own_key => clones::answer_while_starting(connection, self.process).await,
            _ => {}
        }
    }
}

/// The open files of a node.
struct NodeFiles {
    folder: NodeFolder,
    log: LogStore,
    state: State,
}

/// A running openraft, whose metrics contain the stored members.
struct StartedRaft {
    raft: Raft,
    metrics: Metrics,
}

impl Node {
    /// Opens the data of a Raft node and starts to take part in its cluster.
    pub(crate) async fn start(
        settings: RaftSettings,
        transport: Arc<dyn Transport>,
    ) -> Result<Arc<Self>> {
        let NodeFiles { folder, mut log, state } = open_files(settings.path.clone()).await?;

        // The ID of the node is the fingerprint of its key, which the transport computes.
        let key = load_key(&folder, &log, &state, transport.as_ref()).await?;
        let clones = Clones::new();
        let acceptor = Arc::new(PeerAcceptor {
            process: clones.process,
            id: OnceLock::new(),
            node: OnceLock::new(),
        });
        let fingerprint = transport.start(&key, acceptor.clone())?;
        // The default name of the node is the first 16 characters of the fingerprint.
        let default_name = fingerprint.get(..16).unwrap_or(&fingerprint);
        let name = folder.node_id(settings.node_id.as_deref(), default_name)?;
        let id = acceptor.id.get_or_init(|| NodeId::new(fingerprint)).clone();

        let network = Network::new(transport.clone(), settings.timing);
        network.members.load_removal(folder.clone())?;
        let former_members = FormerMembers::load(folder.clone())?;
        let mut machine = StateMachine::new(state.clone());
        let lost_entries = LostEntries::load(folder.clone())?;

        // The check precedes a recovery, with which a clone would remove the original's members.
        clones.check_start(&id, &network, &mut log, &mut machine).await?;

        // A recovery changes the members that openraft reads at its start.
        let recovery =
            Recovery::begin(&folder, &id, &mut log, &mut machine, &former_members, &lost_entries)
                .await?;
        let StartedRaft { raft, metrics } =
            start_raft(&id, &settings, &network, &log, machine).await?;

        let promise = Arc::new(first_promise(&folder, &settings, &metrics)?);
        let node = Arc::new(Self {
            id,
            name,
            is_witness: OnceLock::new(),
            describe: OnceLock::new(),
            settings,
            raft,
            metrics,
            log,
            state,
            transport,
            known_members: network.members,
            followers: network.followers,
            peers: network.peers,
            lock: LockState::default(),
            join_peers: Mutex::default(),
            promise,
            election: Mutex::new(Election::new(Instant::now())),
            bad_disk: BadDisk::default(),
            lost_entries,
            member_change: tokio::sync::Mutex::default(),
            recovery: Mutex::new(recovery),
            former_members,
            clones,
            leader_contact: Mutex::new(Instant::now()),
            space: Arc::default(),
            #[cfg(test)]
            simulated_free_bytes: Mutex::default(),
            tasks: Mutex::default(),
        });

        // From here on, the connections of other members reach the node.
        acceptor.node.get_or_init(|| Arc::downgrade(&node));
        node.start_tasks(folder).await?;
        Ok(node)
    }

    /// Starts the Raft node's periodic work.
    async fn start_tasks(self: &Arc<Self>, folder: NodeFolder) -> Result<()> {
        self.log.observe_votes(Arc::downgrade(self));
        self.update_free_space();

        // No other voter can send lost entries to the only voter.
        let is_alone = self.is_only_voter();
        if is_alone && self.lost_entries.has_loss() {
            self.stop().await?;
            return Err(repair::refusal("the Raft log of this node has lost writes"));
        }
        if is_alone {
            // No other node can be the leader, so there is nothing to wait for.
            self.become_leader(Op::within(ELECTION_MAX)).await?;
        }

        self.postpone_election();
        *self.tasks.lock() = vec![
            tokio::spawn(heartbeat::run(Arc::downgrade(self))),
            tokio::spawn(maintenance::run(Arc::downgrade(self), self.promise.remaining())),
            tokio::spawn(announcement::run(Arc::downgrade(self), self.promise.remaining())),
            tokio::spawn(former_members::run(Arc::downgrade(self))),
            tokio::spawn(election::run(Arc::downgrade(self))),
            tokio::spawn(peers::run(Arc::downgrade(self))),
            tokio::spawn(self.promise.clone().keep_stored(folder)),
        ];
        Ok(())
    }
}

/// Returns the [promise](crate::promise) not to vote with which a node starts. It lasts as long as
/// any promise from before the restart. A node without other voters needs no pause.
fn first_promise(
    folder: &NodeFolder,
    settings: &RaftSettings,
    metrics: &Metrics,
) -> Result<Promise> {
    let stored = folder.raise_promise(settings.timing.timeout)?;

    let metrics = metrics.borrow_watched();
    let has_other_voters = metrics.membership_config.voter_ids().any(|voter| voter != metrics.id);
    let pause = if has_other_voters { stored } else { Duration::ZERO };

    Ok(Promise::new(settings.timing, stored, pause))
}

/// Opens the Raft log and the state machine below the configured path, or creates them for a new
/// node.
async fn open_files(path: PathBuf) -> Result<NodeFiles> {
    let opened = tokio::task::spawn_blocking(move || open_files_blocking(&path));
    opened.await.map_err(|_| Error::new(ErrorKind::Cancelled, "Raft startup was interrupted"))?
}

fn open_files_blocking(path: &Path) -> Result<NodeFiles> {
    let (folder, lock) = NodeFolder::open(path)?;
    let failed = |error: state::StateError| with_full_path(error.into(), folder.path());

    // The format is checked before the steps that can change the log or the state.
    state::check_format(folder.path()).map_err(failed)?;
    repair::finish_replacement(folder.path())
        .map_err(|error| folder.failed("repair", "log", &error))?;

    let log_path = folder.log_path()?;
    let lock = Arc::new(lock);
    let log_or_damage = match LogStore::open(&log_path, lock.clone()) {
        Err(error) if !error.is_damage() => return Err(corrupt(error)),
        opened => opened,
    };

    // The repair of a damaged log needs the state.
    let state = State::open(folder.path()).map_err(failed)?;
    let log = log_or_damage.or_else(|damage| {
        repair::repair_log(&folder, &state, &damage)?;
        LogStore::open(&log_path, lock).map_err(corrupt)
    })?;

    empty_files::refuse_foreign_data(path, &log, &state)?;
    Ok(NodeFiles { folder, log, state })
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

/// Starts openraft, and waits until its metrics show the stored members.
async fn start_raft(
    id: &NodeId,
    settings: &RaftSettings,
    network: &Network,
    log: &LogStore,
    machine: StateMachine,
) -> Result<StartedRaft> {
    let config = internals::config(settings)?;
    let raft = Raft::new(id.clone(), config, network.clone(), log.clone(), machine).await;
    let raft = raft.map_err(corrupt)?;

    let metrics = internals::loaded_metrics(&raft).await?;
    network.members.observe(metrics.clone());
    Ok(StartedRaft { raft, metrics })
}
