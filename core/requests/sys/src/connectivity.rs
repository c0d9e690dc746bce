//! The results of `sys/ha-status/connectivity`, which tests the nodes of the cluster.

use sdk::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Finding, NodeStatus, Readiness};

/// Result of testing all nodes of a cluster.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct Connectivity {
    /// The nodes that belong to the cluster, or that the configuration names.
    pub nodes: Vec<NodeConnection>,
    /// Whether the cluster and all its nodes are free of problems.
    pub connected: bool,
    /// Whether there are problems, and all of them usually resolve within seconds.
    pub pending: bool,
    /// Number of arbitrary node failures that the cluster can currently tolerate.
    pub failure_tolerance: usize,
    /// Descriptions of the failures that the cluster can tolerate. Empty without an active node.
    pub survives: String,
    /// All problems, warnings and notes of the cluster and its nodes. Each cause is listed once.
    pub findings: Vec<Finding>,
    /// Cluster-wide problems, each with a suggested fix.
    pub problems: Vec<String>,
    /// Findings that are not problems.
    pub notes: Vec<String>,
    /// Cluster-wide conditions. Those that are not warnings are also in "problems".
    pub conditions: Vec<Finding>,
}

/// Result of testing one node of a cluster.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct NodeConnection {
    /// Names and addresses of the node. Unknown ones are empty.
    #[serde(flatten)]
    pub node: NodeStatus,
    /// The node's connection error, or null.
    pub connection_error: Option<String>,
    /// ID of the node, if it is a member of a clustered storage backend.
    pub node_id: Option<String>,
    /// Whether the node responds and is sealed. A witness is always sealed.
    pub sealed: bool,
    /// Whether a standby is ready to take over from the active node. Null for other nodes.
    pub readiness: Option<Readiness>,
    /// One sentence for each difference from the active node that is a problem.
    pub differences: Vec<String>,
    /// "active", "standby", "witness", "sealed", "joining", "outside" or "unknown".
    #[schemars(with = "String")]
    pub role: NodeRole,
    /// Whether the node votes, or null if it is not a member of a clustered storage backend.
    pub voter: Option<bool>,
    /// Round-trip time to the node in milliseconds, or null.
    pub round_trip_ms: Option<f64>,
    /// Milliseconds by which the clock of the node is ahead, or null.
    pub clock_difference_ms: Option<i64>,
    /// Number of writes that a member of a clustered storage backend lags behind, or null.
    pub lag: Option<u64>,
    /// The node's problems, each with a suggested fix.
    pub problems: Vec<String>,
    /// The conditions that the node reports. Those that are not warnings are also in "problems".
    pub conditions: Vec<Finding>,
    /// What the test has found, before it is merged.
    #[serde(skip)]
    pub findings: Vec<Finding>,
    /// Whether one of the problems needs an operator.
    #[serde(skip)]
    pub needs_operator: bool,
}

/// The role that a node has at present.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeRole {
    /// The node serves requests.
    Active,
    /// The node is unsealed, and another one is active.
    Standby,
    /// The node votes, but has no seal.
    Witness,
    /// The node has the data, and waits to be unsealed.
    Sealed,
    /// The node waits for the data of its cluster.
    Joining,
    /// The node is not a member of the cluster.
    Outside,
    /// The node has not told its role.
    #[default]
    #[serde(other)]
    Unknown,
}
