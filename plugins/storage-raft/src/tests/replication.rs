//! Tests that all nodes have the same data, after failures too.

use bytes::Bytes;
use plugin_api::{
    Check, EntryStream, ErrorKind, Result, Write, async_trait, transport::MESSAGE_BYTES_MAX,
};

use super::nodes::{Nodes, op, until};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_continues_without_a_stopped_leader() {
    let mut nodes = Nodes::start(3).await;
    for round in 0..3 {
        let leader = nodes.leader().await;
        let value = round.to_string();
        put(&nodes, leader, "a/b", &value).await;
        nodes.stop(leader).await;
        let next = nodes.leader_except(leader).await;
        // A new leader has everything that was acknowledged.
        let entry = nodes.storage(next).get(op(), "a/b").await.unwrap().unwrap();
        assert_eq!(entry.value, value.as_bytes());
        put(&nodes, next, "c", &value).await;
        nodes.restart(leader).await;
        wait_for_value(&nodes, leader, "c", &value).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_majority_takes_no_effect_later() {
    let nodes = Nodes::start(3).await;
    let old = nodes.leader().await;
    put(&nodes, old, "a", "1").await;
    nodes.network.isolate(nodes.address(old));
    let next = nodes.leader_except(old).await;
    let before = nodes.storage(next).get(op(), "a").await.unwrap().unwrap();
    // The old leader does not know yet that there is another one.
    let late = nodes.storage(old);
    let late = tokio::spawn(async move {
        let checks = [Check::VersionIs("a".to_owned(), before.version)];
        let write = Write::Put("a".to_owned(), Bytes::from_static(b"late"));
        late.apply(op(), &checks, &[write]).await
    });
    put(&nodes, next, "a", "2").await;
    nodes.network.heal(nodes.address(old));
    assert!(late.await.unwrap().is_err());
    for node in 0..3 {
        wait_for_value(&nodes, node, "a", "2").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_restart_keeps_all_data() {
    let mut nodes = Nodes::start(3).await;
    let leader = nodes.leader().await;
    for number in 0..200 {
        put(&nodes, leader, &format!("key/{number}"), "value").await;
    }
    for node in 0..3 {
        nodes.stop(node).await;
    }
    for node in 0..3 {
        nodes.restart(node).await;
    }
    let leader = nodes.leader().await;
    put(&nodes, leader, "last", "value").await;
    for node in 0..3 {
        wait_for_value(&nodes, node, "last", "value").await;
        let page = nodes.storage(node).list(op(), "key/", "", 1000).await.unwrap();
        assert_eq!(page.keys.len(), 200);
    }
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
