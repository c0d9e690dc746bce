//! Tests that the nodes and the storage of a replicating cluster can be administered as usual.

use std::{fs, path::Path, process::Command, time::Instant};

use client::ApiRequest;
use serde_json::{Value, json};

use super::{
    link::DR,
    site::{Site, SiteSettings, Storage},
};
use crate::{
    migration::command::{Migration, local},
    support::{TestServer, binary},
};

const SECRET: &str = "kv/data/a";

/// Runs a command of a client of Vault's API, which must succeed. Returns its standard output.
async fn run(program: &Path, server: &TestServer, token: &str, line: &str) -> String {
    let mut command = Command::new(program);
    command.args(line.split_whitespace()).env_clear().env("HOME", server.folder());
    command.env("PATH", std::env::var_os("PATH").unwrap()).current_dir(server.folder());
    command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", token);
    // The proxies between the nodes need the thread of the test.
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn vault(server: &TestServer, line: &str) -> String {
    run(Path::new("vault"), server, "", line).await
}

/// Generates an operation token with Vault's program.
async fn operation_token(server: &TestServer, key: &str) -> String {
    let generate = async |flags: String, field: &str| {
        let line = format!("operator generate-root -dr-token -format=json {flags}");
        let output: Value = serde_json::from_str(&vault(server, &line).await).unwrap();
        (output[field].as_str().unwrap().to_owned(), output["nonce"].clone())
    };
    let (otp, nonce) = generate("-init".to_owned(), "otp").await;
    let enter = format!("-nonce={} {key}", nonce.as_str().unwrap());
    let (encoded, _) = generate(enter, "encoded_token").await;
    generate(format!("-decode={encoded} -otp={otp}"), "token").await.0
}

/// Waits until `sys/health` of a node has this status, and returns its DR mode.
async fn health(site: &Site, node: usize, query: (&str, &str), status: u16) -> Value {
    let (request, start) = (ApiRequest::get("sys/health").query(query.0, query.1), Instant::now());
    loop {
        let reply = site[node].root.send(&request).await.unwrap();
        if reply.status == status {
            return reply.member("replication_dr_mode").unwrap().clone();
        }
        site.pause(start, &format!("sys/health is not {status}: {reply:?}")).await;
    }
}

async fn put(site: &Site, value: &str) {
    site.write(SECRET, json!({"data": {"k": value}})).await;
}

async fn get(site: &Site) -> Value {
    site.client().await.read(SECRET).await.unwrap().unwrap().data().unwrap()["data"]["k"].clone()
}

#[tokio::test]
async fn a_dr_secondary_on_raft_is_administered_with_vaults_commands() {
    let east = SiteSettings { nodes: 2, ..SiteSettings::new("east", Storage::Raft) };
    let (west, mut east) = tokio::join!(Site::start("west", Storage::File), east.start());
    east.join(DR, &west).await;
    assert_eq!(health(&west, 0, ("drsecondarycode", "299"), 200).await, "primary");
    for node in 0..2 {
        assert_eq!(health(&east, node, ("standbyok", "true"), 472).await, "secondary");
        assert_eq!(health(&east, node, ("drsecondarycode", "299"), 299).await, "secondary");
    }

    let standby = 1 - east.active().await;
    let server = &east[standby].server;
    let token = operation_token(server, &east.keys.keys[0]).await;
    let peers = vault(server, &format!("operator raft list-peers -dr-token={token}")).await;
    assert!(peers.contains("leader") && peers.contains("follower"), "{peers}");
    let state = vault(server, &format!("operator raft autopilot state -dr-token={token}")).await;
    assert!(state.contains("Failure Tolerance"), "{state}");
    let refused = east[standby].with_token(&token).read(SECRET).await.unwrap_err().to_string();
    assert!(refused.contains("path disabled in replication DR secondary mode"), "{refused}");
    for path in ["sys/ha-status/connectivity", "sys/metrics"] {
        let reply = east[standby].with_token(&token).send(&ApiRequest::get(path)).await.unwrap();
        assert_eq!(reply.status, 200, "{path}: {reply:?}");
    }
    run(&binary(), server, &token, "operator raft snapshot save old").await;

    // The snapshot contains the role, the link and an earlier position.
    put(&west, "first").await;
    east.catch_up(DR, &west).await;
    run(&binary(), server, &token, "operator raft snapshot restore old").await;
    put(&west, "second").await;
    east.catch_up(DR, &west).await;

    let survivor = east.active().await;
    east.kill(1 - survivor);
    let (client, start) = (east[survivor].with_token(&token), Instant::now());
    while let Err(error) = client.write("sys/storage/raft/take-over", &json!({})).await {
        east.pause(start, &format!("the take-over fails: {error}")).await;
    }
    put(&west, "third").await;
    east.catch_up(DR, &west).await;
    let promote = format!("write sys/replication/dr/secondary/promote dr_operation_token={token}");
    vault(&east[survivor].server, &promote).await;
    assert_eq!(health(&east, survivor, ("standbyok", "false"), 200).await, "primary");
    assert_eq!(get(&east).await, "third");
}

#[tokio::test]
async fn a_migration_keeps_the_role_and_the_history() {
    let (mut west, mut east) =
        tokio::join!(Site::start("west", Storage::File), Site::start("east", Storage::File));
    east.join(DR, &west).await;
    for site in [&mut east, &mut west] {
        site.end("TERM", &[0]);
        let (data, old) =
            (site[0].server.folder().join("data"), site[0].server.folder().join("old"));
        fs::rename(&data, &old).unwrap();
        Migration::new(&local("file", &old), &local("file", &data)).succeeds();
    }
    west.restart_all().await;
    put(&west, "after").await;
    east.restart_all().await;
    east.catch_up(DR, &west).await;
    east.promote(DR).await;
    assert_eq!(get(&east).await, "after");
}
