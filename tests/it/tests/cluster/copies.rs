//! Tests of servers on a copy of the storage, while the original cluster runs.

use std::{process::Command, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::json;
use testkit::poll;

use super::{
    combinations::raft_lock,
    nodes::{Cluster, NODES, Node, start_server},
    raft_lock::{BOOTSTRAP, assert_refused},
    rolling::{assert_stays, etcd_data, etcd_lock, joining_raft_lock},
    store::{Store, StoreKind},
};
use crate::{
    formats::databases::{etcd_call, etcd_dump},
    snapshots,
    support::{FILE, binary},
};

const ORIGINAL: &str = "/original/";
const COPY: &str = "/copy/";
/// Time in which a node asks the active node of the original twice.
const TWO_QUESTIONS: Duration = Duration::from_secs(11);

/// Starts the original with a lock in etcd, and stores a secret.
async fn start() -> (Store, Cluster) {
    let etcd = Store::start(StoreKind::Etcd).await;
    let stanzas = etcd_data(&etcd, ORIGINAL) + &etcd_lock(&etcd, "/lock/");
    let cluster = Cluster::start_each(|_| stanzas.clone()).await;

    // The test of the connections stores the list of nodes, which the copy then has too.
    cluster.wait_until_serving().await;
    cluster[0].root.read("sys/ha-status/connectivity").await.unwrap();
    cluster.put(0, "original").await;
    (etcd, cluster)
}

/// Copies the data of the original, and unseals a server with this lock on the copy.
async fn start_copy(etcd: &Store, original: &Cluster, lock: &str) -> Node {
    for entry in etcd_dump(etcd)[0].as_array().unwrap() {
        let key = BASE64_STANDARD.decode(entry["key"].as_str().unwrap()).unwrap();
        if let Some(name) = key.strip_prefix(ORIGINAL.as_bytes()) {
            let key = BASE64_STANDARD.encode([COPY.as_bytes(), name].concat());
            etcd_call(etcd, "put", &json!({"key": key, "value": entry["value"]}));
        }
    }

    let copy = original.start_beside(&(etcd_data(etcd, COPY) + lock)).await;
    copy.root.unseal(&original.keys.keys[0]).await.unwrap();
    copy
}

/// Waits until the copy is active, and checks that its data is separate from that of the original.
async fn assert_is_own_cluster(copy: &Node, original: &Cluster) {
    let is_active = async || copy.active_since().await.is_some();
    poll::until_or(|| copy.server.log_tail(), is_active).await;

    let found = copy.root.read("kv/data/a").await.unwrap().unwrap();
    assert_eq!(found.data().unwrap()["data"]["value"], "original");

    copy.root.write("kv/data/a", &json!({"data": {"value": "copy"}})).await.unwrap();
    original.assert_value(0, "original").await;
}

/// Restarts a copy that has been active, and checks that it is ready from then on.
async fn assert_restart_makes_ready(copy: &mut Node, original: &Cluster) {
    copy.reports(&["storage-copy"]).await;
    assert_stays(TWO_QUESTIONS, async || assert!(!copy.is_ready().await)).await;

    copy.server.restart().await;
    copy.server.unseal(&original.keys).await;
    assert_stays(TWO_QUESTIONS, async || assert!(copy.is_ready().await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_neither_forwards_to_the_original_nor_takes_its_lock() {
    let (etcd, mut original) = start().await;
    let copy = start_copy(&etcd, &original, &etcd_lock(&etcd, "/lock/")).await;

    let write = json!({"data": {"value": "copy"}});
    assert_refused(&copy.root, "kv/data/a", write, "copy of the storage").await;
    original.assert_value(0, "original").await;
    copy.reports(&["storage-copy"]).await;
    assert!(!copy.is_ready().await);

    for _ in 1..NODES {
        let active = original.active().await;
        original.end("TERM", &[active]);
    }

    // In the pause after a step-down, only the copy could want the lock.
    let last = original.active().await;
    original[last].root.write("sys/step-down", &json!({})).await.unwrap();
    original.passive(last).await;
    original.assert_value(original.active().await, "original").await;
    assert!(!copy.server.log().contains("this node is active now"), "{}", copy.server.log_tail());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_copy_with_its_own_lock_is_ready_after_a_restart() {
    let (etcd, original) = start().await;
    let active = original.active().await;
    let since = original[active].active_since().await.unwrap();

    let mut copy = start_copy(&etcd, &original, &etcd_lock(&etcd, "/own-lock/")).await;
    assert_is_own_cluster(&copy, &original).await;
    assert_restart_makes_ready(&mut copy, &original).await;

    original.all_ready().await;
    assert_eq!(original[active].active_since().await, Some(since));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_copy_never_joins_the_raft_lock_of_the_original_and_can_bootstrap_its_own() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let data = etcd_data(&etcd, ORIGINAL);
    let original = Cluster::start_each(|number| data.clone() + &raft_lock(number)).await;
    original.join_lock().await;
    original.put(0, "original").await;
    let members = original.members().await;

    let lock = joining_raft_lock(NODES, &original[0].server);
    let mut copy = start_copy(&etcd, &original, &lock).await;
    copy.server.logged("is no standby of this cluster").await;
    copy.reports(&["storage-copy", "cannot-take-over"]).await;
    assert_eq!(original.members().await, members);

    assert_refused(&copy.root, BOOTSTRAP, json!({}), "unseal or recovery key").await;
    copy.root.write(BOOTSTRAP, &json!({"key": original.keys.keys[0]})).await.unwrap();
    assert_is_own_cluster(&copy, &original).await;
    assert_restart_makes_ready(&mut copy, &original).await;
    assert_eq!(original.members().await, members);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_restored_snapshot_is_ready_beside_its_original() {
    let (etcd, original) = start().await;
    let source = &original[original.active().await].server;
    let file = source.folder().join("a.snap");
    snapshots::run(source, &original.keys.root_token, &["save"], &file);

    let stanzas = etcd_data(&etcd, COPY) + &etcd_lock(&etcd, "/own-lock/");
    let server = start_server(&stanzas, binary(), None).await;
    let mut restored = Cluster::form(vec![server], Vec::new()).await;
    let restore = ["restore", "-force", "-test-copy"];
    snapshots::run(&restored[0].server, &restored.keys.root_token, &restore, &file);

    restored.keys = original.keys.clone();
    restored[0].root = restored[0].with_token(&original.keys.root_token);
    restored[0].server.restart().await;
    restored.unseal(0).await;

    assert_is_own_cluster(&restored[0], &original).await;
    assert_stays(TWO_QUESTIONS, async || assert!(restored[0].is_ready().await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_directory_with_the_same_lock_forwards_nothing() {
    let etcd = Store::start(StoreKind::Etcd).await;
    let lock = etcd_lock(&etcd, "/lock/");
    let server = start_server(&format!("{FILE}{lock}"), binary(), None).await;
    let original = Cluster::form(vec![server], Vec::new()).await;
    original.put(0, "original").await;

    let folder = tempfile::tempdir().unwrap();
    let source = original[0].server.folder().join("data");
    let copied = Command::new("cp").arg("-a").arg(source).arg(folder.path()).status();
    assert!(copied.unwrap().success());

    let storage = FILE.replace("{folder}", &folder.path().display().to_string());
    let copy = original.start_beside(&(storage + &lock)).await;
    copy.root.unseal(&original.keys.keys[0]).await.unwrap();

    copy.reports(&["storage-copy"]).await;
    assert!(!copy.is_ready().await);
}
