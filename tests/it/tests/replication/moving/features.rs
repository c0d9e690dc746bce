//! Tests of a move together with other features.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    time::Instant,
};

use client::ApiRequest;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{check_move, complete_move, start_empty};
use crate::replication::{
    link::{DR, PERFORMANCE},
    site::{Site, SiteSettings, Storage},
};

const ORIGIN: &str = "https://app.example.com";

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_and_its_performance_secondary_move_with_their_links() {
    let start = |name| Site::start(name, Storage::File);
    let empty = |name| start_empty(SiteSettings::new(name, Storage::File));
    let (west, mut east, mut south) = tokio::join!(start("west"), start("east"), start("south"));
    let (mut new_west, mut new_south) = tokio::join!(empty("new-west"), empty("new-south"));
    east.join(DR, &west).await;
    south.join(PERFORMANCE, &west).await;

    check_move(&west, &new_west, "", 0, &["replication remove -address=", "-kind=dr west"]);
    new_west.token.clone_from(&west.token);
    new_west.write("kv/data/a", json!({"data": {"n": 1}})).await;
    east.catch_up(DR, &new_west).await;
    south.catch_up(PERFORMANCE, &new_west).await;

    complete_move(&south, &mut new_south);
    new_south.catch_up(PERFORMANCE, &new_west).await;
    south.write("kv/data/a", json!({"data": {"n": 2}})).await;
    let secret = west.client().await.read("kv/data/a").await.unwrap().unwrap();
    assert_eq!(secret.data().unwrap()["data"]["n"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relayed_request_is_audited_and_counted_with_its_client() {
    let folder = TempDir::new().unwrap();
    let stanzas =
        format!("unsafe_allow_api_audit_creation = true\naudit_directory = {:?}\n", folder.path());
    let site =
        |name| SiteSettings { stanzas: stanzas.clone(), ..SiteSettings::new(name, Storage::File) };
    let (old, mut new) = tokio::join!(site("old").start(), start_empty(site("new")));
    let log = folder.path().join("audit.log");
    old.write("sys/audit/file", json!({"type": "file", "options": {"file_path": log}})).await;
    old.write("sys/config/cors", json!({"allowed_origins": [ORIGIN]})).await;
    let quota = json!({"path": "kv/", "rate": 1, "interval": "1h"});
    old.write("sys/quotas/rate-limit/kv", quota).await;
    complete_move(&old, &mut new);

    let (port, response) = read_config(&old, ORIGIN);
    assert!(response.starts_with("http/1.1 200"), "{response}");
    assert_eq!(response.matches("access-control-allow-origin").count(), 1, "{response}");
    let entries = fs::read_to_string(&log).unwrap();
    let entries = entries.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let ours = entries.filter(|entry| entry["request"]["path"] == "kv/config");
    let ports: Vec<Value> = ours.map(|entry| entry["request"]["remote_port"].clone()).collect();
    assert_eq!(ports, [port, port]);
    assert!(read_config(&old, "https://other.example.com").1.contains("origin not allowed"));
    assert!(read_config(&new, ORIGIN).1.starts_with("http/1.1 429"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_reports_an_outage_of_the_new_cluster() {
    let folder = TempDir::new().unwrap();
    let logs = folder.path().join("logs");
    fs::create_dir(&logs).unwrap();
    let file = logs.join("audit.log");
    let stanzas = format!("audit \"file\" \"main\" {{ options {{ file_path = {file:?} }} }}\n");
    let settings = SiteSettings { stanzas, ..SiteSettings::new("new", Storage::File) };
    let (old, mut new) = tokio::join!(Site::start("old", Storage::File), start_empty(settings));
    complete_move(&old, &mut new);
    let client = old[0].root.without_retries();
    let has_outage = async || {
        let health = client.send(&ApiRequest::get("sys/health")).await.unwrap();
        let is_named = health.member("problems") == Some(&json!(["new-cluster"]));
        assert_eq!(health.status.as_u16(), if is_named { 503 } else { 200 }, "{health:?}");
        is_named
    };
    assert!(!has_outage().await);

    // A probe may create the folder again between these two calls.
    testkit::poll::retry(|| {
        let _ = fs::remove_dir_all(&logs);
        fs::write(&logs, "").map_err(|it| it.to_string())
    });
    let start = Instant::now();
    while !has_outage().await {
        read_config(&old, ORIGIN);
        old.pause(start, "the old cluster reports no outage").await;
    }
    fs::remove_file(&logs).unwrap();
    fs::create_dir_all(&logs).unwrap();
    while has_outage().await {
        old.pause(start, "the outage does not end").await;
    }
}

/// Reads `kv/config` as a web page. Returns the port of the client, and the response in lower case.
fn read_config(site: &Site, origin: &str) -> (u16, String) {
    let (mut connection, token) =
        (TcpStream::connect(site[0].server.address()).unwrap(), &site.token);
    let headers =
        format!("Host: a\r\nOrigin: {origin}\r\nX-Vault-Token: {token}\r\nConnection: close");
    write!(connection, "GET /v1/kv/config HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    (connection.local_addr().unwrap().port(), response.to_lowercase())
}
