//! Tests that a cluster copies all its own entries, and leaves those of others alone.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::Path,
    process::Command,
};

use client::Client;
use serde_json::json;
use tempfile::TempDir;
use testkit::objects::{BUCKET, Cloud, Service};

use super::{
    content::assert_intact,
    fixture::{Fixture, assert_unchanged, copy, golden, tree},
};
use crate::{
    cluster::store::{Store, StoreKind},
    migration::command::{Migration, local},
    replication::{
        link::{DR, PERFORMANCE},
        shell::Shell,
        site::{Site, Storage},
    },
    support::{FILE, RAFT, TestServer, binary, cluster_listener},
};

const RAW: &str = "raw_storage_endpoint = true\n";
const WARNING: &str = "contains foreign entries";
/// An entry of a primary whose path belongs to a neighbor of the secondary.
const TAKEN: &str = "sys/raw/a/b/taken/core/keyring";
/// Paths of the cluster's own data that look like the entries of a neighbor, or lie beside them.
const DECOYS: [&str; 7] = [
    "sys/raw/top",
    "sys/raw/a/note",
    "sys/raw/x/core/keyring",
    "sys/raw/x/core/seal-config",
    "sys/raw/x/sys/a",
    "cubbyhole/core/keyring",
    "cubbyhole/core/seal-config",
];

/// Runs `operator` in the folder of a server, checks the exit code, and returns the standard error.
fn operator(server: &TestServer, token: &str, arguments: &str, code: i32) -> String {
    let mut command = Command::new(binary());
    command.env_clear().env("HOME", server.folder()).current_dir(server.folder());
    command.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);
    let output = command.arg("operator").args(arguments.split(' ')).output().unwrap();

    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {error}");
    error
}

async fn write_decoys(root: &Client, value: &str) {
    for path in DECOYS {
        root.write(path, &json!({ "value": value })).await.unwrap();
    }
}

async fn assert_decoys(root: &Client, value: &str) {
    for path in DECOYS {
        let reply = root.read(path).await.unwrap().expect(path);
        assert_eq!(reply.data().unwrap()["value"], value, "{path}");
    }
}

/// Puts the stores of Vault, OpenBao and an earlier release below `a/b/`, and a stray file.
fn add_neighbors(data: &Path) {
    fs::create_dir_all(data.join("a/b")).unwrap();
    for (name, store) in [
        ("vault", "vault-2.0.1/vault.tar.gz"),
        ("bao", "file-static"),
        ("old", "ae5593b/static.tar.gz"),
    ] {
        copy(&Fixture::new(store).path("data"), &data.join("a/b").join(name));
    }
    fs::write(data.join("a/b/_notes.txt"), "no entry").unwrap();
}

/// Puts a store that has lost its seal configuration at `a/b/bare/`.
fn add_bare_neighbor(data: &Path) {
    copy(&Fixture::new("file-shamir").path("data"), &data.join("a/b/bare"));
    fs::remove_file(data.join("a/b/bare/core/_seal-config")).unwrap();
}

/// Restores a cluster that has a running neighbor at `a/b/`. `stanza` takes a path.
async fn restore_beside_neighbor(stanza: impl Fn(&str) -> String) {
    let config = |path| format!("{RAW}{}", stanza(path));
    let (server, root, keys) = TestServer::unsealed(&config("vault/")).await;
    write_decoys(&root, "saved").await;
    operator(&server, &keys.root_token, "snapshot save before.snap", 0);

    let (mut neighbor, theirs, their_keys) = TestServer::unsealed(&config("vault/a/b/")).await;
    operator(&server, &keys.root_token, "snapshot save beside.snap", 0);
    write_decoys(&theirs, "theirs").await;

    for file in ["before.snap", "beside.snap"] {
        write_decoys(&root, "later").await;
        root.write("sys/raw/x/later", &json!({"value": "later"})).await.unwrap();
        operator(&server, &keys.root_token, &format!("snapshot restore {file}"), 0);
        assert_decoys(&root, "saved").await;
        assert!(root.read("sys/raw/x/later").await.unwrap().is_none());
    }
    operator(&server, &keys.root_token, "verify", 0);

    assert!(neighbor.stop().success());
    neighbor.start_again().await;
    neighbor.unseal(&their_keys).await;
    assert_decoys(&theirs, "theirs").await;
    assert_intact(&theirs).await;
}

fn with_path(store: &Store, path: &str) -> String {
    store.stanza("storage").replace("ha_enabled", &format!("path = {path:?}\n ha_enabled"))
}

