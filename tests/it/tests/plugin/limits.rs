//! Tests of what a server does with the limits that a storage backend declares.

use std::{fs::File, path::Path};

use client::{ApiRequest, Client, InitRequest, InitResult, Reply, Transfer};
use serde_json::{Value, json};

use super::projects::{Projects, plugin_stanza};
use crate::support::{TestServer, Variables, create_token, free_address};

mod refusals;
mod shared;

// The minimums of `docs/reference/plugins/sdk.md`.
const KEY: usize = 255;
const VALUE: usize = 64 << 10;
const WRITES: usize = 32;
const BYTES: usize = 128 << 10;

const SNAPSHOT: &str = "sys/storage/raft/snapshot";

/// Builds a storage that takes its limits from the variables of [`limits`]. Returns its path.
fn build(projects: &Projects) -> String {
    projects.modified_storage(&[
        (".max_batch_ops = BATCH_OPS_MAX", r#".max_batch_ops = atol(getenv("WRITES"))"#),
        (".max_batch_bytes = 8u << 20", r#".max_batch_bytes = atol(getenv("BYTES"))"#),
        (".max_key_bytes = 2048", r#".max_key_bytes = atol(getenv("KEY"))"#),
        (".max_value_bytes = 1u << 20", r#".max_value_bytes = atol(getenv("VALUE"))"#),
    ])
}

fn limits(key: usize, value: usize, writes: usize, bytes: usize) -> Variables {
    let all = [("KEY", key), ("VALUE", value), ("WRITES", writes), ("BYTES", bytes)];
    all.map(|(name, limit)| (name, limit.to_string())).into()
}

async fn start(file: &str, limits: Variables) -> TestServer {
    let plugin = plugin_stanza("storage", "c-storage", Path::new(file), "trust = \"full\"");
    let config = format!("{plugin}storage \"c-storage\" {{}}\n");
    let server = TestServer::launch_at(free_address(), &config, "", limits);
    server.ready().await;
    server
}

async fn save(root: &Client, path: &Path) {
    let file = File::create(path).unwrap();
    let saved = root.transfer(&ApiRequest::get(SNAPSHOT), Transfer::Download(&file)).await;
    saved.unwrap().check().unwrap();
}

async fn restore(root: &Client, endpoint: &str, path: &Path) -> Reply {
    let (request, file) = (ApiRequest::post(endpoint, Value::Null), File::open(path).unwrap());
    root.transfer(&request, Transfer::Upload(&file)).await.unwrap()
}

/// Sends a write that must succeed, and returns its reply.
async fn write(client: &Client, path: &str, body: Value) -> Reply {
    client.write(path, &body).await.unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn text(reply: &Reply, member: &str, field: &str) -> String {
    reply.member(member).unwrap()[field].as_str().unwrap().to_owned()
}

/// Uses secrets engines, auth methods, identities and tokens in the namespace `team`, whose keys
/// are the longest.
async fn use_namespace(server: &TestServer, root: &Client) {
    write(root, "sys/namespaces/team", json!({})).await;
    let team = root.with_header("X-Vault-Namespace", "team");
    for kind in ["kv-v2", "transit", "pki"] {
        write(&team, &format!("sys/mounts/{kind}"), json!({"type": kind})).await;
    }
    for kind in ["userpass", "approle"] {
        write(&team, &format!("sys/auth/{kind}"), json!({"type": kind})).await;
    }

    // Random text, because the engine compresses large secrets.
    let large: String = (0..1200).map(|_| crypto::random::uuid()).collect();
    for value in [large.as_str(), "small", large.as_str()] {
        write(&team, "kv-v2/data/app/database", json!({"data": {"k": value}})).await;
    }
    write(&team, "transit/keys/app", json!({})).await;
    write(&team, "transit/keys/app/rotate", json!({})).await;
    let name = json!({"common_name": "a.example.com", "key_type": "ec", "ttl": "24h"});
    write(&team, "pki/root/generate/internal", name).await;
    let role = json!({"allow_any_name": true, "key_type": "ec", "generate_lease": true});
    write(&team, "pki/roles/web", role).await;

    let policy = r#"path "*" { capabilities = ["create", "read", "update"] }"#;
    write(&team, "sys/policies/acl/app", json!({"policy": policy})).await;
    write(&team, "auth/approle/role/app", json!({"token_policies": "app"})).await;
    let role = team.read("auth/approle/role/app/role-id").await.unwrap().unwrap();
    let secret = write(&team, "auth/approle/role/app/secret-id", json!({})).await;
    let (role, secret) = (text(&role, "data", "role_id"), text(&secret, "data", "secret_id"));
    let login = json!({"role_id": role, "secret_id": secret});
    let login = write(&team, "auth/approle/login", login).await;
    let members = json!({"member_entity_ids": [text(&login, "auth", "entity_id")]});
    write(&team, "identity/group/name/apps", members).await;

    let token = text(&login, "auth", "client_token");
    let app = server.client(Some(&token)).with_header("X-Vault-Namespace", "team");
    write(&app, "cubbyhole/note", json!({"k": "v"})).await;
    write(&app, "pki/issue/web", json!({"common_name": "b.example.com", "ttl": "1h"})).await;
    app.with_wrap_ttl("1m").read("kv-v2/data/app/database").await.unwrap().unwrap();
    // The revocation of these tokens needs several batches.
    for _ in 0..10 {
        create_token(&app, json!({})).await;
    }
    write(&team, "auth/token/revoke", json!({"token": token})).await;
    team.delete("sys/mounts/pki").await.unwrap();
}

/// Initializes a server, and runs the usual tasks of clients and operators.
async fn check_usual_tasks(server: &TestServer) {
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));

    // A rejected write must not keep later ones from being applied.
    write(&root, "sys/mounts/kv", json!({"type": "kv"})).await;
    let large = ApiRequest::put("kv/large", json!({"k": "v".repeat(2 * VALUE)}));
    let refused = root.send(&large).await.unwrap();
    assert_eq!(refused.status, 413, "{}", refused.text);
    let remedy = r#"the storage \"c-storage\" has this limit, so store less data""#;
    for words in ["put failed due to value being too large", remedy] {
        assert!(refused.text.contains(words), "{}", refused.text);
    }

    use_namespace(server, &root).await;
    write(&root, "sys/rotate", json!({})).await;
    write(&root, "kv/a", json!({"k": "saved"})).await;

    let snapshot = server.folder().join("a.snap");
    save(&root, &snapshot).await;
    write(&root, "kv/a", json!({"k": "later"})).await;
    restore(&root, SNAPSHOT, &snapshot).await.check().unwrap();
    server.active().await;

    let begun = write(&root, "sys/rekey/init", json!({"secret_shares": 1, "secret_threshold": 1}));
    let entered = json!({"key": keys.keys[0], "nonce": begun.await.member("nonce")});
    let rekeyed = write(&root, "sys/rekey/update", entered).await;
    write(&root, "sys/seal", json!({})).await;
    let new = serde_json::from_value(rekeyed.member("keys").unwrap().clone()).unwrap();
    server.unseal(&InitResult { keys: new, ..keys }).await;

    assert_eq!(text(&root.read("kv/a").await.unwrap().unwrap(), "data", "k"), "saved");
    root.read("team/kv-v2/data/app/database").await.unwrap().unwrap();
    root.delete("sys/namespaces/team").await.unwrap();
    let is_deleted = async |_: &Client| root.list("sys/namespaces").await.unwrap().is_empty();
    server.until("delete the namespace", is_deleted).await;
}

/// Runs the usual tasks with each pair of batch limits, and the lowest limits of an entry.
async fn check_batches(pairs: &[(usize, usize)]) {
    let projects = Projects::new();
    let file = build(&projects);
    for &(writes, bytes) in pairs {
        eprintln!("batches of {writes} writes and {bytes} bytes");
        let server = start(&file, limits(KEY, VALUE, writes, bytes)).await;
        check_usual_tasks(&server).await;

        let is_too_small = writes > 1 && (writes < WRITES || bytes < BYTES);
        assert_eq!(server.log().contains("using a journal instead"), is_too_small);
    }
}

#[tokio::test]
async fn a_server_on_the_minimums_does_the_usual_tasks_with_batches_and_with_the_journal() {
    check_batches(&[(WRITES, BYTES), (2, KEY + VALUE)]).await;
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn no_batch_limit_is_worse_than_single_writes() {
    let by_writes = [1, 2, 3, 4, 8, 16, WRITES - 1, WRITES, WRITES + 1].map(|it| (it, 8 << 20));
    let by_bytes = [KEY + VALUE, BYTES - 1, BYTES].map(|it| (1000, it));
    check_batches(&[&by_writes[..], &by_bytes, &[(1, KEY + VALUE)]].concat()).await;
}

#[tokio::test]
async fn the_journal_rejects_a_value_that_fits_into_no_batch() {
    let projects = Projects::new();
    let server = start(&build(&projects), limits(2048, 1 << 20, 1, KEY + VALUE)).await;
    check_usual_tasks(&server).await;
}
