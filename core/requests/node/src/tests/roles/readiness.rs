//! Tests of secondaries that could not serve, or that lack duties of their primary.

use audit::{DeclaredDevice, DeviceOptions};
use logical::Code;
use mount::{MountClass, MountRecord};
use replication::Kind::Dr;
use serde_json::json;

use super::{assert_refused, pair, secret, until_reported};
use crate::tests::{
    WRITE,
    server::TestRequest,
    site::{Site, until},
};

const DEMOTE: &str = "sys/replication/dr/primary/demote";

/// Stores a record as a primary with another configuration or release would.
async fn store(site: &Site, key: &str, record: Option<Vec<u8>>) {
    let (active, transaction) = (site.active(), site.active().begin());
    match record {
        Some(value) => transaction.put(key, value),
        None => transaction.delete(key),
    }
    active.commit(transaction).await.unwrap();
}

#[tokio::test]
async fn a_switch_is_refused_while_the_successor_cannot_load_a_device_or_a_mount() {
    let (west, east) = pair().await;
    let device = json!({
        "path": "far/", "kind": "file", "uuid": "far", "description": "", "local": false,
        "options": {"file_path": "../outside.log"},
    });
    let mount = MountRecord::new(MountClass::Secret, "future/", "unknown-engine");
    let mount_key = format!("{}{}", MountClass::Secret.records(), mount.uuid);
    for (key, record, cause) in [
        ("core/audit/far", serde_json::to_vec(&device), "the audit device far/ fails"),
        (mount_key.as_str(), serde_json::to_vec(&mount), "the mount future/ cannot be used"),
    ] {
        store(&west, key, record.ok()).await;
        let refused = west.call(DEMOTE, "", json!({"successor": "east"})).await;
        assert_refused(refused, Code::InvalidRequest, cause);
        assert_eq!(secret(&west, "kv/a").await, "first");
        if key != mount_key {
            until_reported(&west, Dr, "problems", cause).await;
            until_reported(&east, Dr, "problems", "not-ready").await;
        }
        store(&west, key, None).await;
    }
    west.write(DEMOTE, json!({"successor": "east"})).await;
    west.catch_up(Dr, &east).await;
}

async fn add_duties(site: &Site, folder: &std::path::Path) {
    let schedule = json!({"interval": "1h", "storage_type": "local", "path_prefix": folder});
    site.write("sys/storage/raft/snapshot-auto/config/hourly", schedule).await;
    let options = [("file_path".to_owned(), "discard".to_owned())].into();
    let device = DeviceOptions { kind: "file".to_owned(), options, ..DeviceOptions::default() };
    let declared = DeclaredDevice { name: "main".to_owned(), device };
    site.node.configure_audit(vec![declared]).await.unwrap();
}

#[tokio::test]
async fn a_promotion_names_the_duties_that_the_new_primary_lacks() {
    let ((west, mut east), folder) = (pair().await, tempfile::tempdir().unwrap());
    add_duties(&west, folder.path()).await;
    for site in [&west, &east] {
        until_reported(site, Dr, "warnings", "no-snapshots").await;
        until_reported(site, Dr, "warnings", "no-audit").await;
    }
    west.kill().await;
    east.restart().await;
    let token = east.operation_token().await;
    let promote = TestRequest::new(WRITE, "sys/replication/dr/secondary/promote");
    let warnings = east.send(TestRequest { token: &token, ..promote }).await.unwrap().warnings;
    let [schedule, audit] = warnings.body()[..] else { panic!("{warnings:?}") };
    assert!(schedule.contains("hourly") && audit.contains("main"), "{warnings:?}");
    assert_eq!(secret(&east, "kv/a").await, "first");
    assert_eq!(east.status(Dr).await["warnings"].as_array().unwrap().len(), 2);
    add_duties(&east, folder.path()).await;
    until("the warnings end", async || east.status(Dr).await["warnings"].is_null()).await;
}
