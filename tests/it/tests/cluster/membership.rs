//! Test that all nodes of a Raft cluster can be replaced while clients use it.

use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::{
    nodes::{Cluster, NODES, Node},
    raft::node_id,
    workload::Workload,
};

/// Number of membership changes: each node is demoted, promoted and replaced.
const CHANGES: usize = 3 * NODES;
/// Time that the test gives a removed node to answer a request.
const REQUEST_TIME: Duration = Duration::from_secs(1);

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn all_nodes_are_replaced_while_clients_use_the_cluster() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let mut workload = Workload::start(&cluster).await;
    for number in (0..NODES).cycle() {
        if !workload.needs_faults(CHANGES, Duration::ZERO) {
            break;
        }
        make_standby(&cluster, number).await;
        cluster.change_member("demote", number).await;
        assert_eq!(cluster.members().await.get(&node_id(number)), Some(&false));
        workload.survive("a demotion").await;
        cluster.change_member("promote", number).await;
        cluster.all_vote().await;
        workload.survive("a promotion").await;

        if number == 0 {
            lose_data(&mut cluster, number).await;
        } else {
            remove(&cluster, number).await;
            cluster.wipe(number).await;
        }
        cluster.unseal(number).await;
        cluster.all_vote().await;
        cluster.wait_until_serving().await;
        workload.survive("a replacement").await;
    }
    workload.finish().await;
}

/// Lets another node become active, if this one is active.
async fn make_standby(cluster: &Cluster, number: usize) {
    if cluster.active().await == number {
        cluster.step_down().await;
    }
}

/// Removes a running node from the cluster. Checks that the node notices this and answers no more
/// requests.
async fn remove(cluster: &Cluster, number: usize) {
    cluster.change_member("remove-peer", number).await;
    let node = &cluster[number];
    node.server.logged("this node was removed from the cluster").await;
    let start = Instant::now();
    while matches!(timeout(REQUEST_TIME, node.root.read("sys/mounts")).await, Ok(Ok(_))) {
        cluster.pause(start, "a removed node still answers requests").await;
    }
}

/// Deletes a node's data, and checks that the cluster refuses the node, which is still a member
/// with another key. Then removes the member, as the error message advises.
async fn lose_data(cluster: &mut Cluster, number: usize) {
    cluster.wipe(number).await;
    let remedy = format!("operator raft remove-peer {}", node_id(number));
    let is_refused = async |node: &Node| node.server.log().contains(&remedy);
    cluster.enter_key_until(number, "does not explain why it cannot join", is_refused).await;
    cluster.change_member("remove-peer", number).await;
}
