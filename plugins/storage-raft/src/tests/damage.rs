//! Tests of a node whose files are missing or damaged.

use std::fs;

use plugin_api::{Error, ErrorKind};

use super::{
    nodes::{Nodes, op},
    replication::{put, wait_for_value},
};

/// Returns a single stopped Raft node with one entry.
async fn stopped_node() -> Nodes {
    let mut nodes = Nodes::start(1).await;
    put(&nodes, 0, "the-key", "the-value").await;
    nodes.stop(0).await;
    nodes
}

/// Returns a single running Raft node with a damaged database: one bit of the stored `text` is
/// flipped.
async fn damaged_node(text: &str) -> Nodes {
    let mut nodes = stopped_node().await;
    let file = nodes.folder(0).join("raft/state.redb");
    let mut content = fs::read(&file).unwrap();
    let offset = content.windows(text.len()).position(|bytes| bytes == text.as_bytes());
    content[offset.unwrap()] ^= 1;
    fs::write(&file, content).unwrap();
    nodes.restart(0).await;
    nodes
}

/// Checks that an error names the full path of a file, its problem, and the remedy.
fn check(nodes: &Nodes, error: &Error, problem: &str) {
    assert_eq!(error.kind, ErrorKind::Corrupt, "{error}");
    let problem = format!("{}/raft/{problem}", nodes.folder(0).display());
    assert!(error.message.contains(&problem), "{error}");
    assert!(error.message.contains("let it join again"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_without_its_log() {
    let mut nodes = stopped_node().await;
    let [log, moved] = ["raft/log", "moved"].map(|name| nodes.folder(0).join(name));
    fs::rename(&log, &moved).unwrap();
    check(&nodes, &nodes.start_error(0).await, "log is missing");
    fs::create_dir(&log).unwrap();
    check(&nodes, &nodes.start_error(0).await, "log is missing");
    fs::rename(&moved, &log).unwrap();
    nodes.restart(0).await;
    wait_for_value(&nodes, 0, "the-key", "the-value").await;
    // A new node must be able to start again if it is killed before its first entry.
    let new = nodes.add_node().await;
    assert!(fs::read_dir(nodes.folder(new).join("raft/log")).unwrap().next().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_without_its_key() {
    let nodes = stopped_node().await;
    fs::remove_file(nodes.folder(0).join("raft/node.key")).unwrap();
    check(&nodes, &nodes.start_error(0).await, "node.key is missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_reports_the_damage_that_a_read_has_found() {
    for damaged in ["the-value", "the-key"] {
        let nodes = damaged_node(damaged).await;
        let storage = nodes.storage(0);
        assert_eq!(storage.get(op(), "the-key").await.unwrap_err().kind, ErrorKind::Corrupt);
        let error = storage.health(op()).await.unwrap_err();
        check(&nodes, &error, "state.redb is damaged");
        assert!(error.message.contains("the-key"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_reports_the_damage_that_a_snapshot_has_found() {
    let nodes = damaged_node("the-value").await;
    nodes.cluster(0).export(op()).await.unwrap().next().await.unwrap_err();
    check(&nodes, &nodes.storage(0).health(op()).await.unwrap_err(), "state.redb is damaged");
}
