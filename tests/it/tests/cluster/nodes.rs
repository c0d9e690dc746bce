//! Starts a cluster of server processes, and reports which node is active.

use std::{
    ops::{Index, IndexMut},
    path::PathBuf,
    time::{Duration, Instant},
};

use client::{Client, InitRequest, InitResult};
use conformance::Proxy;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    delay::{self, Delay},
    store::{Store, StoreKind},
};
use crate::support::{TestServer, Variables, binary, create_token, free_address, one_recovery_key};

/// Usual number of nodes in a cluster.
pub(crate) const NODES: usize = 3;
/// Values of `ha_lock_ttl` for tests that wait until the lock expires. A lower value would expire
/// by itself when the processors are busy.
pub(crate) const SHORT_LOCK_TTLS: LockTtls = [Some(4); NODES];
/// Leaves `ha_lock_ttl` at its default of 10 s on all nodes.
const DEFAULT_LOCK_TTLS: LockTtls = [None; NODES];
/// Maximum time until a node has the expected state. A takeover needs about 10 s.
const TIMEOUT: Duration = Duration::from_secs(90);
/// Time that a node has to report its health. A stopped process does not answer.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);
/// Time after which the unseal key is entered again if the node is still sealed.
const UNSEAL_PERIOD: Duration = Duration::from_secs(5);

/// The setting `ha_lock_ttl` of each node, in seconds.
pub(crate) type LockTtls = [Option<u64>; NODES];

/// A cluster whose nodes are unsealed, with a KV engine of version 2 at `kv/`.
pub(crate) struct Cluster {
    // The servers end before their store.
    nodes: Vec<Node>,
    /// External stores of the test cluster: one for the data, and possibly another for the HA lock.
    /// Empty if the nodes store the data themselves.
    pub(crate) stores: Vec<Store>,
    pub(crate) keys: InitResult,
    /// Delay between the nodes and to the store, if the test can change it.
    pub(crate) delay: Option<Delay>,
    /// Proxy through which each node reaches the store. Empty without `delay`.
    pub(crate) store_links: Vec<Proxy>,
}

/// A node of a cluster.
pub(crate) struct Node {
    pub(crate) server: TestServer,
    /// Proxy through which the other nodes reach the cluster port of this one.
    pub(crate) link: Proxy,
    /// Client of this node with the root token. It does not retry.
    pub(crate) root: Client,
}

/// State of a node, as its health check reports it.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Health {
    Active,
    /// The node is a standby or sealed.
    Passive,
    Unreachable,
}

impl Cluster {
    /// Starts a storage server and three nodes.
    pub(crate) async fn start(kind: StoreKind) -> Self {
        Self::start_with_ttls(kind, DEFAULT_LOCK_TTLS).await
    }

    /// Starts a storage server and three nodes with these times to live of the HA lock.
    pub(crate) async fn start_with_ttls(kind: StoreKind, ttls: LockTtls) -> Self {
        Self::start_on(vec![Store::start(kind).await], ttls).await
    }

    /// Starts a test cluster of three nodes on external stores. The first store has the data, and
    /// the last one has the HA lock.
    pub(crate) async fn start_on(stores: Vec<Store>, ttls: LockTtls) -> Self {
        let names = ["storage", "ha_storage"];
        let stanzas = stores.iter().zip(names).map(|(store, name)| store.stanza(name));
        Self::start_with(&stanzas.collect::<String>(), stores, ttls).await
    }

    /// Starts three nodes whose storage is an etcd cluster with three members. Each member is one
    /// of the test cluster's stores.
    pub(crate) async fn start_on_etcd_members() -> Self {
        let members = Store::start_members(StoreKind::Etcd, 3).await;
        Self::start_with(&members[0].stanza("storage"), members, DEFAULT_LOCK_TTLS).await
    }

    /// Starts three nodes with these stanzas, which use the stores.
    pub(crate) async fn start_with(stanzas: &str, stores: Vec<Store>, ttls: LockTtls) -> Self {
        let mut servers = Vec::new();
        for ttl in ttls {
            let setting = ttl.map(|ttl| format!("ha_lock_ttl = {ttl}\n")).unwrap_or_default();
            servers.push(start_server(&format!("{stanzas}{setting}"), binary(), None).await);
        }
        Self::form(servers, stores).await
    }

