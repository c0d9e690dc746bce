//! Tests that a plugin keeps its access to a granted path that is replaced.

use std::{fs, os::unix::fs::symlink, path::Path};

use serde_json::json;
use tempfile::TempDir;
use testkit::poll::until;

use super::{PROBE, confinement::may, ended, get, mount, problems, process_of, put, stanza, start};
use crate::support::{INMEM, TestServer};

fn grant(name: &str, path: &Path) -> String {
    format!("grant \"dir\" {name:?} {{ path = {path:?} }}\n")
}

/// Replaces a file by a new one, and creates its directory if necessary.
fn renew(file: &Path) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file.with_extension("new"), "password").unwrap();
    fs::rename(file.with_extension("new"), file).unwrap();
}

#[tokio::test]
async fn a_renewed_path_is_readable_at_once_but_its_siblings_are_not() {
    let folder = TempDir::new().unwrap();
    let at = |name: &str| folder.path().join(name);
    for name in ["file", "sibling", "dir/a", "..1/token", "..2/token", "..2/sibling"] {
        renew(&at(name));
    }
    for (target, link) in [("..1", "..data"), ("..2", "..next"), ("..data/token", "token")] {
        symlink(target, at(link)).unwrap();
    }
    // A plugin can replace a granted file only inside a granted directory, which needs no restart.
    let inner = grant("inner", &at("dir/a"));
    let grants = ["file", "dir", "token"].map(|it| grant(it, &at(it))).concat() + &inner;
    let (_server, root) = start(&grants).await;
    let reads = async |name: &str| may(&root, "read", at(name).display()).await;
    let first = process_of(&root, "probe").await;
    renew(&at("dir/a"));
    assert!(reads("dir/a").await);
    assert_eq!(process_of(&root, "probe").await, first);

    renew(&at("file"));
    assert!(reads("file").await);
    // Kubernetes updates a volume in this way.
    fs::rename(at("..next"), at("..data")).unwrap();
    assert!(reads("token").await);
    // The plugin restarts while the file is missing.
    fs::remove_file(at("file")).unwrap();
    fs::rename(at("dir"), at("old")).unwrap();
    renew(&at("dir/a"));
    assert!(reads("dir/a").await);
    renew(&at("file"));
    assert!(reads("file").await);
    for name in ["sibling", "..2/sibling", "..1/token", "old/a"] {
        assert!(!reads(name).await, "{name}");
    }
    assert_eq!(problems(&root).await, "");
    ended(first).await;
}

#[tokio::test]
async fn a_renewal_lets_running_requests_finish() {
    let folder = TempDir::new().unwrap();
    let (file, signal) = (folder.path().join("file"), folder.path().join("go"));
    renew(&file);
    let (_server, root) = start(&grant("a", &file)).await;
    mount(&root, "other").await;
    let first = process_of(&root, "other").await;
    let renewal = async {
        until("the request runs", async || get(&root, "other/keys/count").await.status == 200)
            .await;
        renew(&file);
        assert!(may(&root, "read", file.display()).await);
        fs::write(&signal, "").unwrap();
    };
    let request = put(&root, "other/fault/await-file", json!({"value": signal}));
    let (reply, ()) = tokio::join!(request, renewal);
    assert_eq!(reply.status, 204, "{}", reply.text);
    assert_ne!(process_of(&root, "other").await, first);
    ended(first).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_database_plugin_uses_a_replaced_directory() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("db");
    renew(&path.join("admin"));
    let lines = format!(
        "args = [\"database\"]\ngrant \"dir\" \"a\" {{\n path = {path:?}\n writable = true }}"
    );
    let config = format!("{INMEM}{}", stanza("database", "files", PROBE, &lines));
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let connection = json!({
        "plugin_name": "files", "allowed_roles": "*", "folder": path,
        "username": "admin", "password": "password",
    });
    root.write("sys/mounts/db", &json!({"type": "database"})).await.unwrap();
    root.write("db/config/main", &connection).await.unwrap();
    root.write("db/roles/a", &json!({"db_name": "main"})).await.unwrap();
    super::data(&root, "db/creds/a").await;
    fs::rename(&path, folder.path().join("old")).unwrap();
    renew(&path.join("admin"));
    let issued = super::data(&root, "db/creds/a").await;
    assert!(path.join(issued["username"].as_str().unwrap()).exists());
}
