//! Tests that a failed initialization leaves the storage as it was.

use std::{sync::Arc, time::Duration};

use logical::Code;
use plugin_api::{Op, Storage};
use serde_json::json;
use storage::InmemLock;

use crate::{
    InitRequest, Lock, Node,
    tests::server::{FlakyStorage, Server},
};

fn request() -> InitRequest {
    InitRequest { secret_shares: Some(1), secret_threshold: Some(1), ..InitRequest::default() }
}

#[tokio::test]
async fn a_failed_initialization_leaves_no_data() {
    let op = || Op::within(Duration::from_secs(1));
    for disconnects in [false, true] {
        for number in 1.. {
            let storage = Arc::new(FlakyStorage::default());
            let node = Server::node(storage.clone()).await;
            storage.reject_batch(number);
            if disconnects {
                storage.disconnect_after_fault();
            }
            if node.initialize(request()).await.is_ok() {
                assert!(number > 2 && storage.will_reject_batch());
                break;
            }
            storage.reconnect();
            if !disconnects {
                assert!(storage.list(op(), "", "", 0).await.unwrap().keys.is_empty(), "{number}");
            }
            // After a restart the node finds the marker of an unfinished cleanup.
            let node = if disconnects { Server::node(storage.clone()).await } else { node };
            assert!(!node.is_initialized(), "{number}");
            let server = Server::initialize(storage, node).await;
            server.write("sys/mounts/kv", json!({"type": "kv"})).await;
        }
    }
}

#[tokio::test]
async fn initialization_is_cleaned_up_after_a_timeout() {
    let storage = Arc::new(FlakyStorage::default());
    let node = Server::node(storage.clone()).await;
    storage.time_out_next();
    assert_eq!(node.initialize(request()).await.err().unwrap().code, Code::Unavailable);
    Server::initialize(storage, node).await;
}

/// Checks that initialization refuses invalid PGP keys before it writes anything. Otherwise the
/// generated keys could not be returned.
#[tokio::test]
async fn invalid_pgp_keys_are_refused_before_anything_is_written() {
    let invalid = vec!["AAAA".to_owned()];
    for request in [
        InitRequest { pgp_keys: invalid.clone(), ..request() },
        InitRequest { root_token_pgp_key: "AAAA".to_owned(), ..request() },
        InitRequest { recovery_pgp_keys: invalid, ..request() },
    ] {
        let storage = Arc::new(FlakyStorage::default());
        let node = Server::node(storage.clone()).await;
        assert_eq!(node.initialize(request).await.err().unwrap().code, Code::InvalidRequest);
        assert_eq!(storage.batches(), 0);
    }
}

/// Checks that a second server fails to initialize the same storage, and does not remove the data
/// of the first server.
#[tokio::test]
async fn cleanup_keeps_the_data_of_another_server() {
    let storage = Arc::new(FlakyStorage::default());
    let late = Server::node(storage.clone()).await;
    let node = Server::node(storage.clone()).await;
    let server = Server::initialize(storage, node).await;
    assert_eq!(late.initialize(request()).await.err().unwrap().code, Code::InvalidRequest);
    server.unseal_again().await.unwrap();
}

async fn cluster_node(storage: &Arc<FlakyStorage>, service: &InmemLock, name: &str) -> Arc<Node> {
    let lock = Lock::new(Arc::new(service.clone()), Duration::from_secs(60));
    Server::cluster_node(storage, lock, name).await
}

/// The second node starts while the storage has the marker of the first one.
#[tokio::test]
async fn the_running_initialization_of_another_node_is_kept() {
    let (storage, service) = (Arc::new(FlakyStorage::default()), InmemLock::new());
    let first = cluster_node(&storage, &service, "a").await;
    storage.block_return_at("core/keyring");
    let second = async {
        storage.call_blocked().await;
        let node = cluster_node(&storage, &service, "b").await;
        let unblock = async {
            for _ in 0..100 {
                tokio::task::yield_now().await;
            }
            storage.unblock();
        };
        let (refused, ()) = tokio::join!(node.initialize(request()), unblock);
        refused.err().unwrap()
    };
    let (made, refusal) = tokio::join!(first.initialize(request()), second);
    assert!(refusal.public.contains("already initialized"), "{refusal}");
    let key = made.unwrap().unseal_keys.remove(0);
    let server = Server { storage, node: first, root: String::new(), key, standby: None };
    assert!(!server.unseal().await.unwrap().sealed);
}

/// The second node has started before the first one wrote its marker.
#[tokio::test]
async fn the_abandoned_initialization_of_another_node_is_replaced() {
    let (storage, service) = (Arc::new(FlakyStorage::default()), InmemLock::new());
    let first = cluster_node(&storage, &service, "a").await;
    let second = cluster_node(&storage, &service, "b").await;
    storage.block_return_at("core/keyring");
    tokio::select! {
        _ = first.initialize(request()) => panic!("the storage has not blocked"),
        () = storage.call_blocked() => {}
    }
    Server::initialize(storage, second).await;
}

/// Without an HA lock, the second server takes the marker of the first one for the result of a crash.
#[tokio::test]
async fn a_cleanup_keeps_an_initialization_that_finishes_meanwhile() {
    let storage = Arc::new(FlakyStorage::default());
    let first = Server::node(storage.clone()).await;
    storage.block_return_at("core/keyring");
    let mut running = first.initialize(request());
    tokio::select! {
        _ = &mut running => panic!("the storage has not blocked"),
        () = storage.call_blocked() => {}
    }
    let second = Server::node(storage.clone()).await;
    // The second server has read the marker, and stops before its first write.
    storage.block_at("");
    let mut late = second.initialize(request());
    tokio::select! {
        _ = &mut late => panic!("the storage has not blocked"),
        () = storage.call_blocked() => {}
    }
    storage.unblock();
    let key = running.await.unwrap().unseal_keys.remove(0);
    storage.unblock();
    assert!(late.await.err().unwrap().public.contains("already initialized"));
    let node = Server::node(storage.clone()).await;
    let server = Server { storage, node, root: String::new(), key, standby: None };
    assert!(!server.unseal().await.unwrap().sealed);
}

#[tokio::test]
async fn a_replaced_initialization_writes_nothing_more() {
    let storage = Arc::new(FlakyStorage::default());
    let (first, early) = (Server::node(storage.clone()).await, Server::node(storage.clone()).await);
    storage.block_return_at("core/keyring");
    let second = async {
        storage.call_blocked().await;
        assert!(early.initialize(request()).await.err().unwrap().public.contains("ha_enabled"));
        let node = Server::node(storage.clone()).await;
        let server = Server::initialize(storage.clone(), node).await;
        storage.unblock();
        server
    };
    let (replaced, server) = tokio::join!(first.initialize(request()), second);
    assert!(replaced.err().unwrap().public.contains("ha_enabled"));
    server.write("sys/mounts/kv", json!({"type": "kv"})).await;
}
