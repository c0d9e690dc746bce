//! The entry points of `cluster` for the server and the HTTP layer.

use std::sync::Arc;

use ::cluster::ClusterSecret;
use futures_util::future::BoxFuture;
use logical::Result;
use plugin_api::Progress;
use sys::HaNode;

use crate::{
    JoinRequest, JoinResult, Node,
    cluster::{
        connections::{self, UnsealedPeriod},
        connectivity::{self, LocalConnectivity, join_targets},
        leader, metrics, monitor,
    },
};

impl Node {
    /// Joins the cluster that a client describes. Does nothing if this node already belongs to a
    /// cluster, and fails if it was removed from one. The client needs no token, so a cluster of the
    /// configuration takes precedence.
    pub fn join<'a>(&'a self, request: &'a JoinRequest) -> BoxFuture<'a, Result<JoinResult>> {
        Box::pin(async move {
            self.facts.clustered()?;
            self.refuse_in_recovery_mode()?;
            self.joining.join(request).await
        })
    }

    /// Returns the indexes of the last committed and the last applied write of a clustered storage.
    pub fn storage_progress(&self) -> Option<Progress> {
        self.facts.storage_progress()
    }

    /// Reports whether the configuration makes this node a witness.
    pub fn is_witness(&self) -> bool {
        self.facts.is_witness()
    }

    /// Returns a value that identifies the period from this node's last unsealing to its next
    /// sealing. Returns `None` if this node is sealed, or was removed from its cluster.
    pub fn unsealed_period(&self) -> Option<UnsealedPeriod> {
        connections::unsealed_period(&self.facts)
    }

    /// Returns the secret with which this node proves to other nodes that it belongs to the
    /// cluster. Returns `None` if this node is sealed, or if no node was active yet.
    pub fn cluster_secret(&self) -> BoxFuture<'_, Result<Option<ClusterSecret>>> {
        Box::pin(connections::cluster_secret(&self.facts))
    }

    /// Tests the nodes that this node can reach without an active node, and without its keys.
    pub fn local_connectivity(&self) -> BoxFuture<'_, Result<Arc<LocalConnectivity>>> {
        Box::pin(connectivity::test_locally(&self.facts, &self.local_connectivity))
    }

    /// Reports a condition while this node is active, and `retry_join` leads to another cluster.
    /// Returns when this node is removed from its cluster.
    pub fn watch_for_second_cluster(&self) -> BoxFuture<'_, ()> {
        Box::pin(join_targets::watch_for_second_cluster(Arc::clone(&self.facts)))
    }

    /// Adds a standby to the list of nodes after its heartbeat, or updates its entry.
    pub fn record_heartbeat(&self, peer: HaNode) {
        leader::record_heartbeat(&self.facts, peer);
    }

    /// Returns the entry of this node for the list of nodes.
    pub fn as_ha_node(&self, active: bool) -> HaNode {
        leader::as_ha_node(&self.facts, active)
    }

    /// Sets the gauges that describe the cluster at present. Some of them exist only on the leader,
    /// or only for present members. A recorder never forgets a gauge, so each scrape needs a new one.
    pub fn set_cluster_gauges(&self) {
        metrics::set_gauges(&self.facts);
    }

    /// Watches the members of a clustered storage until this node is removed from its cluster.
    /// Returns at once with any other storage.
    pub fn monitor_cluster(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.facts.storage.clustered().is_none() {
                return;
            }
            monitor::run(Arc::clone(&self.facts)).await;
            // A removed node has no use for the keys. The only error is that it is sealed already.
            let _ = self.seal().await;
        })
    }

    /// Explains that no node can be active because this node does not reach a majority of a
    /// clustered storage. Returns `None` in all other cases. The text names no node, because clients
    /// without a token get it.
    pub fn missing_majority(&self) -> Option<String> {
        monitor::majority_problem(&self.facts)
    }

    /// Returns all known reasons why no node is active, or `None` if there is none.
    pub fn outage_cause(&self) -> Option<String> {
        monitor::outage_cause(&self.facts)
    }

    /// Reports whether this node votes. Returns `None` if the storage is not clustered.
    pub fn is_voter(&self) -> Option<bool> {
        let this = self.facts.storage.clustered()?.this_node().id;
        Some(self.facts.members.load().iter().any(|member| member.voter && member.node.id == this))
    }
}
