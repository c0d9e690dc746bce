//! Tests of nodes that meet a peer of release 0.5.0. The tests write what such a peer writes.

use std::{sync::Arc, time::Duration};

use activation::{LEADER, background::presence::HEARTBEAT_KEY, storage_calls::op};
use plugin_api::{Placement, Storage};
use seal::Protection;
use serde_json::json;
use storage::InmemLock;
use sys::HaNode;
use tokio::time::sleep;

use crate::{
    Fault, HealthState, Lock, Node,
    tests::{
        server::{FlakyStorage, Server},
        site::until,
    },
};

/// Returns a lock that no other node has, and that is therefore free.
fn own_lock() -> Lock {
    Lock::new(Arc::new(InmemLock::new()), Duration::from_secs(10))
}

async fn node(storage: &Arc<FlakyStorage>, lock: Option<Lock>) -> Arc<Node> {
    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.lock = lock;
    components.settings.storage_placement = Placement::Shared;
    Node::start(components).await.unwrap()
}

async fn until_active(server: &Server) {
    until("the node is active", async || server.node.health_state() == HealthState::Active).await;
}

async fn active_server() -> Server {
    let storage = Arc::new(FlakyStorage::default());
    let server = Server::initialize(storage.clone(), node(&storage, Some(own_lock())).await).await;
    until_active(&server).await;
    server
}

/// Returns a sealed server with this lock, whose storage names an active node of release 0.5.0.
async fn beside_old_node(lock: Option<Lock>) -> Server {
    let old = active_server().await;
    let record = json!({
        "node": "old", "api_addr": "https://old:8200", "cluster_addr": "https://old:8201",
        "since": "2026-01-01T00:00:00Z",
    });
    let transaction = old.active().begin();
    transaction.put(LEADER, record.to_string().into_bytes());
    old.active().commit(transaction).await.unwrap();

    old.node.seal().await.unwrap();
    write_heartbeat(&old).await;
    old.with_node(node(&old.storage, lock).await)
}

async fn write_heartbeat(server: &Server) {
    server.storage.put(op(), HEARTBEAT_KEY, crypto::random::uuid().into()).await.unwrap();
}

async fn write_heartbeats(server: &Server, count: usize) {
    for _ in 0..count {
        sleep(Duration::from_millis(500)).await;
        write_heartbeat(server).await;
    }
}

#[tokio::test]
async fn a_node_neither_uses_nor_replaces_an_old_active_node() {
    let new = beside_old_node(Some(own_lock())).await;
    new.unseal().await.unwrap();

    write_heartbeats(&new, 8).await;
    assert_eq!(new.node.outages(), [Fault::OLD_RELEASE]);
    assert_eq!(new.node.outage_cause().unwrap(), Fault::OLD_RELEASE.public);
    let old = new.node.active_node().await.unwrap().unwrap();
    assert!(new.node.confirm_active_node(&old).await.unwrap_err().contains("upgrade them"));
    assert!(!new.node.may_redirect_to(&old).await);

    // A node that stops deletes its heartbeat.
    new.storage.delete(op(), HEARTBEAT_KEY).await.unwrap();
    until_active(&new).await;
    assert_eq!(new.node.outages(), []);
}

#[tokio::test]
async fn a_single_server_does_not_replace_an_old_active_node() {
    let new = beside_old_node(None).await;

    let error = tokio::select! {
        unsealed = new.unseal() => unsealed.err().unwrap(),
        () = write_heartbeats(&new, usize::MAX) => unreachable!(),
    };
    assert!(error.with_cause().contains("stop the cluster first"), "{error}");

    new.storage.delete(op(), HEARTBEAT_KEY).await.unwrap();
    new.unseal().await.unwrap();
    until_active(&new).await;
}

#[tokio::test]
async fn an_old_standby_is_reported_with_its_release() {
    let server = active_server().await;
    let facts = &server.node.facts;

    for (release, is_reported) in [("0.5.0", true), ("0.6.0", false)] {
        server.node.record_heartbeat(HaNode {
            cluster_address: "https://old:8201".to_owned(),
            version: format!("1.21.4+strongroom.{release}"),
            ..server.node.as_ha_node(false)
        });

        let conditions = supervision::readiness::standbys::conditions(facts);
        let found = conditions.iter().any(|finding| finding.message().contains(release));
        assert_eq!(found, is_reported, "{conditions:?}");
    }
}
