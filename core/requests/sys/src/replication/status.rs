//! The status of replication, as `sys/replication/status` and the metrics report it.

use jiff::Timestamp;
use replication::Mode;
use sdk::JsonSchema;
use serde::Serialize;

use crate::{Readiness, values::Time};

/// The status of one kind of replication.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct ReplicationStatus {
    /// "primary", "secondary" or "disabled".
    #[schemars(with = "String")]
    pub mode: Mode,
    /// The other fields. They are missing if replication is disabled.
    #[serde(flatten)]
    pub details: Option<ReplicationDetails>,
}

/// The status of a primary or a secondary.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct ReplicationDetails {
    /// "running" on a primary. On a secondary "stream-wals", "merkle-sync" while it catches up, or
    /// "idle" without a link.
    pub state: &'static str,
    /// ID that the primary and all its secondaries share.
    pub cluster_id: String,
    /// Counter that increases with each promotion.
    pub epoch: u64,
    /// Number of the last commit of this cluster.
    pub last_wal: u64,
    /// Equals `last_wal` on a DR primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_dr_wal: Option<u64>,
    /// Equals `last_wal` on a performance primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_performance_wal: Option<u64>,
    /// Hash of the replication position. It is equal on a primary and a secondary that has all its
    /// commits.
    pub merkle_root: String,
    /// Cluster address of the primary.
    pub primary_cluster_addr: String,
    /// IDs of the secondaries known to a primary or demoted primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_secondaries: Option<Vec<String>>,
    /// The secondaries of a primary or demoted primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondaries: Option<Vec<SecondaryStatus>>,
    /// The fields that only a secondary has.
    #[serde(flatten)]
    pub following: Option<Following>,
    /// Whether this secondary is ready to take over from its primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub readiness: Option<Readiness>,
    /// Problems that need an operator's attention.
    pub problems: Vec<ReplicationProblem>,
    /// Differences of a secondary from its primary, and protections that a promoted cluster lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<ReplicationProblem>,
}

/// How a secondary follows its primary.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct Following {
    /// "ready", "connecting", "transient_failure", or "idle" if no primary is known.
    pub connection_state: &'static str,
    /// ID under which the primary knows this secondary.
    pub secondary_id: String,
    /// Cluster addresses at which this secondary looks for its primary.
    pub known_primary_cluster_addrs: Vec<String>,
    /// The primary, once this secondary knows it.
    pub primaries: Vec<RemoteCluster>,
    /// Whether the initial sync has finished, so that this secondary can be promoted.
    pub has_data: bool,
    /// Whether this cluster is a former primary that has not found the new one yet.
    pub demoted: bool,
    /// Whether this cluster has moved, and relays the requests of its clients. Omitted if false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub relays: bool,
    /// The progress of this secondary.
    #[serde(flatten)]
    pub lag: ReplicationLag,
}

/// A secondary, as its primary sees it.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct SecondaryStatus {
    /// ID of the secondary.
    pub node_id: String,
    /// Whether the activation token of the secondary is still unused.
    pub pending: bool,
    /// Whether the secondary has moved, and relays the requests of its clients. Omitted if false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub relays: bool,
    /// Whether the secondary is ready to take over from this primary.
    pub readiness: Readiness,
    /// Warns that a move to this DR secondary would lose nodes or failover. Needs a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub move_warning: Option<String>,
    /// The last comparison. Omitted if none was requested on this node, or if it was interrupted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comparison: Option<ComparisonStatus>,
    /// "stream-wals", "merkle-sync" while the secondary catches up, or "idle" without a link.
    pub state: &'static str,
    /// The addresses and the connection of the secondary.
    #[serde(flatten)]
    pub remote: RemoteCluster,
    /// The progress of the secondary.
    #[serde(flatten)]
    pub lag: ReplicationLag,
}

/// The cluster at the other end of a link.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct RemoteCluster {
    /// API address of its active node.
    pub api_address: String,
    /// Cluster address of its active node.
    pub cluster_address: String,
    /// "connected" or "disconnected".
    pub connection_status: &'static str,
    /// Time of its last message. Omitted if this node has received none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Time>")]
    pub last_heartbeat: Option<Timestamp>,
}

/// How far a secondary is behind its primary.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct ReplicationLag {
    /// Number of the primary's last commit that the secondary has stored.
    pub last_remote_wal: u64,
    /// Number of commits that the secondary is known to be missing.
    pub lag_commits: u64,
    /// Replication lag in seconds.
    pub lag_seconds: f64,
    /// Progress of a running full sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyStatus>,
}

/// Progress of a full copy.
#[derive(Clone, Copy, Debug, JsonSchema, Serialize)]
pub struct CopyStatus {
    /// Number of entries so far.
    pub entries: u64,
    /// Number of bytes so far.
    pub bytes: u64,
}

/// A comparison of a secondary with its primary.
#[derive(Clone, Copy, Debug, Default, JsonSchema, Serialize)]
pub struct ComparisonStatus {
    /// Whether the comparison has finished. The numbers are 0 until then.
    pub finished: bool,
    /// Number of the primary's entries.
    pub entries: u64,
    /// Number of entries that were wrong, missing or surplus. The secondary writes them again.
    pub differences: u64,
}

/// A replication problem.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct ReplicationProblem {
    /// "link" for the connection, "data" if an operator must act, "higher-epoch" for a second primary,
    /// "not-ready" for a secondary that could not serve. A warning has "no-snapshots", "no-audit"
    /// or "differs".
    pub code: &'static str,
    /// ID of the secondary that the problem is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_id: Option<String>,
    /// The problem and how to fix it. Omitted if the request has no valid token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
