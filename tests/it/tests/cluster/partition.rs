//! Tests of Raft clusters whose nodes cannot reach each other.

use std::time::Duration;

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::nodes::{Cluster, Health, NODES};

/// Time for which a standby is isolated. It exceeds the election timeout of a healthy network.
const ISOLATED: Duration = Duration::from_secs(2);
/// Time for which the test waits to confirm that a node without quorum serves no request.
const REQUEST_TIME: Duration = Duration::from_secs(1);

#[tokio::test]
async fn an_isolated_active_node_stops_and_another_one_takes_over() {
    let cluster = Cluster::start_raft(NODES).await;
    let old = cluster.active().await;
    write(&cluster[old].root, "old", 0).await.unwrap();

    cluster.isolate(&[old]);
    let late = tokio::spawn({
        let root = cluster[old].root.clone();
        async move { write(&root, "late", 1).await }
    });
    let new = cluster.active_except(old).await;
    write(&cluster[new].root, "new", 1).await.unwrap();
    let read = timeout(REQUEST_TIME, cluster[old].root.read("kv/data/a")).await;
    assert!(!matches!(read, Ok(Ok(_))), "an isolated node answers a read");
    cluster.passive(old).await;

    cluster.reconnect();
    let late = late.await.unwrap();
    assert!(late.is_err(), "the write of an isolated node was acknowledged");
    cluster.wait_until_serving().await;
    for node in cluster.nodes() {
        let secret = node.root.read("kv/data/a").await.unwrap().unwrap();
        let secret = secret.data().unwrap();
        let found = (&secret["data"]["value"], &secret["metadata"]["version"]);
        assert_eq!(found, (&json!("new"), &json!(2)));
    }
}

#[tokio::test]
async fn an_isolated_standby_does_not_disturb_the_active_node() {
    let cluster = Cluster::start_raft(NODES).await;
    let active = cluster.active().await;
    let before = active_since(&cluster[active].root).await.unwrap();
    let standby = (active + 1) % NODES;

    cluster.isolate(&[standby]);
    sleep(ISOLATED).await;
    assert_ne!(cluster[standby].health().await, Health::Active);
    cluster.reconnect();
    cluster.wait_until_serving().await;

    // An election would begin another activation.
    assert_eq!(active_since(&cluster[active].root).await, Some(before));
}

/// Writes the secret if its newest version is `cas`.
async fn write(root: &Client, value: &str, cas: u64) -> client::error::Result<Reply> {
    let secret = json!({"data": {"value": value}, "options": {"cas": cas}});
    root.write("kv/data/a", &secret).await
}

/// Returns the time at which a node has become active, or `None` if it is not active.
async fn active_since(root: &Client) -> Option<Value> {
    let reply = root.send(&ApiRequest::get("sys/leader")).await.ok()?;
    let leader: Value = serde_json::from_str(&reply.text).unwrap();
    (leader["is_self"] == true).then(|| leader["active_time"].clone())
}
