//! The simulated servers. Each has a real Raft node, and becomes active as the crate `node` does.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use ha::{HeldLock, LeaderLease, LeaderLeaseState, Lock};
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use plugin_api::{Candidate, Check, ClusteredStorage, Result, Settings, Storage, Version, Write};
use simulation::{Machine, Process, faults, network::Network, note, until};
use tokio::{
    sync::{Notify, SetOnce},
    time::sleep,
};

use super::op;
use crate::{
    cluster::RaftCluster, lock::RaftLock, node::Node, settings::RaftSettings, storage::RaftStorage,
    types::LogId,
};

const CLAIM: &str = "claim";
/// The times of the crate `node`: for one attempt to get the lock, and after a failed one.
const LOCK_WAIT: Duration = Duration::from_secs(30);
const RETRY: Duration = Duration::from_secs(1);

type Configure = Box<dyn Fn(Machine, &mut RaftSettings) + Send + Sync>;

/// All servers. A clone has the same ones.
#[derive(Clone)]
pub(super) struct Servers(Arc<Shared>);

struct Shared {
    folder: PathBuf,
    network: Network,
    configure: Configure,
    running: Mutex<BTreeMap<Machine, Arc<Server>>>,
    durable: Mutex<BTreeMap<Machine, Durable>>,
}

/// The term of a synced vote, and the last entry of this term that a start has found. The node may
/// have told others of them, so no restart may go back. Only a later term can replace such an entry.
type Durable = (u64, Option<LogId>);

/// One process of a machine.
pub(super) struct Server {
    pub(super) machine: Machine,
    pub(super) process: Process,
    pub(super) node: SetOnce<Arc<Node>>,
    pub(super) step_down: Notify,
    /// The lease of the last lock that this process has got.
    lease: Mutex<Option<Arc<LeaderLease>>>,
    active: Mutex<Option<Active>>,
}

/// What an active server needs for a request.
#[derive(Clone)]
pub(super) struct Active {
    pub(super) storage: Arc<dyn Storage>,
    pub(super) lease: Arc<LeaderLease>,
    /// The check that fences each write.
    pub(super) claim: Check,
}

impl Servers {
    /// Starts a cluster in which each machine votes, and waits until a server is active.
    pub(super) async fn form(
        folder: &Path,
        network: &Network,
        machines: &[Machine],
        configure: impl Fn(Machine, &mut RaftSettings) + Send + Sync + 'static,
    ) -> Self {
        let servers = Self(Arc::new(Shared {
            folder: folder.to_owned(),
            network: network.clone(),
            configure: Box::new(configure),
            running: Mutex::default(),
            durable: Mutex::default(),
        }));
        for machine in machines {
            faults::Servers::start(&servers, *machine);
        }

        let first = servers.get(machines[0]).unwrap();
        first.manage(|it| async move { it.bootstrap(op()).await }).await.unwrap().unwrap();
        for machine in &machines[1..] {
            servers.add_voter(&first, *machine).await.unwrap().unwrap();
        }

        until("a server is active", RETRY * 5, || servers.leader().is_some()).await;
        servers
    }

    /// Lets the server of a machine join, and gives it a vote. Returns `None` if a process is killed.
    pub(super) async fn add_voter(&self, leader: &Server, machine: Machine) -> Option<Result<()>> {
        let new = self.get(machine)?;
        let members = vec![leader.manage(|it| async move { it.this_node() }).await?];
        let joined =
            new.manage(|it| async move { it.join(op(), members).await.map(|()| it.this_node()) });
        let Ok(node) = joined.await? else { return None };

        let added = leader.manage(|it| async move {
            it.add(op(), node.clone(), Candidate::Voter).await?;
            // Like autopilot, this promotes only a node that has received its membership.
            sleep(Duration::from_millis(200)).await;
            it.promote(op(), &node.id).await
        });
        added.await
    }

