//! Clusters whose nodes store the data themselves, with the storage `raft`.

use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, Ipv4Addr},
    process::Command,
    sync::OnceLock,
    time::Instant,
};

use conformance::Proxy;
use serde_json::{Value, json};

use super::nodes::Cluster;
use crate::support::{TestServer, Variables, free_address};

/// Settings of a Raft cluster.
pub(crate) struct RaftSettings<'a> {
    /// API addresses of the Raft nodes.
    pub(crate) addresses: Vec<String>,
    /// Addresses at which a node without data looks for the cluster.
    pub(crate) join: Vec<String>,
    /// Further settings in the stanza of the storage.
    pub(crate) storage: &'a str,
    /// Additional stanzas in the configuration of each Raft node.
    pub(crate) stanzas: &'a str,
}

impl RaftSettings<'_> {
    /// Returns the settings of a cluster whose nodes know the addresses of all nodes.
    pub(crate) fn new(nodes: usize) -> Self {
        let addresses: Vec<String> = (0..nodes).map(|_| free_address()).collect();
        Self { join: addresses.clone(), addresses, storage: "", stanzas: "" }
    }

    /// Launches a node with an empty folder. Also returns the proxy of its cluster port.
    async fn launch(&self, number: usize) -> (TestServer, Proxy) {
        let join = self
            .join
            .iter()
            .map(|address| format!(" retry_join {{ leader_api_addr = \"http://{address}\" }}\n"));
        let join: String = join.collect();
        let cluster_address = free_address();
        let link = Proxy::start(&cluster_address).await.unwrap();
        let Self { storage, stanzas, .. } = self;
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{id}\"\n\
             {storage}{join}}}\ncluster_addr = \"https://{link}\"\n{stanzas}",
            id = node_id(number),
            link = link.address(),
        );
        let listener = format!(" cluster_address = \"{cluster_address}\"\n");
        let address = self.addresses[number].clone();
        (TestServer::launch_at(address, &text, &listener, variables(number)), link)
    }
}

impl Cluster {
    /// Starts a cluster whose nodes store the data themselves. Returns when all of them vote.
    pub(crate) async fn start_raft(nodes: usize) -> Self {
        Self::start_raft_with(&RaftSettings::new(nodes)).await
    }

    /// Starts a Raft cluster with these settings. Returns when all of its nodes vote.
    pub(crate) async fn start_raft_with(settings: &RaftSettings<'_>) -> Self {
        let mut servers = Vec::new();
        for number in 0..settings.addresses.len() {
            servers.push(settings.launch(number).await);
        }
        for (server, _) in &servers {
            server.ready().await;
        }
        let cluster = Self::form(servers, Vec::new()).await;
        let autopilot = json!({"server_stabilization_time": "1s"});
        let path = "sys/storage/raft/autopilot/configuration";
        cluster[0].root.write(path, &autopilot).await.unwrap();
        cluster.all_vote().await;
        cluster
    }

    /// Waits until all nodes of this cluster are voters.
    pub(crate) async fn all_vote(&self) {
        let numbers = 0..self.nodes().len();
        let wanted: BTreeMap<_, _> = numbers.map(|number| (node_id(number), true)).collect();
        let start = Instant::now();
        loop {
            let members = self.members().await;
            if members == wanted {
                return;
            }
            self.pause(start, &format!("not all nodes vote: {members:?}")).await;
        }
    }

    /// Returns the IDs of all Raft members, and whether they vote. Returns nothing during a
    /// failover.
    pub(crate) async fn members(&self) -> BTreeMap<String, bool> {
        let active = &self[self.active().await];
        let reply = active.root.read("sys/storage/raft/configuration").await.ok().flatten();
        let servers = reply.and_then(|reply| reply.data()?.pointer("/config/servers").cloned());
        let servers = servers.as_ref().and_then(Value::as_array).into_iter().flatten();
        let member = |server: &Value| {
            (server["node_id"].as_str().unwrap().to_owned(), server["voter"].as_bool().unwrap())
        };
        servers.map(member).collect()
    }

    /// Sends a command about a Raft member to the active node: `remove-peer`, `promote` or
    /// `demote`.
    pub(crate) async fn change_member(&self, command: &str, number: usize) {
        let active = &self[self.active().await];
        let path = format!("sys/storage/raft/{command}");
        active.root.write(&path, &json!({"server_id": node_id(number)})).await.unwrap();
    }

    /// Stops a node and starts it again with an empty folder. The node is still sealed.
    pub(crate) async fn wipe(&mut self, number: usize) {
        self.kill(number);
        let server = &mut self[number].server;
        fs::remove_dir_all(server.folder().join("data")).unwrap();
        server.start_again().await;
    }

    /// Cuts the connections between these nodes and all others, in both directions. Clients still
    /// reach all nodes.
    pub(crate) fn isolate(&self, isolated: &[usize]) {
        for (number, node) in self.nodes().iter().enumerate() {
            let is_isolated = isolated.contains(&number);
            let others = 0..self.nodes().len();
            let others = others.filter(|other| isolated.contains(other) != is_isolated);
            node.link.cut_off(others.map(source_address).collect());
        }
    }

    /// Repairs the connections between all nodes.
    pub(crate) fn reconnect(&self) {
        for node in self.nodes() {
            node.link.pass();
        }
    }
}

/// Returns the ID of a node in the Raft cluster.
pub(crate) fn node_id(number: usize) -> String {
    format!("node-{number}")
}

/// Returns the address from which a node connects to the other nodes.
fn source_address(number: usize) -> IpAddr {
    Ipv4Addr::new(127, 0, 1, u8::try_from(number + 1).unwrap()).into()
}

/// Returns the environment variables of a Raft node.
fn variables(number: usize) -> Variables {
    vec![
        ("LD_PRELOAD", source_address_library().to_owned()),
        ("SOURCE_ADDRESS", source_address(number).to_string()),
    ]
}

/// Returns the path of the library that sets the source address of connections. Builds it first.
pub(crate) fn source_address_library() -> &'static str {
    static LIBRARY: OnceLock<&str> = OnceLock::new();
    LIBRARY.get_or_init(|| {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/source_address.c");
        let library = concat!(env!("CARGO_TARGET_TMPDIR"), "/source_address.so");
        let built = Command::new("cc").args(["-shared", "-fPIC", "-o", library, source]).status();
        assert!(built.expect("cc is missing; install it with `tests/run tools`").success());
        library
    })
}
