//! The identity of this node on connections to other nodes of its cluster, and a test of these
//! connections.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use cluster::{ClusterSecret, connect};
use crypto::Secret;
use futures_util::future::{BoxFuture, join_all};
use logical::{Error, Result};
use sys::{HaNode, NodeConnection};

use crate::{HealthState, Node, state::Unsealed};

/// Time limit for testing the connection to a node's cluster port.
const TIMEOUT: Duration = Duration::from_secs(5);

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

    /// Tries to connect to each known node of the cluster, this node included.
    pub(crate) async fn test_connections(&self) -> Result<Vec<NodeConnection>> {
        let secret = self.cluster_secret().await?;
        let secret = secret.as_ref();
        let test = |node: HaNode| async move {
            let error = connect_to(&node.cluster_address, secret).await.err();
            NodeConnection { node, error }
        };
        Ok(join_all(self.cluster_nodes().into_iter().map(test)).await)
    }
}

/// Connects to the cluster port of a node. The error names the setting to change.
async fn connect_to(address: &str, secret: Option<&ClusterSecret>) -> Result<(), String> {
    let Some(secret) = secret else {
        return Err("this server is alone, because its storage has no HA lock; set ha_enabled in \
                    the storage stanza, or add an ha_storage stanza"
            .to_owned());
    };
    let Some(address) = address.strip_prefix("https://") else {
        return Err(
            "the node accepts no connections of other nodes; remove disable_clustering from \
                    its configuration, or set cluster_addr"
                .to_owned(),
        );
    };
    connect(address, secret, TIMEOUT).await.map(drop).map_err(|error| error.to_string())
}
