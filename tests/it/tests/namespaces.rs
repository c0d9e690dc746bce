//! Tests of namespaces on a real server.

mod borders;
mod commands;

use std::fs;

use client::{ApiRequest, Client, ClientSettings, Reply};
use serde_json::{Value, json};

use crate::support::TestServer;

/// A policy that allows everything in its namespace and below.
const ADMIN: &str = r#"path "*" {
    capabilities = ["create", "read", "update", "patch", "delete", "list", "scan", "sudo"]
}"#;

/// Returns a client that names a namespace in the header.
pub(crate) fn within(server: &TestServer, namespace: &str, token: &str) -> Client {
    let (namespace, settings) = (namespace.to_owned(), ClientSettings::at(server.url()));
    let settings = ClientSettings { namespace, max_retries: 0, ..settings }.with_token(token);
    Client::from_settings(settings).unwrap()
}

/// Creates a namespace with the policy `admin` and the KV secret `kv/a`, whose value is the path of
/// the namespace. Returns a token with that policy.
pub(crate) async fn tenant(root: &Client, path: &str) -> String {
    let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
    root.write(&format!("{parent}sys/namespaces/{name}"), &json!({})).await.unwrap();
    root.write(&format!("{path}/sys/policy/admin"), &json!({ "policy": ADMIN })).await.unwrap();
    root.write(&format!("{path}/sys/mounts/kv"), &json!({"type": "kv"})).await.unwrap();
    root.write(&format!("{path}/kv/a"), &json!({ "of": path })).await.unwrap();
    token(root, &format!("{path}/"), json!({"policies": ["admin"]})).await
}

/// Creates a token in the namespace with the path `prefix`.
pub(crate) async fn token(client: &Client, prefix: &str, body: Value) -> String {
    let reply = client.write(&format!("{prefix}auth/token/create"), &body).await.unwrap();
    text(&reply, "/auth/client_token")
}

/// Returns the text at a JSON pointer in a response.
pub(crate) fn text(reply: &Reply, pointer: &str) -> String {
    let found = reply.json.as_ref().and_then(|json| json.pointer(pointer)?.as_str());
    found.unwrap_or_else(|| panic!("{pointer}: {:?}", reply.json)).to_owned()
}

pub(crate) async fn get(client: &Client, path: &str) -> u16 {
    client.send(&ApiRequest::get(path)).await.unwrap().status.as_u16()
}

pub(crate) async fn put(client: &Client, path: &str, body: Value) -> u16 {
    client.send(&ApiRequest::put(path, body)).await.unwrap().status.as_u16()
}

#[tokio::test]
async fn the_policies_of_an_ancestor_name_paths_with_the_namespace_in_front() {
    let (server, root) = TestServer::dev().await;
    for path in ["a", "a/b", "a/b/c"] {
        tenant(&root, path).await;
    }
    // The namespaces below have a policy of the same name, which allows everything.
    let policy = r#"path "b/kv/*" { capabilities = ["read"] }
        path "kv/*" { capabilities = ["create", "update"] }
        path "b/sys/capabilities-self" { capabilities = ["update"] }
        path "b/auth/token/create" { capabilities = ["update"] }"#;
    root.write("a/sys/policy/admin", &json!({ "policy": policy })).await.unwrap();
    let reader = token(&root, "a/", json!({"policies": ["admin"]})).await;
    for (header, path) in [("", "a/b/kv/a"), ("a", "b/kv/a"), ("/a/b/", "kv/a")] {
        let client = within(&server, header, &reader);
        assert_eq!(text(&client.read(path).await.unwrap().unwrap(), "/data/of"), "a/b");
        assert_eq!(put(&client, path, json!({"k": "v"})).await, 403);
    }
    let client = within(&server, "a/b", &reader);
    assert_eq!(get(&client, "c/kv/a").await, 403);
    let own = client.write("sys/capabilities-self", &json!({"paths": ["kv/a"]})).await.unwrap();
    assert_eq!(own.data().unwrap()["kv/a"], json!(["read"]));
    assert_eq!(get(&client, "sys/internal/ui/mounts/kv/a").await, 200);
    assert_eq!(get(&client, "sys/internal/ui/mounts/identity").await, 403);
    assert_eq!(put(&client, "auth/token/create", json!({"policies": ["admin"]})).await, 400);
    let seen = within(&server, "a", &reader).read("sys/internal/ui/namespaces").await.unwrap();
    assert_eq!(seen.unwrap().data().unwrap()["keys"], json!(["b/"]));
    let limited = token(&root, "a/", json!({"policies": ["admin"], "num_uses": 2})).await;
    for status in [200, 200, 403] {
        assert_eq!(get(&within(&server, "a/b", &limited), "kv/a").await, status);
    }
    for body in [json!({"policies": ["Root"]}), json!({"id": "custom"})] {
        assert_eq!(put(&root, "a/auth/token/create", body).await, 400);
    }
    let plain = root.write("a/auth/token/create", &json!({})).await.unwrap();
    assert_eq!(plain.member("auth").unwrap()["policies"], json!(["default"]));
}

