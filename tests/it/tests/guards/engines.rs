//! Guards of the PKI and SSH secrets engines.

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
