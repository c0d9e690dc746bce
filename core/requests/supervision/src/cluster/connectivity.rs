//! Tests all nodes of the cluster, for `operator connectivity`.
//!
//! `members` tests the members of a clustered storage, which answer with a `description` even while
//! they are sealed. `shared` tests the nodes of a shared storage, and `join_targets` the nodes that
//! only the configuration names. `outsiders` has the standbys outside a clustered HA lock. `findings`
//! has the checks of all nodes, and `verdict` the result for the cluster.

pub mod description;
mod findings;
pub mod join_targets;
mod members;
mod outsiders;
pub mod second_active;
mod shared;
mod verdict;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use activation::{Active, known_nodes::KnownNode, status::ActiveNode};
use logical::Result;
use plugin_api::{ClusteredStorage, Membership};
use sys::{Connectivity, NodeConnection, NodeRole, NodeStatus};
use tokio::sync::Mutex;

use self::findings::{Tested, Tester};
use crate::{
    cluster::{known_nodes, leader, lock_outage, monitor::TakeOver, sharing},
    facts::Facts,
    health,
    readiness::rounds::Rounds,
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
    /// The `api_addr` of each member of a clustered storage that has responded.
    pub(crate) api_addresses: Vec<String>,
    created: Instant,
}

/// The last result of [`test_locally`].
pub type LocalReportCache = Mutex<Option<Arc<LocalConnectivity>>>;

/// Tests all nodes from this active node. With `is_fresh`, the nodes first repeat their probes.
pub async fn test_connections(
    facts: &Facts,
    rounds: &Rounds,
    is_fresh: bool,
) -> Result<Connectivity> {
    let active = facts.active()?;
    let is_late = !Box::pin(rounds.await_readiness(&active, is_fresh)).await;

    let Tested { mut nodes, notes } = match facts.cluster() {
        Some(clustered) => test_clustered_storage(facts, &active, clustered).await?,
        None => test_shared_storage(facts, &active).await?,
    };
    if is_late && is_fresh {
        for readiness in nodes.iter_mut().filter_map(|it| it.readiness.as_mut()) {
            readiness.mark_incomplete("some probes have not ended in time");
        }
    }

    let conditions = health::cluster_conditions(facts);
    Ok(verdict::of_active_node(nodes, conditions, notes, TakeOver::of(facts)))
}

async fn test_shared_storage(facts: &Facts, active: &Active) -> Result<Tested> {
    let present = leader::cluster_nodes(facts).iter().map(KnownNode::from).collect();
    let known = known_nodes::remember(active, present).await?;
    Ok(Tested { nodes: shared::test_shared(facts, &known).await?, notes: Vec::new() })
}

/// Tests the members, and the nodes that should be members.
async fn test_clustered_storage(
    facts: &Facts,
    active: &Active,
    clustered: &dyn ClusteredStorage,
) -> Result<Tested> {
    let mut nodes = members::test_members(facts, clustered, Tester::ActiveNode).await?;
    outsiders::add(facts, &mut nodes);

    // A member that is down cannot tell its host name and API address. The stored list has them.
    let known = known_nodes::remember(active, with_api_address(&nodes)).await?;
    for NodeConnection { node, .. } in &mut nodes {
        if let Some(known) = known.iter().find(|it| it.cluster_address == node.cluster_address) {
            node.hostname.clone_from(&known.hostname);
            node.api_address.clone_from(&known.api_address);
        }
    }

    let outside = join_targets::test_join_targets(facts, &nodes, &known).await;
    nodes.extend(outside.nodes);
    Ok(Tested { nodes, notes: outside.notes })
}

/// Returns the nodes that have told their API address.
fn with_api_address(nodes: &[NodeConnection]) -> Vec<KnownNode> {
    let described = nodes.iter().map(|it| &it.node).filter(|node| !node.api_address.is_empty());
    described
        .map(|node| KnownNode {
            hostname: node.hostname.clone(),
            api_address: node.api_address.clone(),
            cluster_address: node.cluster_address.clone(),
        })
        .collect()
}

/// Tests the nodes that this node can reach without an active node, and without its keys.
pub async fn test_locally(
    facts: &Facts,
    cached: &LocalReportCache,
) -> Result<Arc<LocalConnectivity>> {
    let mut last = cached.lock().await;
    if let Some(last) = last.as_ref().filter(|it| it.created.elapsed() < LOCAL_AGE_MAX) {
        return Ok(Arc::clone(last));
    }

    let clustered = facts.cluster().filter(|it| it.membership() == Membership::Member);
    let mut nodes = match clustered {
        Some(clustered) => members::test_members(facts, clustered, Tester::OtherNode).await?,
        None => vec![test_this_node(facts)],
    };

    let active = nodes.iter().find(|it| it.role == NodeRole::Active).map(|it| ActiveNode {
        id: String::new(),
        api_addr: it.node.api_address.clone(),
        cluster_addr: it.node.cluster_address.clone(),
        since: facts.clock.now(),
    });
    let responding = nodes.iter().filter(|it| it.connection_error.is_none());
    let api_addresses = responding.map(|it| it.node.api_address.clone()).collect();
    nodes.iter_mut().for_each(hide_details);

    let outage = sharing::release_outage(facts).or_else(|| lock_outage::cause(facts));
    let report = verdict::of_other_node(nodes, TakeOver::of(facts), outage);
    let local =
        Arc::new(LocalConnectivity { report, active, api_addresses, created: Instant::now() });
    *last = Some(Arc::clone(&local));
    Ok(local)
}

/// Returns the result of a node that knows no members, and so can report only its own state.
fn test_this_node(facts: &Facts) -> NodeConnection {
    let node_id = facts.lock_storage().and(facts.cluster()).map(|it| it.this_node().id);
    let mut tested = NodeConnection { node_id, ..NodeConnection::default() };
    description::describe(facts).check(&mut tested, Tester::OtherNode);
    tested
}

/// Removes the addresses, the host name and the version, because a local report needs no token.
fn hide_details(tested: &mut NodeConnection) {
    tested.node = NodeStatus::default();
    tested.node.name = tested.node_id.clone().unwrap_or_else(|| "this node".to_owned());
    tested.node.active_node = tested.role == NodeRole::Active;
}
