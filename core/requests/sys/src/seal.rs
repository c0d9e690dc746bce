//! `sys/seal`: seals this node.

use logical::NodeAction;
use sdk::{Context, Flag, JsonSchema, Nothing, PathAuth, Reply, Result, Routes, Writes};
use serde::Serialize;

use crate::{HaNode, Services, values::Time};

/// A node of the cluster.
#[derive(Clone, Debug, Default, JsonSchema, Serialize)]
pub struct NodeStatus {
    /// Whether this is the active node.
    pub active_node: bool,
    /// Address at which clients reach the node.
    pub api_address: String,
    /// Address at which other nodes reach the node.
    pub cluster_address: String,
    /// Hostname of the node.
    pub hostname: String,
    /// Time of the node's last heartbeat, or null for the active node.
    last_echo: Option<Time>,
    /// Name of the node in messages: its Raft ID, or else its cluster address, or else its hostname.
    pub name: String,
    /// Server version that the node runs.
    pub version: String,
}

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("seal", "Seals this node.")
        .flags(&[Flag::OnDrSecondaries, Flag::WriteOnly])
        .auth(PathAuth::Sudo)
        .write(seal)
        .writes(Writes::Local);
}

async fn seal(_: &Services, _: Context<'_>, _: Nothing) -> Result<Reply> {
    // The node acts after the commit, because a sealed node could not commit.
    Ok(Reply::none().edit(|response| response.then = Some(NodeAction::Seal)))
}

impl From<HaNode> for NodeStatus {
    fn from(node: HaNode) -> Self {
        Self {
            active_node: node.active,
            api_address: node.api_address,
            cluster_address: node.cluster_address,
            hostname: node.hostname,
            last_echo: node.last_echo.map(Time),
            name: node.name,
            version: node.version,
        }
    }
}
