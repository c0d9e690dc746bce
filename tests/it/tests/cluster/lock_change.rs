//! Tests of clusters whose nodes have different HA locks, by mistake or during a rolling change.

use std::time::{Duration, Instant};

use serde_json::json;
use testkit::{
    objects::{Cloud, Service},
    poll,
};

use super::{
    combinations::{bucket_stanza, raft_lock},
    nodes::{Cluster, NODES},
    raft_lock::{JOIN, assert_refused},
    rolling::{etcd_data, etcd_lock, joining_raft_lock},
    store::{Store, StoreKind},
};

const BOOTSTRAP_STANDBY: &str = "sys/storage/raft/bootstrap/standby";
/// Time in which a wrong node would have taken over. It exceeds the wait for a silent node.
const OBSERVATION: Duration = Duration::from_secs(20);
/// Time after a fault in which the manual promises one active node.
const SETTLING_MAX: Duration = Duration::from_secs(75);

/// Starts a cluster with its data and its lock in etcd. Node 0 is active.
async fn start(settings: &str) -> (Store, Cluster) {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = with_lock(&etcd, "/old/") + settings;
    let cluster = Cluster::start_each(|_| stanzas.clone()).await;

    while cluster.active().await != 0 {
        cluster.step_down().await;
    }
    cluster.wait_until_serving().await;
    (etcd, cluster)
}

fn with_lock(etcd: &Store, path: &str) -> String {
    etcd_data(etcd, "/data/") + &etcd_lock(etcd, path)
}

