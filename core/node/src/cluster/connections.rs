//! The identity of this node on connections to other nodes of its cluster, and a test of these
//! connections.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use ::cluster::{ClusterSecret, ConnectError, connect};
use crypto::Secret;
use futures_util::future::{BoxFuture, join_all};
use logical::{Error, Result};
use plugin_api::{ClusteredStorage, Member};
use sys::{HaNode, NodeConnection};
use tokio::time::{Instant, sleep};

use crate::{
    HealthState, Node,
    cluster::monitor::{SILENCE_MAX, responds},
    node::state::Unsealed,
    storage_calls::{op, storage_error},
};

/// Time limit for testing the connection to a node's cluster port.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Time between two checks whether the members of a clustered storage have responded.
const CONTACT_PERIOD: Duration = Duration::from_millis(50);
/// Problem of a member of a clustered storage with which the leader has no contact.
const SILENT: &str = "the member does not respond to the leader of the storage";

/// Reason why this node cannot connect to another one. The text names the setting to change.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(
        "this server is alone, because its storage has no HA lock; set ha_enabled in the storage \
         stanza, or add an ha_storage stanza"
    )]
    Alone,
    #[error(
        "the node accepts no connections of other nodes; remove disable_clustering from its \
         configuration, or set cluster_addr"
    )]
    NoAddress,
    #[error(transparent)]
    Connect(ConnectError),
}

/// Identifies the time from the unsealing of a node to its next sealing.
pub struct UnsealedPeriod(Weak<Unsealed>);

impl PartialEq for UnsealedPeriod {
    fn eq(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

impl Node {
    /// Returns a value that identifies the period from this node's last unsealing to its next
    /// sealing. Returns `None` if this node is sealed, or was removed from its cluster.
    pub fn unsealed_period(&self) -> Option<UnsealedPeriod> {
        let state = self.state.load();
        let unsealed = state.unsealed()?;
        let is_removed = self.health_state_of(&state) == HealthState::Removed;
        (!is_removed).then(|| UnsealedPeriod(Arc::downgrade(unsealed)))
    }

    /// Returns the secret with which this node proves to other nodes that it belongs to the
    /// cluster. Returns `None` if this node is sealed, or if no node was active yet.
    pub fn cluster_secret(&self) -> BoxFuture<'_, Result<Option<ClusterSecret>>> {
        Box::pin(async move {
            let Some(secret) = self.stored_cluster_secret().await? else { return Ok(None) };
            let secret = <[u8; 32]>::try_from(secret.expose().as_slice())
                .map_err(|_| Error::internal("the stored cluster port secret is corrupt"))?;
            ClusterSecret::new(&Secret::new(secret)).map(Some).map_err(Error::internal)
        })
    }

    /// Tries to connect to each known node of the cluster, this node included, and compares their
    /// settings.
    pub(crate) async fn test_connections(&self) -> Result<Vec<NodeConnection>> {
        let secret = self.cluster_secret().await?;
        let members = match self.storage.clustered() {
            Some(clustered) => members_after_contact(clustered).await?,
            None => Vec::new(),
        };
        let nodes = with_members(self.cluster_nodes(), &members).into_iter();
        let tests = nodes.map(|(node, member)| self.test_connection(node, member, secret.as_ref()));
        Ok(join_all(tests).await)
    }

    async fn test_connection(
        &self,
        node: HaNode,
        member: Option<&Member>,
        secret: Option<&ClusterSecret>,
    ) -> NodeConnection {
        let connected = connect_to(&node.cluster_address, secret).await;
        let is_silent = member.is_some_and(|member| !responds(member));
        // A sealed member closes this kind of connection, but still stores data and votes.
        let is_sealed = member.is_some()
            && !is_silent
            && !node.active
            && matches!(connected, Err(Failure::Connect(ConnectError::Closed { .. })));
        let error = match connected {
            Err(_) if is_sealed => None,
            Err(failure) if is_silent => Some(format!("{SILENT}; {failure}")),
            Err(failure) => Some(failure.to_string()),
            Ok(()) if is_silent => Some(format!("{SILENT}; check its log and its disk")),
            Ok(()) => None,
        };
        let member_id = member.map(|member| member.node.id.clone());
        NodeConnection { differences: self.differences(&node), node, error, member_id, is_sealed }
    }
}

/// Returns the members as soon as each one has responded to the leader again, or counts as failed.
/// Otherwise a member that has failed a moment ago would look healthy.
async fn members_after_contact(clustered: &dyn ClusteredStorage) -> Result<Vec<Member>> {
    let start = Instant::now();
    loop {
        let waited = start.elapsed();
        let members = clustered.members(op()).await.map_err(storage_error)?;
        let is_decided = |member: &Member| {
            member.last_contact.is_some_and(|time| time <= waited || time >= SILENCE_MAX)
        };
        if waited >= SILENCE_MAX || members.iter().all(is_decided) {
            return Ok(members);
        }
        sleep(CONTACT_PERIOD).await;
    }
}

/// Pairs the nodes that send heartbeats with the members of a clustered storage. Adds the members
/// that send none, and omits nodes that are no longer members.
fn with_members(nodes: Vec<HaNode>, members: &[Member]) -> Vec<(HaNode, Option<&Member>)> {
    let url = |member: &Member| format!("https://{}", member.node.address);
    let is_node = |node: &HaNode, member: &Member| match node.active {
        true => member.leader,
        false => node.cluster_address == url(member),
    };
    let mut pairs = Vec::new();
    for node in &nodes {
        let member = members.iter().find(|member| is_node(node, member));
        let has_left = member.is_none() && !members.is_empty() && !node.cluster_address.is_empty();
        if node.active || !has_left {
            pairs.push((node.clone(), member));
        }
    }
    for member in members.iter().filter(|member| !nodes.iter().any(|node| is_node(node, member))) {
        pairs.push((HaNode { cluster_address: url(member), ..HaNode::default() }, Some(member)));
    }
    pairs
}

/// Connects to the cluster port of a node.
async fn connect_to(address: &str, secret: Option<&ClusterSecret>) -> Result<(), Failure> {
    let secret = secret.ok_or(Failure::Alone)?;
    let address = address.strip_prefix("https://").ok_or(Failure::NoAddress)?;
    connect(address, secret, TIMEOUT).await.map(drop).map_err(Failure::Connect)
}
