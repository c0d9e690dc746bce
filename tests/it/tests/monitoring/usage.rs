//! Tests of the metrics that count responses, tokens and secrets.

use std::fs::File;

use client::{ApiRequest, Client, Method, Transfer};
use serde_json::json;
use testkit::poll::retry_async;

use super::metrics;
use crate::{
    cluster::nodes::{Cluster, NODES},
    support::{INMEM, TestServer, create_token},
};

const LISTENER: &str = " telemetry { unauthenticated_metrics_access = true }\n";
const SNAPSHOT: &str = "sys/storage/raft/snapshot";
const SECRETS: &str = "vault_secret_kv_count";
const RESPONSES: &str = "vault_core_response_status_code";

async fn start(settings: &str) -> (TestServer, Client) {
    let config = format!("{INMEM}telemetry {{\n usage_gauge_period = \"1s\"\n {settings}\n}}\n");
    let (server, root, _) = TestServer::unsealed_with_listener(&config, LISTENER).await;
    (server, root)
}

/// Returns the sorted values of the series that have all these texts.
async fn values(client: &Client, texts: &[&str]) -> Vec<u64> {
    let scrape = metrics(client).await;
    assert!(scrape.contains("vault_core_unsealed"), "{scrape}");

    let lines = scrape
        .lines()
        .filter(|line| !line.starts_with('#') && texts.iter().all(|it| line.contains(it)));
    let mut values: Vec<u64> =
        lines.map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap()).collect();
    values.sort_unstable();
    values
}

async fn wait_for(client: &Client, texts: &[&str], wanted: &[u64]) {
    retry_async(async || {
        let found = values(client, texts).await;
        if found == wanted { Ok(()) } else { Err(format!("{texts:?} has {found:?}")) }
    })
    .await;
}

async fn mount_with_secrets(root: &Client, namespace: &str, mount: &str, count: usize) {
    root.write(&format!("{namespace}sys/mounts/{mount}"), &json!({"type": "kv"})).await.unwrap();
    for number in 0..count {
        root.write(&format!("{namespace}{mount}/{number}/a"), &json!({"a": "b"})).await.unwrap();
    }
}

#[tokio::test]
async fn series_end_with_their_mount_or_namespace_and_with_a_restore_or_a_seal() {
    let (server, root) = start("").await;
    mount_with_secrets(&root, "", "kept", 1).await;
    let snapshot = server.folder().join("old.snap");
    let file = File::create(&snapshot).unwrap();
    root.transfer(&ApiRequest::get(SNAPSHOT), Transfer::Download(&file)).await.unwrap();

    root.write("sys/namespaces/team", &json!({})).await.unwrap();
    root.write("team/auth/token/create", &json!({"policies": ["app"]})).await.unwrap();
    mount_with_secrets(&root, "team/", "own", 2).await;
    mount_with_secrets(&root, "", "gone", 3).await;
    root.with_wrap_ttl("1h").read("gone/0/a").await.unwrap();
    root.write("kept/later", &json!({"a": "b"})).await.unwrap();
    wait_for(&root, &[SECRETS], &[2, 2, 3]).await;
    wait_for(&root, &["vault_token_count{", "namespace=\"team\""], &[1]).await;

    assert_eq!(values(&root, &["\"gone/\""]).await, [1, 3]);
    root.delete("sys/mounts/gone").await.unwrap();
    assert!(values(&root, &["\"gone/\""]).await.is_empty());

    root.delete("sys/namespaces/team").await.unwrap();
    wait_for(&root, &["\"team\""], &[]).await;

    let file = File::open(&snapshot).unwrap();
    let restore = ApiRequest::new(Method::POST, SNAPSHOT);
    root.transfer(&restore, Transfer::Upload(&file)).await.unwrap().check().unwrap();
    assert_ne!(values(&root, &[SECRETS]).await, [2]);
    wait_for(&root, &[SECRETS], &[1]).await;

    root.write("sys/quotas/lease-count/all", &json!({"max_leases": 9})).await.unwrap();
    create_token(&root, json!({"ttl": "1h"})).await;
    assert_eq!(values(&root, &["vault_quota_lease_count"]).await, [1, 9]);
    root.write("sys/seal", &json!({})).await.unwrap();
    for name in [SECRETS, "vault_token_c", "vault_expire_num", "vault_quota_lease_count"] {
        wait_for(&root, &[name], &[]).await;
    }
}

#[tokio::test]
async fn the_number_of_series_has_a_limit() {
    let (_server, root) = start("maximum_gauge_cardinality = 2").await;
    for count in 1..=5 {
        mount_with_secrets(&root, "", &format!("m{count}"), count).await;
        root.with_wrap_ttl("1h").read(&format!("m{count}/0/a")).await.unwrap();
    }

    assert_eq!(values(&root, &["vault_token_creation"]).await, [1, 1, 3]);
    assert_eq!(values(&root, &["mount_point=\"other\""]).await, [3]);
    wait_for(&root, &[SECRETS], &[4, 5]).await;
}

#[tokio::test]
async fn a_reused_token_id_gets_new_labels_and_a_rejected_token_is_not_counted() {
    let (_server, root) = start("").await;
    for policy in ["first", "second"] {
        let body = json!({"id": "chosen", "policies": [policy]});
        create_token(&root, body.clone()).await;
        root.write("auth/token/create", &body).await.unwrap_err();
        wait_for(&root, &["by_policy", policy], &[1]).await;
        root.write("auth/token/revoke", &json!({"token": "chosen"})).await.unwrap();
    }

    assert_eq!(values(&root, &["vault_token_creation"]).await, [2]);
    wait_for(&root, &["vault_token_count{"], &[1]).await;
}

#[tokio::test]
async fn names_that_differ_in_a_backslash_have_different_series() {
    let (_server, root) = start("").await;
    let policies = [r"a\b", r"a\\b", r#"a"b"#, r#"a\"b"#];
    create_token(&root, json!({"policies": policies})).await;

    for policy in policies {
        wait_for(&root, &[&format!("policy={policy:?}")], &[1]).await;
    }
}

#[tokio::test]
async fn errors_of_a_sealed_node_count_but_health_checks_do_not() {
    let server = TestServer::with_listener(INMEM, LISTENER).await;
    let client = server.client(None);
    let health = ApiRequest::get("sys/health").query("uninitcode", "567");
    assert_eq!(client.send(&health).await.unwrap().status, 567);
    assert_eq!(client.send(&ApiRequest::get("kv/a")).await.unwrap().status, 503);
    assert_eq!(values(&client, &[RESPONSES, "5xx"]).await, [1]);
}

#[tokio::test]
async fn a_forwarded_response_counts_once_and_a_former_active_node_reports_no_usage() {
    let cluster = Cluster::start_raft(NODES).await;
    cluster.wait_until_serving().await;
    let active = cluster.active().await;
    let root = &cluster[active].root;
    let standby = &cluster[(active + 1) % NODES].root;

    let invalid = ApiRequest::put("sys/mounts/a", json!({}));
    assert_eq!(standby.send(&invalid).await.unwrap().status, 400);
    wait_for(standby, &[RESPONSES, "\"400\""], &[1]).await;
    assert!(values(root, &[RESPONSES, "\"400\""]).await.is_empty());

    create_token(standby, json!({"ttl": "15m"})).await;
    assert_eq!(values(root, &["vault_token_creation", "20m"]).await, [1]);
    cluster.step_down().await;
    cluster.wait_until_serving().await;
    for name in ["vault_token_creation", "vault_expire_num_leases", "vault_core_mount_table"] {
        wait_for(root, &[name], &[]).await;
    }
}
