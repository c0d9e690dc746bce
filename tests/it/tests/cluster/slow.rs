//! Tests of Raft clusters with slow disks, and with different timeouts on their nodes.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::{
    nodes::{Cluster, NODES, Node},
    raft::RaftSettings,
};

const SLOW_SYNC: Duration = Duration::from_secs(2);

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn slow_disks_on_all_nodes_do_not_cost_the_leadership() {
    let cluster = Cluster::start_raft(NODES).await;
    let active = cluster.active().await;
    write(&cluster[active], "fast").await;
    let activations = cluster.activations();

    cluster.nodes().iter().for_each(|node| node.set_sync_time(SLOW_SYNC));
    let mut previous = "fast";
    for value in ["a", "b", "c", "d"] {
        let read_all = async {
            for node in cluster.nodes() {
                let found = read(node).await;
                assert!(found == previous || found == value, "{found}");
            }
        };
        tokio::join!(write(&cluster[active], value), read_all);
        previous = value;
    }
    assert_eq!(read(&cluster[active]).await, "d");
    assert_eq!(cluster.activations(), activations, "{}", cluster[active].server.log_tail());
}

#[tokio::test]
async fn nodes_with_slow_disks_elect_a_leader() {
    let mut cluster = Cluster::start_raft(NODES).await;
    let old = cluster.active().await;
    write(&cluster[old], "before").await;
    cluster.nodes().iter().for_each(|node| node.set_sync_time(SLOW_SYNC));
    cluster.kill(old);
    let new = cluster.active_except(old).await;
    assert_eq!(read(&cluster[new]).await, "before");
    write(&cluster[new], "after").await;
}

#[tokio::test]
async fn a_node_with_a_longer_timeout_returns_no_old_secret() {
    let settings = RaftSettings { multipliers: &[5, 1, 1], ..RaftSettings::new(NODES) };
    let cluster = Cluster::start_raft_with(&settings).await;
    while cluster.active().await != 0 {
        cluster.step_down().await;
    }
    write(&cluster[0], "old").await;
    assert_eq!(read(&cluster[0]).await, "old");

    cluster[0].server.suspend().await;
    let new = cluster.active_except(0).await;
    write(&cluster[new], "new").await;
    // The request waits in the socket of the stopped process.
    let resume = async {
        sleep(Duration::from_millis(50)).await;
        cluster[0].server.signal("CONT");
    };
    assert_eq!(tokio::join!(read(&cluster[0]), resume).0, "new");
}

#[tokio::test]
async fn a_single_voter_stays_active_while_its_process_stands_still() {
    let cluster = Cluster::start_raft(1).await;
    write(&cluster[0], "a").await;
    let activations = cluster.activations();
    cluster[0].server.suspend().await;
    // Longer than the lock of any other cluster lasts.
    sleep(Duration::from_secs(11)).await;
    cluster[0].server.signal("CONT");
    write(&cluster[0], "b").await;
    assert_eq!(cluster.activations(), activations, "{}", cluster[0].server.log_tail());
}

async fn write(node: &Node, value: &str) {
    node.root.write("kv/data/a", &json!({"data": {"value": value}})).await.unwrap();
}

async fn read(node: &Node) -> String {
    let reply = node.root.read("kv/data/a").await.unwrap().unwrap();
    reply.data().unwrap()["data"]["value"].as_str().unwrap().to_owned()
}
