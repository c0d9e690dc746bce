//! Tests that revocations, deletions and tidy operations use the reserve of a full disk.

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::{mount::Disk, read, write};
use crate::support::{TestServer, cluster_listener};

#[tokio::test]
async fn a_full_file_storage_revokes_and_deletes() {
    check("file", "size=8m", 0).await;
}

#[tokio::test]
async fn an_almost_full_raft_storage_revokes_and_deletes() {
    check("raft", "size=224m", 100 << 20).await;
}

async fn check(storage: &str, options: &str, free_bytes: u64) {
    let Some(disk) = Disk::mount(options) else { return };
    let config = format!("storage \"{storage}\" {{ path = \"{}/data\" }}\n", disk.path().display());
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    let serial = populate(&server, &root).await;
    let reply =
        root.write("auth/token/create/staff", &json!({"entity_alias": "ada"})).await.unwrap();
    let login = reply.member("auth").unwrap();
    let ada = server.client(login["client_token"].as_str());
    assert_eq!(write(&ada, "auth/token/create", json!({"id": "script"})).await, 200);
    let filler = disk.leave_bytes(free_bytes);
    let put = |path: &str, body: Value| ApiRequest::put(path, body);
    for request in [
        ApiRequest::delete("sys/policies/acl/old"),
        put("auth/token/revoke-orphan", json!({"token": "first"})),
        put("auth/token/revoke", json!({"token": "second"})),
        put("auth/token/revoke-entity", json!({"entity": login["entity_id"]})),
        put("pki/revoke", json!({"serial_number": serial})),
        put("v2/destroy/a", json!({"versions": [1]})),
        ApiRequest::delete("v2/data/b"),
        ApiRequest::delete("sys/mounts/old"),
        put("identity/entity/name/a", json!({"disabled": "true", "policies": []})),
        put("sys/namespaces/api-lock/lock/team", json!({})),
        put("sys/namespaces/api-lock/unlock/team", json!({})),
    ] {
        let is_full = async |_: &Client| {
            disk.leave_bytes(free_bytes);
            // The name of a secret gives no access to the reserve.
            let reply = root.send(&put("v2/data/revoke", json!({"data": {}}))).await.unwrap();
            reply.text.contains("must free or add space")
        };
        server.until("refuse other writes", is_full).await;
        let reply = root.send(&request).await.unwrap();
        assert!(reply.status.is_success(), "{}\n{}", reply.text, server.log_tail());
    }
    filler.remove();
    server.kill_and_restart().await;
    server.unseal(&keys).await;
    for (token, status) in
        [("first", 403), ("orphan", 200), ("second", 403), ("child", 403), ("script", 403)]
    {
        let client = server.client(Some(token));
        assert_eq!(read(&client, "auth/token/lookup-self").await.0, status, "{token}");
    }
    for path in ["sys/policies/acl/old", "v2/data/a", "v2/data/b", "old/a"] {
        assert_eq!(read(&root, path).await.0, 404, "{path}");
    }
    assert_eq!(read(&root, "identity/entity/name/a").await.1["disabled"], true);
    assert_eq!(root.list("pki/certs/revoked").await.unwrap().len(), 1);
}

/// Creates what the test removes, on a replication primary. Returns a certificate's serial number.
async fn populate(server: &TestServer, root: &Client) -> Value {
    for (path, body) in [
        ("sys/policies/acl/old", json!({"policy": "path \"a\" {}"})),
        ("sys/mounts/old", json!({"type": "kv"})),
        ("identity/entity/name/a", json!({})),
        ("auth/token/roles/staff", json!({"allowed_entity_aliases": "ada"})),
        ("sys/namespaces/team", json!({})),
        ("old/a", json!({"n": "1"})),
        ("sys/mounts/v2", json!({"type": "kv", "options": {"version": "2"}})),
        ("v2/data/a", json!({"data": {"n": "1"}})),
        ("v2/data/b", json!({"data": {"n": "1"}})),
        ("sys/mounts/pki", json!({"type": "pki"})),
        ("pki/root/generate/internal", json!({"common_name": "ca", "key_type": "ec"})),
        ("pki/roles/any", json!({"allow_any_name": true, "key_type": "ec", "ttl": "1h"})),
        ("sys/replication/dr/primary/enable", json!({})),
    ] {
        root.write(path, &body).await.unwrap();
    }
    for (parent, child) in [("first", "orphan"), ("second", "child")] {
        assert_eq!(write(root, "auth/token/create", json!({"id": parent})).await, 200);
        let parent = server.client(Some(parent));
        assert_eq!(write(&parent, "auth/token/create", json!({"id": child})).await, 200);
    }
    let issue = ApiRequest::put("pki/issue/any", json!({"common_name": "a"}));
    root.send(&issue).await.unwrap().data().unwrap()["serial_number"].clone()
}

#[tokio::test]
async fn a_full_file_storage_tidies_and_trims() {
    let Some(disk) = Disk::mount("size=8m") else { return };
    let config = format!("storage \"file\" {{ path = \"{}/data\" }}\n", disk.path().display());
    let (server, root, _) = TestServer::unsealed_with_listener(&config, &cluster_listener()).await;
    let issuer = |ttl| json!({"common_name": ttl, "key_type": "ec", "ttl": ttl});
    for (path, body) in [
        ("sys/mounts/pki", json!({"type": "pki"})),
        ("pki/root/generate/internal", issuer("1h")),
        ("pki/root/generate/internal", issuer("2s")),
        ("sys/mounts/transit", json!({"type": "transit"})),
        ("transit/keys/a", json!({})),
        ("transit/keys/a/rotate", json!({})),
        (
            "transit/keys/a/config",
            json!({"min_encryption_version": 2, "min_decryption_version": 2}),
        ),
    ] {
        root.write(path, &body).await.unwrap();
    }
    // The second issuer and its safety buffer must have expired.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;

    let tidy = json!({"tidy_expired_issuers": true, "issuer_safety_buffer": 1});
    for (path, body) in
        [("transit/keys/a/trim", json!({"min_available_version": 2})), ("pki/tidy", tidy)]
    {
        let is_full = async |_: &Client| {
            disk.leave_bytes(0);
            // A write that also grants access gets no reserve.
            let entity = json!({"disabled": true, "policies": ["a"]});
            let reply = root.send(&ApiRequest::put("identity/entity", entity)).await.unwrap();
            reply.text.contains("must free or add space")
        };
        server.until("refuse other writes", is_full).await;
        root.write(path, &body).await.unwrap();
    }

    let is_tidy = async |_: &Client| read(&root, "pki/tidy-status").await.1["state"] == "Finished";
    server.until("finish the tidy operation", is_tidy).await;
    assert_eq!(root.list("pki/issuers").await.unwrap().len(), 1);
}
