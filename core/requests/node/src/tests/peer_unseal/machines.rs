//! Nodes with real cluster ports and ticket files, on a clustered storage in memory.

use std::{
    fs,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use async_trait::async_trait;
use audit::DeclaredDevice;
use cluster::{ClusterListener, PeerTransport};
use crypto::Secret;
use logical::Clock;
use plugin_api::{Connection, HaLock, NodeIdentity, Op, PeerService, Transport};
use seal::Protection;
use supervision::cluster::peer_unseal::{PeerUnseal, Reason};
use tempfile::TempDir;
use testkit::poll::until;
use tokio::{net::TcpListener, sync::watch, task::JoinSet, time::sleep};

use crate::{
    HealthState, InitRequest, Lock, Node, UnsealRequest,
    tests::{
        joining,
        replica::{Replica, TestCluster},
        server::Server,
    },
};

/// A cluster whose first node has the ID `a`.
pub(super) struct Cluster {
    pub(super) storage: Arc<TestCluster>,
    pub(super) clock: Clock,
    /// Whether calls of the HA lock hang, so that the leader lease lapses.
    pub(super) is_cut_off: Arc<AtomicBool>,
    pub(super) audit_devices: Vec<DeclaredDevice>,
    pub(super) key: Secret<Vec<u8>>,
    root: String,
}

/// What a machine keeps across restarts.
pub(super) struct Disk {
    pub(super) id: &'static str,
    pub(super) node_key: Secret<Vec<u8>>,
    pub(super) has_setting: bool,
    folder: TempDir,
}

/// A running node. Dropping it closes its port.
pub(super) struct Process {
    pub(super) node: Arc<Node>,
    pub(super) replica: Arc<Replica>,
    pub(super) transport: Arc<PeerTransport>,
    pub(super) identity: NodeIdentity,
    pub(super) ticket_file: PathBuf,
    tasks: JoinSet<()>,
}

/// An HA lock that the leader of the test cluster gets, as with Raft.
struct LeaderLock {
    id: &'static str,
    storage: Arc<TestCluster>,
    is_cut_off: Arc<AtomicBool>,
}

/// The storage's service on the cluster port, which these tests do not use.
struct Unused;

impl Cluster {
    /// Starts the first node, and waits until it is active and has a ticket.
    pub(super) async fn start(audit_devices: Vec<DeclaredDevice>) -> (Self, Disk, Process) {
        let mut cluster = Self {
            storage: Arc::default(),
            clock: Clock::manual(jiff::Timestamp::now()),
            is_cut_off: Arc::default(),
            audit_devices,
            key: Vec::new().into(),
            root: String::new(),
        };
        *cluster.storage.leader.lock() = "a".to_owned();

        let disk = Disk::new("a");
        let first = cluster.process(&disk, false).await.with_task();
        let one = Some(1);
        let request =
            InitRequest { secret_shares: one, secret_threshold: one, ..Default::default() };
        let mut made = first.node.initialize(request).await.unwrap();
        cluster.key = made.unseal_keys.remove(0);
        cluster.root = made.root_token.expose().clone();

        cluster.enter_key(&first).await;
        first.until(HealthState::Active).await;
        until("the first ticket", async || first.has_record().await).await;
        (cluster, disk, first)
    }

    /// Adds a member that the key holders unseal. Returns its disk after it has stopped.
    pub(super) async fn add(&self, id: &'static str) -> Disk {
        let disk = Disk::new(id);
        let process = self.boot(&disk).await.with_task();
        self.enter_key(&process).await;
        until("the first ticket", async || process.has_record().await).await;
        process.stop().await;
        disk
    }

    /// Starts a sealed node, which becomes the member with its ID. It asks for nothing by itself.
    pub(super) async fn boot(&self, disk: &Disk) -> Process {
        self.process(disk, true).await
    }

    /// Starts a node, and waits until its peers have unsealed it and it has a new ticket.
    pub(super) async fn restart(&self, disk: &Disk) -> Process {
        let former = disk.tickets();
        let process = self.boot(disk).await.with_task();
        process.until(HealthState::Standby).await;
        disk.until_replaced(&former).await;
        process
    }

    /// Starts a node, and returns the result of its request for the root key.
    pub(super) async fn ask(&self, disk: &Disk) -> Result<(), Reason> {
        self.boot(disk).await.ask().await
    }

    pub(super) async fn process(&self, disk: &Disk, becomes_member: bool) -> Process {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = tcp.local_addr().unwrap().to_string();
        let transport = Arc::new(PeerTransport::new(&address));
        let fingerprint = transport.start(&disk.node_key, Arc::new(Unused)).unwrap();
        let port = ClusterListener::new(tcp, watch::channel(None).1, Some(transport.clone()));
        let mut tasks = JoinSet::new();
        tasks.spawn(port.run(|_| {}));

        let identity = NodeIdentity { id: disk.id.to_owned(), address, fingerprint };
        let replica = Arc::new(Replica::with_identity(&self.storage, identity.clone()));
        if becomes_member {
            replica.become_member();
        }

        let (storage, is_cut_off) = (self.storage.clone(), self.is_cut_off.clone());
        let lock = LeaderLock { id: disk.id, storage, is_cut_off };
        let mut components = Server::components(replica.clone(), Protection::shamir());
        components.lock = Some(Lock::clustered(Arc::new(lock)));
        components.clock = self.clock.clone();
        components.settings.unseal_from_peers = disk.has_setting;
        components.settings.identity.cluster_addr = format!("https://{}", identity.address);
        components.settings.audit_devices.clone_from(&self.audit_devices);

        let node = Node::start(components).await.unwrap();
        Process { node, replica, transport, identity, ticket_file: disk.ticket_file(), tasks }
    }

    pub(super) async fn enter_key(&self, process: &Process) {
        let request = UnsealRequest::Key { key: self.key.clone(), migrate: false, seal: None };
        process.node.unseal(request).await.unwrap();
    }

    /// Lets a node become the leader, and waits until it is active.
    pub(super) async fn elect(&self, process: &Process) {
        self.storage.leader.lock().clone_from(&process.identity.id);
        process.until(HealthState::Active).await;
    }

    /// Returns a client of a node, with the root token.
    pub(super) fn client(&self, process: &Process) -> Server {
        let (node, root, key) = (process.node.clone(), self.root.clone(), self.key.clone());
        Server { storage: Arc::default(), node, root, key, standby: None }
    }
}

impl Disk {
    pub(super) fn new(id: &'static str) -> Self {
        let node_key = PeerTransport::new("").generate_key().unwrap();
        Self { id, node_key, has_setting: true, folder: TempDir::new().unwrap() }
    }

    /// Returns a copy of this disk.
    pub(super) fn image(&self) -> Self {
        let image = Self { node_key: self.node_key.clone(), ..Self::new(self.id) };
        fs::write(image.ticket_file(), self.tickets()).unwrap();
        image
    }

    pub(super) fn ticket_file(&self) -> PathBuf {
        self.folder.path().join("unseal-ticket")
    }

    /// Returns the content of the ticket file.
    pub(super) fn tickets(&self) -> Vec<u8> {
        fs::read(self.ticket_file()).unwrap_or_default()
    }

    /// Waits until the file has one ticket that differs from `former`.
    pub(super) async fn until_replaced(&self, former: &[u8]) {
        let is_replaced = |tickets: Vec<u8>| tickets.len() == 32 && tickets != former;
        until("a new ticket", async || is_replaced(self.tickets())).await;
    }
}

impl Process {
    /// Starts the task that the server runs with `unseal_from_peers`.
    pub(super) fn with_task(mut self) -> Self {
        let (node, channel) = (self.node.clone(), self.transport.clone());
        let file = self.ticket_file.clone();
        self.tasks.spawn(async move { node.unseal_from_peers(channel, file).await });
        self
    }

    /// Requests the root key once, without using it.
    pub(super) async fn ask(&self) -> Result<(), Reason> {
        let file = self.ticket_file.clone();
        let peers = PeerUnseal::start(&self.node.facts, self.transport.clone(), file);
        peers.request_key().await.map(drop).map_err(|failure| failure.reason)
    }

    /// Reports whether the storage has a record for this node's key.
    pub(super) async fn has_record(&self) -> bool {
        let key = format!("core/peers/unseal/{}", self.identity.fingerprint);
        let op = Op::within(Duration::from_secs(60));
        self.node.facts.storage.get(op, &key).await.unwrap().is_some()
    }

    pub(super) async fn until(&self, state: HealthState) {
        joining::until(&self.node, state).await;
    }

    pub(super) async fn stop(mut self) {
        self.tasks.shutdown().await;
        drop(self.node.seal().await);
    }
}

impl LeaderLock {
    async fn grant(&self) -> Option<Duration> {
        while self.is_cut_off.load(SeqCst) {
            sleep(Duration::from_millis(20)).await;
        }
        (*self.storage.leader.lock() == self.id).then_some(Duration::from_secs(2))
    }
}

type Grant = plugin_api::Result<Option<Duration>>;

#[async_trait]
impl HaLock for LeaderLock {
    async fn acquire(&self, _: Op, _: &str, _: &str, _: Duration) -> Grant {
        sleep(Duration::from_millis(20)).await;
        Ok(self.grant().await)
    }

    async fn renew(&self, _: Op, _: &str, _: &str, _: Duration) -> Grant {
        Ok(self.grant().await)
    }

    async fn release(&self, _: Op, _: &str, _: &str) -> plugin_api::Result<()> {
        Ok(())
    }
}

#[async_trait]
impl PeerService for Unused {
    async fn serve(&self, _: Connection) {}
}
