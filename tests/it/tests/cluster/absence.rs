//! Tests of a Raft node that returns after the others have deleted log entries or changed the seal.

use std::{fs, path::Path, time::Instant};

use client::Client;
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    nodes::{Cluster, NODES},
    raft::RaftSettings,
};

/// Storage settings with which the nodes keep only a few Raft log entries after a checkpoint.
const STORAGE: &str = " trailing_logs = 10\n";
/// Number of clients, each of which writes a secret of its own.
const CLIENTS: usize = 16;
/// Number of writes of each client. A node makes a checkpoint after 64 MiB of log entries, and then
/// deletes them.
const WRITES: usize = 100;
const VALUE_BYTES: usize = 50 << 10;

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_node_gets_a_snapshot_after_a_long_absence() {
    let settings = RaftSettings { storage: STORAGE, ..RaftSettings::new(NODES) };
    let mut cluster = Cluster::start_raft_with(&settings).await;
    let active = cluster.active().await;
    let [absent, other] = [1, 2].map(|distance| (active + distance) % NODES);
    cluster.kill(absent);
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        clients.spawn(write(cluster[active].root.clone(), number));
    }
    assert_eq!(clients.join_all().await.len(), CLIENTS);
    let log = cluster[active].server.folder().join("data/raft/log");
    let start = Instant::now();
    while has_first_segment(&log) {
        cluster.pause(start, "the first log entries are not deleted").await;
    }

    cluster.restart(absent).await;
    // From now on, the returned node must confirm each write.
    cluster.kill(other);
    let (start, last) = (Instant::now(), json!({"data": {"value": "last"}}));
    while cluster[active].root.write("kv/data/last", &last).await.is_err() {
        cluster.pause(start, "the returned node does not confirm a write").await;
    }
    if cluster.active().await != absent {
        assert_eq!(cluster.step_down().await, absent);
    }
    for number in 0..CLIENTS {
        let path = format!("kv/data/{number}");
        let found = cluster[absent].root.read(&path).await.unwrap().unwrap();
        assert_eq!(found.data().unwrap()["metadata"]["version"], json!(WRITES));
    }
}

#[tokio::test]
async fn a_node_that_has_missed_a_seal_migration_starts_without_the_old_seal() {
    let key = "1".repeat(64);
    let seal =
        format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}\n");
    let settings = RaftSettings { stanzas: &seal, ..RaftSettings::new(NODES) };
    let mut cluster = Cluster::start_raft_with(&settings).await;
    let key = cluster.keys.recovery_keys[0].clone();
    cluster.end("TERM", &[0, 1, 2]);
    let disabled = seal.replace('}', " disabled = true\n}");
    for (number, stanza) in [&*disabled, &disabled, ""].into_iter().enumerate() {
        let config = cluster[number].server.config();
        fs::write(config, fs::read_to_string(config).unwrap().replace(&seal, stanza)).unwrap();
    }
    for number in 0..2 {
        cluster[number].server.start_again().await;
        let request = json!({"key": key, "migrate": true});
        cluster[number].root.write("sys/unseal", &request).await.unwrap();
    }
    let (active, start) = (cluster.active().await, Instant::now());
    let status = async || cluster[active].root.read("sys/seal-status").await.unwrap().unwrap().json;
    while status().await.unwrap()["migration"] == true {
        cluster.pause(start, "the migration does not end").await;
    }

    cluster.keys.keys = vec![key];
    cluster.restart(2).await;
    cluster.wait_until_serving().await;
}

async fn write(root: Client, number: usize) {
    let secret = json!({"data": {"value": "x".repeat(VALUE_BYTES)}});
    for _ in 0..WRITES {
        root.write(&format!("kv/data/{number}"), &secret).await.unwrap();
    }
}

/// Reports whether a Raft log still has its first file.
fn has_first_segment(log: &Path) -> bool {
    let mut files = fs::read_dir(log).unwrap().map(|file| file.unwrap().file_name());
    files.any(|name| name.to_string_lossy().starts_with("00000001-"))
}
