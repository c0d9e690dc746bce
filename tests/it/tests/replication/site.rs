//! Starts one of the clusters of a replication test, and waits for its state.

use std::{
    fmt::Write,
    ops::{Deref, DerefMut},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use client::Client;
use conformance::Proxy;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    cluster::{
        combinations::raft_lock,
        delay,
        nodes::{Cluster, Node},
        raft::node_id,
        store::{Store, StoreKind},
    },
    support::{FILE, TestServer, Variables, binary, free_address},
};

/// Time that a node has to answer a poll. A stopped process does not answer.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// Storage of a site.
#[derive(Clone, Debug)]
pub(crate) enum Storage {
    /// The storage `file`, for a single server.
    File,
    Raft,
    /// A storage server that the site starts.
    Server(StoreKind),
    /// etcd, with Raft as the HA lock.
    RaftLock,
    /// Any stanza `storage`.
    Stanza(String),
}

/// Settings of a site.
pub(crate) struct SiteSettings {
    /// The setting `cluster_name`, and the site's ID as a secondary.
    pub(crate) name: &'static str,
    pub(crate) storage: Storage,
    pub(crate) nodes: usize,
    /// Further configuration of each node, such as a seal.
    pub(crate) stanzas: String,
    pub(crate) variables: Variables,
    /// Program with which the nodes start.
    pub(crate) program: PathBuf,
    /// Delay of all connections to the site's cluster ports, in each direction.
    pub(crate) link_delay: Option<Duration>,
}

/// A cluster that takes part in replication. It starts unsealed, with a KV engine of version 2 at
/// `kv/`. All connections to a node's cluster port lead through the proxy `Node::link`.
pub(crate) struct Site {
    cluster: Cluster,
    pub(crate) name: &'static str,
    /// Token of [`Site::client`]: at first the root token. [`Site::join`] replaces it.
    pub(crate) token: String,
}

impl SiteSettings {
    /// Returns the settings of a site with one node and a Shamir seal.
    pub(crate) fn new(name: &'static str, storage: Storage) -> Self {
        Self {
            name,
            storage,
            nodes: 1,
            stanzas: String::new(),
            variables: Variables::new(),
            program: binary(),
            link_delay: None,
        }
    }

    /// Starts the site. Returns when a node is active, and all Raft nodes vote.
    pub(crate) async fn start(self) -> Site {
        let stores = match self.storage {
            Storage::Server(kind) => vec![Store::start(kind).await],
            Storage::RaftLock => vec![Store::start(StoreKind::Etcd).await],
            Storage::File | Storage::Raft | Storage::Stanza(_) => Vec::new(),
        };
        let addresses: Vec<String> = (0..self.nodes).map(|_| free_address()).collect();
        let mut servers = Vec::new();
        for (number, address) in addresses.iter().enumerate() {
            let storage = match &self.storage {
                Storage::File => FILE.to_owned(),
                Storage::Raft => raft_stanza(number, &addresses, &self.program),
                Storage::Server(_) => stores[0].stanza("storage"),
                Storage::RaftLock => stores[0].stanza("storage") + &raft_lock(number),
                Storage::Stanza(stanza) => stanza.clone(),
            };
            servers.push(self.launch(address, &storage).await);
        }
        for (server, _) in &servers {
            server.ready().await;
        }
        let cluster = Cluster::form(servers, stores).await;
        if matches!(self.storage, Storage::Raft) && self.nodes > 1 {
            let autopilot = json!({"server_stabilization_time": "1s"});
            let path = "sys/storage/raft/autopilot/configuration";
            cluster[0].root.write(path, &autopilot).await.unwrap();
            cluster.all_vote().await;
        }
        if matches!(self.storage, Storage::RaftLock) {
            cluster.join_lock().await;
        }
        Site { name: self.name, token: cluster.keys.root_token.clone(), cluster }
    }

