//! The settings of a node from the configuration file.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use audit::{DeclaredDevice, DeviceRestrictions};
use logical::{Data, Error, Raw, Result};
use mount::{LockoutDefaults, SystemTtls};
use peering::{ClusterPlugins, Ticket};
use plugin_api::{Candidate, Placement};
use serde_json::Value;
use sys::{LogControl, MetricsFormat, SysSettings};

use crate::{status::JoinRequest, waits::Waits};

/// Callback that renders the metrics of the process in the requested format.
pub type RenderMetrics = Arc<dyn Fn(MetricsFormat) -> Raw + Send + Sync>;

/// Callback that describes the plugins of the storage, of the HA lock and of one type of seal.
pub type DescribePlugins = Arc<dyn Fn(&str) -> ClusterPlugins + Send + Sync>;

/// Callback that returns one JSON object for each loaded plugin.
pub type ShowPlugins = Arc<dyn Fn() -> Vec<Data> + Send + Sync>;

/// Names and addresses of a node, as clients and other nodes see them. Unknown ones are empty.
#[derive(Clone, Debug, Default)]
pub struct NodeAddresses {
    /// Host name of the machine.
    pub hostname: String,
    /// Version of the server.
    pub version: String,
    /// Address of this node for clients.
    pub api_addr: String,
    /// Address of this node for other nodes.
    pub cluster_addr: String,
}

/// The settings of a node.
#[derive(Clone)]
pub struct NodeSettings {
    /// Cluster name. If not set, initialization generates a name.
    pub cluster_name: Option<String>,
    /// Names and addresses of this node.
    pub identity: NodeAddresses,
    /// The commit from which the server was built.
    pub commit: &'static str,
    /// Returns the engines and auth methods that clients can mount, besides `kv`.
    pub backend_types: fn() -> Vec<mount::BackendType>,
    /// The external plugins that the node may run.
    pub programs: Option<Arc<dyn logical::Programs>>,
    /// Default and maximum TTL of leases and tokens.
    pub ttls: SystemTtls,
    /// Rules for locking out users after failed logins.
    pub lockout: Arc<LockoutDefaults>,
    /// Whether only mounts of the root namespace may use the server's cloud or pod identity.
    pub disable_server_identity_in_namespaces: bool,
    /// Names of unknown parameters that writes and deletions ignore.
    pub ignored_request_parameters: Arc<[String]>,
    /// Storage type, as reported by `sys/seal-status`.
    pub storage_kind: String,
    /// Where the storage backend keeps its data.
    pub storage_placement: Placement,
    /// Whether this node is a witness, which votes but is never unsealed.
    pub is_witness: bool,
    /// Whether this node takes the root key from the active node, and gives it to sealed members.
    pub unseal_from_peers: bool,
    /// Settings for joining a cluster, if the nodes store the data themselves.
    pub join: JoinSettings,
    /// Audit devices that the configuration file declares.
    pub audit_devices: Vec<DeclaredDevice>,
    /// Restrictions on audit devices that clients enable through the API.
    pub audit_restrictions: DeviceRestrictions,
    /// The accounts that no secrets engine may rotate. Without them, rotations are not checked.
    pub rotation_guard: Option<Arc<dyn logical::ServerAccounts>>,
    /// Time limits that have no configuration key.
    pub waits: Waits,
    /// Settings of the `sys/` endpoints.
    pub sys: SysSettings,
    /// The effective values of the settings that nodes compare, by name. A reload replaces them.
    pub compared: Arc<ArcSwap<BTreeMap<String, String>>>,
    /// The configuration without its secrets, as reported by `sys/config/state/sanitized`.
    pub sanitized_config: Data,
    /// Renders the response of `sys/metrics`.
    pub metrics: RenderMetrics,
    /// Time between two counts of the tokens and secrets; `None` for no counts.
    pub usage_gauge_period: Option<Duration>,
    /// Maximum number of series of each metric of tokens or secrets.
    pub maximum_gauge_cardinality: usize,
    /// Returns the loaded plugins.
    pub plugins: ShowPlugins,
    /// The log of the process, if clients may read and change it.
    pub log: Option<Arc<dyn LogControl>>,
}

/// Client with which this node contacts a cluster before it is a member.
#[async_trait]
pub trait ClusterContact: Send + Sync {
    /// Returns the addresses of nodes that may belong to the cluster. This node may be one of them.
    /// The error has the code `Internal` if a search has failed, so that nodes may exist.
    async fn nodes(&self) -> Result<Vec<String>>;

    /// Sends a request without a token to a node: a write if there is a body, otherwise a read.
    /// Returns the data of the response. Each request uses a new connection. The error has the code
    /// `Sealed` if the node serves no requests at present, and `NotFound` if the address leads to no node.
    /// It has the code `PreconditionFailed` if the active node refuses the answer to a join challenge.
    async fn send(&self, node: &str, path: &str, body: Option<Value>) -> Result<Value>;

    /// Reports whether a server accepts a connection at this address, and keeps it open.
    async fn is_listening(&self, _node: &str) -> bool {
        false
    }

    /// Returns the ticket of this node, if it has enrolled in the cluster. It then joins without the
    /// seal.
    fn ticket(&self) -> Option<&Ticket> {
        None
    }
}

/// Number of attempts to reach a cluster member through one address. After this many requests, a
/// load balancer has probably chosen each of its nodes.
const LOAD_BALANCER_TRIES: usize = 10;

/// A cluster that this node can join.
#[derive(Clone)]
pub struct JoinTarget {
    /// Client that reaches the nodes of the cluster to join.
    pub contact: Arc<dyn ClusterContact>,
    /// Whether this node may vote in the cluster.
    pub candidate: Candidate,
}

/// Settings with which a node joins a cluster.
#[derive(Clone)]
pub struct JoinSettings {
    /// Clusters to join, from the configuration. The node tries all of them until one accepts it.
    pub targets: Vec<JoinTarget>,
    /// Callback that returns a client for the cluster that a join request names.
    pub requested: fn(&JoinRequest) -> Result<JoinTarget>,
    /// Type of the `ha_storage` stanza, which each node that joins this one needs too.
    pub ha_storage_kind: Option<String>,
    /// Callback that describes this node's plugins for a new node. It gets the type of the main seal.
    pub plugins: DescribePlugins,
}

impl JoinSettings {
    /// Returns how many requests a joining node may need per address to reach a cluster member. A
    /// single target may be a load balancer, which also leads to nodes without data.
    pub fn tries(&self) -> usize {
        if self.targets.len() > 1 { 1 } else { LOAD_BALANCER_TRIES }
    }
}

/// By default, a node has no cluster to join.
impl Default for JoinSettings {
    fn default() -> Self {
        Self {
            targets: Vec::new(),
            requested: |_| Err(Error::unsupported_path()),
            ha_storage_kind: None,
            plugins: Arc::new(|_| ClusterPlugins::default()),
        }
    }
}
