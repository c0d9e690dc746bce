//! Tests of empty and rarely used settings of mounts and quotas.

use logical::Operation::{Read, Update};
use serde_json::json;

use crate::server::Server;

#[tokio::test]
async fn empty_times_and_lockout_settings_change_nothing() {
    let server = Server::start(&[]).await;
    let times = json!({ "default_lease_ttl": "1m", "max_lease_ttl": "2m" });
    for (path, body) in [
        ("sys/mounts/a", json!({ "type": "kv", "config": times })),
        ("sys/mounts/a/tune", json!({ "default_lease_ttl": "", "max_lease_ttl": "" })),
        ("sys/mounts/a/tune", json!({ "user_lockout_config": null })),
    ] {
        let (status, response) = server.send(server.as_root(Update, path, body)).await;
        assert_eq!(status, 204, "{response}");
    }
    let (_, settings) = server.send(server.as_root(Read, "sys/mounts/a/tune", json!({}))).await;
    assert_eq!(settings["data"]["default_lease_ttl"], 60);
    assert_eq!(settings["data"]["max_lease_ttl"], 120);
}

#[tokio::test]
async fn access_to_external_entropy_is_rejected() {
    let server = Server::start(&[]).await;
    let mount = json!({ "type": "kv", "external_entropy_access": true });
    let (status, body) = server.send(server.as_root(Update, "sys/mounts/a", mount)).await;
    assert_eq!(status, 400);
    assert_eq!(body["errors"][0], "external_entropy_access is not supported; leave it out");
}

#[tokio::test]
async fn an_empty_rate_is_zero() {
    let server = Server::start(&[]).await;
    for (quota, expected) in
        [(json!({ "rate": "" }), 400), (json!({ "rate": 5, "secondary_rate": "" }), 204)]
    {
        let (status, response) =
            server.send(server.as_root(Update, "sys/quotas/rate-limit/a", quota)).await;
        assert_eq!(status, expected, "{response}");
    }
}
