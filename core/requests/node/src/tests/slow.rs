//! Tests with a storage that is slow, full, taken over by another server, or limited to small
//! batches.

use std::{sync::Arc, time::Duration};

use activation::{ACTIVATION, storage_calls::op};
use audit::{DeclaredDevice, DeviceOptions};
use logical::{Code, Operation};
use plugin_api::Storage;
use seal::Protection;
use serde_json::json;

use crate::tests::server::{FlakyStorage, Server, TestRequest};

const READ: Operation = Operation::Read;
const WRITE: Operation = Operation::Update;

async fn start() -> Server {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
    server.write("kv/a", json!({"k": "v"})).await;
    server
}

#[tokio::test]
async fn sealing_does_not_wait_for_the_storage() {
    let server = start().await;
    server.storage.block_at("core/keyring");
    let meanwhile = async {
        server.storage.call_blocked().await;
        server.check(TestRequest::new(READ, "kv/a"), Err(Code::Sealed)).await;
        server.storage.unblock();
    };
    let (sealed, ()) = tokio::join!(server.node.seal(), meanwhile);
    sealed.unwrap();
    server.unseal().await.unwrap();
    server.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("v")))).await;
}

#[tokio::test]
async fn an_abandoned_read_stops_waiting_for_the_storage_and_uses_its_token() {
    let server = start().await;
    server.write("kv/stalled", json!({"k": "v"})).await;
    let mut request = server.request(&TestRequest::new(READ, "kv/stalled"));
    assert!(server.node.handle(request.clone()).await.unwrap().is_repeatable);
    request.token = Some(plugin_api::Secret::new(server.token(json!({"num_uses": 2})).await));
    assert!(!server.node.handle(request.clone()).await.unwrap().is_repeatable);
    server.storage.block_at("/stalled");
    let mut reading = server.node.handle(request.clone());
    tokio::select! {
        result = &mut reading => panic!("the read did not wait: {result:?}"),
        () = server.storage.call_blocked() => {}
    }
    let error = logical::without_client(reading).await.unwrap_err();
    assert_eq!(error.public, logical::client_left().public);
    assert_eq!(server.node.handle(request).await.unwrap_err().code, Code::PermissionDenied);
}

/// Checks that a node can be sealed while it reloads its state after a storage timeout.
#[tokio::test]
async fn a_node_can_be_sealed_while_it_reloads() {
    let server = start().await;
    server.storage.block_at("core/activation");
    server.write_with_timeout(WRITE, "kv/a", json!({"k": "w"})).await;
    let sealing = async {
        server.storage.call_blocked().await;
        let sealed = tokio::time::timeout(Duration::from_secs(20), server.node.seal()).await;
        sealed.expect("sealing waits for the storage").unwrap();
        server.storage.unblock();
    };
    let reading = server.check(TestRequest::new(READ, "kv/a"), Err(Code::Sealed));
    tokio::join!(reading, sealing);
    server.check(TestRequest::new(READ, "kv/a"), Err(Code::Sealed)).await;
    server.unseal().await.unwrap();
    server.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("w")))).await;
}

/// Checks that reading a KV version returns no error if its data is deleted after the handler has
/// read the metadata.
#[tokio::test]
async fn a_version_is_deleted_while_it_is_read() {
    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    server.write("kv/config", json!({"max_versions": 2})).await;
    for number in 1..=2 {
        server.write("kv/data/a", json!({"data": {"k": number}})).await;
    }
    let read = || TestRequest::new(READ, "kv/data/a").with(json!({"version": 1}));
    server.check(read(), Ok(("/data/k", json!(1)))).await;
    server.storage.block_at("/versions/a/1");
    let writing = async {
        server.storage.call_blocked().await;
        server.write("kv/data/a", json!({"data": {"k": 3}})).await;
        server.storage.unblock();
    };
    tokio::join!(server.check(read(), Ok(("", json!({})))), writing);
}

