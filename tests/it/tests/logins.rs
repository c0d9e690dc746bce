//! Tests of logins with `userpass` on a real server.

use std::process::{Command, Output};

use client::Client;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::{
    cluster::nodes::Cluster,
    support::{FILE, TestServer, binary},
};

async fn enable(root: &Client, user: Value) {
    root.write("sys/auth/userpass", &json!({"type": "userpass"})).await.unwrap();
    root.write("auth/userpass/users/ada", &user).await.unwrap();
}

/// Returns the token of a login, or the status of its error.
async fn login(server: &TestServer, name: &str, password: &str) -> Result<String, u16> {
    let (path, body) = (format!("auth/userpass/login/{name}"), json!({ "password": password }));
    match server.client(None).write(&path, &body).await {
        Ok(reply) => Ok(reply.member("auth").unwrap()["client_token"].as_str().unwrap().to_owned()),
        Err(error) => Err(error.status().unwrap().as_u16()),
    }
}

async fn lookup(server: &TestServer, token: &str) -> Option<Value> {
    let reply = server.client(Some(token)).read("auth/token/lookup-self").await;
    reply.ok()??.data().cloned()
}

#[tokio::test]
async fn the_command_line_logs_in_and_stores_the_token() {
    let (server, root) = TestServer::dev().await;
    enable(&root, json!({"password": "right", "token_policies": "team"})).await;
    let home = tempfile::tempdir().unwrap();
    let run = |line: &str| -> Output {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", home.path()).env("STRONGROOM_ADDR", server.url());
        command.args(line.split(' ')).output().unwrap()
    };
    let refused = run("login -method=userpass username=ada password=wrong");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("invalid username or password"));
    assert_eq!(refused.status.code(), Some(2));
    assert!(run("login -method=userpass username=Ada password=right").status.success());
    let shown: Value = serde_json::from_slice(&run("token lookup -format=json").stdout).unwrap();
    assert_eq!(shown["data"]["display_name"], "userpass-ada");
    assert_eq!(shown["data"]["policies"], json!(["default", "team"]));
}

#[tokio::test]
async fn tokens_follow_their_user_and_their_mount() {
    let (server, root) = TestServer::dev().await;
    enable(&root, json!({"password": "right", "token_bound_cidrs": "127.0.0.0/8"})).await;
    let token = login(&server, "ADA", "right").await.unwrap();
    assert_eq!(lookup(&server, &token).await.unwrap()["bound_cidrs"], json!(["127.0.0.0/8"]));
    root.write("auth/userpass/users/ada", &json!({"token_period": "2h"})).await.unwrap();
    let renewed = server.client(Some(&token)).write("auth/token/renew-self", &json!({})).await;
    assert_eq!(renewed.unwrap().member("auth").unwrap()["lease_duration"], 7200);
    root.write("sys/leases/revoke-prefix/auth/userpass/login/ada", &json!({})).await.unwrap();
    assert_eq!(lookup(&server, &token).await, None);
    let token = login(&server, "ada", "right").await.unwrap();
    let elsewhere = json!({"token_bound_cidrs": "10.0.0.0/8"});
    root.write("auth/userpass/users/ada", &elsewhere).await.unwrap();
    assert_eq!(login(&server, "ada", "right").await, Err(403));
    assert!(lookup(&server, &token).await.is_some());
    root.delete("sys/auth/userpass").await.unwrap();
    assert_eq!(lookup(&server, &token).await, None);
}

#[tokio::test]
async fn a_lockout_counts_concurrent_logins_and_survives_a_restart() {
    let (mut server, root, keys) = TestServer::unsealed(FILE).await;
    enable(&root, json!({"password": "right"})).await;
    let rules = json!({"user_lockout_config": {"lockout_threshold": "3"}});
    root.write("sys/auth/userpass/tune", &rules).await.unwrap();
    let mut statuses = join_all((0..6).map(|_| login(&server, "ada", "wrong"))).await;
    statuses.sort();
    assert_eq!(statuses, [400, 400, 400, 403, 403, 403].map(Err));
    server.kill_and_restart().await;
    server.unseal(&keys).await;
    assert_eq!(login(&server, "ada", "right").await, Err(403));
    let root = server.client(Some(&keys.root_token));
    let locked = root.read("sys/locked-users").await.unwrap().unwrap();
    let mount = &locked.data().unwrap()["by_namespace"][0]["mount_accessors"][0];
    assert_eq!(mount["alias_identifiers"], json!(["ada"]));
    let accessor = mount["mount_accessor"].as_str().unwrap();
    root.write(&format!("sys/locked-users/{accessor}/unlock/ada"), &json!({})).await.unwrap();
    login(&server, "ada", "right").await.unwrap();
}

#[tokio::test]
async fn logins_work_through_a_standby() {
    let cluster = Cluster::start_raft(2).await;
    cluster.wait_until_serving().await;
    let standby = &cluster[1 - cluster.active().await];
    enable(&standby.root, json!({"password": "right", "token_strictly_bind_ip": true})).await;
    assert_eq!(login(&standby.server, "ada", "wrong").await, Err(400));
    let token = login(&standby.server, "ada", "right").await.unwrap();
    assert_eq!(lookup(&standby.server, &token).await.unwrap()["display_name"], "userpass-ada");
}