#[tokio::test]
async fn a_token_ends_with_its_parent_in_another_namespace() {
    let (server, root) = TestServer::dev().await;
    tenant(&root, "a").await;
    tenant(&root, "a/b").await;
    for (action, status) in [("revoke", 403), ("revoke-orphan", 200)] {
        let top = token(&root, "", json!({})).await;
        let admin = json!({"policies": ["admin"]});
        let middle = token(&server.client(Some(&top)), "a/", admin.clone()).await;
        let low = token(&server.client(Some(&middle)), "a/b/", admin).await;
        let batch = json!({"policies": ["admin"], "type": "batch"});
        let batch = token(&server.client(Some(&middle)), "a/b/", batch).await;
        let clients = [&middle, &low, &batch].map(|it| server.client(Some(it)));
        for client in &clients {
            assert_eq!(get(client, "a/b/kv/a").await, 200);
        }
        root.write(&format!("auth/token/{action}"), &json!({ "token": top })).await.unwrap();
        for client in &clients {
            assert_eq!(get(client, "a/b/kv/a").await, status, "{action}");
        }
    }
    // The records of the revoked tokens go too. The tokens of `tenant` and the orphans stay.
    let leases = async |_: &Client| {
        root.list("a/b/sys/leases/lookup/auth/token/create").await.unwrap().len() == 2
    };
    server.until("delete the revoked tokens", leases).await;
}

#[tokio::test]
async fn a_request_about_a_token_finds_its_namespace() {
    let (server, root) = TestServer::dev().await;
    let admin = tenant(&root, "a").await;
    let found = root.write("auth/token/lookup", &json!({ "token": admin })).await.unwrap();
    assert_eq!(text(&found, "/data/namespace_path"), "a/");
    let own = within(&server, "a", "root").read("auth/token/lookup-self").await.unwrap().unwrap();
    assert_eq!(text(&own, "/data/id"), "root");
    for by_root in [false, true] {
        let wrapped = root.with_wrap_ttl("60").read("a/kv/a").await.unwrap().unwrap();
        let wrapping = text(&wrapped, "/wrap_info/token");
        let reply = match by_root {
            true => root.write("sys/wrapping/unwrap", &json!({ "token": wrapping })).await,
            false => server.client(Some(&wrapping)).write("sys/wrapping/unwrap", &json!({})).await,
        };
        assert_eq!(text(&reply.unwrap(), "/data/of"), "a");
        assert_eq!(put(&root, "sys/wrapping/unwrap", json!({ "token": wrapping })).await, 400);
    }
    // The default policy of the root allows unwrapping only there.
    let wrapped = root.with_wrap_ttl("60").read("a/kv/a").await.unwrap().unwrap();
    let plain = server.client(Some(&token(&root, "", json!({"policies": ["default"]})).await));
    let body = json!({"token": text(&wrapped, "/wrap_info/token")});
    assert_eq!(put(&plain, "sys/wrapping/unwrap", body).await, 403);
    let admin = server.client(Some(&admin));
    assert_eq!(put(&admin, "auth/token/revoke-self", json!({})).await, 204);
    assert_eq!(get(&admin, "a/kv/a").await, 403);
}

