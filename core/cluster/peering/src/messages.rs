//! Paths and contents of the requests that nodes send without a token.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{ClusterPlugins, NewNode, PublicKey, SharedKey, SharedSettings};

/// Path that returns a [`SealChallenge`].
pub const CHALLENGE: &str = "sys/peers/challenge";
/// Path that takes an [`EnrollRequest`] and returns an [`EnrollResponse`].
pub const ENROLL: &str = "sys/peers/enroll";
/// Path that takes an empty message and returns a [`CheckIn`].
pub const CHECK_IN: &str = "sys/peers/check-in";
/// Path that takes a [`StorageMember`] and returns an empty message.
pub const ADMIT: &str = "sys/peers/admit";

/// A secret that only a machine with the cluster's KMS key can read.
#[derive(Deserialize, JsonSchema, Serialize)]
pub struct SealChallenge {
    /// ID of the cluster.
    pub cluster_id: String,
    /// Secret that the cluster's seals have wrapped, in base64.
    pub challenge: String,
}

/// Request of a new node for the cluster's settings, or for its enrollment.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "snake_case", tag = "action")]
pub enum EnrollRequest {
    /// Returns the settings, and spends nothing.
    Preview {
        /// Key of the node's later requests, by which the cluster recognizes a repeated join.
        key: SharedKey,
        /// Whether the node wants to be a witness.
        witness: bool,
        /// A question for the active node, by which the node compares its storage and its HA lock.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        question: Option<Value>,
    },
    /// Spends the credential and records the node.
    Enroll {
        /// Key of the node's later requests.
        key: SharedKey,
        /// Names and role of the node.
        node: NewNode,
        /// Public key for the node's certificates.
        public_key: PublicKey,
    },
}

/// Response to an [`EnrollRequest`].
#[derive(Deserialize, Serialize)]
pub struct EnrollResponse {
    /// Settings that the node needs for its role.
    pub settings: SharedSettings,
    /// The plugins that the node needs for its role. Releases up to 0.5.0 do not send them.
    #[serde(default)]
    pub plugins: Option<ClusterPlugins>,
    /// Whether the active node runs with `unseal_from_peers`. Releases up to 0.6.0 do not send it.
    #[serde(default)]
    pub unseal_from_peers: bool,
    /// URLs of the cluster's data nodes.
    pub addresses: Vec<String>,
    /// The node's certificate in PEM. `None` in a preview, and if the cluster has no authority.
    pub certificate: Option<String>,
    /// The answer to the question of a preview.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Value>,
}

/// Response to the regular request of an enrolled node.
#[derive(Deserialize, Serialize)]
pub struct CheckIn {
    /// URLs of the cluster's data nodes.
    pub addresses: Vec<String>,
    /// Members of a clustered storage. Empty with a shared storage.
    pub members: Vec<StorageMember>,
    /// The node's present certificate in PEM. `None` if the cluster has no authority.
    pub certificate: Option<String>,
    /// URL with which the node has enrolled. An earlier release does not send it.
    #[serde(default)]
    pub api_addr: Option<String>,
    /// Seconds after which the node should check in again.
    pub interval: u64,
}

/// Identity of a node of a clustered storage.
#[derive(Clone, Deserialize, Serialize)]
pub struct StorageMember {
    /// ID of the node.
    pub id: String,
    /// Address of the node's cluster port, as `host:port`.
    pub address: String,
    /// Fingerprint of the key in the node's storage folder.
    pub fingerprint: String,
}
