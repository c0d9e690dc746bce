//! A test cluster with a real cluster port, which can replicate to other ones in the same process.

use std::{collections::BTreeMap, ops::Deref, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use cluster::{ClusterListener, link::LinkAcceptor};
use logical::{Clock, Result, View, Walk};
use mount::TransactionView;
use plugin_api::{Provider, Settings};
use replication::Kind;
use seal::{AutoSeal, Protection, StaticProvider, WrapMode};
use serde_json::{Value, json};
use tempfile::TempDir;
pub(super) use testkit::poll::until;
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

use crate::{
    HealthState, InitRequest, Lock, Node,
    tests::{
        READ, WRITE,
        connection::StorageConnection,
        server::{FlakyStorage, Server, TestRequest},
    },
};

/// One node with its cluster port. It is the whole cluster, unless it has an HA lock.
pub(super) struct Site {
    pub(super) server: Server,
    pub(super) name: &'static str,
    /// Address of the cluster port.
    pub(super) address: String,
    /// A clock that only the test advances.
    pub(super) clock: Clock,
    has_auto_seal: bool,
    connection: Arc<StorageConnection>,
    links: watch::Sender<Option<Arc<dyn LinkAcceptor>>>,
    port: JoinHandle<()>,
    safety_folder: Option<TempDir>,
}

async fn protection(has_auto_seal: bool) -> Protection {
    if !has_auto_seal {
        return Protection::shamir();
    }
    let settings = [("current_key_id", "a".to_owned()), ("current_key", "07".repeat(32))];
    let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value));
    let settings = Settings::new(settings.collect::<BTreeMap<_, _>>());
    let opened = StaticProvider::new(Arc::new(|_| None)).open(settings).await.unwrap();
    Protection::auto(AutoSeal::new("static", opened.seal.unwrap(), WrapMode::Direct))
}

impl Site {
    /// Starts and initializes a single server with a Shamir seal.
    pub(super) async fn start(name: &'static str) -> Self {
        Self::start_with(name, false, None).await
    }

    /// Works like [`start`](Self::start) for a server that can save safety snapshots.
    pub(super) async fn with_safety_folder(name: &'static str) -> Self {
        let mut site = Self::start(name).await;
        site.safety_folder = Some(TempDir::new().unwrap());
        site.restart().await;
        site
    }

    pub(super) async fn start_with(
        name: &'static str,
        auto_seal: bool,
        lock: Option<Lock>,
    ) -> Self {
        Self::sealed(name, auto_seal, Arc::default(), lock).await.initialized().await
    }

    /// Starts and initializes a single server on this storage.
    pub(super) async fn start_on(name: &'static str, storage: FlakyStorage) -> Self {
        Self::sealed(name, false, Arc::new(storage), None).await.initialized().await
    }

    async fn initialized(self) -> Self {
        let (auto_seal, mut site) = (self.has_auto_seal, self);
        let one = Some(1);
        let request = match auto_seal {
            true => {
                InitRequest { recovery_shares: one, recovery_threshold: one, ..Default::default() }
            }
            false => {
                InitRequest { secret_shares: one, secret_threshold: one, ..Default::default() }
            }
        };
        let made = site.node.initialize(request).await.unwrap();
        site.server.key = made.recovery_keys.unwrap_or(made.unseal_keys).remove(0);
        site.server.root = made.root_token.expose().clone();
        site.unseal().await.unwrap();
        site.until_active().await;
        site
    }

    /// Starts and unseals another node of the same cluster.
    pub(super) async fn second_node(&self, lock: Lock) -> Self {
        let mut site = Self::sealed(self.name, false, self.storage.clone(), Some(lock)).await;
        site.server = self.with_node(Arc::clone(&site.node));
        site.unseal().await.unwrap();
        site
    }

