//! Tests that all nodes get the same data. The simulation tests that with failures.

use std::fs;

use bytes::Bytes;
use plugin_api::{EntryStream, ErrorKind, Result, async_trait, transport::MESSAGE_BYTES_MAX};

use super::{
    formats::files,
    network::Network,
    nodes::{Nodes, op, open, until},
};

/// Endless test stream of snapshot entries to import, each too large for one Raft message.
struct TooLarge;

#[async_trait]
impl EntryStream for TooLarge {
    async fn next(&mut self) -> Result<Vec<(String, Bytes)>> {
        Ok(vec![("large".to_owned(), Bytes::from(vec![0; MESSAGE_BYTES_MAX]))])
    }
}

pub(super) async fn put(nodes: &Nodes, node: usize, key: &str, value: &str) {
    let value = Bytes::copy_from_slice(value.as_bytes());
    nodes.storage(node).put(op(), key, value).await.unwrap();
}

/// Waits until a Raft node has stored `value` under `key`. A follower may be a moment behind.
pub(super) async fn wait_for_value(nodes: &Nodes, node: usize, key: &str, value: &str) {
    until(&format!("node {node} has {key}"), async || {
        let entry = nodes.storage(node).get(op(), key).await.unwrap();
        entry.is_some_and(|entry| entry.value == value.as_bytes())
    })
    .await;
}

/// Reports whether a running node would have a key if it crashed now, and then started alone.
async fn has_after_crash(nodes: &Nodes, node: usize, key: &str) -> bool {
    let copy = tempfile::tempdir().unwrap();
    for (path, content) in files(nodes.folder(node)) {
        let path = copy.path().join(path.strip_prefix(nodes.folder(node)).unwrap());
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    let alone = open(&Network::default(), nodes.address(node), &copy, |_| ()).await.unwrap();
    let entry = alone.state.get(key).unwrap();
    alone.stop().await.unwrap();
    entry.is_some()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_node_has_the_last_write_after_a_crash_of_all_nodes() {
    let nodes = Nodes::start(3).await;
    put(&nodes, nodes.leader().await, "keys", "new").await;

    for node in 0..3 {
        wait_for_value(&nodes, node, "keys", "new").await;
        until("the commit is stored", async || has_after_crash(&nodes, node, "keys").await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_stores_a_rekey_before_it_responds() {
    let nodes = Nodes::start(3).await;
    let (leader, key) = (nodes.leader().await, "core/hsm/barrier-unseal-keys");

    put(&nodes, leader, key, "new").await;
    assert!(has_after_crash(&nodes, leader, key).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_that_cannot_be_sent_does_not_block_later_writes() {
    let nodes = Nodes::start(3).await;
    let leader = nodes.leader().await;
    let error = nodes.cluster(leader).import(op(), Box::new(TooLarge)).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::TooLarge, "{error}");
    put(&nodes, leader, "a", "1").await;
    for node in 0..3 {
        wait_for_value(&nodes, node, "a", "1").await;
    }
}
