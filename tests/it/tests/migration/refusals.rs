//! Tests that a migration refuses storages that are in use, have data or have changed.

use serde_json::json;
use tempfile::TempDir;
use testkit::objects::{BUCKET, Cloud, Service};

use super::{
    command::{COPIED, Migration, VERIFIED, local},
    data::{DataSet, assert_closed, launch},
    journey::STATIC_SEAL,
};
use crate::{
    cluster::store::{Store, StoreKind},
    support::{TestServer, cluster_listener, one_recovery_key},
};

/// Returns the stanza of a database for a single server, which has no lock.
fn without_lock(store: &Store) -> String {
    store.stanza("storage").replace("ha_enabled = true", "")
}

#[tokio::test]
async fn folders_that_are_in_use_or_have_data_are_refused() {
    for label in ["file", "raft"] {
        let folder = TempDir::new().unwrap();
        let [source, other, empty] =
            ["a", "b", "c"].map(|it| local(label, &folder.path().join(it)));
        let (mut server, ..) =
            TestServer::unsealed_with_listener(&source, &cluster_listener()).await;
        let (mut second, _, keys) =
            TestServer::unsealed_with_listener(&other, &cluster_listener()).await;
        Migration::new(&source, &empty).is_refused("the source is in use");
        Migration::new(&empty, &local(label, &folder.path().join("d"))).is_refused("cannot open");
        Migration::new(&source, &empty).ends_with(0, &["-reset"]);
        assert!(!folder.path().join("c").exists() && !folder.path().join("d").exists());
        assert!(server.stop().success());
        let migration = Migration::new(&source, &other);
        migration.is_refused("cannot open the destination");
        assert!(migration.ends_with(2, &["-mark-source"]).contains("needs a verified copy"));
        assert!(second.stop().success());
        assert!(migration.ends_with(2, &["-mark-source"]).contains("has other data"));
        migration.is_refused("the destination has data (found \"core/");
        assert!(migration.ends_with(0, &["-reset"]).contains("has no incomplete copy"));
        second.start_again().await;
        second.unseal(&keys).await;
        let migration = Migration::new(&source, &empty);
        migration.keeps_source();
        migration.is_refused("a finished copy");

        migration.ends_with(0, &["-mark-source"]);
        migration.is_refused("marked as migrated");
    }
}

#[tokio::test]
async fn no_server_starts_on_the_source_of_a_migration() {
    for label in ["file", "raft"] {
        let folder = TempDir::new().unwrap();
        let source = local(label, &folder.path().join("a"));
        let copy = local("file", &folder.path().join("b"));
        let (mut server, root, keys) =
            TestServer::unsealed_with_listener(&source, &cluster_listener()).await;
        assert!(server.stop().success());
        let migration = Migration::new(&source, &copy);
        assert!(migration.ends_with(2, &["-mark-source"]).contains("the destination is empty"));
        migration.ends_with(1, &["-mark-source", "-reset"]);
        migration.succeeds();
        server.launch();
        assert_eq!(server.ended().code(), Some(1));
        assert!(server.log().contains("was migrated to another one"), "{}", server.log_tail());
        migration.is_refused("marked as migrated");

        let running_copy = TestServer::with_config(&copy).await;
        running_copy.unseal(&keys).await;
        for flag in ["-mark-source", "-unmark-source", "-mark-source"] {
            migration.ends_with(0, &[flag]);
        }
        drop(running_copy);
        let back = Migration::new(&copy, &source);
        assert!(back.ends_with(0, &["-reset"]).contains("has no incomplete copy"));

        migration.ends_with(0, &["-unmark-source"]);
        server.start_again().await;
        server.unseal(&keys).await;
        root.write("cubbyhole/a", &json!({"k": "v"})).await.unwrap();
        assert!(migration.ends_with(2, &["-mark-source"]).contains("the source is in use"));
        assert!(server.stop().success());
        assert!(migration.ends_with(2, &["-mark-source"]).contains("has used the source since"));
    }
}

