//! Tests of a server whose etcd returns with a new cluster ID.

use base64::{Engine, prelude::BASE64_STANDARD};
use client::{ApiRequest, Client};
use serde_json::{Value, json};
use testkit::poll;

use super::store::{Store, StoreKind};
use crate::{
    formats::databases::{etcd_call, etcd_dump},
    support::{TestServer, mount_kv},
};

async fn reports_rollback(client: &Client) -> bool {
    let health = client.send(&ApiRequest::get("sys/health")).await;
    health.is_ok_and(|reply| reply.text.contains("storage-rollback"))
}

#[tokio::test(flavor = "multi_thread")]
async fn older_data_under_a_new_cluster_id_is_a_rollback() {
    let mut etcd = Store::start(StoreKind::Etcd).await;
    let stanza = etcd.stanza("storage").replace("ha_enabled = true", "");
    let (mut server, root, keys) = TestServer::unsealed(&stanza).await;
    let backup = etcd_dump(&etcd);
    mount_kv(&root).await;

    // Between two heartbeats, a health check reads the keys that identify the data.
    let heartbeat = json!({"key": BASE64_STANDARD.encode("/vault/core/in-use")});
    poll::until("the second heartbeat", async || {
        etcd_call(&etcd, "range", &heartbeat)["kvs"][0]["version"].as_str() > Some("1")
    })
    .await;

    etcd.replace_etcd().await;
    server.logged("cannot check for a storage rollback").await;
    root.write("sys/mounts/lost", &json!({"type": "kv"})).await.unwrap_err();
    assert!(etcd_dump(&etcd)[0].is_null());

    let put = |it: &Value| json!({"request_put": {"key": it["key"], "value": it["value"]}});
    let puts: Vec<Value> = backup[0].as_array().unwrap().iter().map(put).collect();
    etcd_call(&etcd, "txn", &json!({"success": puts}));
    server.until("the rollback is reported", reports_rollback).await;
    poll::until("a write succeeds", async || {
        root.write("cubbyhole/a", &json!({"k": "v"})).await.is_ok()
    })
    .await;

    server.restart().await;
    server.unseal(&keys).await;
    server.until("the report survives a restart", reports_rollback).await;
}
