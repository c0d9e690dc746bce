//! Clusters whose nodes store the data themselves, with the storage `raft`.

use std::{
    collections::BTreeMap,
    fs,
    net::{IpAddr, Ipv4Addr},
    process::Command,
    sync::OnceLock,
    time::{Duration, Instant},
};

use conformance::Proxy;
use serde_json::{Value, json};

use super::{
    delay::{self, Delay},
    nodes::{Cluster, NODES, Node},
};
use crate::support::{TestServer, Variables, binary, free_address};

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
    /// `performance_multiplier` of the first nodes. The others have the default.
    pub(crate) multipliers: &'a [u32],
    /// Delay of the links between the nodes.
    pub(crate) delay: Option<Delay>,
}

impl RaftSettings<'_> {
    /// Returns the settings of a cluster whose nodes know the addresses of all nodes.
    pub(crate) fn new(nodes: usize) -> Self {
        let addresses: Vec<String> = (0..nodes).map(|_| free_address()).collect();
        Self {
            join: addresses.clone(),
            addresses,
            storage: "",
            stanzas: "",
            multipliers: &[],
            delay: None,
        }
    }

    /// Launches a node with an empty folder. Also returns the proxy of its cluster port.
    async fn launch(&self, number: usize) -> (TestServer, Proxy) {
        let join = self
            .join
            .iter()
            .map(|address| format!(" retry_join {{ leader_api_addr = \"http://{address}\" }}\n"));
        let join: String = join.collect();
        let cluster_address = free_address();
        let link = delay::proxy(&cluster_address, self.delay.as_ref()).await;
        let multiplier = self.multipliers.get(number);
        let timing =
            multiplier.map_or_else(String::new, |it| format!(" performance_multiplier = {it}\n"));
        let Self { storage, stanzas, .. } = self;
        let text = format!(
            "storage \"raft\" {{\n path = \"{{folder}}/data\"\n node_id = \"{id}\"\n\
             {timing}{storage}{join}}}\ncluster_addr = \"https://{link}\"\n{stanzas}",
            id = node_id(number),
            link = link.address(),
        );
        let listener = format!(" cluster_address = \"{cluster_address}\"\n");
        let address = self.addresses[number].clone();
        (TestServer::launch_program(binary(), address, &text, &listener, variables(number)), link)
    }
}

impl Cluster {
    /// Starts a cluster whose nodes store the data themselves. Returns when all of them vote.
    pub(crate) async fn start_raft(nodes: usize) -> Self {
        Self::start_raft_with(&RaftSettings::new(nodes)).await
    }

    /// Starts three Raft nodes on a network whose delay the test can change.
    pub(crate) async fn start_raft_with_delay() -> Self {
        let delay = Some(Delay::default());
        Self::start_raft_with(&RaftSettings { delay, ..RaftSettings::new(NODES) }).await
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
        let mut cluster = Self::form(servers, Vec::new()).await;
        cluster.delay.clone_from(&settings.delay);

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

    /// Returns how often a node of the cluster has become active.
    pub(crate) fn activations(&self) -> usize {
        let count = |node: &Node| node.server.log().matches("this node is active now").count();
        let activations = self.nodes().iter().map(count).sum();
        assert!(activations > 0, "the log does not tell when a node becomes active");
        activations
    }

    /// Repairs the connections between all nodes.
    pub(crate) fn reconnect(&self) {
        for node in self.nodes() {
            node.link.pass();
        }
    }
}

impl Node {
    /// Makes each sync of this Raft node take this long. Zero also ends the running syncs.
    pub(crate) fn set_sync_time(&self, time: Duration) {
        fs::write(self.server.folder().join("sync-millis"), time.as_millis().to_string()).unwrap();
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
        ("LD_PRELOAD", preloaded_library().to_owned()),
        ("SOURCE_ADDRESS", source_address(number).to_string()),
    ]
}

/// Returns the path of the library that sets the source address of connections and slows down
/// syncs. Builds it first.
pub(crate) fn preloaded_library() -> &'static str {
    static LIBRARY: OnceLock<&str> = OnceLock::new();
    LIBRARY.get_or_init(|| {
        let library = concat!(env!("CARGO_TARGET_TMPDIR"), "/preloaded.so");
        // Servers of another test process may be using the library.
        let new = format!("{library}.{}", std::process::id());
        let mut cc = Command::new("cc");
        cc.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster"));
        let built = cc.args(["-shared", "-fPIC", "-o", &new, "source_address.c", "slow_disk.c"]);
        assert!(
            built.status().expect("cc is missing; install it with `tests/run tools`").success()
        );
        fs::rename(new, library).unwrap();
        library
    })
}
