//! Tests of Raft as `ha_storage`, with the data in etcd.

use std::fs;

use client::Client;
use serde_json::{Value, json};

use super::{
    combinations::raft_lock,
    nodes::{Cluster, NODES},
    raft::node_id,
    store::{Store, StoreKind},
};

const BOOTSTRAP: &str = "sys/storage/raft/bootstrap";
const JOIN: &str = "sys/storage/raft/join";

async fn start() -> (Store, Cluster) {
    let etcd = Store::start(StoreKind::Etcd).await;
    let storage = etcd.stanza("storage").replace("ha_enabled = true", "");
    let cluster = Cluster::start_each(|number| storage.clone() + &raft_lock(number)).await;
    (etcd, cluster)
}

async fn assert_refused(client: &Client, path: &str, body: Value, text: &str) {
    let error = client.write(path, &body).await.unwrap_err();
    assert!(error.to_string().contains(text), "{error}");
}

async fn restart_with(cluster: &mut Cluster, number: usize, config: &str) {
    fs::write(cluster[number].server.config(), config).unwrap();
    cluster.kill(number);
    cluster.restart(number).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_does_not_disturb_a_cluster_with_another_lock() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    let standby = (cluster.active().await + 1) % NODES;
    let config = fs::read_to_string(cluster[standby].server.config()).unwrap();
    let folder = cluster[standby].server.folder().display().to_string();
    let config = config + &raft_lock(standby).replace("{folder}", &folder);

    restart_with(&mut cluster, standby, &config).await;
    assert_refused(&cluster[standby].root, BOOTSTRAP, json!({}), "another HA lock is active").await;

    cluster[standby].server.restart().await;
    assert_refused(&cluster[standby].root, BOOTSTRAP, json!({}), "must be unsealed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_raft_storage_needs_no_bootstrap() {
    let cluster = Cluster::start_raft(1).await;
    assert_refused(&cluster[0].root, BOOTSTRAP, json!({}), "no bootstrap is needed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_join_after_the_unseal_and_leave_when_they_are_removed() {
    let (_etcd, mut cluster) = start().await;
    assert_eq!(cluster.members().await, [(node_id(0), true)].into());

    let address = json!({"leader_api_addr": cluster[0].server.url()});
    assert_refused(&cluster[1].root, JOIN, address, "must be unset").await;
    for node in cluster.nodes() {
        assert_refused(&node.root, BOOTSTRAP, json!({}), "already bootstrapped").await;
    }
    cluster[2].server.restart().await;
    assert_refused(&cluster[2].root, JOIN, json!({}), "must be unsealed").await;

    cluster.unseal(2).await;
    cluster.join_lock().await;
    cluster.put(1, "kept").await;
    cluster.change_member("remove-peer", 2).await;
    cluster[2].server.logged("this node was removed from the cluster").await;
    assert_eq!(cluster.step_down().await, 1);

    cluster.wipe(2).await;
    cluster.unseal(2).await;
    cluster.join_lock().await;
    cluster.assert_value(2, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_quorum_has_a_way_back_with_and_without_raft_data() {
    let (_etcd, mut cluster) = start().await;
    cluster.join_lock().await;
    cluster.put(0, "kept").await;
    cluster.end("KILL", &[0, 1, 2]);

    let peers = json!([{"id": node_id(1), "address": cluster[1].link.address()}]);
    fs::write(cluster[1].server.folder().join("data/raft/peers.json"), peers.to_string()).unwrap();
    cluster.restart(1).await;
    assert_eq!(cluster.active().await, 1);
    cluster.assert_value(1, "kept").await;

    // Node 1 keeps the data of the old Raft cluster, and the others lose theirs.
    cluster.kill(1);
    for number in [0, 2] {
        fs::remove_dir_all(cluster[number].server.folder().join("data")).unwrap();
    }
    cluster.restart(0).await;
    assert_refused(&cluster[0].root, BOOTSTRAP, json!({}), "without ha_storage first").await;

    let config = fs::read_to_string(cluster[0].server.config()).unwrap();
    let alone: Vec<_> = config.lines().filter(|line| !line.starts_with("ha_storage")).collect();
    restart_with(&mut cluster, 0, &alone.join("\n")).await;
    cluster[0].server.logged("the data no longer belongs to the Raft cluster").await;

    restart_with(&mut cluster, 0, &config).await;
    cluster[0].root.write(BOOTSTRAP, &json!({})).await.unwrap();
    assert_eq!(cluster.active().await, 0);

    cluster.restart(1).await;
    cluster[1].server.logged("the HA lock of another Raft cluster").await;
    cluster.wipe(1).await;
    cluster.unseal(1).await;
    cluster.restart(2).await;
    cluster.join_lock().await;
    for number in 0..NODES {
        cluster.assert_value(number, "kept").await;
    }
}
