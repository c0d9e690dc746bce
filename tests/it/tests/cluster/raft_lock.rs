//! Tests of Raft as `ha_storage`, with the data in etcd.

use std::fs;

use client::{Client, InitRequest};
use serde_json::{Value, json};
use testkit::poll;

use super::{
    combinations::raft_lock,
    nodes::{Cluster, NODES, start_server},
    raft::node_id,
    rolling::{etcd_data, joining_raft_lock},
    store::{Store, StoreKind},
};
use crate::support::{binary, mount_kv};

pub(super) const BOOTSTRAP: &str = "sys/storage/raft/bootstrap";
pub(super) const JOIN: &str = "sys/storage/raft/join";
const DATA: &str = "/data/";

async fn start() -> (Store, Cluster) {
    let etcd = Store::start(StoreKind::Etcd).await;
    let storage = etcd_data(&etcd, DATA);
    let cluster = Cluster::start_each(|number| storage.clone() + &raft_lock(number)).await;
    (etcd, cluster)
}

pub(super) async fn assert_refused(client: &Client, path: &str, body: Value, text: &str) {
    let error = client.write(path, &body).await.unwrap_err();
    assert!(error.to_string().contains(text), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bootstrap_does_not_disturb_a_cluster_with_another_lock() {
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    let standby = (cluster.active().await + 1) % NODES;
    let stanzas = cluster.stores[0].stanza("storage") + &raft_lock(standby);

    cluster.restart_with(standby, &stanzas).await;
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
#[ignore = "slow: tests/run full runs it"]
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
    cluster.end("TERM", &[1]);
    for number in [0, 2] {
        fs::remove_dir_all(cluster[number].server.folder().join("data")).unwrap();
    }
    cluster.restart(0).await;
    cluster[0].root.write(BOOTSTRAP, &json!({"key": cluster.keys.keys[0]})).await.unwrap();
    assert_eq!(cluster.active().await, 0);

    cluster.restart(1).await;
    cluster[1].reports(&["other-lock"]).await;
    assert_refused(&cluster[1].root, JOIN, json!({}), "the HA lock of another Raft cluster").await;
    cluster.wipe(1).await;
    cluster.unseal(1).await;
    cluster.restart(2).await;
    cluster.join_lock().await;
    for number in 0..NODES {
        cluster.assert_value(number, "kept").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_an_empty_directory_rejoin_under_their_ids() {
    let (etcd, mut cluster) = start().await;
    cluster.join_lock().await;

    cluster.wipe(2).await;
    cluster.unseal(2).await;
    cluster.put(2, "kept").await;
    cluster[2].reports(&["cannot-take-over"]).await;
    assert!(!cluster[2].is_ready().await);

    // The member counts as running for some seconds after its last answer.
    let joins = async || cluster[2].root.write(JOIN, &json!({})).await.is_ok();
    poll::until_or(|| cluster[0].server.log_tail(), joins).await;
    cluster.all_ready().await;

    cluster.set_stanzas(1, &(etcd_data(&etcd, DATA) + &joining_raft_lock(1, &cluster[0].server)));
    cluster.wipe(1).await;
    cluster.unseal(1).await;
    cluster.all_ready().await;

    // Only the votes of both replaced nodes make a quorum.
    cluster.kill(0);
    cluster.assert_value(cluster.active().await, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_does_not_replace_a_member_that_runs() {
    let (etcd, mut cluster) = start().await;
    cluster.join_lock().await;

    let namesake = cluster.start_beside(&(etcd_data(&etcd, DATA) + &raft_lock(1))).await;
    namesake.root.unseal(&cluster.keys.keys[0]).await.unwrap();
    assert_refused(&namesake.root, JOIN, json!({}), &node_id(1)).await;
    assert!(!namesake.is_ready().await);

    cluster.all_ready().await;
    cluster.kill(0);
    assert_ne!(cluster.active().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn keys_do_not_replace_a_lock_while_one_of_its_members_answers() {
    let (_etcd, mut cluster) = start().await;
    cluster.join_lock().await;
    cluster.put(0, "kept").await;
    let key = json!({"key": cluster.keys.keys[0]});

    cluster.wipe(2).await;
    cluster.unseal(2).await;
    assert_refused(&cluster[2].root, BOOTSTRAP, key.clone(), "still has the Raft data").await;

    // Node 1 has no quorum, so no node is active.
    cluster.wipe(0).await;
    cluster.unseal(0).await;
    assert_refused(&cluster[2].root, BOOTSTRAP, key.clone(), "still has the Raft data").await;
    cluster[2].server.logged(&format!("member=\"https://{}", cluster[1].link.address())).await;

    cluster.wipe(1).await;
    cluster.unseal(1).await;
    cluster[2].root.write(BOOTSTRAP, &key).await.unwrap();
    assert_eq!(cluster.active().await, 2);

    cluster.join_lock().await;
    cluster.all_ready().await;
    cluster.assert_value(cluster.step_down().await, "kept").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_lock_is_replaced_with_the_threshold_of_keys() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = etcd_data(&etcd, DATA) + &raft_lock(0);
    let (mut server, _link) = start_server(&stanzas, binary(), None).await;
    let client = server.client(None);
    let keys = client.init(&InitRequest::shamir(2, 2)).await.unwrap();
    let root = server.client(Some(&keys.root_token));
    server.unseal(&keys).await;
    mount_kv(&root).await;

    assert!(server.stop().success());
    fs::remove_dir_all(server.folder().join("data")).unwrap();
    server.start_again().await;
    for key in &keys.keys {
        client.unseal(key).await.unwrap();
    }
    assert_refused(&root, BOOTSTRAP, json!({}), "unseal or recovery key").await;

    let enter_first = async || {
        let reply = client.write(BOOTSTRAP, &json!({"key": keys.keys[0]})).await.unwrap();
        assert_eq!(reply.data(), Some(&json!({"progress": 1, "required": 2})));
    };
    let (digit, rest) = keys.keys[1].split_at(1);
    let wrong = format!("{}{rest}", if digit == "0" { 1 } else { 0 });

    enter_first().await;
    let error = client.write(BOOTSTRAP, &json!({"key": wrong})).await.unwrap_err();
    assert!(error.to_string().contains("400"), "{error}");

    // A wrong key discards the keys before it.
    enter_first().await;
    client.write(BOOTSTRAP, &json!({"key": keys.keys[1]})).await.unwrap();
    server.active().await;
    assert!(root.read("sys/mounts/kv").await.unwrap().is_some());
}