#[tokio::test]
async fn a_paused_standby_does_not_take_over_a_marked_source() {
    let store = Store::start(StoreKind::Etcd).await;
    let source = store.stanza("storage");
    let stanzas = format!("{source}{STATIC_SEAL}");
    let mut first = launch(&stanzas);
    first.ready().await;
    let keys = first.client(None).init(&one_recovery_key()).await.unwrap();
    first.active().await;

    let standby = launch(&stanzas);
    let root = standby.client(Some(&keys.root_token));
    let secret = json!({"k": "v"});
    let accepts_write = async || root.write("cubbyhole/a", &secret).await.is_ok();
    standby.until("forward a write", async |_| accepts_write().await).await;
    standby.suspend().await;
    assert!(first.stop().success());

    let folder = TempDir::new().unwrap();
    let migration = Migration::new(&source, &local("file", folder.path()));
    migration.succeeds();

    standby.signal("CONT");
    standby.logged("was migrated to another one").await;
    assert!(!standby.log().contains("this node is active now"), "{}", standby.log_tail());

    migration.ends_with(0, &["-unmark-source"]);
    standby.active().await;
    assert!(accepts_write().await);
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_paused_server_serves_nothing_after_the_migration() {
    let (etcd, s3) = (Store::start(StoreKind::Etcd).await, Service::start(Cloud::S3));
    let bucket = format!("storage \"s3\" {{\n{}}}\n", s3.stanza(BUCKET));

    for source in [without_lock(&etcd), bucket] {
        let (server, root, keys) = TestServer::unsealed(&source).await;
        root.write("cubbyhole/a", &json!({"k": "old"})).await.unwrap();
        server.suspend().await;

        let folder = TempDir::new().unwrap();
        let migration = Migration::new(&source, &local("file", folder.path()));
        migration.succeeds();

        server.signal("CONT");
        root.write("cubbyhole/a", &json!({"k": "lost"})).await.unwrap_err();
        let rejects_reads = async || root.read("cubbyhole/a").await.is_err();
        testkit::poll::until_or(|| server.log_tail(), rejects_reads).await;
        drop(server);

        migration.ends_with(0, &["-unmark-source"]);
        let server = TestServer::with_config(&source).await;
        server.unseal(&keys).await;
        let root = server.client(Some(&keys.root_token));
        assert_eq!(root.read("cubbyhole/a").await.unwrap().unwrap().data().unwrap()["k"], "old");
    }
}

#[tokio::test]
async fn a_source_is_marked_while_its_copy_runs_on_a_shared_storage() {
    let store = Store::start(StoreKind::Etcd).await;
    let folder = TempDir::new().unwrap();
    let source = local("file", folder.path());
    let (mut server, _, keys) = TestServer::unsealed(&source).await;
    assert!(server.stop().success());

    let migration = Migration::new(&source, &without_lock(&store));
    assert!(migration.ends_with(2, &["-mark-source"]).contains("the destination is empty"));
    migration.keeps_source();

    let copy = TestServer::with_config(&without_lock(&store)).await;
    copy.unseal(&keys).await;
    migration.ends_with(0, &["-mark-source"]);
}

#[tokio::test]
async fn raft_can_use_the_volume_of_the_storage_file() {
    let folder = TempDir::new().unwrap();
    let source = local("file", folder.path());
    let (mut server, root, keys) = TestServer::unsealed(&source).await;
    root.write("cubbyhole/a", &json!({"k": "v"})).await.unwrap();
    assert!(server.stop().success());
    let [below, same] = ["new", ""].map(|name| local("raft", &folder.path().join(name)));
    Migration::new(&source, &below).keeps_source();
    assert!(Migration::new(&source, &same).ends_with(1, &[]).contains("overlap"));
    for stanza in [below, source] {
        let server = TestServer::with_listener(&stanza, &cluster_listener()).await;
        server.unseal(&keys).await;
        let found = server.client(Some(&keys.root_token)).read("cubbyhole/a").await;
        assert_eq!(found.unwrap().unwrap().data().unwrap()["k"], "v");
    }
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_server_on_a_storage_without_a_lock_is_noticed() {
    let (store, folder) = (Store::start(StoreKind::Postgresql).await, TempDir::new().unwrap());
    let (source, destination) = (without_lock(&store), local("raft", folder.path()));
    let migration = Migration::new(&source, &destination);
    for _ in 0..2 {
        migration.is_refused("the source has no tables");
    }
    let (data, mut server) = DataSet::create(&source).await;
    migration.is_refused("the source is in use by a running server");
    assert!(server.stop().success());

    // The server comes and goes between two looks of the migration.
    let held = migration.hold_at(VERIFIED);
    assert!(data.unsealed(&source).await.stop().success());
    assert!(held.fails().contains("a server has started on the source during the migration"));
    assert_closed(&destination);
    assert!(migration.ends_with(2, &["-mark-source"]).contains("the destination is incomplete"));
    migration.is_refused("the source has changed since then");

    assert!(migration.ends_with(0, &["-reset"]).contains("The incomplete copy was deleted"));
    let held = migration.hold_at(COPIED);
    let mut server = data.unsealed(&source).await;
    assert!(held.fails().contains("a server has started on the source during the migration"));
    assert!(server.stop().success());
    migration.ends_with(0, &["-reset"]);
    migration.succeeds();
    data.assert_complete(&data.unsealed(&destination).await).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_cluster_is_refused_until_it_has_crashed() {
    let (store, folder) = (Store::start(StoreKind::Etcd).await, TempDir::new().unwrap());
    let (source, destination) = (store.stanza("storage"), local("file", folder.path()));
    let (data, server) = DataSet::create(&source).await;
    let migration = Migration::new(&source, &destination);
    migration.is_refused("the source is in use by a running server");
    drop(server);
    assert!(migration.succeeds().contains("waiting up to 70 s"));
    data.assert_complete(&data.unsealed(&destination).await).await;
}

#[tokio::test]
async fn a_raft_node_is_a_source_only_as_the_last_voter() {
    let folder = TempDir::new().unwrap();
    let node = |name: &str, settings: &str| {
        let path = folder.path().join(name);
        format!("storage \"raft\" {{\n path = {path:?}\n node_id = \"{name}\"\n{settings}}}\n")
    };
    let mut first = launch(&format!("{}{STATIC_SEAL}", node("a", "")));
    first.ready().await;
    let keys = first.client(None).init(&one_recovery_key()).await.unwrap();
    first.active().await;
    let root = first.client(Some(&keys.root_token));
    let join = format!("retry_join {{ leader_api_addr = \"{}\" }}\n", first.url());
    let mut second = launch(&format!("{}{STATIC_SEAL}", node("b", &join)));
    let member = json!({"server_id": "b"});
    let promote = async |_: &_| root.write("sys/storage/raft/promote", &member).await.is_ok();
    first.until("promote the second node", promote).await;
    first.signal("KILL");
    first.ended();
    let destination = local("file", &folder.path().join("files"));
    let migration = Migration::new(&node("a", ""), &destination);
    migration.is_refused("has other voters in its cluster (b)");

    // Either node may become active. The other one is removed.
    first.start_again().await;
    let is_active = async |it: &TestServer| {
        it.client(None).health().await.is_ok_and(|reply| reply.status.as_u16() == 200)
    };
    let has_active = async |_: &_| is_active(&first).await || is_active(&second).await;
    first.until("find an active node", has_active).await;
    let (kept, removed) = if is_active(&first).await { ("a", "b") } else { ("b", "a") };
    let member = json!({ "server_id": removed });
    root.write("sys/storage/raft/remove-peer", &member).await.unwrap();
    assert!(first.stop().success() && second.stop().success());
    Migration::new(&node(removed, ""), &destination).is_refused("has other voters");
    Migration::new(&node(kept, &join), &destination).succeeds();
}

#[test]
fn a_wrong_file_or_flag_is_explained() {
    let from = "storage_source \"file\" { path = \"a\" }\n";
    let to = |label: &str, path: &str| {
        format!("{from}storage_destination \"{label}\" {{ path = \"{path}\" }}\n")
    };
    for (text, flag, reason) in [
        (from.to_owned(), "", "storage_destination: is missing"),
        (format!("{from}{}", to("file", "b")), "", "a second storage_source stanza"),
        (to("file", "b") + "storage \"file\" {}", "", "belongs to the configuration of a server"),
        (to("raft", "b"), "", "set cluster_addr"),
        (to("inmem", "b"), "", "keeps no data"),
        (to("file", "a/b"), "", "overlap"),
        (to("file", "b"), "-max-parallel=0", "must be from 1 to 1024"),
        (to("file", "b"), "-log-level=loud", "must be trace, debug"),
        (to("file", "b"), "-config=", "Must specify exactly one config path"),
    ] {
        let flags: Vec<_> = flag.split_whitespace().collect();
        let error = Migration::with_text(&text).ends_with(1, &flags);
        assert!(error.contains(reason), "{text}: {error}");
    }
    let text = format!("\u{feff}{}", to("file", "b").replace('\n', " \r\n"));
    let saved: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(Migration::with_text(saved).ends_with(0, &["-reset"]).contains("no incomplete copy"));
}
