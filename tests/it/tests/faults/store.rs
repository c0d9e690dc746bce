//! Tests of damaged stores. The server reports the damaged entry and never returns wrong data.

use std::{fs, path::PathBuf};

use client::{Client, InitResult};
use serde_json::{Value, json};

use super::{
    assert_value, mount_kv, read,
    tree::{ALL_DAMAGE, Damage, entries, entry, key_of},
    write,
};
use crate::support::{FILE, TestServer, create_token};

/// Configuration without cache, so that each read uses the files.
const UNCACHED: &str = "disable_cache = true\nstorage \"file\" { path = \"{folder}/data\" }\n";

/// Key of the storage entry whose damage looks like wrong unseal keys.
const STORED_KEYS: &str = "core/hsm/barrier-unseal-keys";

async fn start_with_secrets(config: &str) -> (TestServer, Client, InitResult) {
    let (server, root, keys) = TestServer::unsealed(config).await;
    mount_kv(&root).await;
    for name in ["damaged", "sound"] {
        assert_eq!(write(&root, &format!("kv/{name}"), json!({ "n": name })).await, 204);
    }
    (server, root, keys)
}

fn store(server: &TestServer) -> PathBuf {
    server.folder().join("data")
}

#[tokio::test]
async fn a_damaged_entry_is_an_error_with_its_name() {
    let (server, root, _keys) = start_with_secrets(UNCACHED).await;
    let path = entry(&store(&server), "damaged");
    for damage in ALL_DAMAGE {
        let before = damage.apply(&path);
        let lines = server.log().matches("/damaged\" is corrupt").count();
        let (status, data) = read(&root, "kv/damaged").await;
        assert_eq!((status, data.get("n")), (500, None), "{damage:?}");
        let now = server.log().matches("/damaged\" is corrupt").count();
        assert!(now > lines, "{damage:?}\n{}", server.log_tail());
        assert_value(&root, "kv/sound", "sound").await;
        assert_eq!(root.list("kv").await.unwrap(), ["damaged", "sound"]);
        fs::write(&path, before).unwrap();
        assert_value(&root, "kv/damaged", "damaged").await;
    }
    // A damaged entry can be deleted and written again.
    Damage::BitFlip.apply(&path);
    root.delete("kv/damaged").await.unwrap();
    assert_eq!(read(&root, "kv/damaged").await.0, 404);
    assert_eq!(write(&root, "kv/damaged", json!({"n": "new"})).await, 204);
    assert_value(&root, "kv/damaged", "new").await;
}

#[tokio::test]
async fn an_entry_copied_to_another_key_is_refused() {
    let (server, root, _keys) = start_with_secrets(UNCACHED).await;
    let (one, other) = (entry(&store(&server), "damaged"), entry(&store(&server), "sound"));
    fs::copy(other, one).unwrap();
    assert_eq!(read(&root, "kv/damaged").await.0, 500);
    assert_value(&root, "kv/sound", "sound").await;
}

#[tokio::test]
async fn a_damaged_keyring_is_refused_and_can_be_restored() {
    let (mut server, root, keys) = start_with_secrets(FILE).await;
    let path = entry(&store(&server), "keyring");
    for damage in ALL_DAMAGE {
        assert!(server.stop().success());
        let before = damage.apply(&path);
        // The server does not start, or it cannot be unsealed. In both cases, the error names the
        // keyring.
        if server.starts().await {
            let error = server.client(None).unseal(&keys.keys[0]).await.unwrap_err();
            assert_eq!(error.status().unwrap().as_u16(), 500, "the keys are right: {error}");
            let messages = server.log() + &error.to_string();
            assert!(messages.contains("keyring"), "{damage:?}: {error}\n{}", server.log_tail());
            assert!(server.client(None).seal_status().await.unwrap().sealed, "{damage:?}");
            assert_eq!(read(&root, "kv/sound").await.0, 503, "{damage:?}");
            assert!(server.stop().success());
        } else {
            let log = server.log();
            let last_line = log.lines().last().unwrap();
            let whole =
                last_line.contains("\"core/keyring\" is corrupt") && last_line.contains("a backup");
            assert!(whole, "{damage:?}: {last_line}");
        }
        fs::write(&path, before).unwrap();
        server.start_again().await;
        server.unseal(&keys).await;
        assert_value(&root, "kv/sound", "sound").await;
    }
}

#[tokio::test]
async fn damaged_entries_never_cause_wrong_responses() {
    let (mut server, root, keys) = start_with_secrets(UNCACHED).await;
    let token = create_token(&root, json!({"policies": ["default"], "ttl": "1h"})).await;
    let user = server.client(Some(&token));
    assert!(server.stop().success());
    let all = entries(&store(&server));
    assert!(all.len() > 15, "{all:?}");
    for (number, path) in all.iter().enumerate() {
        let damage = ALL_DAMAGE[number % ALL_DAMAGE.len()];
        let before = damage.apply(path);
        let lines = server.log().lines().count();
        let key = key_of(&store(&server), path);
        let opened = if server.starts().await {
            let opened = check_responses(&server, &user, &keys).await;
            assert!(server.stop().success());
            opened
        } else {
            false
        };
        // A damaged secret, token or lease affects only itself. The server reports all other
        // damage.
        let messages: Vec<_> = server.log().lines().skip(lines).map(str::to_owned).collect();
        let is_named = opened || messages.join("\n").contains(&key) || key == STORED_KEYS;
        assert!(is_named, "{key}: {messages:?}");
        let is_user_data =
            ["logical/", "sys/token/id", "sys/expire"].iter().any(|part| key.starts_with(part));
        assert!(opened || !is_user_data, "{key}: {messages:?}");
        // The server may have rewritten or deleted the entry. Then it needs no repair.
        if path.exists() && damage.is_unchanged(path, &before) {
            fs::write(path, before).unwrap();
        }
    }
    server.start_again().await;
    server.unseal(&keys).await;
    assert_value(&root, "kv/sound", "sound").await;
    assert_value(&root, "kv/damaged", "damaged").await;
}

/// Checks that a server with damaged data returns only correct responses or errors. Returns whether
/// the server could be unsealed.
async fn check_responses(server: &TestServer, user: &Client, keys: &InitResult) -> bool {
    let root = server.client(Some(&keys.root_token));
    if server.client(None).unseal(&keys.keys[0]).await.is_err() {
        assert!(server.client(None).seal_status().await.unwrap().sealed);
        return false;
    }
    server.active().await;
    for name in ["damaged", "sound"] {
        let (status, data) = read(&root, &format!("kv/{name}")).await;
        let right = data == json!({ "n": name });
        assert_eq!(status == 200, right, "{name}: {status} {data}\n{}", server.log_tail());
        // The token has no permission, even if entries are damaged.
        assert_ne!(read(user, &format!("kv/{name}")).await.0, 200, "{}", server.log_tail());
    }
    let (status, data) = read(user, "auth/token/lookup-self").await;
    if status == 200 {
        assert_eq!(data["policies"], json!(["default"]));
    }
    assert!(matches!(read(&root, "sys/mounts").await, (200, Value::Object(_)) | (403 | 500, _)));
    true
}
