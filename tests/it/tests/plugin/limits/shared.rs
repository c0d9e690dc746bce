//! Tests of a cluster whose nodes have different batch limits, as during a change of settings.

use std::path::PathBuf;

use client::{ApiRequest, Client, InitRequest};
use serde_json::json;

use super::{text, write};
use crate::{
    plugin::projects::Service,
    support::{TestServer, binary, cluster_listener, free_address, last_release, mount_kv},
};

const JOURNAL: &str = "using a journal instead";

/// Starts a node on etcd with this limit of writes.
async fn start(program: PathBuf, etcd: &Service, writes: usize) -> TestServer {
    let config = format!(
        "storage \"etcd\" {{\n address = \"http://{}\"\n ha_enabled = true\n max_txn_ops = {writes}\n}}",
        etcd.address
    );
    let node =
        TestServer::launch_program(program, free_address(), &config, &cluster_listener(), vec![]);
    node.ready().await;
    node
}

/// Initializes a cluster on `first`, and lets a node of this release with `writes` take over and
/// hand back. Returns that node.
async fn check_failovers(etcd: &Service, mut first: TestServer, writes: usize) -> TestServer {
    let keys = first.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    first.unseal(&keys).await;
    let root = |node: &TestServer| node.client(Some(&keys.root_token));
    mount_kv(&root(&first)).await;
    write(&root(&first), "kv/a", json!({"k": "first"})).await;

    let mut second = start(binary(), etcd, writes).await;
    second.client(None).unseal(&keys.keys[0]).await.unwrap();
    assert!(first.stop().success());
    second.active().await;
    assert_eq!(secret(&root(&second)).await, "first");
    write(&root(&second), "kv/a", json!({"k": "second"})).await;

    first.start_again().await;
    first.client(None).unseal(&keys.keys[0]).await.unwrap();
    assert!(second.stop().success());
    first.active().await;
    assert_eq!(secret(&root(&first)).await, "second");

    let verified = root(&first).send(&ApiRequest::get("sys/verify")).await.unwrap();
    assert_eq!(verified.data().unwrap()["damaged"], json!([]), "{}", verified.text);
    assert_eq!(first.log().contains(JOURNAL), second.log().contains(JOURNAL));
    second
}

async fn secret(root: &Client) -> String {
    text(&root.read("kv/a").await.unwrap().unwrap(), "data", "k")
}

#[tokio::test]
async fn a_node_with_a_raised_limit_keeps_the_journal_of_its_cluster() {
    let etcd = Service::etcd();
    let second = check_failovers(&etcd, start(binary(), &etcd, 2).await, 128).await;
    assert!(second.log().contains(JOURNAL), "{}", second.log());
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_with_a_lowered_limit_keeps_the_batches_of_its_cluster() {
    let etcd = Service::etcd();
    let second = check_failovers(&etcd, start(binary(), &etcd, 128).await, 16).await;
    assert!(second.log().contains("the data was initialized with batches"), "{}", second.log());
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_keeps_the_small_batches_of_the_last_release() {
    let etcd = Service::etcd();
    check_failovers(&etcd, start(last_release(), &etcd, 16).await, 16).await;
}