    async fn sealed(
        name: &'static str,
        has_auto_seal: bool,
        storage: Arc<FlakyStorage>,
        lock: Option<Lock>,
    ) -> Self {
        let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("https://{}", tcp.local_addr().unwrap());
        let clock = Clock::manual(jiff::Timestamp::now());
        let connection = StorageConnection::open(&storage);
        let node = start_node(name, &address, &clock, has_auto_seal, &connection, lock, None).await;
        let (links, acceptor) =
            watch::channel(Some(node.replication.acceptor(tokio::sync::mpsc::channel(1).0)));
        let listener = ClusterListener::new(tcp, watch::channel(None).1, None).with_links(acceptor);
        let port = tokio::spawn(listener.run(|_| {}));
        let (root, key) = (String::new(), Vec::new().into());
        let server = Server { storage, node, root, key, standby: None };
        Self {
            server,
            name,
            address,
            clock,
            has_auto_seal,
            connection,
            links,
            port,
            safety_folder: None,
        }
    }

    /// Ends the node and its links. Nothing reaches the storage any more.
    pub(super) async fn kill(&self) {
        self.links.send_replace(None);
        if let Some(state) = self.node.become_sealed(supervision::facts::state::SealedBy::Operator)
        {
            let unsealed = state.unsealed().unwrap();
            unsealed.barrier.seal();
            unsealed.send(supervision::facts::state::LeadershipCommand::Stop);
            unsealed.release_lock().await;
        }
        self.connection.cut().await;
    }

    /// Replaces the node of a single server by a new one on the same storage and port.
    pub(super) async fn restart(&mut self) {
        self.kill().await;
        self.storage.reconnect();
        self.connection = StorageConnection::open(&self.storage);
        let Self { name, address, clock, has_auto_seal, connection, server, safety_folder, .. } =
            self;
        let folder = safety_folder.as_ref();
        server.node =
            start_node(name, address, clock, *has_auto_seal, connection, None, folder).await;
        self.links
            .send_replace(Some(self.node.replication.acceptor(tokio::sync::mpsc::channel(1).0)));
        match self.has_auto_seal {
            true => self.node.auto_unseal().await,
            false => drop(self.unseal().await.unwrap()),
        }
        self.until_active().await;
    }

    /// Lets the cluster port accept new connections of other clusters, or close them.
    pub(super) fn set_reachable(&self, is_reachable: bool) {
        let acceptor = self.node.replication.acceptor(tokio::sync::mpsc::channel(1).0);
        self.links.send_replace(is_reachable.then_some(acceptor));
    }

    /// Waits until this primary serves no clients, because it was away during a promotion.
    pub(super) async fn until_superseded(&self) {
        let has_outage = async || self.node.outages() == [sys::Fault::SUPERSEDED];
        until("the primary is superseded", has_outage).await;
    }

    pub(super) async fn until_active(&self) {
        until("the node is active", async || self.node.health_state() == HealthState::Active).await;
    }

    /// Sends a write, and returns the data of the response. An empty token means the root token.
    pub(super) async fn call(&self, path: &str, token: &str, data: Value) -> Result<Value> {
        self.data_of(TestRequest { token, ..TestRequest::new(WRITE, path).with(data) }).await
    }

    /// Sends a read, and returns the data of the response. An empty token means the root token.
    pub(super) async fn get(&self, path: &str, token: &str) -> Result<Value> {
        self.data_of(TestRequest { token, ..TestRequest::new(READ, path) }).await
    }

    async fn data_of(&self, request: TestRequest<'_>) -> Result<Value> {
        let mut response = self.send(request).await?;
        response.decode().unwrap();
        Ok(response.data.map_or(Value::Null, Value::Object))
    }

    /// Returns the status with the texts of problems, or null while the node cannot tell it.
    pub(super) async fn status(&self, kind: Kind) -> Value {
        let status = self.node.replication.status(kind).await;
        status.map_or(Value::Null, |status| serde_json::to_value(status).unwrap())
    }

    /// Makes this cluster a primary if necessary, and returns an activation token.
    pub(super) async fn activation_token(&self, kind: Kind, id: &str) -> String {
        let path = format!("sys/replication/{kind}/primary/");
        if self.status(kind).await["mode"] == "disabled" {
            self.write(&format!("{path}enable"), json!({})).await;
        }
        let path = format!("{path}secondary-token");
        let response = self.send(TestRequest::new(WRITE, &path).with(json!({"id": id}))).await;
        response.unwrap().wrap_info.unwrap().token.expose().clone()
    }

