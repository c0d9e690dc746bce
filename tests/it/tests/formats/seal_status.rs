//! Tests that `sys/seal-status` names the seal that unseals the server, also during a migration
//! and after the restore of an older snapshot.

use std::fs::{self, File};

use client::{ApiRequest, Client, Transfer};
use serde_json::{Value, json};

use super::fixture::{FORCE, restore};
use crate::support::{FILE, RAFT, TestServer, cluster_listener};

/// Restarts a server with a static seal, which has further settings. `rest` is its configuration
/// without a seal.
async fn restart_with_seal(server: &mut TestServer, rest: &str, settings: &str) {
    let key = "1".repeat(64);
    let seal = format!("current_key_id = \"a\" current_key = \"{key}\" {settings}");
    fs::write(server.config(), format!("{rest}seal \"static\" {{ {seal} }}\n")).unwrap();
    server.restart().await;
}

/// Returns the members `type`, `recovery_seal` and `migration` of the seal status.
async fn status(client: &Client) -> Value {
    let status = client.read("sys/seal-status").await.unwrap().unwrap().json.unwrap();
    json!([status["type"], status["recovery_seal"], status["migration"]])
}

/// Migrates to the configured seal, and waits until it is the only one.
async fn migrate(server: &TestServer, root: &Client, key: &str, seal: &str) {
    let reply = root.write("sys/unseal", &json!({"key": key, "migrate": true})).await.unwrap();
    assert_eq!(reply.member("type").unwrap(), seal);
    server.has_seals(root, &[seal]).await;
}

/// The expected values are those of Vault 2.0.1 with the seal `transit`.
#[tokio::test]
async fn a_migration_names_the_new_seal() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    let rest = fs::read_to_string(server.config()).unwrap();
    for (settings, seal, is_auto) in [("", "static", true), ("disabled = true", "shamir", false)] {
        restart_with_seal(&mut server, &rest, settings).await;
        assert_eq!(status(&root).await, json!([seal, is_auto, true]));
        migrate(&server, &root, &keys.keys[0], seal).await;
        assert_eq!(status(&root).await, json!([seal, is_auto, false]));
    }
}

#[tokio::test]
async fn a_snapshot_from_before_a_migration_keeps_only_the_new_seal() {
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(RAFT, &cluster_listener()).await;
    let snapshot = server.folder().join("old.snap");
    let (save, file) = (ApiRequest::get("sys/storage/raft/snapshot"), File::create(&snapshot));
    root.transfer(&save, Transfer::Download(&file.unwrap())).await.unwrap().check().unwrap();
    let rest = fs::read_to_string(server.config()).unwrap();
    restart_with_seal(&mut server, &rest, "").await;
    migrate(&server, &root, &keys.keys[0], "static").await;

    restore(&root, FORCE, &snapshot).await.check().unwrap();
    assert_eq!(status(&root).await[0], "static");
    // With the Shamir seal, the recovery keys would unseal without the KMS.
    server.has_seals(&root, &["static"]).await;
    server.restart().await;
    server.active().await;
    assert_eq!(status(&root).await, json!(["static", true, false]));
}