    /// Starts a storage server and three nodes with a short lock, on a network whose delay the test
    /// can change.
    pub(crate) async fn start_with_delay(kind: StoreKind) -> Self {
        let store = Store::start(kind).await;
        let mut stanza = store.stanza("storage");
        if kind == StoreKind::Etcd {
            // The nodes would otherwise learn the direct address from etcd.
            stanza = stanza.replace('}', " sync = false\n}");
        }

        let cluster = Self::start_behind_proxies(&stanza, &store.address()).await;
        Self { stores: vec![store], ..cluster }
    }

    /// Works like [`start_with_delay`](Self::start_with_delay) for a running service at `address`.
    pub(crate) async fn start_behind_proxies(stanza: &str, address: &str) -> Self {
        let delay = Some(Delay::default());
        let mut servers = Vec::new();
        let mut store_links = Vec::new();
        for ttl in SHORT_LOCK_TTLS.into_iter().flatten() {
            let link = delay::proxy(address, delay.as_ref()).await;
            let storage = stanza.replace(address, &link.address());
            let stanzas = format!("{storage}ha_lock_ttl = {ttl}\n");
            servers.push(start_server(&stanzas, binary(), delay.as_ref()).await);
            store_links.push(link);
        }

        Self { delay, store_links, ..Self::form(servers, Vec::new()).await }
    }

    /// Initializes the first server, and unseals all of them. Each server comes with the proxy of
    /// its cluster port.
    pub(crate) async fn form(servers: Vec<(TestServer, Proxy)>, stores: Vec<Store>) -> Self {
        let first = servers.first().unwrap().0.client(None);
        let unseals_itself = first.seal_status().await.unwrap().recovery_seal;
        let request = if unseals_itself { one_recovery_key() } else { InitRequest::shamir(1, 1) };
        let keys = first.init(&request).await.unwrap();
        let node = |(server, link): (TestServer, Proxy)| {
            let root = server.client(Some(&keys.root_token));
            Node { server, link, root }
        };
        let nodes: Vec<Node> = servers.into_iter().map(node).collect();
        let cluster = Self { nodes, stores, keys, delay: None, store_links: Vec::new() };
        for number in 0..cluster.nodes.len() {
            cluster.unseal(number).await;
        }
        cluster.active().await;
        let engine = json!({"type": "kv", "options": {"version": "2"}});
        cluster[0].root.write("sys/mounts/kv", &engine).await.unwrap();
        cluster
    }

    pub(crate) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Unseals a node. A node without data joins the cluster before that. Returns before the node
    /// knows whether it can be active.
    pub(crate) async fn unseal(&self, number: usize) {
        let is_unsealed =
            async |node: &Node| node.root.seal_status().await.is_ok_and(|status| !status.sealed);
        self.enter_key_until(number, "is not unsealed", is_unsealed).await;
    }

    /// Enters the unseal key at a node, and repeats this until a condition is true. `problem`
    /// completes the message "node 1 …".
    pub(crate) async fn enter_key_until(
        &self,
        number: usize,
        problem: &str,
        done: impl AsyncFn(&Node) -> bool,
    ) {
        let (node, key) = (&self[number], self.keys.keys.first());
        let start = Instant::now();
        let mut entered: Option<Instant> = None;
        while !done(node).await {
            // A node without data refuses the key until it has found the cluster. A node with
            // auto-unseal has no key.
            if let Some(key) = key
                && entered.is_none_or(|at| at.elapsed() > UNSEAL_PERIOD)
            {
                entered = node.root.unseal(key).await.ok().map(|_status| Instant::now());
            }
            self.pause(start, &format!("node {number} {problem}")).await;
        }
    }

    /// Waits until a node is active, and returns its number.
    pub(crate) async fn active(&self) -> usize {
        self.active_except(usize::MAX).await
    }

    /// Waits until a node other than this one is active, and returns its number.
    pub(crate) async fn active_except(&self, except: usize) -> usize {
        let start = Instant::now();
        loop {
            for number in (0..self.nodes.len()).filter(|number| *number != except) {
                if self[number].health().await == Health::Active {
                    return number;
                }
            }
            self.pause(start, "no node becomes active").await;
        }
    }

