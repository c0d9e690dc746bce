//! Tests of clients that leave during a request, never read a response, or use all connections.

use std::{fs::File, io::Read};

use client::{ApiRequest, Client, InitRequest};
use serde_json::{Value, json};
use testkit::poll::until;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
};

use crate::{
    cluster::paused_request::{AUDIT, block_audit},
    support::{INMEM, RAFT, TestServer, cluster_listener, create_token, mount_kv},
};

const OPEN_METRICS: &str = " telemetry { unauthenticated_metrics_access = true }\n";
/// Number of reads whose entries can wait in the audit devices.
const AUDITED_READS: usize = 512;
/// Number of abandoned requests from which a token gets status 503.
const ABANDONED: usize = 1024;
/// Number of connections that a test opens at a time.
const BATCH: usize = 128;

/// Returns a request. `line` has the form `METHOD path`.
fn request(line: &str, token: &str, body: &str) -> String {
    let (line, length) = (line.replace(' ', " /v1/"), body.len());
    format!(
        "{line} HTTP/1.1\r\nHost: a\r\nX-Vault-Token: {token}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}

/// Sends a request on a new connection, whose receive buffer is small.
async fn send(server: &TestServer, line: &str, token: &str, body: &str) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    let mut stream = socket.connect(server.address().parse().unwrap()).await.unwrap();
    stream.write_all(request(line, token, body).as_bytes()).await.unwrap();
    stream
}

async fn status(stream: &mut TcpStream) -> u16 {
    let mut start = [0; 12];
    stream.read_exact(&mut start).await.unwrap();
    String::from_utf8_lossy(&start).strip_prefix("HTTP/1.1 ").unwrap().parse().unwrap()
}

/// Closes the sending side, and returns all that the server sends.
async fn rest(mut stream: TcpStream) -> String {
    stream.shutdown().await.unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

/// Returns the number of requests in the request pipeline.
async fn running(client: &Client) -> usize {
    let request = ApiRequest::get("sys/metrics").query("format", "prometheus");
    let reply = client.send(&request).await.unwrap();
    let line = reply.text.lines().find(|it| it.starts_with("vault_core_in_flight_requests"));
    line.unwrap().rsplit(' ').next().unwrap().parse().unwrap()
}

async fn until_running(client: &Client, count: usize) {
    until(&format!("{count} requests run"), async || running(client).await == count).await;
}

/// Sends a batch of requests, and disconnects when they all wait in the pipeline.
async fn abandon(server: &TestServer, client: &Client, line: &str, token: &str, body: &str) {
    let (before, mut streams) = (running(client).await, Vec::new());
    for number in before..before + BATCH {
        streams.push(send(server, &format!("{line}{number}"), token, body).await);
    }
    until_running(client, before + BATCH).await;
}

/// Reads the audit pipe until all requests have ended. Returns its entries.
async fn drain(mut pipe: &File, client: &Client) -> Vec<Value> {
    let mut bytes = Vec::new();
    until("all requests end", async || {
        let has_ended = running(client).await == 0;
        // The read fails when the pipe is empty.
        pipe.read_to_end(&mut bytes).unwrap_err();
        has_ended
    })
    .await;
    let lines = bytes.split(|it| *it == b'\n').filter(|it| !it.is_empty());
    lines.map(|it| serde_json::from_slice(it).unwrap()).collect()
}

#[tokio::test]
async fn abandoned_reads_are_cancelled_and_abandoned_writes_are_limited() {
    let listener = format!("{OPEN_METRICS} max_request_duration = \"1h\"\n");
    let (server, root, keys) =
        TestServer::unsealed_with_listener(&format!("{INMEM}{AUDIT}"), &listener).await;
    mount_kv(&root).await;
    let token = create_token(&root, json!({})).await;
    let pipe = block_audit(&server).await;
    for _ in 0..=AUDITED_READS / BATCH {
        abandon(&server, &root, "GET kv/", &token, "").await;
    }
    until_running(&root, AUDITED_READS).await;
    for _ in 0..(ABANDONED - AUDITED_READS) / BATCH {
        abandon(&server, &root, "PUT kv/", &token, r#"{"a":1}"#).await;
    }
    // An invalid body gets status 400 without an audit entry, unless the request is rejected before.
    let probe =
        async |line: &str, token: &str| status(&mut send(&server, line, token, "{").await).await;
    until("the token is rejected", async || probe("PUT kv/a", &token).await == 503).await;
    assert_eq!(probe("PUT sys/leases/revoke", &token).await, 400);
    assert_eq!(probe("PUT kv/a", &keys.root_token).await, 400);
    assert_eq!(status(&mut send(&server, "GET sys/health", &token, "").await).await, 200);

    let entries = drain(&pipe, &root).await;
    let count = |kind: &str| entries.iter().filter(|it| it["type"] == kind).count();
    assert_eq!((count("request"), count("response")), (ABANDONED, ABANDONED));
    for entry in entries.iter().filter(|it| it["type"] == "response") {
        let has_failed = entry["error"].as_str().is_some_and(|it| !it.is_empty());
        assert_eq!(has_failed, entry["request"]["operation"] == "read", "{entry}");
    }
    let last = format!("GET kv/{}", ABANDONED - 1);
    assert_eq!(status(&mut send(&server, &last, &token, "").await).await, 200);
}

#[tokio::test]
async fn a_stop_completes_an_abandoned_write() {
    let (mut server, root, keys) =
        TestServer::unsealed_with_listener(&format!("{INMEM}{AUDIT}"), OPEN_METRICS).await;
    let mut pipe = block_audit(&server).await;
    let stream = send(&server, "PUT cubbyhole/a", &keys.root_token, r#"{"a":1}"#).await;
    until_running(&root, 1).await;
    drop(stream);
    server.signal("TERM");
    server.logged("waiting for requests whose clients have left").await;
    // Each read fails when the pipe is empty.
    let mut bytes = Vec::new();
    pipe.read_to_end(&mut bytes).unwrap_err();
    assert!(server.ended().success());
    pipe.read_to_end(&mut bytes).unwrap_err();
    let text = String::from_utf8_lossy(&bytes);
    assert_eq!(text.lines().filter(|line| line.contains("cubbyhole/a")).count(), 2);
}

#[tokio::test]
async fn a_half_closed_connection_gets_its_slow_and_its_pipelined_response() {
    let (server, root, keys) =
        TestServer::unsealed_with_listener(&format!("{INMEM}{AUDIT}"), OPEN_METRICS).await;
    let pipe = block_audit(&server).await;
    let mut stream = send(&server, "GET sys/mounts", &keys.root_token, "").await;
    until_running(&root, 1).await;
    stream.write_all(request("GET sys/init", &"x".repeat(1000), "").as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    until("the server tests the client", async || stream.peek(&mut [0; 2]).await.unwrap() == 2)
        .await;
    drain(&pipe, &root).await;
    assert_eq!(status(&mut stream).await, 200);
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert!(text.contains("\nHTTP/1.1 200") && text.contains("initialized"), "{text}");
}

#[tokio::test]
async fn unread_responses_have_a_budget_that_withholds_no_result() {
    let storage =
        RAFT.replace(" }", "\n max_entry_size = 14000000\n max_transaction_size = 15000000 }");
    let listener = format!("{} http_write_timeout = \"1h\"\n", cluster_listener());
    let (server, root, keys) = TestServer::unsealed_with_listener(&storage, &listener).await;
    mount_kv(&root).await;
    // The secret exceeds the buffers of the sockets, and eight copies fill the share of a token.
    root.write("kv/large", &json!({"a": "x".repeat(12 << 20)})).await.unwrap();
    let medium = "y".repeat(100_000);
    root.write("kv/medium", &json!({ "a": medium })).await.unwrap();
    root.write("kv/small", &json!({"a": "z".repeat(10_000)})).await.unwrap();
    let wrapping = format!("{}\r\nX-Vault-Wrap-TTL: 1h", keys.root_token);
    let text = rest(send(&server, "GET kv/medium", &wrapping, "").await).await;
    let wrapped: Value = serde_json::from_str(text.split_once("\r\n\r\n").unwrap().1).unwrap();
    let (token, mut unread) = (create_token(&root, json!({})).await, Vec::new());
    for _ in 0..8 {
        let mut stream = send(&server, "GET kv/large", &token, "").await;
        assert_eq!(status(&mut stream).await, 200);
        unread.push(stream);
    }
    let text = rest(send(&server, "GET kv/medium", &token, "").await).await;
    assert!(text.starts_with("HTTP/1.1 503") && text.contains("retry-after: 1"), "{text:.300}");

    let body = json!({"token": wrapped["wrap_info"]["token"]}).to_string();
    let text = rest(send(&server, "PUT sys/wrapping/unwrap", &token, &body).await).await;
    assert!(text.contains(&medium), "{text:.300}");
    let get =
        async |line: &str, token: &str| status(&mut send(&server, line, token, "").await).await;
    assert_eq!(get("GET kv/small", &token).await, 200);
    assert_eq!(get("GET kv/medium", &keys.root_token).await, 200);
    drop(unread);
    until("the budget is free", async || get("GET kv/medium", &token).await == 200).await;
}

#[tokio::test]
async fn waiting_requests_leave_connections_for_health_checks() {
    // This limit allows 128 connections, of which one address must leave four.
    let server = TestServer::with_open_files(256, &format!("{INMEM}{AUDIT}")).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let _pipe = block_audit(&server).await;
    let mut waiting = Vec::new();
    // The server may close a new connection before it has read the request.
    let answers = async |line: &str, body: &str, start: &str| {
        let (mut stream, mut bytes) = (send(&server, line, "", body).await, [0; 12]);
        stream.read_exact(&mut bytes).await.is_ok() && bytes.as_slice() == start.as_bytes()
    };
    until("further requests are rejected", async || {
        for _ in 0..10 {
            waiting.push(send(&server, "GET sys/mounts", &keys.root_token, "").await);
        }
        answers("PUT kv/a", "{", "HTTP/1.1 503").await
    })
    .await;
    assert!(waiting.len() >= 124, "{}", waiting.len());
    until("health is reported", async || answers("GET sys/health", "", "HTTP/1.1 200").await).await;
    let is_admitted = async || answers("PUT sys/leases/revoke", "{", "HTTP/1.1 400").await;
    until("a revocation is admitted", is_admitted).await;
}