#[tokio::test]
async fn logins_and_entities_belong_to_their_namespace() {
    let (server, root) = TestServer::dev().await;
    let mut entities = Vec::new();
    for name in ["a", "b"] {
        tenant(&root, name).await;
        let (admin, user) = (within(&server, name, "root"), json!({"password": "right"}));
        admin.write("sys/auth/userpass", &json!({"type": "userpass"})).await.unwrap();
        admin.write("auth/userpass/users/ada", &user).await.unwrap();
        let login = admin.write("auth/userpass/login/ada", &user).await.unwrap();
        let entity = format!("identity/entity/id/{}", text(&login, "/auth/entity_id"));
        entities.push((entity, server.client(Some(&text(&login, "/auth/client_token")))));
    }
    tenant(&root, "a/low").await;
    let (entity, ada) = &entities[0];
    assert_eq!([get(&root, entity).await, get(&root, &format!("b/{entity}")).await], [404, 404]);
    for (change, status) in
        [(json!({}), 403), (json!({"policies": ["admin"]}), 200), (json!({"disabled": true}), 403)]
    {
        root.write(&format!("a/{entity}"), &change).await.unwrap();
        assert_eq!([get(ada, "a/kv/a").await, get(ada, "a/low/kv/a").await], [status; 2]);
        assert_eq!(get(ada, "b/kv/a").await, 403);
    }
}

#[tokio::test]
async fn a_lock_stops_a_namespace_and_its_descendants() {
    const UNLOCK: &str = "sys/namespaces/api-lock/unlock";
    let (server, root) = TestServer::dev().await;
    let (upper, lower) = (tenant(&root, "a").await, tenant(&root, "a/b").await);
    let (admin, below) = (within(&server, "a", &upper), within(&server, "a/b", &lower));
    tenant(&root, "c").await;
    assert_eq!(put(&root, "sys/namespaces/api-lock/lock", json!({})).await, 400);
    let locked = root.write("sys/namespaces/api-lock/lock/a", &json!({})).await.unwrap();
    let key = json!({"unlock_key": text(&locked, "/data/unlock_key")});
    assert_eq!(put(&root, "sys/namespaces/api-lock/lock/a", json!({})).await, 400);
    for client in [&admin, &below, &within(&server, "a", "root")] {
        assert_eq!(get(client, "kv/a").await, 503);
    }
    assert_eq!(get(&server.client(Some(&lower)), "auth/token/lookup-self").await, 503);
    assert_eq!(get(&root, "c/kv/a").await, 200);
    assert_eq!(put(&below, UNLOCK, key.clone()).await, 503);
    // The administrator of the locked namespace has sudo, but needs the key.
    assert_eq!(put(&admin, UNLOCK, json!({})).await, 400);
    assert_eq!(put(&admin, UNLOCK, json!({"unlock_key": "wrong"})).await, 400);
    assert_eq!(put(&admin, UNLOCK, key).await, 204);
    assert_eq!(get(&below, "kv/a").await, 200);
    below.write("sys/namespaces/api-lock/lock", &json!({})).await.unwrap();
    assert_eq!([get(&admin, "kv/a").await, get(&below, "kv/a").await], [200, 503]);
    assert_eq!(put(&admin, &format!("{UNLOCK}/b"), json!({})).await, 200);
    assert_eq!(get(&below, "kv/a").await, 200);
}

#[tokio::test]
async fn bad_input_creates_no_namespace() {
    let (_server, root) = TestServer::dev().await;
    root.write("sys/mounts/deep/kv", &json!({"type": "kv"})).await.unwrap();
    let long = "a".repeat(129);
    for name in ["ROOT", "Sys", "api-lock", "a+b", "a*", "ä", ".a", "a/b", "deep", "secret", &long]
    {
        assert_eq!(put(&root, &format!("sys/namespaces/{name}"), json!({})).await, 400, "{name}");
    }
    let many: serde_json::Map<_, _> = (0..65).map(|it| (it.to_string(), json!("v"))).collect();
    for pairs in [json!({"k": 1}), json!({"": "v"}), json!({"k": "v".repeat(513)}), json!(many)] {
        assert_eq!(put(&root, "sys/namespaces/a", json!({ "custom_metadata": pairs })).await, 400);
    }
    assert_eq!(put(&root, "sys/namespaces/a", json!({"seal": "seal \"shamir\" {}"})).await, 400);
    assert!(root.list("sys/namespaces").await.unwrap().is_empty());
    for level in 0..=10 {
        let status =
            put(&root, &format!("{}sys/namespaces/a", "a/".repeat(level)), json!({})).await;
        assert_eq!(status, if level < 10 { 200 } else { 400 });
    }
    assert_eq!(put(&root, "sys/mounts/a/kv", json!({"type": "kv"})).await, 400);
    assert_eq!(put(&root, "sys/remount", json!({"from": "deep/kv", "to": "a/kv"})).await, 400);
}

