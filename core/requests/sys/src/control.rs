//! Interface between the `sys/` endpoints and the node.

use std::{
    any::{Any, TypeId},
    sync::Arc,
};

use async_trait::async_trait;
use jiff::Timestamp;
use logical::{Data, Namespace, Raw, Result, View};
use mount::MountTable;
use plugin_api::Storage;
use seal::Protection;
use serde::{Deserialize, Serialize};

use crate::{Endpoints, InstalledVersion, LogControl};

/// A part of the node, such as its active state. The type is erased, because a crate above this one
/// defines it.
pub type Part = Arc<dyn Any + Send + Sync>;

/// Operations of the node that the endpoints of this crate call.
#[async_trait]
pub trait Control: Any + Send + Sync {
    /// Returns all endpoints of the program.
    fn endpoints(&self) -> &'static Endpoints;

    /// Returns the part of the node that has this type, if there is one. See [`Services::part`](crate::Services::part).
    fn part(&self, kind: TypeId) -> Result<Option<Part>>;

    /// Returns the known nodes of the cluster.
    fn nodes(&self) -> Vec<HaNode>;

    /// Reports whether the cluster is a performance primary or secondary.
    fn has_performance_replication(&self) -> bool;

    /// Adds a shared key for batch tokens, if this cluster has such keys and is no secondary.
    async fn rotate_batch_key(&self, root: &dyn View) -> Result<()>;

    /// Reports whether the cluster is a DR secondary.
    fn is_dr_secondary(&self) -> Result<bool>;

    /// Writes the default mounts, policies and keys of a new namespace into its view.
    async fn initialize_namespace(&self, namespace: Namespace, view: &dyn View) -> Result<()>;

    /// Returns the mount table of another namespace.
    async fn mounts_of(&self, namespace: &Namespace) -> Result<Arc<MountTable>>;

    /// Returns the number of leases that a lease-count quota applies to.
    async fn count_leases(&self, quota: &Arc<quota::Quota>) -> Result<usize>;

    /// Returns one sentence for each reason why changes to other systems or replication links are
    /// on hold.
    fn hold_reasons(&self) -> Result<Vec<String>>;

    /// Returns the end of the undo window, if it is open. The window follows a restore, and delays
    /// the expiry of restored leases and scheduled rotation, so that the restore can be undone.
    fn undo_window_end(&self) -> Result<Option<jiff::Timestamp>>;

    /// Ends the undo window. A hold that has other reasons continues.
    async fn end_undo_window(&self) -> Result<()>;

    /// Ends the hold, so that changes to other systems and replication links resume.
    async fn release_hold(&self) -> Result<()>;

    /// Returns the seal of the node.
    fn seal(&self) -> Result<SealAccess>;

    /// Returns the server's configuration without its secrets.
    fn config_state(&self) -> Data;

    /// Returns the external plugins that the node may run.
    fn programs(&self) -> Option<Arc<dyn logical::Programs>>;

    /// Describes the plugins of this process. Each object contains at least `kind` and `name`.
    fn plugins(&self) -> Vec<Data>;

    /// Returns the metrics of this process.
    fn metrics(&self, format: MetricsFormat) -> Result<Raw>;

    /// Returns the log of this process.
    fn log(&self) -> Result<Arc<dyn LogControl>>;

    /// Returns the versions of the server that have been active, the oldest first.
    fn versions(&self) -> Vec<InstalledVersion>;
}

/// The seal of a node, with the storage that contains its records.
#[derive(Clone)]
pub struct SealAccess {
    /// The seals that protect the root key.
    pub protection: Arc<Protection>,
    /// Storage that contains the unencrypted records of the seals.
    pub storage: Arc<dyn Storage>,
}

/// A node of the cluster, as reported by `sys/ha-status`. Its JSON form is the heartbeat of a
/// standby, which other releases read and write.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct HaNode {
    /// Name of the node in messages and tables. The node that lists it derives the name.
    #[serde(skip)]
    pub name: String,
    /// Host name of the cluster node.
    pub hostname: String,
    /// API address at which clients reach the node.
    pub api_address: String,
    /// Cluster address at which other nodes reach the node.
    pub cluster_address: String,
    /// Whether the listed cluster node is the active node.
    #[serde(skip)]
    pub active: bool,
    /// Time of the node's last heartbeat. `None` for the node that handles the request.
    #[serde(skip)]
    pub last_echo: Option<Timestamp>,
    /// Time on the node's own clock when it sent its last heartbeat.
    pub sent_at: Option<Timestamp>,
    /// Server version that the cluster node runs.
    pub version: String,
    /// The newest data format that the node supports, or 0 if the node does not announce it.
    #[serde(default)]
    pub data_format: u32,
    /// The profile of a standby for the readiness check.
    pub profile: Option<Box<::replication::link::Profile>>,
    /// The conditions of the node itself.
    #[serde(default, serialize_with = "crate::finding::serialize_for_heartbeat")]
    pub conditions: Vec<crate::Finding>,
    /// Whether the node has joined the Raft cluster of its HA lock. Nodes with another kind of lock
    /// send nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_lock_member: Option<bool>,
    /// Fingerprint of the node's key in that Raft cluster. It is empty with another kind of lock.
    #[serde(default)]
    pub lock_fingerprint: String,
    /// Whether the node has the setting `unseal_from_peers`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unseal_from_peers: bool,
}

/// Output format of the metrics.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum MetricsFormat {
    /// The JSON output format for metrics, as written by the in-memory sink of `go-metrics`.
    Json,
    /// Metrics in the text format of Prometheus.
    Prometheus,
}

impl MetricsFormat {
    /// Chooses the metrics format by the parameter `format`, then by the header `Accept`. The error
    /// contains the unknown format.
    pub fn choose<'a>(format: &'a str, accept: &str) -> Result<Self, &'a str> {
        match format {
            "prometheus" => Ok(Self::Prometheus),
            "" if accept.starts_with("application/openmetrics-text") => Ok(Self::Prometheus),
            "" | "json" => Ok(Self::Json),
            other => Err(other),
        }
    }
}