    /// Waits until a node is sealed or a standby.
    pub(crate) async fn passive(&self, number: usize) {
        let start = Instant::now();
        while self[number].health().await != Health::Passive {
            self.pause(start, &format!("node {number} does not become a standby")).await;
        }
    }

    /// Makes another node active, and returns its number.
    pub(crate) async fn step_down(&self) -> usize {
        let active = self.active().await;
        self[active].root.write("sys/step-down", &json!({})).await.unwrap();
        self.active_except(active).await
    }

    /// Waits until all nodes answer a request, each by itself or through the active node.
    pub(crate) async fn wait_until_serving(&self) {
        let start = Instant::now();
        for node in &self.nodes {
            while node.root.read("sys/mounts").await.is_err() {
                self.pause(start, "a node does not answer").await;
            }
        }
    }

    /// Kills a node's process and waits for its end.
    pub(crate) fn kill(&mut self, number: usize) {
        self.end("KILL", &[number]);
    }

    /// Sends a signal to several processes at the same time, and waits for their end.
    pub(crate) fn end(&mut self, signal: &str, numbers: &[usize]) {
        for number in numbers {
            self[*number].server.signal(signal);
        }
        for number in numbers {
            self[*number].server.ended();
        }
    }

    /// Starts a node's process again after its end, and unseals it.
    pub(crate) async fn restart(&mut self, number: usize) {
        self[number].server.start_again().await;
        self.unseal(number).await;
    }

    /// Crashes the stores of the cluster, and starts them again. If the nodes store the data
    /// themselves, all nodes crash.
    pub(crate) async fn crash_stores(&mut self) {
        for store in &mut self.stores {
            store.crash();
            store.start_again().await;
        }
        if self.stores.is_empty() {
            let all: Vec<usize> = (0..self.nodes.len()).collect();
            self.end("KILL", &all);
            for number in all {
                self.restart(number).await;
            }
        }
    }

    /// Sleeps between two polls of the test cluster. Panics with `problem` if too much time has
    /// passed since `start`.
    pub(crate) async fn pause(&self, start: Instant, problem: &str) {
        if start.elapsed() > TIMEOUT {
            let logs: Vec<String> = self.nodes.iter().map(|node| node.server.log_tail()).collect();
            panic!("{problem}\n{}", logs.join("\n-- next node --\n"));
        }
        sleep(Duration::from_millis(20)).await;
    }
}

impl Index<usize> for Cluster {
    type Output = Node;

    fn index(&self, number: usize) -> &Node {
        &self.nodes[number]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, number: usize) -> &mut Node {
        &mut self.nodes[number]
    }
}

impl Node {
    pub(crate) async fn health(&self) -> Health {
        match timeout(HEALTH_TIMEOUT, self.root.health()).await {
            Ok(Ok(reply)) if reply.status.as_u16() == 200 => Health::Active,
            Ok(Ok(_)) => Health::Passive,
            Ok(Err(_)) | Err(_) => Health::Unreachable,
        }
    }

    /// Returns a client of this node with another token.
    pub(crate) fn with_token(&self, token: &str) -> Client {
        self.root.with_token(client::Token::parse(token))
    }

    /// Creates a token at this node.
    pub(crate) async fn create_token(&self, parameters: Value) -> String {
        create_token(&self.root, parameters).await
    }
}

/// Starts a server whose `cluster_addr` leads through a proxy.
pub(crate) async fn start_server(
    stanzas: &str,
    program: PathBuf,
    delay: Option<&Delay>,
) -> (TestServer, Proxy) {
    start_server_with(stanzas, program, delay, Variables::new()).await
}

/// Works like [`start_server`], with these environment variables.
pub(crate) async fn start_server_with(
    stanzas: &str,
    program: PathBuf,
    delay: Option<&Delay>,
    variables: Variables,
) -> (TestServer, Proxy) {
    let cluster_address = free_address();
    let link = delay::proxy(&cluster_address, delay).await;
    let text = format!("{stanzas}cluster_addr = \"https://{}\"\n", link.address());
    let listener = format!(" cluster_address = \"{cluster_address}\"\n");
    let server = TestServer::launch_program(program, free_address(), &text, &listener, variables);
    server.ready().await;
    (server, link)
}