    /// Makes this cluster a secondary, and waits for its first copy. Afterwards it has a root token
    /// that works when it serves clients.
    pub(super) async fn join(&mut self, kind: Kind, primary: &Self) {
        let token = primary.activation_token(kind, self.name).await;
        let path = format!("sys/replication/{kind}/secondary/enable");
        self.write(&path, json!({"token": token})).await;
        self.catch_up(kind, primary).await;
        self.server.root = match kind {
            Kind::Dr => primary.root.clone(),
            Kind::Performance => {
                // The first copy has ended the activation, and the next one connects again.
                self.catch_up(kind, primary).await;
                self.generate("sys/generate-root").await
            }
        };
    }

    /// Waits until this secondary streams, and both clusters know that it has all commits.
    pub(super) async fn catch_up(&self, kind: Kind, primary: &Self) {
        let is_in_step = async || {
            // The end of a first copy begins a new activation, which connects again.
            let Some(active) = self.node.facts.state.load().active().cloned() else { return false };
            let (own, theirs) = (self.status(kind).await, primary.status(kind).await);
            let mut listed = theirs["secondaries"].as_array().into_iter().flatten();
            let listed = listed.find(|it| it["node_id"] == self.name).unwrap_or(&Value::Null);
            theirs["mode"] == "primary"
                && own["merkle_root"] == theirs["merkle_root"]
                && [&own, listed].iter().all(|it| it["state"] == "stream-wals")
                && listed["lag_commits"] == 0
                && active.gate.invalidation().is_none()
        };
        let waited = tokio::time::timeout(Duration::from_secs(60), until("", is_in_step)).await;
        assert!(waited.is_ok(), "{}\n{}", self.status(kind).await, primary.status(kind).await);
    }

    /// Generates an operation token with this cluster's own key.
    pub(super) async fn operation_token(&self) -> String {
        self.generate("sys/replication/dr/secondary/generate-operation-token").await
    }

    pub(super) async fn generate(&self, path: &str) -> String {
        let begun = self.call(&format!("{path}/attempt"), "none", json!({})).await.unwrap();
        let key = json!({"key": STANDARD.encode(self.key.expose()), "nonce": begun["nonce"]});
        let done = self.call(&format!("{path}/update"), "none", key).await.unwrap();
        let encoded = json!({"encoded_token": done["encoded_token"], "otp": begun["otp"]});
        let decoded = self.call("sys/decode-token", "none", encoded).await.unwrap();
        decoded["token"].as_str().unwrap().to_owned()
    }

    /// Calls an endpoint below `dr/secondary/` with a new operation token.
    pub(super) async fn operate(&self, endpoint: &str, mut data: Value) -> Result<Value> {
        data["dr_operation_token"] = self.operation_token().await.into();
        self.call(&format!("sys/replication/dr/secondary/{endpoint}"), "none", data).await
    }

    /// Returns the decrypted entries that a DR secondary receives.
    pub(super) async fn replicated_entries(&self) -> BTreeMap<String, Bytes> {
        let active = self.active();
        let (transaction, log) = (active.begin(), active.stream().unwrap().log().unwrap());
        let view: &dyn View = &TransactionView(&transaction);
        let mut entries = BTreeMap::new();
        for key in Walk::new(view, "").take(usize::MAX).await.unwrap() {
            if log.class_of(&key).await.unwrap() != barrier::Class::Private {
                entries.insert(key.clone(), view.get(&key).await.unwrap().unwrap());
            }
        }
        entries
    }
}

async fn start_node(
    name: &str,
    address: &str,
    clock: &Clock,
    has_auto_seal: bool,
    storage: &Arc<StorageConnection>,
    lock: Option<Lock>,
    safety_folder: Option<&TempDir>,
) -> Arc<Node> {
    let mut components = Server::components(storage.clone(), protection(has_auto_seal).await);
    (components.lock, components.clock) = (lock, clock.clone());
    components.settings.cluster_name = Some(name.to_owned());
    components.settings.identity.api_addr = format!("https://{name}.invalid");
    address.clone_into(&mut components.settings.identity.cluster_addr);
    components.settings.sys.raw = true;
    components.backup.safety_folders.durable.extend(safety_folder.map(|it| it.path().to_owned()));
    Node::start(components).await.unwrap()
}

impl Deref for Site {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.port.abort();
    }
}
