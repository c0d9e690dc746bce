//! Test of a disk that fails to sync. The server ends, and all confirmed writes exist after a
//! restart.

use std::{fs, os::unix::fs::symlink};

use client::ApiRequest;
use serde_json::json;

use super::{assert_value, mount_kv, tree::entry, write};
use crate::support::{FILE, TestServer};

/// Size of a test secret, in bytes. Eight of them exceed the size of the journal.
const VALUE_BYTES: usize = 900 << 10;

/// Checks that the server exits when a sync fails at a checkpoint. To simulate a broken disk, the
/// test replaces a storage file with a character device, which cannot be synced.
#[tokio::test]
async fn a_failed_sync_ends_the_server() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    mount_kv(&root).await;
    assert_eq!(write(&root, "kv/damaged", json!({"n": "1"})).await, 204);
    let file = entry(&server.folder().join("data"), "damaged");
    fs::remove_file(&file).unwrap();
    symlink("/dev/null", &file).unwrap();
    let mut kept = Vec::new();
    for n in 0..8 {
        let value = n.to_string().repeat(VALUE_BYTES);
        let path = format!("kv/{n}");
        let answer = root.send(&ApiRequest::put(&path, json!({ "n": value }))).await;
        // The server may end at any time from here.
        if answer.is_ok_and(|reply| reply.status.as_u16() == 204) {
            kept.push((path, value));
        }
    }
    assert_eq!(server.ended().code(), Some(1), "{}", server.log_tail());
    assert!((3..8).contains(&kept.len()), "{} writes\n{}", kept.len(), server.log_tail());
    let log = server.log();
    let last = log.lines().last().unwrap();
    for fragment in ["storage is damaged", "could not sync", "_damaged", "start the server"] {
        assert!(last.contains(fragment), "{fragment}: {last}");
    }
    assert!(log.contains("stopping"), "it did not end in order\n{log}");

    server.start_again().await;
    server.unseal(&keys).await;
    assert_value(&root, "kv/damaged", "1").await;
    for (path, value) in &kept {
        assert_value(&root, path, value).await;
    }
    assert_eq!(write(&root, "kv/later", json!({"n": "1"})).await, 204);
}
