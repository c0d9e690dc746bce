//! Guards of the PKI and SSH secrets engines.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::{ApiRequest, Client};
use serde_json::{Value, json};

use crate::support::TestServer;

/// Sends a request that must get this status, and returns the warnings of its body and its header.
async fn warnings(root: &Client, request: ApiRequest, status: u16) -> String {
    let reply = root.send(&request).await.unwrap();
    assert_eq!(reply.status, status, "{}", reply.text);
    let listed = reply.member("warnings").and_then(Value::as_array).into_iter().flatten();
    listed.filter_map(Value::as_str).chain(reply.header_warning()).collect()
}

/// Starts a server with the mounts `pki` and `ssh`, each with an issuer.
async fn start() -> (TestServer, Client) {
    let (server, root) = TestServer::dev().await;
    root.write("sys/mounts/pki", &json!({"type": "pki"})).await.unwrap();
    let ca = json!({"common_name": "CA", "key_type": "ec", "not_after": "2090-01-01T00:00:00Z"});
    root.write("pki/root/generate/internal", &ca).await.unwrap();
    root.write("sys/mounts/ssh", &json!({"type": "ssh"})).await.unwrap();
    root.write("ssh/config/ca", &json!({"key_type": "ed25519"})).await.unwrap();
    (server, root)
}

#[tokio::test]
async fn not_after_beyond_the_maximum_ttl_gets_a_warning() {
    let (_server, root) = start().await;
    let write =
        async |path: &str, body: Value| warnings(&root, ApiRequest::put(path, body), 200).await;
    let said = write("pki/roles/a", json!({"key_type": "ec", "max_ttl": "1h"})).await;
    assert!(said.contains("patch pki/roles/a not_after_bound=ttl-limited"), "{said}");
    let order = json!({"common_name": "localhost", "not_after": "2080-01-01T00:00:00Z"});
    assert!(write("pki/issue/a", order.clone()).await.contains("exceeds the maximum TTL of 1h"));

    let long = json!({"key_type": "ec", "max_ttl": "876000h", "not_after_bound": "permit"});
    assert_eq!(write("pki/roles/b", long).await, "");
    assert_eq!(write("pki/issue/b", order.clone()).await, "");
    let remedy = ApiRequest::patch("pki/roles/a", json!({"not_after_bound": "ttl-limited"}));
    assert_eq!(warnings(&root, remedy, 200).await, "");
    warnings(&root, ApiRequest::put("pki/issue/a", order), 400).await;
}

#[tokio::test]
async fn an_ssh_role_can_enforce_its_critical_options() {
    let (_server, root) = start().await;
    let order = |options: Value| {
        ApiRequest::put("ssh/issue/a", json!({"key_type": "ed25519", "critical_options": options}))
    };
    for enforces in [None, Some(false), Some(true)] {
        let role = json!({
            "key_type": "ca", "allow_user_certificates": true, "allow_empty_principals": true,
            "default_critical_options": {"force-command": "uptime"},
            "enforce_default_critical_options": enforces,
        });
        let said = warnings(&root, ApiRequest::put("ssh/roles/a", role), 204).await;
        assert_eq!(said.contains("A client can remove"), enforces.is_none(), "{said}");
        let issued = root.send(&order(json!({"source-address": "10.0.0.0/8"}))).await.unwrap();
        let line = issued.data().unwrap()["signed_key"].as_str().unwrap();
        let bytes = STANDARD.decode(line.split_whitespace().nth(1).unwrap()).unwrap();
        let certificate = String::from_utf8_lossy(&bytes);
        assert!(certificate.contains("10.0.0.0/8"));
        assert_eq!(certificate.contains("uptime"), enforces == Some(true));
    }
    warnings(&root, order(json!({"force-command": "sh"})), 400).await;
    assert_eq!(warnings(&root, order(json!({"force-command": "uptime"})), 200).await, "");
}

#[tokio::test]
async fn a_partial_write_names_the_restrictions_that_it_resets() {
    let (_server, root) = start().await;
    let ca = json!({"key_type": "ca", "allow_user_certificates": true});
    let otp = json!({"key_type": "otp", "default_user": "a"});
    for (path, status, partial, field, strict, lax) in [
        ("pki/roles/a", 200, json!({}), "allow_ip_sans", "false", "true"),
        ("pki/roles/b", 200, json!({"not_after_bound": "forbid"}), "max_ttl", "1h", "0"),
        ("pki/issuer/default", 200, json!({}), "usage", "read-only", "issuing-certificates"),
        ("ssh/roles/a", 204, ca, "max_ttl", "1h", "0"),
        ("ssh/roles/b", 204, otp, "exclude_cidr_list", "10.0.0.0/8", ""),
    ] {
        let write = async |body: Value| warnings(&root, ApiRequest::put(path, body), status).await;
        for value in [strict, lax, strict] {
            let mut body = partial.clone();
            body[field] = json!(value);
            assert_eq!(write(body).await, "", "{path}");
        }
        let said = write(partial.clone()).await;
        assert!(said.contains("omitted") && said.contains(field), "{path}: {said}");
        assert_eq!(write(partial).await, "", "{path}");
    }
}

#[tokio::test]
async fn the_deletion_of_an_unknown_issuer_or_key_says_that_nothing_matched() {
    let (_server, root) = start().await;
    for (folder, status) in [("pki/issuer", 200), ("pki/key", 204), ("ssh/issuer", 204)] {
        let said = warnings(&root, ApiRequest::delete(format!("{folder}/DEFAULT")), status).await;
        assert!(said.contains("matched, so nothing was"), "{folder}: {said}");
        let reply = root.send(&ApiRequest::delete(format!("{folder}/default"))).await.unwrap();
        assert!(!format!("{:?}", reply.check().unwrap()).contains("matched"), "{folder}");
    }
}

#[tokio::test]
async fn an_issuer_that_expires_soon_is_a_health_condition() {
    let (server, root, keys) = TestServer::unsealed(crate::support::INMEM).await;
    root.write("sys/mounts/pki", &json!({"type": "pki"})).await.unwrap();
    for (name, age) in [("fresh", "30s"), ("ending", "2400h"), ("retired", "2400h")] {
        let ca = json!({
            "common_name": name, "issuer_name": name, "key_type": "ec", "ttl": "24h",
            "not_before_duration": age,
        });
        root.write("pki/root/generate/internal", &ca).await.unwrap();
    }
    let usage = json!({"usage": "crl-signing,ocsp-signing"});
    warnings(&root, ApiRequest::patch("pki/issuer/retired", usage), 200).await;
    // A node checks at once when it becomes active.
    root.write("sys/seal", &json!({})).await.unwrap();
    server.unseal(&keys).await;
    let report =
        async || root.send(&ApiRequest::get("sys/ha-status/connectivity")).await.unwrap().text;
    server
        .until("report the issuer", async |_| report().await.contains("issuer ending expires"))
        .await;
    let text = report().await;
    assert!(!text.contains("issuer fresh") && !text.contains("issuer retired"), "{text}");
}
