//! Tests of nodes with several seals, and of their migration to another seal.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use activation::storage_calls::op;
use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::Secret;
use logical::{Code, Operation};
use plugin_api::{Provider, Settings, Storage};
use seal::{AutoSeal, Protection, StaticProvider, WrapMode};
use serde_json::json;
use storage::InmemLock;

use crate::{
    HealthState, Lock, Node, UnsealRequest,
    tests::{
        READ, WRITE,
        joining::static_provider,
        server::{Server, TestRequest},
        snapshots::CompleteUpload,
    },
};

async fn static_seal() -> Protection {
    let settings = [("current_key_id", "a".to_owned()), ("current_key", "07".repeat(32))];
    let settings = settings.into_iter().map(|(name, value)| (name.to_owned(), value));
    let settings = Settings::new(settings.collect::<BTreeMap<_, _>>());
    let opened = StaticProvider::new(Arc::new(|_| None)).open(settings).await.unwrap();
    Protection::auto(AutoSeal::new("static", opened.seal.unwrap(), WrapMode::Direct))
}

/// Starts another node on the storage of a server.
async fn node(server: &Server, protection: Protection, lock: Option<Lock>) -> Arc<Node> {
    let mut components = Server::components(server.storage.clone(), protection);
    components.lock = lock;
    components.settings.identity.api_addr = "https://node:8200".to_owned();
    Node::start(components).await.unwrap()
}

fn key(server: &Server, migrate: bool, seal: Option<&str>) -> UnsealRequest {
    UnsealRequest::Key { key: server.key.clone(), migrate, seal: seal.map(str::to_owned) }
}

async fn until(what: &str, is_reached: impl Fn() -> bool) {
    testkit::poll::until(what, async || is_reached()).await;
}

#[tokio::test]
async fn a_standby_proves_the_records_that_it_reloads() {
    let server = Server::start().await;
    let lock = Lock::new(Arc::new(InmemLock::new()), Duration::from_secs(600));
    let _held = lock.acquire(Duration::from_secs(10)).await.unwrap();
    let standby = node(&server, Protection::shamir(), Some(lock)).await;
    standby.unseal(key(&server, false, None)).await.unwrap();
    let unsealed = standby.facts.state.load().unsealed().cloned().unwrap();
    assert!(standby.seal_proofs.prove_seals(&unsealed.barrier).await.unwrap().is_empty());
    server.storage.put(op(), "core/hsm/barrier-unseal-keys", "other".into()).await.unwrap();
    standby.refresh_keys(&unsealed).await.unwrap();
    until("the seal is reported", || !standby.health().has_healthy_seals).await;
}

/// Checks that a cluster migrates to another seal. Each node is restarted with the new
/// configuration, and operators enter the current unseal key.
#[tokio::test]
async fn a_cluster_migrates_to_another_seal() {
    let service = InmemLock::new();
    let lock = || Some(Lock::new(Arc::new(service.clone()), Duration::from_secs(10)));
    let storage = Arc::default();
    let first = Server::cluster_node(&storage, lock().unwrap(), "a").await;
    let first = Server::initialize(storage, first).await;
    until("the first node is active", || first.node.health_state() == HealthState::Active).await;

    let second = node(&first, static_seal().await, lock()).await;
    let status = second.seal_status();
    assert_eq!((status.migration, status.kind.as_str(), status.threshold), (true, "static", 1));
    let refused = second.unseal(key(&first, false, None)).await.unwrap_err();
    assert!(refused.public.contains("migrate"), "{refused}");
    second.unseal(key(&first, true, None)).await.unwrap();
    // The other node has the old configuration, and remains usable.
    first.write("sys/mounts/kv", json!({"type": "kv"})).await;
    first.node.seal().await.unwrap();
    until("the second node has migrated", || second.facts.protection.kind() == "static").await;
    assert!(second.seal_status().recovery_seal);
    assert!(!second.seal_status().migration);

    let third = node(&first, static_seal().await, lock()).await;
    third.auto_unseal().await;
    assert_eq!(third.health_state(), HealthState::Standby);
    third.seal().await.unwrap();
    let refused = third.unseal(key(&first, true, None)).await.unwrap_err();
    assert_eq!(refused.public, "migrate option passed, but seal migration is not possible");
    // The unseal key is a recovery key now.
    third.unseal(key(&first, false, None)).await.unwrap();
    assert_eq!(third.health_state(), HealthState::Standby);
}

/// Checks that another node resumes an interrupted seal migration. A migration has three commits:
/// it adds the new seal, removes the old one, and replaces the root key. The active node stops
/// after one of them, without learning its result.
#[tokio::test]
async fn another_node_resumes_an_interrupted_migration() {
    for entry in ["core/seal-keys/static", "core/retired-root-key", "core/root-key"] {
        let service = InmemLock::new();
        let lock = || Some(Lock::new(Arc::new(service.clone()), Duration::from_secs(10)));
        let first = Server::start().await;
        let old_root_key = first.active().begin().root_key().unwrap();
        first.node.seal().await.unwrap();
        let second = node(&first, static_seal().await, lock()).await;
        let third = first.with_node(node(&first, static_seal().await, lock()).await);
        first.storage.block_return_at(entry);
        second.unseal(key(&first, true, None)).await.unwrap();
        first.storage.call_blocked().await;
        third.node.auto_unseal().await;
        second.seal().await.unwrap();

        until(entry, || third.node.health_state() == HealthState::Active).await;
        until(entry, || !third.active().barrier.verify_root_key(&old_root_key).unwrap()).await;
        assert_eq!(third.node.seal_status().kind, "static");
        assert_eq!(third.node.facts.protection.seals().len(), 1);
        third.write("sys/mounts/kv", json!({"type": "kv"})).await;
        // The unseal key is a recovery key now.
        third.unseal_again().await.unwrap();
    }
}

