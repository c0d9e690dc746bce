//! Tests all nodes of the cluster, for `operator connectivity`.
//!
//! `members` tests the members of a clustered storage, which answer with a `description` even while
//! they are sealed. `shared` tests the nodes of a shared storage, and `join_targets` the nodes that
//! only the configuration names. `findings` has the checks of all nodes, and `verdict` the result
//! for the cluster.

mod description;
mod findings;
mod join_targets;
mod members;
mod shared;
mod verdict;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use logical::Result;
use plugin_api::Membership;
use sys::{Connectivity, NodeConnection, NodeRole, NodeStatus};

use crate::{
    ActiveNode, Node,
    cluster::known_nodes::{self, KnownNode},
    errors::no_longer_active,
};

/// Time for which a node repeats its local report. Clients need no token for it, so they must not
/// cause many connections.
const LOCAL_AGE_MAX: Duration = Duration::from_secs(1);

/// What a node that is not active knows about its cluster.
pub struct LocalConnectivity {
    /// The report, without addresses, host names, versions and settings.
    pub report: Connectivity,
    /// The node that has said that it is active.
    pub active: Option<ActiveNode>,
    created: Instant,
}

impl Node {
    /// Tests all nodes from this active node.
    pub(crate) async fn test_connections(&self, is_fresh: bool) -> Result<Connectivity> {
        let active = self.state.load().active().cloned().ok_or_else(no_longer_active)?;
        let is_late = !Box::pin(self.await_readiness(&active, is_fresh)).await;
        let report = |mut nodes: Vec<NodeConnection>, notes: Vec<String>| {
            if is_late && is_fresh {
                let all = nodes.iter_mut().filter_map(|it| it.readiness.as_mut());
                all.for_each(|it| it.mark_incomplete("some probes have not ended in time"));
            }
            verdict::of_active_node(nodes, self.cluster_conditions(), notes)
        };
        let Some(clustered) = self.storage.clustered() else {
            let present = self.cluster_nodes().iter().map(KnownNode::from).collect();
            let known = known_nodes::remember(&active, present).await?;
            let nodes = self.test_shared(&known).await?;
            return Ok(report(nodes, Vec::new()));
        };
        let mut nodes = self.test_members(clustered, true).await?;
        let described = nodes.iter().filter(|it| !it.node.api_address.is_empty());
        let present = described.map(|NodeConnection { node, .. }| KnownNode {
            hostname: node.hostname.clone(),
            api_address: node.api_address.clone(),
            cluster_address: node.cluster_address.clone(),
        });
        let present: Vec<KnownNode> = present.collect();
        let known = known_nodes::remember(&active, present).await?;
        for NodeConnection { node, .. } in &mut nodes {
            if let Some(known) = known.iter().find(|it| it.cluster_address == node.cluster_address)
            {
                node.hostname.clone_from(&known.hostname);
                node.api_address.clone_from(&known.api_address);
            }
        }
        let (outside, notes) = self.test_join_targets(&nodes, &known).await;
        nodes.extend(outside);
        Ok(report(nodes, notes))
    }

    /// Tests the nodes that this node can reach without an active node, and without its keys.
    pub fn local_connectivity(&self) -> BoxFuture<'_, Result<Arc<LocalConnectivity>>> {
        Box::pin(async move {
            let mut last = self.local_connectivity.lock().await;
            if let Some(last) = last.as_ref().filter(|it| it.created.elapsed() < LOCAL_AGE_MAX) {
                return Ok(Arc::clone(last));
            }
            let clustered =
                self.storage.clustered().filter(|it| it.membership() == Membership::Member);
            let mut nodes = match clustered {
                Some(clustered) => self.test_members(clustered, false).await?,
                None => vec![self.test_alone()],
            };
            let active = nodes.iter().find(|it| it.role == NodeRole::Active).map(|it| ActiveNode {
                api_addr: it.node.api_address.clone(),
                cluster_addr: it.node.cluster_address.clone(),
                since: self.clock.now(),
            });
            for tested in &mut nodes {
                tested.node = NodeStatus::default();
                tested.node.active_node = tested.role == NodeRole::Active;
            }
            let report = verdict::of_other_node(nodes, self.is_witness());
            let local = Arc::new(LocalConnectivity { report, active, created: Instant::now() });
            *last = Some(Arc::clone(&local));
            Ok(local)
        })
    }

    /// Returns the state of this node, which knows no other nodes.
    fn test_alone(&self) -> NodeConnection {
        let mut tested = NodeConnection::default();
        self.description().check(&mut tested, false);
        tested
    }
}
