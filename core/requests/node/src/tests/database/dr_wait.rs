//! Tests that a shared task waits for DR secondaries before it changes the database.

use std::{pin::pin, time::Instant};

use replication::Kind;
use serde_json::json;

use super::{Database, create_user};
use crate::tests::{
    WRITE,
    server::{TestRequest, WAITS},
    site::{Site, until},
};

#[tokio::test]
async fn a_shared_task_waits_for_a_connected_secondary() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    let database = Database::mount(&west).await;
    east.join(Kind::Dr, &west).await;
    let has_admin = || database.users.lock().contains("admin");
    east.storage.block_at("/admin");
    let (began, mut request) = (Instant::now(), pin!(west.write("db/admin", json!({}))));
    let meanwhile = async {
        east.storage.call_blocked().await;
        // A local task does not wait.
        west.send(create_user()).await.unwrap();
    };
    tokio::select! {
        () = request.as_mut() => assert!(began.elapsed() >= WAITS.dr_secondaries, "the task has not waited"),
        () = meanwhile => {
            assert!(!has_admin() || began.elapsed() >= WAITS.dr_secondaries);
            east.storage.unblock();
            request.await;
        }
    }
    assert!(has_admin());
    east.storage.unblock();
    east.catch_up(Kind::Dr, &west).await;
}

#[tokio::test]
async fn a_secondary_that_hangs_delays_a_task_only_for_a_while() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    let database = Database::mount(&west).await;
    east.join(Kind::Dr, &west).await;
    east.storage.block_at("/admin");
    let began = Instant::now();
    west.write("db/admin", json!({})).await;
    assert!(began.elapsed() >= WAITS.dr_secondaries && database.users.lock().contains("admin"));
}

#[tokio::test]
async fn a_client_is_warned_of_a_shared_task_while_a_secondary_is_away() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    Database::mount(&west).await;
    east.join(Kind::Dr, &west).await;
    let shared = || TestRequest::new(WRITE, "db/admin");
    assert_eq!(west.send(shared()).await.unwrap().warnings.header(), None);
    east.kill().await;
    until("the link has ended", async || west.active().links.connected(Kind::Dr).is_empty()).await;
    let response = west.send(shared()).await.unwrap();
    assert!(response.warnings.header().unwrap().contains("the cluster east is not connected"));
    assert!(west.send(create_user()).await.unwrap().warnings.body().is_empty());
}
