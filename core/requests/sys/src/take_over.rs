//! The result of `sys/storage/raft/take-over`.

use sdk::JsonSchema;
use serde::Serialize;

/// The result of a take-over.
#[derive(Clone, Debug, JsonSchema, Serialize)]
pub struct TakeOver {
    /// Node ID of the surviving voter.
    pub node_id: String,
    /// Node ID of the removed voter. Null if the cluster had only one voter already.
    pub removed_node_id: Option<String>,
    /// Whether the surviving voter is now the active node.
    pub active: bool,
}
