//! Tests that the node closes each backend once.

use logical::Operation;
use serde_json::json;

use super::{Database, create_user, disable, open_sessions, wait_for_empty, wait_until};
use crate::tests::server::Server;

/// Waits until the engine was opened and closed that often.
async fn wait_for(database: &Database, opened: usize, closed: usize) {
    wait_until(async || database.count("close") >= closed).await;
    assert_eq!((database.count("open"), database.count("close")), (opened, closed));
}

#[tokio::test]
async fn a_backend_is_closed_when_it_is_replaced() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    // No call of `close` ever ends.
    database.hang();
    server.write("sys/mounts/db/tune", json!({"description": "same backend"})).await;
    open_sessions(&server, "", 1).await;
    tokio::task::yield_now().await;
    wait_for(&database, 1, 0).await;
    server.write("sys/mounts/db/tune", json!({"options": {"type": "1"}})).await;
    wait_for(&database, 2, 1).await;
    // The references stand for requests that still run.
    let before_reload = server.active();
    server.write_with_timeout(Operation::Update, "cubbyhole/a", json!({"k": "v"})).await;
    server.write("cubbyhole/a", json!({"k": "v"})).await;
    wait_for(&database, 3, 2).await;
    let before_seal = server.active();
    server.unseal_again().await.unwrap();
    wait_for(&database, 4, 3).await;
    assert!(database.hanging_calls() > 0);
    drop((before_reload, before_seal));
    tokio::task::yield_now().await;
    wait_for(&database, 4, 3).await;
}

#[tokio::test]
async fn a_disabled_mount_is_closed_after_its_leases_and_tasks() {
    let server = Server::start().await;
    let database = Database::mount(&server).await;
    open_sessions(&server, "", 60).await;
    for _ in 0..60 {
        server.send(create_user()).await.unwrap();
    }
    disable(&server).await;
    wait_for_empty(&server, "core/purge/").await;
    wait_for(&database, 1, 1).await;
    assert_eq!((database.count("revoke"), database.users.lock().len()), (60, 0));
    assert_eq!(database.last_event(), "close");
}