    async fn launch(&self, address: &str, storage: &str) -> (TestServer, Proxy) {
        let cluster_address = free_address();
        let upstream = match self.link_delay {
            Some(delay) => delay::start(cluster_address.clone(), delay).await,
            None => cluster_address.clone(),
        };
        let link = Proxy::start(&upstream).await.unwrap();
        let Self { name, stanzas, variables, .. } = self;
        let text = format!(
            "{storage}cluster_name = \"{name}\"\ncluster_addr = \"https://{}\"\n{stanzas}",
            link.address()
        );
        let listener = format!(" cluster_address = \"{cluster_address}\"\n");
        let (program, address) = (self.program.clone(), address.to_owned());
        (TestServer::launch_program(program, address, &text, &listener, variables.clone()), link)
    }
}

impl Site {
    /// Starts a single server with a Shamir seal.
    pub(crate) async fn start(name: &'static str, storage: Storage) -> Self {
        SiteSettings::new(name, storage).start().await
    }

    /// Waits until a node is active, and returns its number. This also works on a DR secondary.
    pub(crate) async fn active(&self) -> usize {
        let start = Instant::now();
        loop {
            for (number, node) in self.nodes().iter().enumerate() {
                if is_active(node).await {
                    return number;
                }
            }
            self.pause(start, &format!("no node of {} becomes active", self.name)).await;
        }
    }

    /// Waits until a node is active, and returns a client of it with the site's token.
    pub(crate) async fn client(&self) -> Client {
        self[self.active().await].with_token(&self.token)
    }

    /// Sends a write to the active node. The test fails if the node refuses it.
    pub(crate) async fn write(&self, path: &str, body: Value) -> client::Reply {
        let reply = self.client().await.write(path, &body).await;
        reply.unwrap_or_else(|error| panic!("{}: {error}", self.name))
    }

    /// Kills all nodes at the same time. They must be running.
    pub(crate) fn kill_all(&mut self) {
        let all: Vec<usize> = (0..self.nodes().len()).collect();
        self.end("KILL", &all);
    }

    /// Starts all nodes again after their end, unseals them, and waits until one is active.
    pub(crate) async fn restart_all(&mut self) {
        for number in 0..self.nodes().len() {
            self[number].server.start_again().await;
        }
        for number in 0..self.nodes().len() {
            self.unseal(number).await;
        }
        self.active().await;
    }

    /// Returns the logs of all nodes.
    pub(crate) fn log(&self) -> String {
        self.nodes().iter().map(|node| node.server.log()).collect()
    }

    /// Waits until the log of a node contains a text.
    pub(crate) async fn logged(&self, text: &str) {
        let start = Instant::now();
        while !self.log().contains(text) {
            self.pause(start, &format!("{} does not log {text:?}", self.name)).await;
        }
    }

    /// Waits until the replication status of a kind (`dr` or `performance`) meets a condition, and
    /// returns it. `what` completes the message "west does not …".
    pub(crate) async fn until(
        &self,
        kind: &str,
        what: &str,
        done: impl Fn(&Value) -> bool,
    ) -> Value {
        let (path, start) = (format!("sys/replication/{kind}/status"), Instant::now());
        loop {
            let client = self.client().await;
            let reply = timeout(POLL_TIMEOUT, client.read(&path)).await;
            let status = match &reply {
                Ok(Ok(Some(reply))) => reply.data().cloned(),
                _ => None,
            };
            match status {
                Some(status) if done(&status) => return status,
                _ => self.pause(start, &format!("{} does not {what}: {reply:?}", self.name)).await,
            }
        }
    }

    /// Returns the replication status of a kind.
    pub(crate) async fn status(&self, kind: &str) -> Value {
        self.until(kind, "send its status", |_| true).await
    }
}

impl Deref for Site {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Site {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

async fn is_active(node: &Node) -> bool {
    let Ok(Ok(reply)) = timeout(POLL_TIMEOUT, node.root.health()).await else { return false };
    ["sealed", "standby"].iter().all(|name| reply.member(name) == Some(&json!(false)))
}

fn raft_stanza(number: usize, addresses: &[String], program: &Path) -> String {
    let id = node_id(number);
    let mut stanza =
        format!("storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{id}\"\n");
    for address in addresses.iter().filter(|_| addresses.len() > 1) {
        writeln!(stanza, " retry_join {{ leader_api_addr = \"http://{address}\" }}").unwrap();
    }
    // Older releases lose their leader on a busy machine.
    stanza + if program != binary() { " performance_multiplier = 4\n}\n" } else { "}\n" }
}
