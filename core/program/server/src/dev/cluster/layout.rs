//! Addresses, files and configurations of the nodes of a development cluster.

use std::{
    fs, io,
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    time::Duration,
};

use client::{Client, ClientSettings};
use serde_json::{Value, json};

use crate::{
    dev::{self, certificate::Certificate},
    error::{Error, Result},
};

/// Smallest cluster that survives the loss of a node.
const NODES_MIN: u16 = 3;
const NODES_MAX: u16 = 9;
/// Distance between the API ports of two nodes. A node's cluster port follows its API port.
const PORT_STEP: u16 = 10;

/// A node of a development cluster.
pub struct DevNode {
    /// The node's ID in the cluster, such as `node-1`.
    pub name: String,
    /// URL of the node's HTTP API.
    pub url: String,
    /// Folder with the node's configuration, data and log.
    pub folder: PathBuf,
}

impl DevNode {
    /// Name of the configuration file in the folder of a node.
    pub const CONFIG_FILE: &str = "config.json";

    /// Returns the file that contains the process ID while the node runs.
    pub fn pid_file(&self) -> PathBuf {
        self.folder.join("pid")
    }

    /// Returns the log file of the process that the supervisor has started.
    pub fn log_file(&self) -> PathBuf {
        self.folder.join("log")
    }

    /// Creates an API client for the node, without a token and without retries.
    pub(super) fn client(&self, ca_file: Option<&Path>, timeout: Duration) -> Result<Client> {
        let ca_cert = ca_file.map(Path::to_owned);
        let settings =
            ClientSettings { ca_cert, timeout, max_retries: 0, ..ClientSettings::at(&self.url) };
        Client::from_settings(settings)
            .map_err(|error| Error::new(format!("cannot connect to {}: {error}", self.name)))
    }
}

/// The two addresses on which a node listens.
pub(super) struct Addresses {
    api: SocketAddr,
    cluster: SocketAddr,
}

impl Addresses {
    /// Returns the addresses of the node with this index, or `None` if its ports are too high.
    fn of_node(first: SocketAddr, index: u16) -> Option<Self> {
        let api_port = first.port().checked_add(index * PORT_STEP)?;
        Some(Self {
            api: SocketAddr::new(first.ip(), api_port),
            cluster: SocketAddr::new(first.ip(), api_port.checked_add(1)?),
        })
    }
}

/// Derives the addresses of all nodes from the API address of the first one.
pub(super) fn addresses(first: &str, count: i64) -> Result<Vec<Addresses>> {
    let valid = u16::try_from(count).ok().filter(|count| (NODES_MIN..=NODES_MAX).contains(count));
    let count = valid.ok_or_else(|| {
        Error::new(format!(
            "-dev-nodes: must be from {NODES_MIN} to {NODES_MAX}; a smaller cluster does not \
             survive the loss of a node. For a single server, use -dev without -dev-nodes"
        ))
    })?;

    let parsed = first.replacen("localhost:", "127.0.0.1:", 1).parse::<SocketAddr>().ok();
    let first = parsed.filter(|it| it.ip().is_loopback() && it.port() != 0).ok_or_else(|| {
        Error::new(format!(
            "-dev-listen-address: -dev-nodes needs a loopback address with a fixed port, such as \
             127.0.0.1:8200, not {first:?}"
        ))
    })?;

    (0..count).map(|index| Addresses::of_node(first, index)).collect::<Option<_>>().ok_or_else(|| {
        let highest = u16::MAX - (count - 1) * PORT_STEP - 1;
        Error::new(format!(
            "-dev-listen-address: the ports of {count} nodes do not fit; give a port of at most \
             {highest}"
        ))
    })
}

/// Checks that all ports are free. Otherwise the supervisor could initialize another server.
pub(super) fn check_ports(nodes: &[Addresses]) -> Result {
    for address in nodes.iter().flat_map(|node| [node.api, node.cluster]) {
        let Err(error) = TcpListener::bind(address) else { continue };
        let problem = match error.kind() {
            io::ErrorKind::AddrInUse => format!("another process uses {address}; stop it, or"),
            _ => format!("cannot listen on {address}: {error};"),
        };
        return Err(Error::new(format!(
            "-dev-listen-address: {problem} give another address. Each node needs two ports, and \
             the nodes are {PORT_STEP} ports apart"
        )));
    }
    Ok(())
}

/// Creates the folder and the configuration file of each node.
pub(super) fn write(
    folder: &Path,
    addresses: &[Addresses],
    certificate: Option<&Certificate>,
) -> Result<Vec<DevNode>> {
    let mut nodes = Vec::new();
    for (index, addresses) in addresses.iter().enumerate() {
        let name = format!("node-{}", index + 1);
        let url = dev::url(&addresses.api.to_string(), certificate.is_some());
        nodes.push(DevNode { folder: folder.join(&name), name, url });
    }

    // All nodes share the key of a static seal, so each one unseals itself.
    let key = hex::encode(crypto::random::bytes::<32>());
    for (node, addresses) in nodes.iter().zip(addresses) {
        let others = nodes.iter().filter(|other| other.name != node.name);
        let joins: Vec<_> = others.map(|other| retry_join(other, certificate)).collect();
        let mut listener = dev::listener(&addresses.api.to_string(), certificate);
        listener.insert("cluster_address".to_owned(), json!(addresses.cluster.to_string()));

        let config = json!({
            "storage": { "raft": {
                "path": node.folder.join("data").to_string_lossy(),
                "node_id": node.name,
                "retry_join": joins,
            } },
            "seal": { "static": { "current_key_id": "dev", "current_key": key } },
            "listener": { "tcp": listener },
            "api_addr": node.url,
            "cluster_addr": format!("https://{}", addresses.cluster),
            "pid_file": node.pid_file().to_string_lossy(),
            "disable_mlock": true,
        });

        let file = node.folder.join(DevNode::CONFIG_FILE);
        fs::create_dir(&node.folder)
            .and_then(|()| fs::write(&file, format!("{config:#}\n")))
            .map_err(|error| Error::new(format!("cannot write {}: {error}", file.display())))?;
    }
    Ok(nodes)
}

/// Returns the `retry_join` block with which another node reaches `node`.
fn retry_join(node: &DevNode, certificate: Option<&Certificate>) -> Value {
    match certificate {
        None => json!({ "leader_api_addr": node.url }),
        Some(files) => json!({
            "leader_api_addr": node.url,
            "leader_ca_cert_file": files.ca.to_string_lossy(),
        }),
    }
}