/// Checks that the removal of a restored Shamir seal does not depend on the node that has restored
/// it. That node stops after it has added the auto seal, when both seals would unseal.
#[tokio::test]
async fn another_node_removes_the_shamir_seal_of_a_restored_snapshot() {
    let first = Server::start().await;
    let saved = first.send(TestRequest::new(READ, "sys/storage/raft/snapshot")).await.unwrap();
    let old_root_key = first.active().begin().root_key().unwrap();
    first.node.seal().await.unwrap();

    let second = first.with_node(node(&first, static_seal().await, None).await);
    second.node.unseal(key(&first, true, None)).await.unwrap();
    let has_migrated = || !second.active().barrier.verify_root_key(&old_root_key).unwrap();
    until("the second node has migrated", has_migrated).await;

    first.storage.block_return_at("core/seal-keys/static");
    let mut restore = second.request(&TestRequest::new(WRITE, "sys/storage/raft/snapshot-force"));
    restore.upload = Some(Arc::new(CompleteUpload(saved.archive.unwrap())));
    second.node.handle(restore).await.unwrap();
    first.storage.call_blocked().await;
    second.node.seal().await.unwrap();

    let third = first.with_node(node(&first, static_seal().await, None).await);
    assert_eq!(third.node.facts.protection.seals().len(), 2);
    third.node.auto_unseal().await;
    until("the Shamir seal is removed", || third.node.facts.protection.seals().len() == 1).await;
    assert_eq!(third.node.facts.protection.kind(), "static");

    // The marker would otherwise undo a later migration to Shamir.
    let is_deleted = async || third.active().barrier.get(seal::RESTORED_SHAMIR).await == Ok(None);
    testkit::poll::until("the marker is deleted", is_deleted).await;
}

#[tokio::test]
async fn an_anonymous_seal_does_not_vouch_for_the_snapshot_of_another_cluster() {
    let start = async || {
        let server = Server::start().await;
        server.node.seal().await.unwrap();
        let anonymous = Protection::auto(static_provider(WrapMode::Anonymous).await);
        let server = server.with_node(node(&server, anonymous, None).await);
        server.node.unseal(key(&server, true, None)).await.unwrap();
        until("the migration has ended", || server.node.facts.protection.is_auto()).await;
        server
    };
    let (first, second) = (start().await, start().await);
    let saved = first.send(TestRequest::new(READ, "sys/storage/raft/snapshot")).await.unwrap();
    let archive = saved.archive.unwrap();

    let check = async |server: &Server| {
        let force = false;
        server.node.archives.check_snapshot(&server.active(), archive.clone(), force).await
    };
    check(&first).await.unwrap();
    let refused = check(&second).await.unwrap_err();
    assert!(refused.public.contains("could not verify hash file"), "{refused}");
}

#[tokio::test]
async fn only_clients_with_sudo_manage_seals() {
    let server = Server::start().await;
    let all = r#""create", "read", "update", "delete", "list""#;
    for (name, capabilities) in [("plain", all.to_owned()), ("sudo", format!("{all}, \"sudo\""))] {
        let rules = format!("path \"sys/seals*\" {{ capabilities = [{capabilities}] }}");
        server.write(&format!("sys/policies/acl/{name}"), json!({ "policy": rules })).await;
    }
    let plain = server.token(json!({"policies": ["plain"]})).await;
    let sudo = server.token(json!({"policies": ["sudo"]})).await;
    let path = "sys/seals/emergency";
    let numbers = json!({"secret_shares": 1, "secret_threshold": 1});
    let requests = [
        TestRequest::new(WRITE, path).with(numbers),
        TestRequest::new(READ, path),
        TestRequest::new(READ, "sys/seals"),
        TestRequest::new(Operation::List, "sys/seals"),
        TestRequest::new(Operation::Delete, path),
    ];
    let send = async |token: &str, request: &TestRequest<'_>| {
        server.send(TestRequest { token, ..request.clone() }).await
    };
    for request in &requests {
        let refused = send(&plain, request).await.err().map(|error| error.code);
        assert_eq!(refused, Some(Code::PermissionDenied), "{:?}", request.operation);
    }
    let created = send(&sudo, &requests[0]).await.unwrap().data.unwrap();
    let emergency = STANDARD.decode(created["keys_base64"][0].as_str().unwrap()).unwrap();
    let read = send(&sudo, &requests[1]).await.unwrap().data.unwrap();
    assert_eq!((&read["type"], &read["main"]), (&json!("shamir"), &json!(false)));
    let listed = send(&sudo, &requests[3]).await.unwrap().data.unwrap();
    assert_eq!(listed["keys"], json!(["shamir", "emergency"]));

    // Both keys unseal the server.
    server.unseal_again().await.unwrap();
    let server = server.with_key(Secret::new(emergency));
    server.node.seal().await.unwrap();
    let unknown = server.node.unseal(key(&server, false, Some("other"))).await.unwrap_err();
    assert_eq!(unknown.public, "there is no seal \"other\"");
    assert!(server.unseal().await.is_err());
    server.node.unseal(key(&server, false, Some("emergency"))).await.unwrap();
    server.check(TestRequest::new(Operation::Delete, path), Ok(("", json!({})))).await;
    server.node.seal().await.unwrap();
    assert!(server.node.unseal(key(&server, false, Some("emergency"))).await.is_err());
}
