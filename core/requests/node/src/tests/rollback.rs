//! Tests of nodes whose storage returns to an earlier state while they run.

use std::{sync::Arc, time::Duration};

use logical::Code;
use seal::Protection;
use serde_json::json;
use storage::{Cache, CacheOptions, InmemLock};
use testkit::{
    flaky::{FlakyStorage, Kind},
    poll::until,
};

use crate::{
    Fault, HealthState, Lock, Node,
    tests::{
        READ, WRITE,
        server::{Server, TestRequest},
    },
};

const ACKNOWLEDGE: &str = "sys/storage/rollback/acknowledge";

async fn node(storage: &Arc<FlakyStorage>, lock: Option<&InmemLock>) -> Arc<Node> {
    let cache = Arc::new(Cache::new(storage.clone(), &CacheOptions::default()));
    let mut components = Server::components(cache.clone(), Protection::shamir());
    components.cache = Some(cache);
    components.settings.storage_placement = plugin_api::Placement::Shared;
    components.lock = lock.map(|it| Lock::new(Arc::new(it.clone()), Duration::from_secs(60)));
    Node::start(components).await.unwrap()
}

async fn start(lock: Option<&InmemLock>) -> (Arc<FlakyStorage>, Server) {
    let storage = FlakyStorage::new(Kind::Checked);
    let server = Server::initialize(Arc::default(), node(&storage, lock).await).await;
    until("the node is active", async || server.node.health_state() == HealthState::Active).await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    (storage, server)
}

async fn restart(storage: &Arc<FlakyStorage>, server: &Server) -> Server {
    server.node.seal().await.unwrap();
    let server = server.with_node(node(storage, None).await);
    server.unseal().await.unwrap();
    server
}

async fn until_reported(server: &Server, faults: &[Fault]) {
    until("health has these faults", async || server.node.health().faults == faults).await;
}

#[tokio::test]
async fn writes_after_a_rollback_survive_a_restart() {
    for lost in ["sys/mounts/late", "sys/rotate", "sys/rotate/root", "sys/namespaces/a", "restart"]
    {
        let (storage, mut server) = start(None).await;
        let backup = storage.copy();
        match lost {
            "restart" => server = restart(&storage, &server).await,
            "sys/mounts/late" => server.write(lost, json!({"type": "kv"})).await,
            path => server.write(path, json!({})).await,
        }
        storage.return_to(&backup);
        let write = |path| TestRequest::new(WRITE, path).with(json!({"k": "v"}));
        server.send(write("late/a")).await.unwrap_err();
        until("a write succeeds", async || server.send(write("kv/a")).await.is_ok()).await;
        assert_eq!(server.node.health().faults, [Fault::STORAGE_ROLLBACK], "{lost}");

        let server = restart(&storage, &server).await;
        server.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("v")))).await;
        until_reported(&server, &[Fault::STORAGE_ROLLBACK]).await;
    }
}

#[tokio::test]
async fn idle_nodes_report_a_lost_revocation_until_an_operator_acknowledges_it() {
    let lock = InmemLock::new();
    let (storage, active) = start(Some(&lock)).await;
    let standby = active.with_node(node(&storage, Some(&lock)).await);
    standby.unseal().await.unwrap();
    let policy = json!({"policy": r#"path "sys/*" { capabilities = ["update"] }"#});
    active.write("sys/policies/acl/no-sudo", policy).await;
    let token = active.token(json!({"policies": ["no-sudo"]})).await;
    let backup = storage.copy();
    // The same backup is restored twice.
    for _ in 0..2 {
        active.write("auth/token/revoke", json!({"token": token})).await;
        storage.return_to(&backup);
        until_reported(&active, &[Fault::STORAGE_ROLLBACK]).await;
        until_reported(&standby, &[Fault::STORAGE_ROLLBACK]).await;
        let as_user =
            |operation, path| TestRequest { token: &token, ..TestRequest::new(operation, path) };
        active.send(as_user(READ, "auth/token/lookup-self")).await.unwrap();
        active.check(as_user(WRITE, ACKNOWLEDGE), Err(Code::PermissionDenied)).await;
        active.write(ACKNOWLEDGE, json!({})).await;
        until_reported(&active, &[]).await;
        until_reported(&standby, &[]).await;
    }
}

#[tokio::test]
async fn a_node_waits_while_its_storage_is_empty() {
    let (storage, server) = start(None).await;
    let backup = storage.copy();
    storage.clear();
    let write = || TestRequest::new(WRITE, "kv/a").with(json!({"k": "v"}));
    for _ in 0..2 {
        server.send(write()).await.unwrap_err();
    }
    assert!(storage.raw("core/activation").is_none() && !server.node.seal_status().sealed);
    storage.return_to(&backup);
    server.send(write()).await.unwrap();
}

#[tokio::test]
async fn a_second_server_is_no_rollback() {
    let (storage, first) = start(None).await;
    let second = first.with_node(node(&storage, None).await);
    second.unseal().await.unwrap();
    until("the first server is sealed", async || first.node.seal_status().sealed).await;
    let reply = second.send(TestRequest::new(WRITE, ACKNOWLEDGE)).await.unwrap();
    assert!(reply.warnings.body()[0].contains("no storage rollback"));
}
