//! Tests of response wrapping and audit entries for raw responses, also of built-in endpoints.

use std::fs;

use serde_json::{Value, json};

use super::{assert_error, get, mount, probes, put, start};
use crate::{
    namespaces::{text, token},
    support::{INMEM, TestServer},
};

#[tokio::test]
async fn no_raw_response_evades_required_wrapping() {
    let (server, root) = start("").await;
    let policy = r#"path "*" { capabilities = ["read", "sudo"] min_wrapping_ttl = "1s" }"#;
    root.write("sys/policy/p", &json!({ "policy": policy })).await.unwrap();
    let courier = server.client(Some(&token(&root, "", json!({"policies": ["p"]})).await));
    let courier = courier.with_wrap_ttl("5m");
    for (path, status, content) in [
        ("probe/answer/raw", 201_u16, "raw"),
        ("sys/in-flight-req", 200, "in-flight-req"),
        ("sys/monitor", 200, ""),
    ] {
        let token = text(&get(&courier, path).await, "/wrap_info/token");
        let inner = put(&root, "sys/wrapping/unwrap", json!({ "token": token })).await;
        assert_eq!(inner.status, status, "{path}");
        assert!(inner.text.contains(content) && !inner.text.contains("http_"), "{}", inner.text);
    }
    let snapshot = "sys/storage/raft/snapshot";
    assert_error(&get(&courier, snapshot).await, 400, "cannot be wrapped");
    assert_eq!(get(&root.with_wrap_ttl("5m"), snapshot).await.status, 200);
    assert!(get(&courier, "identity/oidc/.well-known/keys").await.member("keys").is_some());
}

#[tokio::test]
async fn an_audit_entry_has_the_status_and_the_hashed_body() {
    let device = r#"audit "file" "main" { options { file_path = "{folder}/audit.log" } }"#;
    let (server, root, _) = TestServer::unsealed(&format!("{INMEM}{}{device}", probes(""))).await;
    mount(&root, "probe").await;
    let last = || {
        let log = fs::read_to_string(server.folder().join("audit.log")).unwrap();
        log.lines().last().unwrap().parse::<Value>().unwrap()["response"]["data"].take()
    };
    let hash =
        text(&put(&root, "sys/audit-hash/main", json!({"input": "raw"})).await, "/data/hash");
    get(&root, "probe/answer/raw").await;
    let expected =
        json!({"http_status_code": 201, "http_content_type": "text/plain", "http_raw_body": hash});
    assert_eq!(last(), expected);
    let script = json!({"response": {"data": {"error": "raw", "data": {"a": "raw"}}}});
    put(&root, "probe/script", json!({"value": script.to_string()})).await;
    assert_eq!(last(), json!({"error": hash, "data": {"a": hash}}));
    // A request for wrapping does not hide a refusal.
    let refusal = get(&root.with_wrap_ttl("5m"), "identity/oidc/provider/default/authorize").await;
    assert!(refusal.status == 400 && last()["http_status_code"] == 400, "{}", last());
}
