//! Tests of snapshots with real storages. `buckets.rs` tests automatic snapshots in the clouds.

pub(crate) mod buckets;
mod keyless;
mod keys;
mod offline;
mod recover;
mod undo;
mod undo_window;

use std::{path::Path, process::Command};

use client::{Client, InitResult};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::objects::{BUCKET, Cloud, Service};

use crate::{
    cluster::{
        nodes::{Cluster, NODES},
        store::{Store, StoreKind},
    },
    support::{KillOnDrop, TestServer, binary, cluster_listener, mount_kv},
};

const FILE: &str = "storage \"file\" {\n path = \"{folder}/data\"\n}\n";
const RAFT: &str = "storage \"raft\" {\n path = \"{folder}/data\"\n}\n";

/// Returns `operator snapshot` with these arguments, for a server.
pub(crate) fn command(
    server: &TestServer,
    token: &str,
    arguments: &[&str],
    file: &Path,
) -> Command {
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", server.folder()).env("STRONGROOM_ADDR", server.url());
    command.env("STRONGROOM_TOKEN", token).args(["operator", "snapshot"]).args(arguments).arg(file);
    command
}

/// Runs `operator snapshot`, which must succeed.
pub(crate) fn run(server: &TestServer, token: &str, arguments: &[&str], file: &Path) {
    let output = command(server, token, arguments, file).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{arguments:?}: {error}\n{}", server.log_tail());
}

async fn put(client: &Client, name: &str, value: &str) {
    client.write(&format!("kv/data/{name}"), &json!({"data": {"k": value}})).await.unwrap();
}

/// Returns the data of a response, or null.
async fn data(client: &Client, path: &str) -> Value {
    let body = client.read(path).await.unwrap().and_then(|reply| reply.json);
    body.unwrap_or_default()["data"].clone()
}

async fn get(client: &Client, name: &str) -> Value {
    data(client, &format!("kv/data/{name}")).await["data"]["k"].clone()
}

/// Takes a snapshot from the storage `file` through these storages. Each of them adds a secret.
async fn travel(stanzas: &[&str]) {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("a.snap");
    let (first, root, keys) = TestServer::unsealed(FILE).await;
    let InitResult { root_token: token, .. } = &keys;
    mount_kv(&root).await;
    put(&root, "0", "saved").await;
    run(&first, token, &["save"], &file);
    for (number, stanza) in (1..).zip(stanzas) {
        let listener = if *stanza == RAFT { cluster_listener() } else { String::new() };
        let (server, own, own_keys) = TestServer::unsealed_with_listener(stanza, &listener).await;
        own.write("sys/policies/acl/replaced", &json!({"policy": "path \"a\" {}"})).await.unwrap();
        run(&server, &own_keys.root_token, &["restore", "-force", "-as-original"], &file);
        server.unseal(&keys).await;
        let root = server.client(Some(token));
        assert_eq!(data(&root, "sys/policies/acl/replaced").await, Value::Null, "{stanza}");
        put(&root, &number.to_string(), "saved").await;
        run(&server, token, &["save"], &file);
        run(&server, token, &["inspect"], &file);
        // This restore needs no unsealing, and the cache has the later value.
        put(&root, "0", "later").await;
        assert_eq!(get(&root, "0").await, "later");
        run(&server, token, &["restore"], &file);
        for name in 0..=number {
            assert_eq!(get(&root, &name.to_string()).await, "saved", "{name} in {stanza}");
        }
    }
}