#[tokio::test]
async fn only_the_first_mounts_have_quantiles() {
    let (_server, root) = TestServer::dev().await;
    for number in 0..70 {
        assert_eq!(put(&root, &format!("sys/namespaces/n{number}"), json!({})).await, 200);
        assert_eq!(get(&root, &format!("n{number}/sys/mounts")).await, 200);
    }
    assert_eq!(get(&root, "n69/sys/mounts").await, 200);
    let metrics = root.send(&ApiRequest::get("sys/metrics").query("format", "prometheus")).await;
    let metrics = metrics.unwrap().text;
    assert!(metrics.contains("\nvault_route_read_n0_sys_{quantile="));
    assert!(metrics.contains("\nvault_route_read_n0_sys__count 1\n"));
    assert!(!metrics.contains("\nvault_route_read_n69_sys_{quantile="));
    assert!(metrics.contains("\nvault_route_read_n69_sys__count 2\n"));
    assert!(metrics.contains("\nvault_route_read_n69_sys__sum "));
}

#[tokio::test]
async fn namespaces_are_audited_measured_and_restored() {
    let config = r#"storage "inmem" {}
        audit "file" "log" { options { file_path = "{folder}/audit.log" } }"#;
    let (server, root, _) = TestServer::unsealed(config).await;
    let admin = within(&server, "a", &tenant(&root, "a").await);
    let id = text(&root.read("sys/namespaces/a").await.unwrap().unwrap(), "/data/id");
    assert_eq!(get(&root, "a/kv/a").await, 200);
    let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
    let entry: Value = serde_json::from_str(log.lines().last().unwrap()).unwrap();
    assert_eq!(entry["request"]["namespace"], json!({"id": id, "path": "a/"}));
    assert_eq!(entry["request"]["path"], "kv/a");
    assert_eq!(entry["auth"]["policy_results"]["granting_policies"][0]["namespace_id"], "root");
    let metrics = root.send(&ApiRequest::get("sys/metrics").query("format", "prometheus")).await;
    assert!(metrics.unwrap().text.contains("vault_route_read_a_kv_"));
    root.write("sys/rotate", &json!({})).await.unwrap();
    let (file, token) = (server.folder().join("all.snap"), root.settings().token.clone().unwrap());
    let snapshot = |action: &str| {
        let line = format!("operator snapshot {action} {}", file.display());
        commands::run(&server, crate::support::binary(), token.expose(), &line).unwrap()
    };
    snapshot("save");
    root.delete("sys/namespaces/a").await.unwrap();
    tenant(&root, "b").await;
    assert_eq!(get(&admin, "kv/a").await, 404);
    snapshot("restore");
    server.until("serve the restored namespace", async |_| get(&admin, "kv/a").await == 200).await;
    assert_eq!(root.list("sys/namespaces").await.unwrap(), ["a/"]);
}

#[tokio::test]
async fn pages_of_namespaces_are_sorted_by_path() {
    let (_server, root) = TestServer::dev().await;
    for name in ["a", "a-b", "b"] {
        root.write(&format!("sys/namespaces/{name}"), &json!({})).await.unwrap();
    }
    for (after, page) in [("", ["a-b/", "a/"]), ("a-b/", ["a/", "b/"])] {
        let request = ApiRequest::list("sys/namespaces").query("after", after).query("limit", "2");
        assert_eq!(root.send(&request).await.unwrap().data().unwrap()["keys"], json!(page));
    }
}
