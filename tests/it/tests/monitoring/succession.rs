//! Tests of which node is active when the nodes differ in their health.

use std::time::Duration;

use conformance::Proxy;
use serde_json::json;

use super::{
    conditions::{STANZA, set_audit_broken},
    has_line,
};
use crate::{
    cluster::{
        nodes::{Cluster, NODES, start_server},
        store::{Store, StoreKind},
    },
    support::binary,
};

/// Starts nodes that reach their storage through one proxy each, and their HA lock directly.
async fn start(count: usize, settings: &str) -> Cluster {
    let store = Store::start(StoreKind::Etcd).await;
    let mut servers = Vec::new();
    let mut links = Vec::new();
    for _ in 0..count {
        let link = Proxy::start(&store.address()).await.unwrap();
        let address = link.address();
        let storage =
            format!("storage \"etcd\" {{\n address = \"http://{address}\"\n sync = false\n}}\n");
        let stanzas = format!("{storage}{}{settings}\n", store.stanza("ha_storage"));
        servers.push(start_server(&stanzas, binary(), None).await);
        links.push(link);
    }

    let mut cluster = Cluster::form(servers, vec![store]).await;
    cluster.store_links = links;
    cluster.wait_until_serving().await;
    cluster
}

async fn check_takeover(cluster: &Cluster, former: usize) {
    let next = cluster.active_except(former).await;
    cluster[next].root.write("cubbyhole/a", &json!({"a": 1})).await.unwrap();
    assert!(has_line(
        &cluster[former].server,
        &["steps down, because it cannot reach the storage"]
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_its_storage_gives_up_a_separate_lock() {
    let cluster = start(2, "").await;
    let active = cluster.active().await;

    cluster.store_links[active].down();
    check_takeover(&cluster, active).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_whose_storage_hangs_gives_up_its_lock_without_heartbeats() {
    let cluster = start(2, "").await;
    let active = cluster.active().await;

    cluster[active].link.black_hole();
    cluster.store_links[active].black_hole();
    check_takeover(&cluster, active).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_shared_storage_outage_causes_no_failover_until_a_standby_recovers() {
    let cluster = start(2, "").await;
    let active = cluster.active().await;

    cluster.store_links.iter().for_each(Proxy::down);
    cluster[active].server.logged("no standby can take over").await;
    assert!(!has_line(&cluster[active].server, &["steps down"]));

    cluster.store_links[1 - active].pass();
    check_takeover(&cluster, active).await;
}

/// Starts three nodes, and returns the numbers of the active, a ready and an unready node.
async fn start_with_unready_standby() -> (Cluster, [usize; NODES]) {
    let cluster = start(NODES, STANZA).await;
    let active = cluster.active().await;
    let unready = (active + 1) % NODES;
    let ready = (active + 2) % NODES;

    set_audit_broken(&cluster[unready].server, true);
    cluster[active].server.logged("a failover would change the service").await;
    (cluster, [active, ready, unready])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_ready_standby_takes_over_first() {
    let (cluster, [_, ready, unready]) = start_with_unready_standby().await;

    assert_eq!(cluster.step_down().await, ready);
    assert!(!has_line(&cluster[unready].server, &["this node is active now"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unready_standby_takes_over_if_the_ready_one_does_not() {
    let (mut cluster, [active, ready, unready]) = start_with_unready_standby().await;

    cluster.end("TERM", &[ready]);
    cluster[active].root.write("sys/seal", &json!({})).await.unwrap();
    cluster[unready].server.logged("lets another standby try to become active first").await;
    cluster[unready].server.logged("this node is active now").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn standbys_link_to_a_new_active_node_over_a_slow_network() {
    let cluster = Cluster::start_with_delay(StoreKind::Etcd, binary()).await;
    cluster.delay.as_ref().unwrap().set_round_trip(Duration::from_secs(1));

    let active = cluster.step_down().await;
    let has_all_nodes = async |_: &client::Client| {
        let status = cluster[active].root.read("sys/ha-status").await.unwrap().unwrap();
        status.data().unwrap()["nodes"].as_array().unwrap().len() == NODES
    };
    cluster[active].server.until("get all heartbeats", has_all_nodes).await;
}
