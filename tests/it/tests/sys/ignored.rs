//! Tests that a parameter without effect gets a warning, unless its value is empty.

use client::ApiRequest;
use serde_json::json;

use super::{get, put, set};
use crate::support::TestServer;

#[tokio::test]
async fn parameters_without_effect_get_a_warning() {
    let (_server, root) = TestServer::dev().await;
    for kind in ["ssh", "totp", "transit"] {
        let config = json!({"force_no_cache": false, "options": null, "max_lease_ttl": "system"});
        let body = json!({"type": kind, "seal_wrap": false, "config": config});
        assert_eq!(put(&root, &format!("sys/mounts/{kind}"), body).await.status, 204);
    }
    set(&root, "transit/keys/k", json!({})).await;
    let again = put(&root, "transit/keys/k", json!({"type": "aes256-gcm96"})).await;
    assert!(!again.text.contains("no effect"), "{}", again.text);
    let batch = json!([{"input": "", "plaintext": ""}]);
    let lockout = json!({"user_lockout_config": {"lockout_threshold": 2}});
    let otp = json!({"key_type": "otp", "default_user": "a", "allowed_users_template": true});
    let url = "otpauth://totp/a?secret=MFRGGZDF";
    for (path, body, name) in [
        ("sys/mounts/a", json!({"type": "kv", "seal_wrap": true}), "seal_wrap"),
        ("sys/mounts/b", json!({"type": "kv", "max_lease_ttl": "1h"}), "max_lease_ttl"),
        ("sys/mounts/c", json!({"type": "kv", "config": [{"max_ttl": "1h"}]}), "max_ttl"),
        ("sys/mounts/a/tune", json!({"allowed_managed_keys": "a"}), "allowed_managed_keys"),
        ("sys/mounts/a/tune", json!({"identity_token_key": "a"}), "identity_token_key"),
        ("sys/auth/u", json!({"type": "userpass", "config": lockout}), "user_lockout_config"),
        ("sys/auth/u/tune", json!({"user_lockout_config": {"threshold": 2}}), "threshold"),
        ("identity/entity/name/a", json!({"id": "b"}), "id"),
        ("identity/group/name/a", json!({"id": "b"}), "id"),
        ("identity/entity/name/a", json!({"external_id": "b"}), "external_id"),
        ("identity/group/name/a", json!({"scim_client_id": "b"}), "scim_client_id"),
        ("secret/data/a", json!({"data": {}, "options": {"max_versions": 2}}), "max_versions"),
        ("transit/keys/k", json!({"exportable": true}), "exportable"),
        ("transit/cache-config", json!({"size": 10}), "size"),
        ("transit/encrypt/k", json!({"batch_input": batch, "plaintext": "YQ=="}), "plaintext"),
        ("transit/hmac/k", json!({"batch_input": batch, "input": "YQ=="}), "input"),
        ("ssh/roles/r", otp, "allowed_users_template"),
        ("totp/keys/k", json!({"url": url, "key": "MZXW6YTB"}), "key"),
    ] {
        let reply = put(&root, path, body).await.check().unwrap();
        assert!(reply.status == 204 || reply.data().is_some(), "{path}: {reply:?}");
        let warnings = format!("{:?} {:?}", reply.member("warnings"), reply.header_warning());
        assert!(warnings.contains(name) && warnings.contains("no effect"), "{path}: {warnings}");
    }
    assert_eq!(get(&root, "sys/mounts/a").await.data().unwrap()["seal_wrap"], true);
}

#[tokio::test]
async fn null_is_accepted_for_a_setting_that_cannot_change() {
    let (_server, root) = TestServer::dev().await;
    let members = json!({"type": "external", "member_entity_ids": null, "member_group_ids": null});
    set(&root, "identity/group/name/a", members).await;
    for mount in ["mounts/secret", "mounts/cubbyhole", "auth/token"] {
        let body = json!({"token_type": null, "description": null, "listing_visibility": null});
        assert_eq!(put(&root, &format!("sys/{mount}/tune"), body).await.status, 204, "{mount}");
    }
}

#[tokio::test]
async fn a_path_that_matches_no_request_gets_a_warning() {
    let (_server, root) = TestServer::dev().await;
    for path in ["secret//a", "secret/../sys/seal", "secret/a\u{200b}"] {
        let reply = put(&root, "sys/quotas/rate-limit/q", json!({"rate": 1, "path": path})).await;
        assert!(
            reply.status == 204 && reply.header_warning().unwrap().contains("matches no request")
        );
        for tool in ["sys/policies/explain", "sys/policies/who-can"] {
            let reply = put(&root, tool, json!({ "path": path })).await;
            assert!(reply.data().unwrap()["hints"].to_string().contains("matches no request"));
        }
    }
}

#[tokio::test]
async fn parameters_of_missing_features_are_reported_as_ignored() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/mounts/transit", json!({"type": "transit"})).await;
    let reply = put(&root, "transit/keys/k", json!({"external_key_ref": "hsm:k"})).await;
    assert_eq!(reply.ignored_parameters(), Some("external_key_ref"));
    set(&root, "cubbyhole/a", json!({"a": "b"})).await;
    let request = ApiRequest::get("cubbyhole/a").query("read_snapshot_id", "1");
    assert_eq!(root.send(&request).await.unwrap().ignored_parameters(), Some("read_snapshot_id"));
}
