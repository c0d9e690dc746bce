//! Tests of which node is active when the nodes differ in their health.

use std::time::Duration;

use conformance::Proxy;
use serde_json::json;
use testkit::postgresql;

use super::{
    conditions::{STANZA, set_audit_broken},
    has_line,
};
use crate::{
    cluster::{
        nodes::{Cluster, NODES, start_server},
        raft::RaftSettings,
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_without_heartbeats_takes_over_if_all_others_lose_the_storage() {
    let cluster = start(NODES, "").await;
    let active = cluster.active().await;
    let silent = (active + 1) % NODES;
    let knows_all = async |_: &client::Client| {
        let report = cluster[active].root.read("sys/ha-status").await.unwrap().unwrap();
        report.data().unwrap()["nodes"].as_array().unwrap().len() == NODES
    };
    cluster[active].server.until("know all nodes", knows_all).await;

    cluster[silent].server.suspend().await;
    cluster.store_links[active].down();
    cluster.store_links[(active + 2) % NODES].down();
    cluster[active].server.logged("steps down").await;

    cluster[silent].server.signal("CONT");
    check_takeover(&cluster, active).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_that_cannot_write_serves_reads_until_a_standby_can_write() {
    let database = postgresql::Server::start().unwrap();
    let lock = Store::start(StoreKind::Etcd).await;
    let sql = |text: &str| database.sql(text).unwrap();
    let mut servers = Vec::new();
    for role in ["node0", "node1"] {
        sql(&format!("CREATE ROLE {role} LOGIN SUPERUSER PASSWORD 'p' IN ROLE pg_read_all_data"));
        let url = format!("postgres://{role}:p@{}/postgres", database.address());
        let storage = format!("storage \"postgresql\" {{ connection_url = {url:?} }}\n");
        servers.push(start_server(&(storage + &lock.stanza("ha_storage")), binary(), None).await);
    }
    let cluster = Cluster::form(servers, vec![lock]).await;
    cluster.wait_until_serving().await;
    let active = cluster.active().await;

    sql("REASSIGN OWNED BY node0, node1 TO CURRENT_USER");
    sql("ALTER ROLE node0 NOSUPERUSER; ALTER ROLE node1 NOSUPERUSER");
    cluster[active].root.write("cubbyhole/a", &json!({"a": 1})).await.unwrap_err();
    // A failover would take up to 36 s.
    tokio::time::sleep(Duration::from_secs(40)).await;
    cluster[active].root.read("sys/mounts").await.unwrap();
    assert!(!has_line(&cluster[active].server, &["steps down"]));

    sql(&format!("ALTER ROLE node{} SUPERUSER", 1 - active));
    let next = cluster.active_except(active).await;
    cluster[next].root.write("cubbyhole/a", &json!({"a": 1})).await.unwrap();
    assert!(has_line(&cluster[active].server, &["because it cannot write to the storage"]));
}

/// Breaks the first or the second standby. Returns the active, the ready and the unready node.
async fn make_unready(cluster: &Cluster, standby: usize) -> [usize; NODES] {
    let active = cluster.active().await;
    let unready = (active + 1 + standby) % NODES;
    let ready = (active + 2 - standby) % NODES;

    set_audit_broken(&cluster[unready].server, true);
    cluster[active].server.logged("a failover would change the service").await;
    [active, ready, unready]
}

/// Causes failovers in new clusters, until the unready standby has been the first to get the lock.
async fn check_preference(start: impl AsyncFn() -> Cluster) {
    for round in 0..16 {
        let cluster = start().await;
        let [_, ready, unready] = make_unready(&cluster, round % 2).await;

        assert_eq!(cluster.step_down().await, ready);
        if has_line(&cluster[unready].server, &["lets another standby try"]) {
            return;
        }
    }
    panic!("the unready standby never got the lock");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_ready_standby_takes_over_first() {
    check_preference(async || start(NODES, STANZA).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn a_ready_standby_takes_over_first_on_raft() {
    let settings = RaftSettings { stanzas: STANZA, ..RaftSettings::new(NODES) };
    check_preference(async || Cluster::start_raft_with(&settings).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unready_standby_takes_over_if_the_ready_one_does_not() {
    let cluster = start(NODES, STANZA).await;
    let [active, ready, unready] = make_unready(&cluster, 0).await;

    cluster[ready].server.signal("KILL");
    cluster[active].root.write("sys/seal", &json!({})).await.unwrap();
    cluster[unready].server.logged("lets another standby try to become active first").await;
    cluster[unready].server.logged("this node is active now").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: tests/run full runs it"]
async fn standbys_link_to_a_new_active_node_over_a_slow_network() {
    let cluster = Cluster::start_with_delay(StoreKind::Etcd).await;
    cluster.delay.as_ref().unwrap().set_round_trip(Duration::from_secs(1));

    let active = cluster.step_down().await;
    let has_all_nodes = async |_: &client::Client| {
        let status = cluster[active].root.read("sys/ha-status").await.unwrap().unwrap();
        status.data().unwrap()["nodes"].as_array().unwrap().len() == NODES
    };
    cluster[active].server.until("get all heartbeats", has_all_nodes).await;
}