    pub(super) fn get(&self, machine: Machine) -> Option<Arc<Server>> {
        self.0.running.lock().get(&machine).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<Server>> {
        self.0.running.lock().values().cloned().collect()
    }

    /// Returns the server whose lease is valid.
    pub(super) fn leader(&self) -> Option<Arc<Server>> {
        self.all().into_iter().find(|it| it.has_valid_lease() && it.active().is_some())
    }

    /// Deletes the data of a machine whose process is killed.
    pub(super) fn wipe(&self, machine: Machine) {
        fs::remove_dir_all(self.path(machine)).ok();
        self.0.durable.lock().remove(&machine);
    }

    /// Fails if two servers may answer from memory at this moment.
    pub(super) fn check_leases(&self) {
        let valid = self.all().into_iter().filter(|it| it.has_valid_lease());
        let machines: Vec<_> = valid.map(|it| it.machine).collect();
        assert!(machines.len() <= 1, "{machines:?} have valid leases at the same time");
    }

    /// Fails if a node that has just started has lost something durable.
    fn check_disk(&self, machine: Machine, node: &Node) {
        let term = node.log.vote_term();
        let found = (term, node.last_entry().filter(|it| *it.leader_id == term));

        let before = self.0.durable.lock().insert(machine, found).unwrap_or_default();
        assert!(found >= before, "the disk has gone back from {before:?} to {found:?}");
    }

    fn path(&self, machine: Machine) -> PathBuf {
        self.0.folder.join(machine.to_string())
    }

    async fn serve(self, server: Arc<Server>) {
        let machine = server.machine;
        let path = self.path(machine).to_str().unwrap().to_owned();
        let given = [("path".to_owned(), path), ("node_id".to_owned(), machine.to_string())];
        let mut settings = RaftSettings::read(Settings::new(given.into())).unwrap();
        (self.0.configure)(machine, &mut settings);

        let node = Node::start(settings, self.0.network.transport(machine)).await;
        let node = node.unwrap_or_else(|error| panic!("the node does not start: {error}"));
        assert!(!node.lost_entries.has_loss(), "the node reports that its disk has lost writes");
        self.check_disk(machine, &node);
        server.node.set(node.clone()).ok();

        let storage = Arc::new(RaftStorage::new(node.clone()));
        let lock = Lock::clustered(Arc::new(RaftLock(node)));
        loop {
            match lock.acquire(LOCK_WAIT).await {
                Ok(Some(held)) => self.lead(&server, storage.clone(), held).await,
                Ok(None) => {}
                Err(_) => sleep(RETRY).await,
            }
        }
    }

    /// Serves until the lock is lost or the server steps down. Dropping the lock releases it in the
    /// background, so the next attempt to get it meets the transfer of the leadership.
    async fn lead(&self, server: &Server, storage: Arc<dyn Storage>, held: HeldLock) {
        let lease = held.lease().clone();
        *server.lease.lock() = Some(lease.clone());
        self.check_leases();

        let claim = tokio::select! {
            claim = claim(&*storage, &lease) => claim,
            _ = held.lost() => None,
        };
        let Some(claim) = claim else {
            // The lock must exclude the others for as long as a server holds it, even without a claim.
            sleep(RETRY / 10).await;
            drop(held);
            return sleep(RETRY).await;
        };

        note("active");
        *server.active.lock() = Some(Active { storage, lease, claim });
        tokio::select! {
            loss = held.lost() => note(format_args!("the lock is lost: {loss:?}")),
            () = server.step_down.notified() => note("steps down"),
        }
        *server.active.lock() = None;
        drop(held);
        sleep(Duration::from_millis(1)).await;
    }
}

/// Replaces the claim that was stored while this server held the lock.
async fn claim(storage: &dyn Storage, lease: &LeaderLease) -> Option<Check> {
    let stored = storage.get(op(), CLAIM).await.ok()?;
    lease.is_still_owner().await.then_some(())?;

    let unchanged = unchanged(CLAIM, stored.map(|it| it.version));
    let write = Write::Put(CLAIM.into(), "claimed".into());
    let versions = storage.apply(op(), &[unchanged], &[write]).await.ok()?;
    Some(Check::VersionIs(CLAIM.into(), versions[0]))
}

/// Returns the check that a key still has the version that a read has shown.
pub(super) fn unchanged(key: &str, version: Option<Version>) -> Check {
    version.map_or_else(|| Check::Absent(key.into()), |it| Check::VersionIs(key.into(), it))
}

impl Server {
    pub(super) fn active(&self) -> Option<Active> {
        self.active.lock().clone()
    }

    /// Runs a command for the members in this process, once its node has started.
    pub(super) async fn manage<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        command: impl FnOnce(RaftCluster) -> F,
    ) -> Option<T> {
        let node = tokio::select! {
            node = self.node.wait() => node.clone(),
            () = self.process.killed() => return None,
        };
        self.process.run(command(RaftCluster(node))).await
    }

    fn has_valid_lease(&self) -> bool {
        let lease = self.lease.lock().clone();
        lease.is_some_and(|it| self.machine.inspect(|| it.state()) == LeaderLeaseState::Valid)
    }
}

impl faults::Servers for Servers {
    fn kill(&self, machine: Machine) {
        let Some(server) = self.0.running.lock().remove(&machine) else { return };
        server.process.kill();

        // The metrics show a vote only after its sync.
        if let Some(node) = server.node.get() {
            let voted = (node.metrics.borrow_watched().vote.leader_id.term, None);
            self.0.durable.lock().entry(machine).and_modify(|it| *it = voted.max(*it));
        }
    }

    fn start(&self, machine: Machine) {
        if self.get(machine).is_some() {
            return;
        }

        note(format_args!("{machine} starts"));
        let server = Arc::new(Server {
            machine,
            process: Process::start(machine),
            node: SetOnce::new(),
            step_down: Notify::new(),
            lease: Mutex::default(),
            active: Mutex::default(),
        });
        self.0.running.lock().insert(machine, server.clone());
        server.process.spawn(self.clone().serve(server.clone()));
    }
}