/// Gives the nodes another lock in this order. The restart of a standby must cause no failover.
async fn change_etcd_lock(order: [usize; NODES]) {
    let (etcd, mut cluster) = start("").await;
    let mut writes = 0;

    for number in order {
        let active = cluster.active().await;
        let since = cluster[active].active_since().await.unwrap();

        cluster.end("TERM", &[number]);
        cluster.active_except(number).await;
        cluster.set_stanzas(number, &with_lock(&etcd, "/new/"));
        cluster.restart(number).await;

        if number == order[0] {
            cluster[number].reports(&["other-lock"]).await;
            assert!(cluster[number].is_ready().await);
        }
        cluster.wait_until_serving().await;
        cluster.write_through_each(&mut writes).await;

        if number != active {
            assert_eq!(cluster[active].active_since().await, Some(since));
        }
    }

    cluster.all_ready().await;
    cluster.step_down().await;
    cluster.write_through_each(&mut writes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_changes_with_the_active_node_last() {
    change_etcd_lock([2, 1, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_lock_changes_with_the_active_node_first() {
    change_etcd_lock([0, 1, 2]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_with_another_lock_leaves_a_cluster_on_a_bucket_alone() {
    let (service, etcd) = (Service::start(Cloud::Gcs), Store::start(StoreKind::Etcd).await);
    let storage = bucket_stanza("storage", Cloud::Gcs, &service);
    let mut cluster = Cluster::start_each(|_| storage.clone()).await;
    let active = cluster.active().await;
    let since = cluster[active].active_since().await.unwrap();

    let wrong = (active + 1) % NODES;
    let stanzas = storage.replace("ha_enabled = true", "") + &etcd_lock(&etcd, "/other/");
    cluster.restart_with(wrong, &stanzas).await;
    cluster[wrong].reports(&["other-lock"]).await;

    let start = Instant::now();
    let mut writes = 0;
    while start.elapsed() < OBSERVATION {
        cluster.write_through_each(&mut writes).await;
    }
    assert_eq!(cluster[active].active_since().await, Some(since));

    cluster.put(wrong, "kept").await;
    cluster.end("KILL", &[active, NODES - active - wrong]);
    assert_eq!(cluster.active().await, wrong);
    cluster.assert_value(wrong, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lock_changes_to_raft() {
    let (etcd, mut cluster) = start("").await;
    let data = etcd_data(&etcd, "/data/");
    let since = cluster[0].active_since().await.unwrap();
    let mut writes = 0;
    assert_refused(&cluster[0].root, BOOTSTRAP_STANDBY, json!({}), "no such standby").await;

    for number in 1..NODES {
        let lock = joining_raft_lock(number, &cluster[0].server);
        cluster.restart_with(number, &format!("{data}{lock}")).await;
        cluster.write_through_each(&mut writes).await;
        cluster[number].reports(&["cannot-take-over", "other-lock"]).await;
        assert!(!cluster[number].is_ready().await);
    }

    let rule = format!("path {BOOTSTRAP_STANDBY:?} {{ capabilities = [\"update\"] }}");
    cluster[0].root.write("sys/policies/acl/no-sudo", &json!({"policy": rule})).await.unwrap();
    let token = cluster[0].create_token(json!({"policies": ["no-sudo"]})).await;
    let client = cluster[0].with_token(&token);
    assert_refused(&client, BOOTSTRAP_STANDBY, json!({}), "permission denied").await;

    let unknown = json!({"node": "unknown"});
    assert_refused(&cluster[0].root, BOOTSTRAP_STANDBY, unknown, "no such standby").await;

    // The cluster port of a standby opens a moment after its unseal.
    let founded = poll::retry_async(async || {
        cluster[0].root.write(BOOTSTRAP_STANDBY, &json!({})).await.map_err(|it| it.to_string())
    })
    .await;
    let body_for = |number: usize| json!({"node": cluster[number].link.address()});
    let founder = (1..NODES).find(|number| founded.data() == Some(&body_for(*number))).unwrap();

    let second = body_for(NODES - founder);
    assert_refused(&cluster[0].root, BOOTSTRAP_STANDBY, second, "bootstrapped the HA lock").await;

    cluster[founder].reports(&["other-lock"]).await;
    assert_refused(&cluster[founder].root, JOIN, json!({}), "another kind of HA lock").await;
    cluster.write_through_each(&mut writes).await;
    assert_eq!(cluster[0].active_since().await, Some(since));

    cluster.restart_with(0, &(data + &raft_lock(0))).await;
    assert_eq!(cluster.active().await, founder);
    cluster.write_through_each(&mut writes).await;

    // The other standby joins by itself.
    cluster[0].root.write(JOIN, &json!({})).await.unwrap();
    cluster.all_vote().await;
    cluster.all_ready().await;
    cluster.step_down().await;
    cluster.write_through_each(&mut writes).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_founder_of_an_abandoned_raft_lock_joins_only_without_its_directory() {
    let (etcd, mut cluster) = start("").await;
    let with_raft = |number| etcd_data(&etcd, "/data/") + &raft_lock(number);

    // Node 1 is down during the failover, so it stores no ID of its Raft cluster.
    for number in 1..NODES {
        cluster.restart_with(number, &with_raft(number)).await;
        let body = json!({"node": cluster[number].link.address()});
        let founds = async || cluster[0].root.write(BOOTSTRAP_STANDBY, &body).await.is_ok();
        poll::until_or(|| cluster[0].server.log_tail(), founds).await;

        if number == 1 {
            cluster.end("TERM", &[1]);
        }
    }
    cluster.restart_with(0, &with_raft(0)).await;
    assert_eq!(cluster.active_except(1).await, 2);

    cluster.restart(1).await;
    cluster[1].reports(&["other-lock"]).await;
    assert_refused(&cluster[1].root, JOIN, json!({}), "delete the directory raft").await;

    cluster.wipe(1).await;
    cluster.unseal(1).await;
    cluster.join_lock().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_lock_changes_away_from_raft() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let data = etcd_data(&etcd, "/data/");
    let mut cluster = Cluster::start_each(|number| data.clone() + &raft_lock(number)).await;
    cluster.join_lock().await;
    let since = cluster[0].active_since().await.unwrap();
    let mut writes = 0;

    cluster.restart_with(1, &with_lock(&etcd, "/new/")).await;
    cluster[1].reports(&["other-lock"]).await;
    cluster.write_through_each(&mut writes).await;
    assert_eq!(cluster[0].active_since().await, Some(since));

    // The Raft lock loses its quorum.
    cluster.restart_with(2, &with_lock(&etcd, "/new/")).await;
    let active = cluster.active_except(0).await;
    let since = cluster[active].active_since().await.unwrap();
    cluster.wait_until_serving().await;
    cluster.write_through_each(&mut writes).await;

    cluster.restart_with(0, &with_lock(&etcd, "/new/")).await;
    cluster.write_through_each(&mut writes).await;
    cluster.all_ready().await;
    assert_eq!(cluster[active].active_since().await, Some(since));
    cluster[active].server.logged("the data no longer belongs to the Raft cluster").await;
}

/// Waits until one node has been the only active one for [`OBSERVATION`], and returns its number.
async fn settled(cluster: &Cluster) -> usize {
    let start = Instant::now();
    let mut last = (Vec::new(), start);
    loop {
        let mut active = Vec::new();
        for (number, node) in cluster.nodes().iter().enumerate() {
            active.extend(node.active_since().await.map(|since| (number, since)));
        }

        if active != last.0 || active.len() != 1 {
            assert!(start.elapsed() < SETTLING_MAX, "the active nodes are {active:?}");
            last = (active, Instant::now());
        } else if last.1.elapsed() > OBSERVATION {
            return active[0].0;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn mixed_locks_settle_without_a_cluster_port() {
    let setting = "disable_clustering = true\n";
    let (etcd, mut cluster) = start(setting).await;
    let mut writes = 0;
    cluster.write_through_each(&mut writes).await;

    cluster.restart_with(2, &(with_lock(&etcd, "/new/") + setting)).await;
    let active = settled(&cluster).await;
    cluster.write_through_each(&mut writes).await;

    cluster.kill(active);
    cluster.restart(active).await;
    settled(&cluster).await;
    cluster.write_through_each(&mut writes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_a_lock_is_refused_beside_a_cluster() {
    let (etcd, mut cluster) = start("").await;
    let since = cluster[0].active_since().await.unwrap();

    let single = cluster.start_beside(&etcd_data(&etcd, "/data/")).await;
    let key = json!({"key": cluster.keys.keys[0]});
    assert_refused(&single.root, "sys/unseal", key, "this server has no HA lock").await;
    cluster.put(0, "kept").await;
    assert_eq!(cluster[0].active_since().await, Some(since));

    cluster.end("KILL", &[0, 1, 2]);
    single.server.unseal(&cluster.keys).await;
    assert!(single.root.read("kv/data/a").await.unwrap().is_some());
}
