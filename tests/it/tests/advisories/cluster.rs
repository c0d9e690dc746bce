//! Attacks on clusters: through the endpoints for new nodes, and through the logs of a standby.

use std::{collections::BTreeSet, fs};

use client::ApiRequest;
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
};

use super::raw;
use crate::{
    cluster::{nodes::Cluster, raft::RaftSettings},
    support::{TestServer, cluster_listener, free_address},
};

const SECRET: &str = "text-that-must-stay-secret";

/// CVE-2024-2877 (HCSEC-2024-10): a standby wrote the headers of requests to its audit log in plain
/// text.
#[tokio::test]
async fn a_request_to_a_standby_leaves_no_header_in_a_log() {
    let stanzas = r#"audit "file" "main" { options { file_path = "{folder}/audit.log" } }"#;
    let cluster = Cluster::start_raft_with(&RaftSettings { stanzas, ..RaftSettings::new(2) }).await;
    let standby = &cluster[1 - cluster.active().await];
    let token = standby.create_token(json!({})).await;
    let head = format!("GET /v1/kv/data/probe HTTP/1.1\r\nX-Vault-Token: {token}\r\nX-A: {SECRET}");
    assert_eq!(raw(&standby.server, &head, "").await.status, 404);
    let mut logs = String::new();
    for node in cluster.nodes() {
        logs += &fs::read_to_string(node.server.folder().join("audit.log")).unwrap_or_default();
        logs += &node.server.log();
    }
    assert!(logs.contains("kv/data/probe"), "the request was not audited: {logs}");
    assert!(!logs.contains(&token) && !logs.contains(SECRET), "{logs}");
}

/// CVE-2026-92735 (HCSEC-2026-55): a new node could be told to join a server of the attacker, and
/// sent it credentials from its environment.
#[tokio::test]
async fn a_joining_node_sends_no_credential_of_its_environment() {
    let names = ["STRONGROOM_TOKEN", "VAULT_TOKEN", "AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN"];
    let variables = names.map(|name| (name, SECRET.to_owned())).into();
    let storage = r#"storage "raft" { path = "{folder}/data" }"#;
    let listener = cluster_listener();
    let server = TestServer::launch_at(free_address(), storage, &listener, variables);
    server.ready().await;
    let attacker = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", attacker.local_addr().unwrap());
    let join = async |body| {
        server.client(None).send(&ApiRequest::put("sys/storage/raft/join", body)).await.unwrap()
    };

    let search = format!("provider=aws tag_key=a tag_value=b endpoint={url}");
    assert_eq!(join(json!({"auto_join": search})).await.status, 400);
    let head = tokio::select! {
        reply = join(json!({"leader_api_addr": url})) => panic!("no contact: {}", reply.text),
        head = receive_head(&attacker) => head,
    };
    assert!(head.contains("/v1/sys/") && !head.contains(SECRET), "{head}");
}

/// CVE-2024-8185 (HCSEC-2024-26): the server kept a challenge for each request to join the cluster,
/// so clients without a token could use up its memory.
#[tokio::test]
async fn all_joining_nodes_share_one_challenge() {
    let cluster = Cluster::start_raft(1).await;
    let stranger = cluster[0].server.client(None);
    let mut challenges = BTreeSet::new();
    for number in 0..50 {
        let node = json!({"server_id": format!("stranger-{number}")});
        let reply = stranger.write("sys/storage/raft/bootstrap/challenge", &node).await.unwrap();
        challenges.insert(reply.data().unwrap()["challenge"].as_str().unwrap().to_owned());
    }
    // The server replaces the challenge once a minute.
    assert!(challenges.len() <= 2, "{} challenges", challenges.len());
}

/// Accepts a connection and returns the first line and the headers of its HTTP request.
async fn receive_head(listener: &TcpListener) -> String {
    let mut stream = BufReader::new(listener.accept().await.unwrap().0);
    let mut head = String::new();
    while stream.read_line(&mut head).await.unwrap() > "\r\n".len() {}
    head
}
