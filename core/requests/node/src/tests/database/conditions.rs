//! Tests of the conditions that a database or a storage causes by its absence.

use std::{sync::atomic::Ordering::SeqCst, time::Duration};

use logical::Operation;
use serde_json::json;
use supervision::health;
use sys::Fault;

use super::{Database, lease, open_sessions};
use crate::tests::{
    server::Server,
    site::{Site, until},
};

#[tokio::test]
async fn a_lease_that_cannot_be_revoked_is_a_warning_until_it_is() {
    let mut site = Site::start("west").await;
    let database = Database::mount(&site).await;
    let id = open_sessions(&site, "", 1).await.remove(0);
    database.is_away.store(true, SeqCst);
    let restart_later = async |site: &mut Site| {
        site.kill().await;
        site.clock.advance(Duration::from_hours(1000));
        site.restart().await;
    };
    for _ in 0..6 {
        assert_eq!(health::conditions(&site.node.facts), []);
        let before = lease(&site, &id).await.state;
        restart_later(&mut site).await;
        until("an attempt has failed", async || lease(&site, &id).await.state != before).await;
    }
    let is_reported = |site: &Site| {
        health::conditions(&site.node.facts).iter().any(|it| it.is(Fault::IRREVOCABLE_LEASES))
    };
    until("the lease is reported", async || is_reported(&site)).await;
    database.is_away.store(false, SeqCst);
    restart_later(&mut site).await;
    until("the lease is revoked", async || {
        database.count("revoke") > 0 && site.names("sys/expire/id/db/").await.is_empty()
    })
    .await;
    until("the warning has ended", async || !is_reported(&site)).await;
}

#[tokio::test]
async fn a_state_that_cannot_be_loaded_again_is_an_outage() {
    let server = Server::start().await;
    server.storage.disconnect_after_fault();
    server.write_with_timeout(Operation::Update, "cubbyhole/a", json!({"a": 1})).await;
    until("the outage is reported", async || server.node.outages() == [Fault::STATE_NOT_LOADED])
        .await;
    server.storage.reconnect();
    server.write("cubbyhole/a", json!({"a": 2})).await;
    assert_eq!(server.node.outages(), []);
}
