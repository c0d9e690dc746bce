//! Tests of the safety snapshot that a recovery saves, and of its write pause.

use std::{fs::File, pin::pin, sync::Arc, time::Duration};

use seal::Protection;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{assert_refused, content, fill, until_tidy};
use crate::{
    Node,
    tests::server::{FlakyStorage, Server},
};

/// Starts a server that saves its safety snapshots in the returned folder.
async fn start() -> (Server, TempDir) {
    let folder = TempDir::new().unwrap();
    let storage = Arc::new(FlakyStorage::default());
    let mut components = Server::components(storage.clone(), Protection::shamir());
    components.backup.safety_folders.durable = vec![folder.path().to_owned()];

    let node = Node::start(components).await.unwrap();
    (Server::initialize(storage, node).await, folder)
}

/// Opens the file that the undo command in a response names.
fn safety_snapshot(response: &Value) -> Arc<File> {
    let command = response["warnings"].as_str().unwrap().lines().last().unwrap();
    Arc::new(File::open(shlex::split(command).unwrap().last().unwrap()).unwrap())
}

#[tokio::test]
async fn only_writes_to_the_replaced_object_wait_for_the_safety_snapshot() {
    for (kind, name, path, neighbor) in [
        ("mount", "kv", "kv/dir/a", "other/a"),
        ("kv", "kv/dir/a", "kv/dir/a", "kv/dir/ab"),
        ("kv", "kv/dir/", "kv/dir/a", "kv/dir"),
        ("policy", "p", "sys/policies/acl/p", "sys/policies/acl/pq"),
    ] {
        let (server, _folder) = start().await;
        let write = async |path, text: &str| server.write(path, json!({"policy": text})).await;
        server.write("sys/mounts/kv", json!({"type": "kv"})).await;
        server.write("sys/mounts/other", json!({"type": "kv"})).await;
        write("other/scanned", "#").await;
        write(path, "# old").await;
        let archive = server.save_snapshot().await;
        write(path, "# before").await;

        server.storage.block_at("scanned");
        let clients = async {
            server.storage.call_blocked().await;
            let mut paused = pin!(write(path, "# during"));
            tokio::time::timeout(Duration::from_millis(100), &mut paused).await.unwrap_err();
            write(neighbor, "# continues").await;
            assert_eq!(server.read(path).await["policy"], "# before");

            server.storage.unblock();
            paused.await;
        };
        let data = json!({kind: name, "overwrite": true, "reject_losses": true});
        let (done, ()) = tokio::join!(server.recover(&archive, data.clone()), clients);
        assert_eq!(server.read(path).await["policy"], "# during", "{name}");

        server.recover(&safety_snapshot(&done.unwrap()), data).await.unwrap();
        assert_eq!(server.read(path).await["policy"], "# before", "{name}");
        assert_eq!(server.read(neighbor).await["policy"], "# continues", "{name}");
    }
}

#[tokio::test]
async fn a_write_that_outlasts_the_recovery_reaches_the_recovered_mount() {
    let (server, _folder) = start().await;
    fill(&server, 1).await;
    let archive = server.save_snapshot().await;
    server.stop_workers();

    server.storage.block_at("keys/late");
    let recovery = async {
        server.storage.call_blocked().await;
        server.recover(&archive, json!({"mount": "kv", "overwrite": true})).await.unwrap();
        server.storage.unblock();
    };
    tokio::join!(server.write("kv/data/late", json!({"data": {"k": "v"}})), recovery);
    assert_eq!(server.read("kv/data/late").await["data"]["k"], "v");
}

#[tokio::test]
async fn nothing_is_saved_unless_something_is_overwritten() {
    let (server, folder) = start().await;
    fill(&server, 1).await;
    let policy = r#"path "sys/storage/*" { capabilities = ["update", "sudo"] }"#;
    server.write("sys/policies/acl/p", json!({"policy": policy})).await;
    let token = server.token(json!({"policies": "p"})).await;
    let archive = server.save_snapshot().await;

    for (kind, name, path) in [
        ("mount", "kv", "sys/mounts/kv"),
        ("kv", "kv/team/a", "kv/metadata/team/a"),
        ("policy", "p", "sys/policies/acl/p"),
    ] {
        let recover = async |data| server.recover(&archive, data).await;
        assert_refused(recover(json!({kind: name})).await, "-overwrite");
        let denied = recover(json!({kind: name, "overwrite": true, "token": token})).await;
        assert_refused(denied, "permission denied");
        recover(json!({kind: name, "overwrite": true, "dry_run": true})).await.unwrap();

        server.delete(path).await;
        recover(json!({kind: name, "overwrite": true})).await.unwrap();
        assert_eq!(folder.path().read_dir().unwrap().count(), 0, "{kind}");
    }
}

#[tokio::test]
async fn a_failed_save_warns_or_refuses() {
    // This server has no folder for safety snapshots.
    let server = Server::start().await;
    fill(&server, 1).await;
    let archive = server.save_snapshot().await;

    for (kind, name) in [("mount", "kv"), ("kv", "kv/"), ("policy", "default")] {
        server.write("kv/destroy/team/a", json!({"versions": [1]})).await;
        let before = (content(&server).await, server.read("sys/policies/acl/default").await);
        let plain = json!({kind: name, "overwrite": true, "allow_unsaved": false});
        assert_refused(server.recover(&archive, plain).await, "allow_unsaved=true");
        until_tidy(&server).await;
        let careful = json!({kind: name, "overwrite": true, "reject_losses": true});
        assert_refused(server.recover(&archive, careful).await, "could not be saved");
        until_tidy(&server).await;
        assert_eq!((content(&server).await, server.read("sys/policies/acl/default").await), before);
        server.write("kv/data/team/a", json!({"data": {"k": "not paused"}})).await;

        let forced = json!({kind: name, "overwrite": true, "allow_unsaved": true});
        let done = server.recover(&archive, forced).await.unwrap();
        assert!(done["warnings"].to_string().contains("could not be saved"), "{done}");
    }
}