#[tokio::test]
async fn a_test_copy_saves_no_automatic_snapshots_until_its_release() {
    let folder = TempDir::new().unwrap();
    let (file, backups) = (folder.path().join("a.snap"), folder.path().join("backups"));
    let (first, root, keys) = TestServer::unsealed(FILE).await;
    let schedule = json!({"interval": "1h", "path_prefix": backups});
    root.write("sys/storage/raft/snapshot-auto/config/hourly", &schedule).await.unwrap();
    run(&first, &keys.root_token, &["save"], &file);
    drop(first);
    std::fs::create_dir(&backups).unwrap();

    let (lab, _, own) = TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let refused = command(&lab, &own.root_token, &["restore", "-test-copy"], &file).output();
    assert!(String::from_utf8(refused.unwrap().stderr).unwrap().contains("needs -force"));
    run(&lab, &own.root_token, &["restore", "-force", "-test-copy"], &file);
    lab.unseal(&keys).await;
    lab.logged("the data format is now 2, because a held copy").await;
    let hold = |verb| {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", lab.folder()).env("STRONGROOM_ADDR", lab.url());
        command.env("STRONGROOM_TOKEN", &keys.root_token).args(["operator", "hold", verb]);
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    };
    assert!(hold("status").starts_with("Held: this cluster is a test copy"));
    let saved = || std::fs::read_dir(&backups).unwrap().count();
    assert_eq!(saved(), 0);
    assert!(hold("release").starts_with("Success!"));
    lab.until("the schedule saves a snapshot", async |_| saved() > 0).await;
    assert_eq!(hold("status"), "Nothing is held.\n");
}

#[tokio::test]
async fn a_snapshot_travels_through_the_storages() {
    let postgresql = Store::start(StoreKind::Postgresql).await;
    travel(&[RAFT, &postgresql.stanza("storage"), FILE]).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_snapshot_travels_through_the_other_storages() {
    let mut stores = Vec::new();
    for kind in [StoreKind::Etcd, StoreKind::Consul, StoreKind::Mysql] {
        stores.push(Store::start(kind).await);
    }
    let mut stanzas: Vec<String> = stores.iter().map(|store| store.stanza("storage")).collect();
    let services = [Cloud::S3, Cloud::Azure, Cloud::Gcs].map(|it| (it, Service::start(it)));
    for (cloud, service) in &services {
        stanzas.push(format!(
            "storage \"{}\" {{\n{}\n}}\n",
            cloud.provider(),
            service.stanza(BUCKET)
        ));
    }
    stanzas.push(RAFT.to_owned());
    travel(&stanzas.iter().map(String::as_str).collect::<Vec<_>>()).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_key_that_is_too_long_once_it_is_escaped_is_refused() {
    let (source, root, keys) = TestServer::unsealed(FILE).await;
    root.write("sys/mounts/kv", &json!({"type": "kv"})).await.unwrap();
    root.write(&format!("kv/{}", "\u{1f511}".repeat(100)), &json!({"k": "v"})).await.unwrap();
    let file = source.folder().join("a.snap");
    run(&source, &keys.root_token, &["save"], &file);
    let service = Service::start(Cloud::Azure);
    let stanza = format!("storage \"azure\" {{\n{}\n}}\n", service.stanza(BUCKET));
    let (server, root, keys) = TestServer::unsealed(&stanza).await;
    let mut restore = command(&server, &keys.root_token, &["restore", "-force"], &file);
    let error = String::from_utf8(restore.output().unwrap().stderr).unwrap();
    assert!(error.contains("Code: 400") && error.contains("cannot hold the entry"), "{error}");
    mount_kv(&root).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_standby_finishes_the_restore_of_a_killed_node() {
    const SECRETS: usize = 1_000;
    let mut cluster = Cluster::start(StoreKind::Etcd).await;
    let (active, token) = (cluster.active().await, cluster.keys.root_token.clone());
    let standby = (active + 1) % NODES;
    let names = || stream::iter(0..SECRETS).map(|number| number.to_string());
    let file = cluster[standby].server.folder().join("a.snap");
    let root = &cluster[active].root;
    names().for_each_concurrent(16, async |name| put(root, &name, "saved").await).await;
    run(&cluster[standby].server, &token, &["save"], &file);
    names().for_each_concurrent(16, async |name| put(root, &name, "later").await).await;

    let mut restore = command(&cluster[standby].server, &token, &["restore"], &file);
    let _restore = KillOnDrop(restore.env("STRONGROOM_MAX_RETRIES", "0").spawn().unwrap());
    cluster[active].server.logged("replacing all data").await;
    cluster.kill(active);
    cluster.active_except(active).await;
    cluster.restart(active).await;
    cluster.wait_until_serving().await;
    let root = &cluster[active].root;
    let check = async |name: String| assert_eq!(get(root, &name).await, "saved", "{name}");
    names().for_each_concurrent(16, check).await;
}
