//! Attacks of one namespace on another. `namespaces/borders.rs` tries all other endpoints.

use client::Client;
use serde_json::json;

use super::{Shared, raw};
use crate::namespaces::{get, put, tenant, text, token, within};

/// Creates the namespaces `NAME` and `NAME-other`. Returns a client for the administrator of each.
async fn neighbours(shared: &Shared, name: &str) -> (Client, Client) {
    let admin = async |name: &str| within(&shared.server, name, &tenant(&shared.root, name).await);
    (admin(name).await, admin(&format!("{name}-other")).await)
}

/// Regression test for CVE-2026-14886 (HCSEC-2026-27).
#[tokio::test]
async fn a_batch_deletes_no_entity_of_another_namespace() {
    let shared = Shared::get().await;
    let (owner, other) = neighbours(&shared, "entities").await;
    let id = text(&owner.write("identity/entity", &json!({})).await.unwrap(), "/data/id");
    for (client, status) in [(&other, 200), (&shared.root, 200), (&owner, 404)] {
        put(client, "identity/entity/batch-delete", json!({ "entity_ids": [id] })).await;
        assert_eq!(get(&owner, &format!("identity/entity/id/{id}")).await, status);
    }
}

/// Regression test for CVE-2026-55774 (GHSA-c36x-h252-g9x2) and CVE-2026-45808.
#[tokio::test]
async fn a_lease_of_another_namespace_is_not_revoked() {
    let shared = Shared::get().await;
    let (owner, other) = neighbours(&shared, "leases").await;
    let name = owner.list("sys/leases/lookup/auth/token/create").await.unwrap().remove(0);
    let id = format!("auth/token/create/{name}");
    for action in ["revoke", "revoke-prefix", "revoke-force", "renew"] {
        for family in ["sys", "sys/leases"] {
            put(&other, &format!("{family}/{action}/{id}"), json!({})).await;
            put(&other, &format!("{family}/{action}/leases/{id}"), json!({})).await;
            put(&other, &format!("{family}/{action}"), json!({ "lease_id": id })).await;
        }
    }
    assert_eq!(put(&other, "sys/leases/lookup", json!({ "lease_id": id })).await, 400);
    assert_eq!(put(&owner, &format!("sys/revoke/{id}"), json!({})).await, 204);
    assert_eq!(get(&owner, "kv/a").await, 403);
}

/// Regression test for CVE-2026-40264 (GHSA-p49j-v9wc-wg57).
#[tokio::test]
async fn an_accessor_of_another_namespace_is_unknown() {
    let shared = Shared::get().await;
    let (owner, other) = neighbours(&shared, "accessors").await;
    let own = owner.read("auth/token/lookup-self").await.unwrap().unwrap();
    let mut body = json!({"accessor": text(&own, "/data/accessor")});
    put(&other, "auth/token/revoke-accessor", body.clone()).await;
    for path in ["auth/token/lookup", "auth/token/renew", "sys/capabilities"] {
        if path == "sys/capabilities" {
            body["paths"] = json!(["kv/a"]);
        }
        let path = format!("{path}-accessor");
        assert!(put(&other, &path, body.clone()).await >= 400, "{path}");
        assert_eq!(put(&owner, &path, body.clone()).await, 200, "{path}");
    }
}

/// Regression test for CVE-2026-55775 (GHSA-mwr2-wmgp-crj6).
#[tokio::test]
async fn a_namespace_has_only_one_name() {
    let shared = Shared::get().await;
    let admin = within(&shared.server, "named", &tenant(&shared.root, "named").await);
    tenant(&shared.root, "named/child").await;
    assert_eq!(put(&admin, "sys/namespaces/api-lock/lock/root", json!({})).await, 404);
    assert_eq!(put(&admin, "sys/namespaces/root", json!({})).await, 400);
    admin.delete("sys/namespaces/root").await.unwrap();
    assert_eq!([get(&admin, "sys/namespaces/root").await, get(&admin, "kv/a").await], [404, 200]);
    let policy = r#"path "*" { capabilities = ["read"] }
                    path "child/*" { capabilities = ["deny"] }"#;
    admin.write("sys/policy/all-but-child", &json!({ "policy": policy })).await.unwrap();
    let reader = token(&admin, "", json!({"policies": ["all-but-child"]})).await;
    for (header, path) in [
        ("named/child", "kv/a"),
        ("named", "child/kv/a"),
        ("root", "named/child/kv/a"),
        ("root/named/child", "kv/a"),
        ("named/root/child", "kv/a"),
        ("named", "root/child/kv/a"),
        ("named//child", "kv/a"),
        ("named/./child", "kv/a"),
        ("named/child/../child", "kv/a"),
        ("named/CHILD", "kv/a"),
        ("named/%63hild", "kv/a"),
        ("named", "%63hild/kv/a"),
        ("named", "child%2Fkv/a"),
        ("nämed", "named/kv/a"),
    ] {
        let head = format!(
            "GET /v1/{path} HTTP/1.1\r\nX-Vault-Token: {reader}\r\nX-Vault-Namespace: {header}"
        );
        raw(&shared.server, &head, "").await.refused(&format!("{header} {path}"), "\"of\"");
    }
}

/// Regression test for CVE-2026-42186 (GHSA-vv66-6rp4-wr4f). The tests of the crate `node` interrupt
/// a deletion with a failing backend and a restart.
#[tokio::test]
async fn a_repeated_deletion_leaves_nothing_of_a_namespace() {
    let shared = Shared::get().await;
    let root = &shared.root;
    let admin = within(&shared.server, "deleted", &tenant(root, "deleted").await);
    let uuid = text(&root.read("sys/namespaces/deleted").await.unwrap().unwrap(), "/data/uuid");
    let folder = format!("sys/raw/namespaces/{uuid}/");
    assert!(!root.list(&folder).await.unwrap().is_empty());
    for _ in 0..2 {
        root.delete("sys/namespaces/deleted").await.unwrap();
    }
    root.write("sys/namespaces/deleted", &json!({})).await.unwrap();
    assert_eq!([get(&admin, "sys/mounts").await, get(root, "deleted/kv/a").await], [403, 404]);
    let is_empty = async |_: &Client| root.list(&folder).await.unwrap().is_empty();
    shared.server.until("delete the data", is_empty).await;
}
