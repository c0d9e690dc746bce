//! Requests and responses of the operations that need no token: status, initialization and
//! unsealing.

use jiff::Timestamp;
use logical::Data;
use plugin_api::Secret;
use serde::{Deserialize, Serialize};

/// Seal status, as reported by `sys/seal-status`.
#[derive(Clone, Debug)]
pub struct NodeSealStatus {
    /// Seal type, such as `shamir` or `static`.
    pub kind: String,
    /// Whether the storage is initialized.
    pub initialized: bool,
    /// Whether the node is sealed.
    pub sealed: bool,
    /// Whether the node was removed from its cluster. Such a node counts as sealed.
    pub is_removed: bool,
    /// Whether the node is a witness, which is always sealed.
    pub is_witness: bool,
    /// Number of keys that are required: unseal keys, or recovery keys with an auto seal.
    pub threshold: usize,
    /// Number of unseal or recovery keys that were issued.
    pub shares: usize,
    /// Number of keys that the current unseal attempt has received.
    pub progress: usize,
    /// ID of the current unseal attempt; empty before the first key.
    pub nonce: String,
    /// Whether a seal migration is in progress.
    pub migration: bool,
    /// Cluster name and ID; `None` while the node is sealed.
    pub cluster: Option<Cluster>,
    /// Whether the node has an auto seal with recovery keys.
    pub recovery_seal: bool,
    /// Type of the server's storage, such as `raft`.
    pub storage_kind: String,
    /// Where the storage backend keeps its data, such as `clustered`.
    pub storage_placement: &'static str,
    /// Whether a former member runs a second cluster.
    pub has_split_brain: bool,
    /// The conditions that need no token.
    pub faults: Vec<sys::Fault>,
    /// Why a node with `initialize` stanzas is still uninitialized.
    pub self_init_status: Option<String>,
}

/// Health of a seal, as reported by `sys/seal-backend-status`.
#[derive(Clone, Debug)]
pub struct SealBackend {
    /// Name of the seal.
    pub name: String,
    /// Whether the store contains the root key for this seal, so that it can unseal the server.
    pub is_stored: bool,
    /// Time since which the seal does not work; `None` if it works.
    pub unhealthy_since: Option<Timestamp>,
}

/// Name and ID of the cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Cluster name, from the configuration or generated.
    pub name: String,
    /// Cluster ID, a UUID.
    pub id: String,
}

/// Health of the node, as reported by `sys/health`.
#[derive(Clone, Debug)]
pub struct Health {
    /// Whether the node is uninitialized, sealed, a standby or active.
    pub state: HealthState,
    /// Cluster name and ID; `None` while the node is sealed.
    pub cluster: Option<Cluster>,
    /// Roles of the cluster in replication; `None` while the node is sealed.
    pub roles: Option<replication::Roles>,
    /// Current time of the node.
    pub now: Timestamp,
    /// Whether a former member runs a second cluster.
    pub has_split_brain: bool,
    /// Whether all seals work.
    pub has_healthy_seals: bool,
    /// State of a witness; `None` for all other nodes.
    pub witness: Option<WitnessState>,
    /// The conditions that need no token.
    pub faults: Vec<sys::Fault>,
}

/// State of a witness.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum WitnessState {
    /// The witness is a member of a cluster, and has its data.
    Member,
    /// The witness has not joined yet, or was removed.
    Outside,
}

/// State of a node. `sys/health` returns a different HTTP status for each state.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum HealthState {
    /// The storage is not initialized.
    Uninitialized,
    /// The node is sealed.
    Sealed,
    /// The node is a standby; another node is active.
    Standby,
    /// The node is active and serves requests.
    Active,
    /// The node was removed from its cluster and serves no requests.
    Removed,
}

/// The active node of the cluster, as reported by `sys/leader`.
#[derive(Clone, Debug)]
pub enum Leader {
    /// The storage has no HA lock, so the cluster has only this node.
    NoHa,
    /// This node is active.
    ThisNode {
        /// Time when the node became active.
        since: Timestamp,
        /// Address of this node for clients.
        api_addr: String,
        /// Address of this node for other nodes.
        cluster_addr: String,
    },
    /// Another node is active, or the active node is unknown.
    Other {
        /// Address of the active node for clients, or empty.
        api_addr: String,
        /// Address of the active node for other nodes, or empty.
        cluster_addr: String,
    },
}

/// Addresses of the active node, as a standby reads them from the storage.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ActiveNode {
    /// Random ID of the node's process, or empty if it is unknown.
    pub id: String,
    /// Address of the active node for clients.
    pub api_addr: String,
    /// Address of the active node for other nodes.
    pub cluster_addr: String,
    /// Time when the node became active.
    pub since: Timestamp,
}

/// Response of `GET sys/init`.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InitStatus {
    /// Whether the storage is initialized.
    pub initialized: bool,
    /// Random ID of this node while it is being initialized. It tells the nodes apart if several of
    /// them are initialized at the same time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initializing: Option<String>,
}

/// Parameters of a request to `sys/init`.
#[derive(Clone, Debug, Default)]
pub struct InitRequest {
    /// Number of unseal keys to create; `None` if the client did not send it.
    pub secret_shares: Option<i64>,
    /// Number of unseal keys that are required to unseal.
    pub secret_threshold: Option<i64>,
    /// Number of recovery keys to create.
    pub recovery_shares: Option<i64>,
    /// Number of recovery keys that are required to authorize an operation.
    pub recovery_threshold: Option<i64>,
    /// PGP keys that encrypt the unseal keys, one for each.
    pub pgp_keys: Vec<String>,
    /// PGP keys that encrypt the recovery keys, one for each.
    pub recovery_pgp_keys: Vec<String>,
    /// PGP key that encrypts the root token.
    pub root_token_pgp_key: String,
}

/// The keys and the root token that an initialization returns once. With a PGP key, each of them is
/// a PGP message, and the root token is in base64.
pub struct InitResult {
    /// Unseal keys; empty with an auto seal.
    pub unseal_keys: Vec<Secret<Vec<u8>>>,
    /// Recovery keys; `None` if none were created.
    pub recovery_keys: Option<Vec<Secret<Vec<u8>>>>,
    /// The root token that the initialization has created.
    pub root_token: Secret<String>,
    /// Warnings about entries of other clusters or programs in the storage.
    pub warnings: Vec<String>,
}

/// One request to `sys/storage/raft/join`.
pub struct JoinRequest {
    /// Description of the cluster to join. The members have the names of the keys in a `retry_join`
    /// block.
    pub cluster: Data,
    /// Whether the node keeps trying to join the cluster in the background if the first attempt
    /// fails.
    pub retry: bool,
    /// Whether the node joins the Raft cluster as a non-voter.
    pub non_voter: bool,
}

/// Result of a request to `sys/storage/raft/join`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum JoinResult {
    /// The cluster has accepted the node, or does so when the unseal keys are entered.
    Joined,
    /// The node was a member of that cluster before, so nothing has changed.
    AlreadyMember,
    /// The first attempt has failed for this reason, and the node keeps trying.
    Retrying(String),
}

/// One request to `sys/unseal`.
#[derive(Clone, Debug)]
pub enum UnsealRequest {
    /// Discards the keys that the current unseal attempt has received.
    Reset,
    /// Adds an unseal key to the current attempt.
    Key {
        /// The unseal key.
        key: Secret<Vec<u8>>,
        /// Whether the submitted key is meant for a migration to another seal.
        migrate: bool,
        /// Name of the seal to which the key belongs. `None` stands for the main seal.
        seal: Option<String>,
    },
}
