//! Tests of the rotation by time.

use std::time::Duration;

use logical::Operation;
use sdk::testing::Kit;
use serde_json::{Value, json};

use crate::support::{kit, open, pack, refused, unpack};

const VERSIONS_BYTES_MAX: usize = 1000 * 1024;

fn versions_bytes(kit: &Kit, name: &str) -> usize {
    let stored = &kit.storage.entries()[&format!("keys/{name}")];
    serde_json::from_slice::<Value>(stored).unwrap()["versions"].to_string().len()
}

async fn after(kit: &mut Kit, minutes: u64, name: &str) -> Value {
    kit.now += Duration::from_secs(60 * minutes);
    kit.work().await.unwrap();
    kit.read(&format!("keys/{name}")).await.unwrap()["latest_version"].clone()
}

#[tokio::test]
async fn a_key_rotates_one_period_after_its_latest_version() {
    let mut kit = kit();
    kit.write("keys/a", json!({"type": "ed25519", "auto_rotate_period": "1h"})).await.unwrap();
    assert_eq!(after(&mut kit, 59, "a").await, 1);
    assert_eq!(after(&mut kit, 1, "a").await, 2);
    assert_eq!(after(&mut kit, 30, "a").await, 2);
    kit.write("keys/a/rotate", json!({})).await.unwrap();
    assert_eq!(after(&mut kit, 59, "a").await, 3);
    assert_eq!(after(&mut kit, 600, "a").await, 4);
    kit.send(Operation::Delete, "keys/a/soft-delete", Value::Null).await.unwrap();
    assert_eq!(after(&mut kit, 600, "a").await, 4);
    kit.write("keys/a/soft-delete-restore", json!({})).await.unwrap();
    assert_eq!(after(&mut kit, 0, "a").await, 5);
    kit.write("keys/a/config", json!({"auto_rotate_period": 0})).await.unwrap();
    assert_eq!(after(&mut kit, 600, "a").await, 5);
}

#[tokio::test]
async fn keys_from_a_clock_that_was_ahead_rotate_once_and_then_by_their_period() {
    let mut kit = kit();
    for number in 0..10 {
        kit.write(&format!("keys/k{number}"), json!({"auto_rotate_period": "1h"})).await.unwrap();
    }
    kit.write("keys/fixed", json!({})).await.unwrap();
    kit.now -= Duration::from_secs(60);
    assert_eq!(after(&mut kit, 0, "k0").await, 1);
    kit.now -= Duration::from_hours(1000);
    for (minutes, version) in [(0, 2), (59, 2), (1, 3)] {
        for minutes in [minutes, 0, 0, 0] {
            assert_eq!(after(&mut kit, minutes, "fixed").await, 1);
        }
        for number in 0..10 {
            let key = kit.read(&format!("keys/k{number}")).await.unwrap();
            assert_eq!(key["latest_version"], version);
        }
    }
}

#[tokio::test]
async fn a_damaged_plan_stops_no_other_rotation() {
    let mut kit = kit();
    for name in "acdefghij".chars() {
        kit.write(&format!("keys/{name}"), json!({"auto_rotate_period": "1h"})).await.unwrap();
    }
    let plans = kit.storage.keys().into_iter().filter(|key| key.starts_with("rotations/"));
    plans.for_each(|plan| kit.storage.damage(&plan));
    kit.now += Duration::from_secs(1);
    kit.write("keys/b", json!({"auto_rotate_period": "1h"})).await.unwrap();
    assert_eq!(after(&mut kit, 60, "b").await, 2);
    kit.write("keys/a/config", json!({"deletion_allowed": true})).await.unwrap();
    assert_eq!(after(&mut kit, 0, "a").await, 2);
}

#[tokio::test]
async fn more_keys_rotate_than_one_commit_can_change() {
    let mut kit = kit();
    for number in 0..100 {
        kit.write(&format!("keys/k{number}"), json!({"auto_rotate_period": "1h"})).await.unwrap();
    }
    after(&mut kit, 60, "k0").await;
    for number in 0..100 {
        assert_eq!(kit.read(&format!("keys/k{number}")).await.unwrap()["latest_version"], 2);
    }
}

#[tokio::test]
async fn an_imported_key_rotates_only_if_that_is_allowed() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"auto_rotate_period": "1h"}))).await.unwrap();
    let mut document = unpack(&kit.read("backup/a").await.unwrap());
    document["policy"]["Imported"] = true.into();
    kit.write("restore/fixed", pack(&document)).await.unwrap();
    document["policy"]["AllowImportedKeyRotation"] = true.into();
    kit.write("restore/free", pack(&document)).await.unwrap();
    assert_eq!(after(&mut kit, 60, "fixed").await, 1);
    assert_eq!(after(&mut kit, 0, "free").await, 2);
    assert!(refused(&mut kit, "keys/fixed/rotate", json!({})).await.contains("does not allow"));
}

#[tokio::test]
async fn a_full_key_stops_rotating_until_it_is_trimmed() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({"auto_rotate_period": "1h"}))).await.unwrap();
    let mut document = unpack(&kit.read("backup/a").await.unwrap());
    // Version 1 fills the record, so that version 2 fits but version 3 does not.
    let room = VERSIONS_BYTES_MAX - versions_bytes(&kit, "a") - 250;
    document["policy"]["keys"]["1"]["certificate_chain"] = json!(["AAAA".repeat(room / 4)]);
    kit.write("restore/full", pack(&document)).await.unwrap();
    assert_eq!(after(&mut kit, 60, "full").await, 2);
    assert_eq!(after(&mut kit, 60, "full").await, 2);
    assert_eq!(after(&mut kit, 0, "a").await, 3);
    assert!(refused(&mut kit, "keys/full/rotate", json!({})).await.contains("trim"));
    let config = json!({"min_decryption_version": 2, "min_encryption_version": 2});
    kit.write("keys/full/config", config).await.unwrap();
    kit.write("keys/full/trim", json!({"min_available_version": 2})).await.unwrap();
    assert_eq!(after(&mut kit, 0, "full").await, 3);
}

#[tokio::test]
async fn a_key_without_room_for_another_byte_accepts_longer_settings() {
    let mut kit = kit();
    kit.write("keys/a", open(json!({}))).await.unwrap();
    let mut document = unpack(&kit.read("backup/a").await.unwrap());
    let room =
        VERSIONS_BYTES_MAX - versions_bytes(&kit, "a") - r#","certificate_chain":[""]"#.len();
    document["policy"]["keys"]["1"]["certificate_chain"] = json!(["AAAA".repeat(room / 4)]);
    kit.write("restore/full", pack(&document)).await.unwrap();
    assert!(VERSIONS_BYTES_MAX - versions_bytes(&kit, "full") < 4);
    kit.write("keys/full/config", json!({"auto_rotate_period": "8760h"})).await.unwrap();
}
