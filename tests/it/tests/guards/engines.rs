//! Guards of the PKI and SSH secrets engines.

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use crate::support::TestServer;

/// Sends a request that must get this status, and returns the warnings of its body and its header.
async fn warnings(root: &Client, request: ApiRequest, status: u16) -> String {
    let reply = root.send(&request).await.unwrap();
    assert_eq!(reply.status, status, "{}", reply.text);
    let listed = reply.member("warnings").and_then(Value::as_array).into_iter().flatten();
    listed.filter_map(Value::as_str).chain(reply.notice()).collect()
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