#[tokio::test]
async fn a_restore_leaves_a_neighbor_in_etcd_alone() {
    let etcd = Store::start(StoreKind::Etcd).await;
    restore_beside_neighbor(|path| with_path(&etcd, path)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_restore_leaves_a_neighbor_in_the_other_storages_alone() {
    let folder = TempDir::new().unwrap();
    restore_beside_neighbor(|path| local("file", &folder.path().join(path))).await;

    let consul = Store::start(StoreKind::Consul).await;
    restore_beside_neighbor(|path| with_path(&consul, path)).await;

    for cloud in [Cloud::S3, Cloud::Azure, Cloud::Gcs] {
        let service = Service::start(cloud);
        service.put(BUCKET, "vault/README", b"text");
        let head = format!("storage {:?} {{\n{}", cloud.provider(), service.stanza(BUCKET));
        restore_beside_neighbor(|path| format!("{head}path = {path:?}\n}}\n")).await;
        assert_eq!(service.get(BUCKET, "vault/README").unwrap(), b"text");
    }
}

#[tokio::test]
async fn commands_report_neighbors_and_leave_them_alone() {
    let folder = TempDir::new().unwrap();
    let data = folder.path().join("data");
    add_neighbors(&data);
    let before = tree(&data.join("a/b"));

    let stanza = local("file", &data);
    let (mut server, root, keys) = TestServer::unsealed(&format!("{RAW}{stanza}")).await;
    server.logged(WARNING).await;
    write_decoys(&root, "saved").await;
    for command in ["snapshot save a.snap", "snapshot restore a.snap", "verify"] {
        let error = operator(&server, &keys.root_token, command, 0);
        for text in [WARNING, "\"a/b/vault/\" (another cluster)", "\"a/b/notes.txt\""] {
            assert_eq!(error.matches(text).count(), 1, "{command}: {error}");
        }
    }

    assert!(server.stop().success());
    let destination = local("file", &folder.path().join("copy"));
    assert!(Migration::new(&stanza, &destination).succeeds().contains(WARNING));
    assert!(!folder.path().join("copy/a/b").exists());
    assert_unchanged(&data.join("a/b"), &before);

    let server = TestServer::with_config(&format!("{RAW}{destination}")).await;
    server.unseal(&keys).await;
    assert_decoys(&server.client(Some(&keys.root_token)), "saved").await;
}

#[tokio::test]
async fn a_neighbor_in_an_older_snapshot_is_not_restored() {
    let (first, root, keys) = TestServer::unsealed(&format!("{RAW}{FILE}")).await;
    write_decoys(&root, "saved").await;
    operator(&first, &keys.root_token, "snapshot save a.snap", 0);

    let vault = Fixture::new("vault-2.0.1/vault.tar.gz");
    let mut entries = BTreeMap::new();
    for (folder, file) in [("", first.folder().join("a.snap")), ("a/b/", vault.path("raft.snap"))] {
        let add = |key, value| {
            entries.insert(format!("{folder}{key}"), value);
            Ok(())
        };
        snapshot::read(&File::open(file).unwrap(), add).unwrap();
    }

    let mixed = first.folder().join("mixed.snap");
    let mut writer = snapshot::Writer::new(File::create_new(&mixed).unwrap(), 0, 0).unwrap();
    for (key, value) in entries {
        writer.add(key, value).unwrap();
    }
    writer.end().unwrap().finish(b"unchecked").unwrap();

    for storage in [FILE, RAFT] {
        let config = format!("{RAW}{storage}");
        let (server, _, own) =
            TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
        fs::copy(&mixed, server.folder().join("a.snap")).unwrap();
        let restore = "snapshot restore -force -as-original a.snap";
        let error = operator(&server, &own.root_token, restore, 0);
        assert!(error.contains(&format!("the snapshot {WARNING}")), "{error}");

        server.unseal(&keys).await;
        let root = server.client(Some(&keys.root_token));
        assert_decoys(&root, "saved").await;
        assert_intact(&root).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_neighbor_inside_an_own_prefix_stops_what_would_replace_it() {
    let neighbor = Fixture::new("file-shamir");
    let server = TestServer::with_config(FILE).await;
    let data = server.folder().join("data");
    copy(&neighbor.path("data"), &data.join("local"));
    assert!(operator(&server, "", "init", 2).contains("stores its data at \"local/\""));
    fs::rename(data.join("local"), data.join("other")).unwrap();
    assert!(operator(&server, "", "init", 0).contains(WARNING));

    let west = Site::start("west", Storage::File).await;
    let east = Site::start("east", Storage::File).await;
    let server = &east[0].server;
    operator(server, &east.token, "snapshot save a.snap", 0);
    copy(&neighbor.path("data"), &server.folder().join("data/sys/b"));

    let join = format!("replication join -yes {}", west.activation_token(DR, "east").await);
    for command in ["snapshot restore a.snap", &join] {
        let error = operator(server, &east.token, command, 2);
        assert!(error.contains("stores its data at \"sys/b/\""), "{error}");
    }
}

#[tokio::test]
async fn a_corrupt_entry_with_the_name_of_a_record_hides_nothing() {
    let (server, root, keys) = TestServer::unsealed(&format!("{RAW}{FILE}")).await;
    write_decoys(&root, "").await;
    operator(&server, &keys.root_token, "snapshot save a.snap", 0);

    write_decoys(&root, "later").await;
    fs::write(server.folder().join("data/x/core/_keyring"), "").unwrap();
    fs::write(server.folder().join("data/x/core/_seal-config"), r#"{"Value":"AAAAAAAA"}"#).unwrap();
    operator(&server, &keys.root_token, "snapshot restore -allow-unsaved a.snap", 0);
    assert_decoys(&root, "").await;
    assert_intact(&root).await;
}

#[tokio::test]
async fn online_and_offline_restores_spare_a_neighbor_without_seal_records() {
    let (mut server, _, keys) = TestServer::unsealed(FILE).await;
    operator(&server, &keys.root_token, "snapshot save a.snap", 0);
    let data = server.folder().join("data");
    add_neighbors(&data);
    add_bare_neighbor(&data);
    let before = tree(&data.join("a/b"));

    let online = operator(&server, &keys.root_token, "snapshot restore a.snap", 0);
    assert!(server.stop().success());
    let offline = operator(&server, "", "snapshot restore -config=server.hcl a.snap", 0);

    assert_unchanged(&data.join("a/b"), &before);
    for error in [online, offline] {
        assert!(error.contains(WARNING) && error.contains("such as \"a/b/bare/\""), "{error}");
    }
}

#[tokio::test]
async fn a_restore_replaces_an_unreadable_file_of_the_cluster() {
    let (server, root, keys) = TestServer::unsealed(FILE).await;
    operator(&server, &keys.root_token, "snapshot save a.snap", 0);
    fs::write(server.folder().join("data/sys/_broken"), "no entry").unwrap();

    operator(&server, &keys.root_token, "snapshot restore -allow-unsaved a.snap", 0);
    assert_intact(&root).await;
}

/// Runs `replicate` on two sites with neighbors, and checks those of the second site.
async fn replicate_beside_neighbors(replicate: impl AsyncFnOnce(&Site, &mut Site, &Path)) {
    let folder = TempDir::new().unwrap();
    let site = async |name| {
        let data = folder.path().join(name);
        add_neighbors(&data);
        Site::start(name, Storage::Stanza(format!("{}{RAW}", local("file", &data)))).await
    };
    let (west, mut east) = tokio::join!(site("west"), site("east"));
    add_bare_neighbor(&folder.path().join("east"));
    let neighbors = folder.path().join("east/a/b");
    fs::rename(neighbors.join("old"), neighbors.join("taken")).unwrap();
    let before = tree(&neighbors);

    write_decoys(&west.client().await, "saved").await;
    west.write(TAKEN, json!({"value": "ours"})).await;
    replicate(&west, &mut east, &neighbors).await;
    assert_unchanged(&neighbors, &before);
}

#[tokio::test]
async fn replication_neither_sends_nor_changes_neighbors() {
    replicate_beside_neighbors(async |west, east, _| {
        east.join(DR, west).await;
        west.client().await.delete(TAKEN).await.unwrap();
        east.catch_up(DR, west).await;

        east.promote(DR).await;
        east.token.clone_from(&west.token);
        assert_decoys(&east.client().await, "saved").await;
    })
    .await;
}

#[tokio::test]
async fn a_performance_secondary_leaves_neighbors_alone() {
    replicate_beside_neighbors(async |west, east, _| east.join(PERFORMANCE, west).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_leaves_neighbors_alone() {
    replicate_beside_neighbors(async |west, east, neighbors| {
        east.client().await.delete("sys/mounts/kv").await.unwrap();
        let url = east[0].server.url();
        let line = format!("strongroom operator move -yes -to={url} -to-token={}", east.token);
        let shell = Shell::new(west, west[0].server.folder());
        shell.check(&line, 2, &[WARNING, "The old cluster still serves"]);

        // The move ends only after each entry has a clear owner.
        let record = neighbors.join("bare/core/_seal-config");
        fs::copy(neighbors.join("taken/core/_seal-config"), &record).unwrap();
        west.client().await.delete(TAKEN).await.unwrap();
        shell.check(&line, 0, &["The cluster has moved"]);
        fs::remove_file(record).unwrap();

        east.token.clone_from(&west.token);
        assert_decoys(&east.client().await, "saved").await;
    })
    .await;
}

/// `assert_intact` checks the same for the stores in databases.
#[test]
fn no_entry_in_the_folders_of_earlier_releases_is_foreign() {
    let is_release = |name: &String| name.ends_with(".tar.gz") && !name.contains('-');
    let mut checked = 0;
    for name in tree(&golden("")).into_keys().filter(is_release) {
        let fixture = Fixture::new(&name);
        for file in tree(&fixture.path("")).into_keys() {
            let Some(store) = file.strip_suffix("/core/_keyring") else { continue };
            let destination = local("file", &fixture.path(&format!("{store}-copy")));
            let log = Migration::new(&local("file", &fixture.path(store)), &destination).succeeds();
            assert!(!log.contains(WARNING), "{name}: {log}");
            checked += 1;
        }
    }
    assert!(checked >= 25, "{checked}");
}
