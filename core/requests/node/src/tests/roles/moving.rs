//! Tests of the switch of a move. `tests/it` has the tests of the command and of the relay.

use std::time::Duration;

use activation::background::update_keyring;
use barrier::RotationReason;
use logical::{Code, Result};
use mount::TransactionView;
use replication::Kind::{Dr, Performance};
use serde_json::{Value, json};

use super::{assert_refused, batch_token, pair, secret};
use crate::tests::site::Site;

const SCHEDULE: &str = "sys/storage/raft/snapshot-auto/config/hourly";

async fn move_to(from: &Site, to: &Site) -> Result<Value> {
    from.call("sys/replication/dr/primary/move", "", json!({"id": to.name})).await
}

async fn has_former_keys(site: &Site) -> bool {
    site.active().barrier.get(access::FORMER_KEYS).await.unwrap().is_some()
}

#[tokio::test]
async fn the_former_keys_last_as_long_as_their_tokens_can() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    west.write("sys/namespaces/team", json!({})).await;
    west.write("team/sys/auth/token/tune", json!({"max_lease_ttl": "2400h"})).await;
    let token =
        batch_token(&west, "reader", r#"path "sys/mounts" { capabilities = ["read"] }"#).await;
    east.join(Dr, &west).await;
    move_to(&west, &east).await.unwrap();
    west.catch_up(Dr, &east).await;

    let after = |hours| east.clock.now() + Duration::from_hours(hours);
    update_keyring(&east.active(), after(2399)).await.unwrap();
    east.get("sys/mounts", &token).await.unwrap();
    update_keyring(&east.active(), after(2401)).await.unwrap();
    assert!(!has_former_keys(&east).await);
    // The clock of the token has not moved, so this token stands for a forged one.
    assert_refused(east.get("sys/mounts", &token).await, Code::PermissionDenied, "");
}

#[tokio::test]
async fn a_switch_back_deletes_the_former_keys() {
    let (west, east) = pair().await;
    move_to(&west, &east).await.unwrap();
    west.catch_up(Dr, &east).await;
    move_to(&east, &west).await.unwrap();
    east.catch_up(Dr, &west).await;
    assert!(has_former_keys(&west).await);
    update_keyring(&west.active(), west.clock.now()).await.unwrap();
    assert!(!has_former_keys(&west).await);
}

#[tokio::test]
async fn a_slow_request_stops_the_move_and_not_the_clients() {
    let (west, east) = pair().await;
    let running = west.node.replication.requests.enter().await;
    assert_refused(move_to(&west, &east).await, Code::InvalidRequest, "a slow request is running");
    assert_eq!(secret(&west, "kv/a").await, "first");
    drop(running);
    move_to(&west, &east).await.unwrap();
    assert_refused(west.get("kv/a", "").await, Code::Standby, "");
}

#[tokio::test]
async fn the_schedules_return_if_the_successor_is_lost() {
    let ((west, east), folder) = (pair().await, tempfile::tempdir().unwrap());
    west.write(SCHEDULE, json!({"interval": "1h", "path_prefix": folder.path()})).await;
    // The successor cannot pause its requests at once, so it is killed before its promotion.
    let running = east.node.replication.requests.enter().await;
    move_to(&west, &east).await.unwrap();
    east.kill().await;
    drop(running);
    assert_eq!(west.get(SCHEDULE, &west.operation_token().await).await.ok(), Some(Value::Null));
    west.operate("promote", json!({})).await.unwrap();
    assert_eq!(west.get(SCHEDULE, "").await.unwrap()["interval"], 3600);
    assert_eq!(secret(&west, "kv/a").await, "first");
}

#[tokio::test]
async fn a_cluster_on_hold_does_not_move() {
    let (west, east) = pair().await;
    let reasons = west.active().hold().reasons().clone();
    west.active().hold().begin(activation::hold::Reasons { has_flag: true, ..reasons });
    assert_refused(move_to(&west, &east).await, Code::InvalidRequest, "is on hold");
}

#[tokio::test]
async fn a_replaced_key_accepts_batch_tokens_only_for_the_longest_ttl() {
    const POLICY: &str = r#"path "sys/mounts" { capabilities = ["read"] }"#;
    let west = Site::start("west").await;
    let tune = async |max: &str| {
        let ttls = json!({"default_lease_ttl": max, "max_lease_ttl": max});
        west.write("sys/auth/token/tune", ttls).await;
    };

    // This token outlives the later limit, so it stands for a forged one.
    tune("9000h").await;
    let old = batch_token(&west, "reader", POLICY).await;
    west.write("sys/rotate", json!({})).await;
    let new = batch_token(&west, "reader", POLICY).await;
    tune("1000h").await;

    west.clock.advance(Duration::from_hours(999));
    west.get("sys/mounts", &old).await.unwrap();
    west.clock.advance(Duration::from_hours(2));
    assert_refused(west.get("sys/mounts", &old).await, Code::PermissionDenied, "");
    west.get("sys/mounts", &new).await.unwrap();
}

#[tokio::test]
async fn a_replaced_shared_key_accepts_batch_tokens_only_for_the_longest_ttl() {
    const POLICY: &str = r#"path "sys/mounts" { capabilities = ["read"] }"#;
    for is_automatic in [false, true] {
        let (west, mut east) = (Site::start("west").await, Site::start("east").await);
        east.join(Performance, &west).await;
        let tune = async |max: &str| {
            let ttls = json!({"default_lease_ttl": max, "max_lease_ttl": max});
            west.write("sys/auth/token/tune", ttls.clone()).await;
            east.write("sys/auth/token/tune", ttls).await;
        };
        let pass = async |hours| {
            west.clock.advance(Duration::from_hours(hours));
            east.clock.advance(Duration::from_hours(hours));
            update_keyring(&west.active(), west.clock.now()).await.unwrap();
            east.catch_up(Performance, &west).await;
        };

        // This token outlives the later limit, so it stands for a forged one.
        tune("9000h").await;
        let old = batch_token(&west, "reader", POLICY).await;
        if is_automatic {
            west.write("sys/rotate/config", json!({"interval": "24h"})).await;
        } else {
            west.write("sys/rotate", json!({})).await;
        }
        pass(25).await;
        west.write("sys/rotate/config", json!({"interval": 0})).await;
        let new = batch_token(&west, "reader", POLICY).await;
        tune("1000h").await;

        pass(999).await;
        for site in [&west, &east] {
            site.get("sys/mounts", &old).await.unwrap();
        }

        pass(2).await;
        for site in [&west, &east] {
            assert_refused(site.get("sys/mounts", &old).await, Code::PermissionDenied, "");
            site.get("sys/mounts", &new).await.unwrap();
        }
    }
}

#[tokio::test]
async fn frequent_automatic_rotations_do_not_fill_the_list_of_shared_keys() {
    let west = Site::start("west").await;
    west.write("sys/replication/dr/primary/enable", json!({})).await;
    let active = west.active();
    let size_after = async |hours| {
        let transaction = active.begin();
        let now = west.clock.now() + Duration::from_hours(hours);
        let keys = &active.namespaces.shared.batch_keys;
        let due = Some(RotationReason::Interval);
        keys.maintain(&TransactionView(&transaction), due, now).await.unwrap();
        active.commit(transaction).await.unwrap();
        active.barrier.get(access::BATCH_KEYS).await.unwrap().unwrap().len()
    };

    let size = size_after(0).await;
    assert_eq!(size_after(11).await, size);
    assert!(size_after(13).await > size);
}
