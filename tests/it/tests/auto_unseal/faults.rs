//! Test of a server whose KMS fails in many ways while the server runs.

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use super::kms::Kms;
use crate::support::{FILE, TestServer, free_address, one_recovery_key};

const SECRET: &str = "canary-client-secret-3f7a";

#[tokio::test]
async fn each_fault_of_a_kms_is_logged_with_its_cause() {
    let kms = Kms::azure().await;
    kms.change("PUT", &json!({ "applications": { "app": { "secret": SECRET } } }));
    let seal = kms.stanza(&format!(
        " client_id = \"app\"\n client_secret = \"{SECRET}\"\n health_check_interval = \"50ms\"\n \
         health_check_interval_unhealthy = \"50ms\"\n health_check_timeout = \"1s\"\n"
    ));
    let text = format!("{FILE}{seal}");
    let server = TestServer::launch_at(free_address(), &text, "", kms.variables.clone());
    server.ready().await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;
    let root = server.client(Some(&keys.root_token));

    let fault = |operation: &str, fault: Value| json!({ "faults": { operation: fault } });
    let refusal = |status: u16| json!({ "status": status, "message": "A reason." });
    let revoked =
        json!({ "token_secret": "another", "applications": { "app": { "secret": "new" } } });
    let renewed = json!({ "applications": { "app": { "secret": SECRET } } });
    let none = json!({ "faults": {} });
    let disabled = |disabled: bool| json!({ "attributes": { "enabled": !disabled } });
    for (method, begin, end, cause) in [
        ("PUT", fault("wrapkey", refusal(403)), none.clone(), "A reason (status 403)"),
        ("PUT", fault("unwrapkey", refusal(404)), none.clone(), "A reason (status 404)"),
        ("PUT", fault("wrapkey", refusal(429)), none.clone(), "A reason (status 429)"),
        ("PUT", fault("wrapkey", refusal(500)), none.clone(), "A reason (status 500)"),
        ("PUT", fault("wrapkey", json!({ "delay": 2 })), none, "no response before the deadline"),
        ("PUT", revoked, renewed, "Invalid client secret"),
        ("PATCH", disabled(true), disabled(false), "not allowed on a disabled key"),
    ] {
        kms.change(method, &begin);
        wait_for_health(&server, false, cause).await;
        kms.change(method, &end);
        wait_for_health(&server, true, cause).await;
    }
    kms.link.down();
    wait_for_health(&server, false, "vault-kv-0000-autounseal").await;
    // The server continues to work.
    let health = root.health().await.unwrap();
    assert_eq!(health.status.as_u16(), 200);
    assert!(health.text.contains("\"seal_healthy\":false"), "{}", health.text);
    let metrics = root.send(&ApiRequest::get("sys/metrics")).await.unwrap().text;
    for name in ["seal_unreachable_time", "seal_encrypt_error", "seal_decrypt_time"] {
        assert!(metrics.contains(name), "{name}\n{metrics}");
    }
    kms.link.pass();
    wait_for_health(&server, true, "the end").await;

    let sanitized = root.send(&ApiRequest::get("sys/config/state/sanitized")).await.unwrap().text;
    assert!(sanitized.contains("azurekeyvault") && !sanitized.contains(SECRET), "{sanitized}");
    assert!(!server.log().contains(SECRET));
}

/// Waits until the server reports whether its seal works, and until the log tells the same. For a
/// fault, the log must name the seal, the key and the cause.
async fn wait_for_health(server: &TestServer, is_healthy: bool, cause: &str) {
    let expected = if is_healthy {
        vec!["works again"]
    } else {
        vec!["does not work", "key \"vault-kv-0000-autounseal\"", cause]
    };
    let reports = async |client: &Client| {
        let reply = client.send(&ApiRequest::get("sys/seal-backend-status")).await.unwrap();
        let status: Value = serde_json::from_str(&reply.text).unwrap();
        assert_eq!(status["healthy"] == false, status["unhealthy_since"].is_string());
        let log = server.log();
        let line = log.lines().rfind(|line| line.contains("the seal \"azurekeyvault\""));
        let line = line.unwrap_or_default();
        status["healthy"] == is_healthy && expected.iter().all(|text| line.contains(text))
    };
    server.until(&format!("report {expected:?} ({cause})"), reports).await;
}
