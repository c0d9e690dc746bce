//! Tests of upgrading a mount from version 1 to version 2.

use logical::{
    BackgroundCall, MountInfo,
    Operation::{Delete, List, Read, Scan, Update},
};
use serde_json::json;

use crate::mount::Mount;

async fn mount(paths: impl IntoIterator<Item = String>) -> Mount {
    let mut mount = Mount::kv("1");
    for path in paths {
        let reply = mount.send(Update, &path, json!({"was": path})).await;
        assert_eq!(reply.status, 204);
    }
    mount.engine = Mount::kv("2").engine;
    mount
}

async fn check(mount: &Mount, path: &str, want: serde_json::Value) {
    let reply = mount.send(Read, &format!("data/{path}"), json!({})).await;
    let body = reply.body.unwrap_or_default();
    assert_eq!(body["data"]["data"], want, "{path}");
}

#[tokio::test]
async fn version_1_secrets_are_served_before_their_conversion() {
    let mount = mount(["a", "config", "d/x", "keys/a", "gone"].map(str::to_owned)).await;
    check(&mount, "a", json!({"was": "a"})).await;
    check(&mount, "config", json!({"was": "config"})).await;
    check(&mount, "keys/a", json!({"was": "keys/a"})).await;
    // A write converts a secret, deleting the metadata removes one, and a new secret is added.
    mount.send(Update, "data/a", json!({"data": {"is": 2}})).await;
    mount.send(Update, "data/new", json!({"data": {}})).await;
    assert_eq!(mount.send(Delete, "metadata/gone", json!({})).await.status, 204);
    let first = mount.send(Read, "data/a", json!({"version": "1"})).await.body.unwrap();
    assert_eq!(first["data"]["data"], json!({"was": "a"}));
    check(&mount, "a", json!({"is": 2})).await;
    let keys = mount.send(List, "metadata", json!({})).await.body.unwrap();
    assert_eq!(keys["data"]["keys"], json!(["a", "config", "d/", "keys/", "new"]));
    let page =
        mount.send(List, "metadata", json!({"after": "a", "limit": "2"})).await.body.unwrap();
    assert_eq!(page["data"]["keys"], json!(["config", "d/"]));
    let all = mount.send(Scan, "metadata", json!({})).await.body.unwrap();
    assert_eq!(all["data"]["keys"], json!(["a", "config", "new", "d/x", "keys/a"]));
}

#[tokio::test]
async fn version_1_secrets_are_converted_in_the_background() {
    let count = 105;
    let mount = mount((0..count).map(|i| format!("{}/{i:04}", i % 3))).await;
    mount.send(Update, "data/0/0000", json!({"data": {"is": 2}})).await;
    mount.work().await;
    check(&mount, "0/0000", json!({"is": 2})).await;
    check(&mount, "1/0001", json!({"was": "1/0001"})).await;
    assert!(mount.memory.keys().iter().all(|key| !key.starts_with("kv1/")));
    assert_eq!(mount.memory.keys().len(), count + 1, "a record each, and one older version");
    check(&mount, "2/0104", json!({"was": "2/0104"})).await;
}

#[tokio::test]
async fn a_secret_is_visible_while_it_is_converted() {
    for (operation, path) in [(Read, "data/a"), (List, "metadata")] {
        for reads in 0..4 {
            let mut mount = mount(["a".to_owned()]).await;
            mount.memory.take_reads();
            mount.memory.yield_after = Some(reads);
            let (reply, ()) = tokio::join!(mount.send(operation, path, json!({})), mount.work());
            assert_eq!(reply.status, 200, "{path}, converted after {reads} reads");
        }
    }
}

/// Checks that the batches of the conversion fit into etcd, whatever the size of the secrets.
#[tokio::test]
async fn large_secrets_are_converted_in_small_batches() {
    let mut mount = Mount::kv("1");
    for (path, kib) in [("a", 50), ("b", 50), ("c", 900), ("d", 900)] {
        mount.send(Update, path, json!({"k": "x".repeat(kib << 10)})).await;
    }
    mount.engine = Mount::kv("2").engine;
    let info = MountInfo::default();
    let call = BackgroundCall { mount: &info, view: &mount.memory, now: mount.now };
    for left in [2, 1, 0] {
        mount.engine.resume(b"\"upgrade\"", call).await.unwrap();
        assert_eq!(mount.memory.keys().iter().filter(|key| key.starts_with("kv1/")).count(), left);
    }
}
