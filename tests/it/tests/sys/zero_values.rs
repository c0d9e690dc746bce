//! Tests of the zero values that Go programs always send, in responses and in requests.

use serde_json::{Value, json};

use super::{data, get, refused, set};
use crate::support::TestServer;

/// Covers endpoints that `tests/compare` skips. The fields are those of Vault 2.0.1.
#[tokio::test]
async fn status_endpoints_have_the_zero_values_of_vault() {
    let (_server, root) = TestServer::dev().await;
    for (path, pointer, expected) in [
        ("sys/leader", "/is_self", json!(false)),
        ("sys/leader", "/leader_address", json!("")),
        ("sys/health", "/enterprise", json!(false)),
        ("sys/ha-status", "/nodes/0/clock_skew_ms", json!(0)),
        ("sys/internal/ui/resultant-acl", "/data/chroot_namespace", json!("")),
        ("sys/internal/ui/namespaces", "/data/keys", json!([])),
        ("sys/config/state/sanitized", "/data/pid_file", json!("")),
        ("sys/config/state/sanitized", "/data/disable_performance_standby", json!(false)),
        ("sys/plugins/catalog/secret/kv", "/data/deprecation_status", json!("supported")),
    ] {
        let body: Value = serde_json::from_str(&get(&root, path).await.text).unwrap();
        assert_eq!(body.pointer(pointer), Some(&expected), "{path}: {body}");
    }
}

#[tokio::test]
async fn unsupported_settings_are_read_and_written_as_zero_values() {
    let (_server, root) = TestServer::dev().await;
    for (mount, kind, path) in [
        ("sys/auth/aws", "aws", "auth/aws/config/client"),
        ("sys/auth/ldap", "ldap", "auth/ldap/config"),
        ("sys/mounts/aws", "aws", "aws/config/root"),
    ] {
        set(&root, mount, json!({ "type": kind })).await;
        set(&root, path, json!({"rotation_schedule": null})).await;
        let config = data(&root, path).await;
        assert_eq!(config["rotation_period"], 0, "{path}");
        set(&root, path, config).await;
        refused(&root, path, json!({"rotation_period": 60}), "rotation_period").await;
    }
}

#[tokio::test]
async fn an_empty_crl_expiry_keeps_the_setting() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/mounts/pki", json!({"type": "pki"})).await;
    for expiry in ["48h", ""] {
        set(&root, "pki/config/crl", json!({ "expiry": expiry })).await;
        assert_eq!(data(&root, "pki/config/crl").await["expiry"], "48h");
    }
}
