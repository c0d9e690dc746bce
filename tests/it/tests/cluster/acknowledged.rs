//! Tests that a change which one node has acknowledged holds on every node at once.

use client::{ApiRequest, Client};
use serde_json::json;

use super::{
    nodes::{Cluster, Health, NODES, Node},
    store::StoreKind,
};

/// Number of test rounds. Each round changes a policy and revokes a token. The active node steps
/// down after the policy change and after the revocation.
const ROUNDS: usize = 4;
const ALLOWED: &str = "path \"kv/data/a\" { capabilities = [\"read\"] }";
const DENIED: &str = "path \"kv/data/a\" { capabilities = [\"deny\"] }";

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn changes_on_etcd_hold_on_every_node() {
    check(Cluster::start(StoreKind::Etcd).await).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn changes_on_postgresql_hold_on_every_node() {
    check(Cluster::start(StoreKind::Postgresql).await).await;
}

#[tokio::test]
async fn changes_on_raft_hold_on_every_node() {
    check(Cluster::start_raft(NODES).await).await;
}

async fn check(cluster: Cluster) {
    cluster[0].root.write("kv/data/a", &json!({"data": {"value": 1}})).await.unwrap();
    for round in 0..ROUNDS {
        let [first, second] = [round, round + 1].map(|number| &cluster[number % NODES]);
        set_policy(&first.root, ALLOWED).await;
        let token = second.create_token(json!({"policies": ["reader"]})).await;
        read_on_standbys(&cluster, &token).await;
        set_policy(&second.root, DENIED).await;
        check_access(&cluster, &token, 403).await;
        set_policy(&first.root, ALLOWED).await;
        step_down(&cluster).await;
        check_access(&cluster, &token, 200).await;
        read_on_standbys(&cluster, &token).await;
        first.root.write("auth/token/revoke", &json!({"token": token})).await.unwrap();
        check_access(&cluster, &token, 403).await;
        // The next active node reads the revocation from the store.
        step_down(&cluster).await;
        check_access(&cluster, &token, 403).await;
    }
    check_seal(&cluster).await;
}

/// Seals the active node. The others continue, and the sealed node gives no access.
async fn check_seal(cluster: &Cluster) {
    let sealed = cluster.active().await;
    cluster[sealed].root.write("sys/seal", &json!({})).await.unwrap();
    for number in 0..NODES {
        let status = status(&cluster[number].root).await;
        assert_eq!(status, if number == sealed { 503 } else { 200 }, "node {number}");
    }
    assert_eq!(cluster[sealed].health().await, Health::Passive);
    assert!(cluster[sealed].root.seal_status().await.unwrap().sealed);
}

/// Asks the active node to step down. Does not wait until another node is active.
async fn step_down(cluster: &Cluster) {
    cluster[0].root.write("sys/step-down", &json!({})).await.unwrap();
}

async fn set_policy(root: &Client, policy: &str) {
    root.write("sys/policies/acl/reader", &json!({ "policy": policy })).await.unwrap();
}

/// Lets each standby answer a read with this token itself, so that its caches are filled.
async fn read_on_standbys(cluster: &Cluster, token: &str) {
    let read = async |node: &Node| assert_eq!(status(&node.with_token(token)).await, 200);
    cluster.read_on_standbys(read).await;
}

/// Checks the status of a read with this token at each node.
async fn check_access(cluster: &Cluster, token: &str, wanted: u16) {
    for (number, node) in cluster.nodes().iter().enumerate() {
        assert_eq!(status(&node.with_token(token)).await, wanted, "node {number}");
    }
}

async fn status(client: &Client) -> u16 {
    client.send(&ApiRequest::get("kv/data/a")).await.unwrap().status.as_u16()
}
