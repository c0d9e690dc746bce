//! The stored form of the list of all nodes that have been part of the cluster.

use barrier::Transaction;
use logical::{Error, Result};
use mount::view::translate;
use serde::{Deserialize, Serialize};
use sys::HaNode;

/// Storage key of the list.
const KEY: &str = "core/cluster/local/nodes";

/// A node that has been part of the cluster. Its cluster address identifies it.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct KnownNode {
    /// Host name of the machine.
    pub hostname: String,
    /// Address of the node for clients.
    pub api_address: String,
    /// Address of the node for other nodes.
    pub cluster_address: String,
}

impl From<&HaNode> for KnownNode {
    fn from(node: &HaNode) -> Self {
        let HaNode { hostname, api_address, cluster_address, .. } = node.clone();
        Self { hostname, api_address, cluster_address }
    }
}

/// Reads the list, which is empty if none is stored.
pub async fn read(transaction: &Transaction) -> Result<Vec<KnownNode>> {
    let Some(value) = transaction.get(KEY).await.map_err(translate)? else { return Ok(Vec::new()) };
    serde_json::from_slice(&value)
        .map_err(|cause| Error::internal(format!("the list of nodes {KEY} is corrupt: {cause}")))
}

/// Replaces the list.
pub fn write(transaction: &Transaction, nodes: &[KnownNode]) -> Result<()> {
    let view: &dyn logical::View = &mount::TransactionView(transaction);
    view.put_record(KEY, &nodes.to_vec())
}
