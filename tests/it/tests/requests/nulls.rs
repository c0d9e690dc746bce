//! Tests of `null` for parameters that cannot be empty. Generated clients send it for unset fields.

use serde_json::{Value, json};

use super::World;

/// Returns `body` with `null` for each of the names, which spaces separate.
fn with_nulls(mut body: Value, names: &str) -> Value {
    for name in names.split(' ') {
        body[name] = Value::Null;
    }
    body
}

#[tokio::test]
async fn null_selects_the_default_of_a_parameter_that_cannot_be_empty() {
    let world = World::with(&["auth/approle", "pki", "ssh", "totp", "transit"]).await;
    world.put("transit/keys/k", json!({})).await;
    world.put("identity/entity", json!({"name": "a"})).await;
    let account = json!({"generate": true, "issuer": "a", "account_name": "b", "qr_size": 0});
    for (path, body, names) in [
        ("auth/approle/role/r", json!({}), "role_id bind_secret_id"),
        ("identity/lookup/entity", json!({"name": "a"}), "id alias_id alias_name"),
        ("pki/roles/r", json!({}), "key_type not_before_bound"),
        ("ssh/config/ca", json!({"key_type": "ed25519"}), "generate_signing_key"),
        ("sys/quotas/rate-limit/q", json!({"rate": 10_000}), "inheritable"),
        ("sys/tools/hash", json!({"input": "ZGV2"}), "algorithm format"),
        ("sys/tools/random", json!({}), "bytes format"),
        ("totp/keys/k", account, "algorithm digits key_size"),
        ("transit/datakey/wrapped/k", json!({}), "bits"),
    ] {
        let reply = world.send("root", &format!("POST {path}"), with_nulls(body, names)).await;
        assert!(matches!(reply.status, 200 | 204), "{path}: {}", reply.status);
    }
    let role = world.json("root", "GET auth/approle/role/r", json!({})).await;
    assert_eq!(role["data"]["bind_secret_id"], true);
}

#[tokio::test]
async fn null_keeps_a_setting_that_cannot_be_empty() {
    let world = World::with(&["auth/azure", "auth/jwt", "auth/ldap", "pki"]).await;
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "a"});
    for (path, body, names) in [
        ("auth/azure/config", json!({"tenant_id": "a", "resource": "b"}), "tenant_id resource"),
        ("auth/jwt/role/r", role, "role_type user_claim"),
        ("auth/ldap/config", json!({"url": "ldap://127.0.0.1:1"}), "url"),
        ("identity/oidc/key/k", json!({"algorithm": "ES256"}), "algorithm"),
        ("identity/oidc/role/r", json!({"key": "k"}), "key"),
        ("pki/config/acme", json!({}), "allowed_issuers allowed_roles default_directory_policy"),
        ("pki/config/auto-tidy", json!({"page_size": 7}), "page_size"),
        ("sys/rotate/config", json!({"max_operations": 2_000_000}), "max_operations"),
    ] {
        let read = format!("GET {path}");
        world.put(path, body).await;
        let before = world.json("root", &read, json!({})).await;
        world.put(path, with_nulls(json!({}), names)).await;
        assert_eq!(world.json("root", &read, json!({})).await["data"], before["data"], "{path}");
    }
}