/// Checks that a server with many mounts can be unsealed under the batch limit of etcd. The reads
/// of an activation must not count towards the limit.
#[tokio::test]
async fn many_mounts_on_a_storage_with_small_batches() {
    let server = Server::start().await;
    for number in 0..130 {
        server.write(&format!("sys/mounts/m{number}"), json!({"type": "kv"})).await;
    }
    server.storage.limit_batches(128);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("audit.log").display().to_string();
    let options = [("file_path".to_owned(), path)].into();
    let device = DeviceOptions { kind: "file".to_owned(), options, ..DeviceOptions::default() };
    let device = DeclaredDevice { name: "file".to_owned(), device };
    let protection = Protection::shamir();
    let node = Server::node_with(server.storage.clone(), protection, vec![device]).await;
    let server = server.with_node(node);
    server.unseal().await.unwrap();
    server.write("m129/a", json!({"k": "v"})).await;
}

/// Checks that a server seals itself when another server takes over its storage, because its
/// in-memory state is then outdated.
#[tokio::test]
async fn a_server_whose_storage_is_taken_over_is_sealed() {
    let first = start().await;
    let second = first.with_node(Server::node(first.storage.clone()).await);
    second.unseal().await.unwrap();
    let write = || TestRequest::new(WRITE, "kv/a").with(json!({"k": "w"}));
    first.check(write(), Err(Code::Unavailable)).await;
    first.check(TestRequest::new(READ, "kv/a"), Err(Code::Sealed)).await;
    second.check(write(), Ok(("", json!({})))).await;
}

/// Checks that a missing or corrupt claim (fencing token) stops all requests, but does not count as
/// a takeover.
#[tokio::test]
async fn a_server_without_a_valid_claim_waits_and_recovers() {
    let server = start().await;
    let write = || TestRequest::new(WRITE, "kv/a").with(json!({"k": "w"}));

    for corrupt in [None, Some("<html>")] {
        let claim = server.storage.get(op(), ACTIVATION).await.unwrap().unwrap();
        match corrupt {
            Some(value) => server.storage.put(op(), ACTIVATION, value.into()).await.map(drop),
            None => server.storage.delete(op(), ACTIVATION).await,
        }
        .unwrap();
        server.check(write(), Err(Code::Unavailable)).await;
        server.check(TestRequest::new(READ, "kv/a"), Err(Code::Unavailable)).await;

        server.storage.put(op(), ACTIVATION, claim.value).await.unwrap();
        server.check(write(), Ok(("", json!({})))).await;
    }
}

/// Checks that a server empties its storage cache when it becomes active again, because the cache
/// lacks the writes of another server.
#[tokio::test]
async fn a_cache_is_emptied_when_the_server_becomes_active_again() {
    let storage = Arc::new(FlakyStorage::default());
    let first =
        Server::initialize(storage.clone(), Server::cached_node(storage.clone()).await).await;
    first.write("sys/mounts/kv", json!({"type": "kv"})).await;
    first.write("kv/a", json!({"k": "v"})).await;
    first.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("v")))).await;
    let second = first.with_node(Server::cached_node(storage).await);
    second.unseal().await.unwrap();
    second.write("kv/a", json!({"k": "w"})).await;
    first.unseal_again().await.unwrap();
    first.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("w")))).await;
}

/// Checks that a node that is unsealed on a full storage serves reads, and stores its claim
/// (fencing token) before it writes.
#[tokio::test]
async fn a_full_storage_is_claimed_before_it_is_written() {
    let server = start().await;
    server.storage.set_full(true);
    server.unseal_again().await.unwrap();
    assert!(server.active().claim.is_none());
    let write = || TestRequest::new(WRITE, "kv/a").with(json!({"k": "w"}));
    server.check(write(), Err(Code::Internal)).await;
    server.check(TestRequest::new(READ, "kv/a"), Ok(("/k", json!("v")))).await;
    server.storage.set_full(false);
    server.check(write(), Err(Code::Unavailable)).await;
    server.check(write(), Ok(("", json!({})))).await;
    assert!(server.active().claim.is_some());
}

/// Checks that no change is lost if two storage calls return in a different order than their
/// batches were applied.
#[tokio::test]
async fn out_of_order_storage_calls_lose_no_changes() {
    let server = Server::start().await;
    let headers = "sys/config/auditing/request-headers";
    let show = async |name: &str| server.write(&format!("{headers}/{name}"), json!({})).await;
    server.storage.block_next_return();
    let other = async {
        server.storage.call_blocked().await;
        show("two").await;
        server.storage.unblock();
    };
    tokio::join!(show("one"), other);
    let both = json!({"one": {"hmac": false}, "two": {"hmac": false}});
    server.check(TestRequest::new(READ, headers), Ok(("/headers", both))).await;
}
