//! Tests of plugins that fail. Each costs only its own mount, and its client learns the cause.

use std::fs;

use client::ApiRequest;
use serde_json::json;
use tempfile::TempDir;
use testkit::poll::until;

use super::{
    PROBE, assert_error, data, ended, get, probes, problems, process_of, put, stanza, start,
};
use crate::{
    namespaces::tenant,
    support::{INMEM, TestServer},
};

#[tokio::test]
async fn a_crashed_plugin_starts_again_after_growing_pauses() {
    let (server, root) = start("").await;
    root.write("sys/auth/probe", &json!({"type": "probe"})).await.unwrap();
    let other = process_of(&root, "auth/probe").await;
    assert_error(&get(&root, "probe/fault/crash").await, 409, "exit status: 2");
    assert_eq!(data(&root, "probe/keys/count").await["value"], "1");
    server.logged("panic: on request").await;
    assert_eq!(problems(&root).await, "");
    // The pauses soon outlast any delay of this test.
    let refusal = loop {
        let reply = get(&root, "probe/fault/crash").await;
        if reply.status != 409 {
            break reply;
        }
    };
    assert_error(&refusal, 503, "exit status: 2); the next start is in");
    assert!(!get(&server.client(None), "probe/echo").await.text.contains("exit status"));
    process_of(&root, "probe").await;
    assert_eq!(process_of(&root, "auth/probe").await, other);

    let found = problems(&root).await;
    assert!(found.starts_with("Mount probe/: the plugin probe keeps crashing"), "{found}");
    assert!(found.contains("exit status: 2") && found.lines().count() == 1, "{found}");
    let all = data(&root, "sys/plugins/runtime").await;
    let shown =
        all["plugins"].as_array().unwrap().iter().find(|it| it["kind"] == "secret").unwrap();
    assert!(shown["last_error"]["message"].as_str().unwrap().contains("exit status: 2"), "{shown}");
    let own = &shown["mounts"][0];
    assert!(own["path"] == "probe/" && own["processes"] == 1, "{shown}");
    assert!(own["failures"].as_u64().unwrap() >= 2 && own["problem"].is_string(), "{shown}");
    root.write("sys/plugins/reload/backend", &json!({"mounts": ["probe"]})).await.unwrap();
    assert_eq!(problems(&root).await, "");
}

#[tokio::test]
async fn a_hanging_request_ends_and_a_frozen_process_is_replaced() {
    let (_server, root) = start("limits { call_time = \"3s\" }").await;
    let process = process_of(&root, "probe").await;
    assert_error(&get(&root, "probe/fault/hang").await, 409, "has not answered within 3s");
    assert_eq!(process_of(&root, "probe").await, process);
    // The signal can arrive after the answer.
    while get(&root, "probe/fault/freeze").await.status != 409 {}
    ended(process).await;
    assert_ne!(process_of(&root, "probe").await, process);
}

#[tokio::test]
async fn a_secret_that_comes_after_the_timeout_or_with_an_error_is_revoked() {
    let (_server, root) = start("limits { call_time = \"3s\" }").await;
    let order = |value: &str| ApiRequest::get("probe/creds").query("value", value);
    assert_error(&root.send(&order("wait")).await.unwrap(), 409, "has not answered within 3s");
    root.write("probe/keys/go/1", &json!({"value": "1"})).await.unwrap();
    assert_error(&root.send(&order("error")).await.unwrap(), 400, "failed");
    for path in ["probe/keys/revoked/1", "probe/keys/revoked/2"] {
        until("the secret is revoked", async || get(&root, path).await.status == 200).await;
    }
}

#[tokio::test]
async fn the_revocation_of_an_undelivered_secret_continues_after_a_seal() {
    let (server, root, keys) = TestServer::unsealed(&format!("{INMEM}{}", probes(""))).await;
    super::mount(&root, "probe").await;
    root.write("probe/keys/irrevocable", &json!({"value": "1"})).await.unwrap();
    let order = ApiRequest::get("probe/creds").query("value", "error");
    assert_error(&root.send(&order).await.unwrap(), 400, "failed");
    let leases = ApiRequest::list("sys/leases/lookup/probe/creds");
    until("a lease is stored", async || root.send(&leases).await.unwrap().status == 200).await;
    server.logged("the revocation is refused").await;
    root.delete("probe/keys/irrevocable").await.unwrap();
    root.write("sys/seal", &json!({})).await.unwrap();
    server.unseal(&keys).await;
    until("the lease has ended", async || root.send(&leases).await.unwrap().status == 404).await;
    assert_eq!(data(&root, "probe/keys/revoked/1").await["value"], "user1");
}

#[tokio::test]
async fn a_secret_whose_client_has_left_is_revoked() {
    let (config, limit) = (format!("{INMEM}{}", probes("")), "max_request_duration = \"3s\"\n");
    let (_server, root, _) = TestServer::unsealed_with_listener(&config, limit).await;
    // On a loaded machine, this request also outlasts the limit.
    put(&root, "sys/mounts/probe", json!({"type": "probe"})).await;
    process_of(&root, "probe").await;
    let order = ApiRequest::get("probe/creds").query("value", "wait");
    assert_error(&root.send(&order).await.unwrap(), 409, "max_request_duration");
    put(&root, "probe/keys/go/1", json!({"value": "1"})).await;
    let is_revoked = async || get(&root, "probe/keys/revoked/1").await.status == 200;
    until("the secret is revoked", is_revoked).await;
}

#[tokio::test]
async fn a_removed_mount_undoes_its_unfinished_work() {
    let folder = TempDir::new().unwrap();
    let grant = format!("grant \"dir\" \"a\" {{\n path = {:?}\n writable = true }}", folder.path());
    let allowed = "disable_server_identity_in_namespaces = false\n";
    let text = format!("{INMEM}{allowed}{}", probes(&grant));
    let (server, root, _) = TestServer::unsealed(&text).await;
    super::mount(&root, "probe").await;
    tenant(&root, "a").await;
    for mount in ["probe", "gone"] {
        root.write(&format!("a/sys/mounts/{mount}"), &json!({"type": "probe"})).await.unwrap();
    }
    let process = process_of(&root, "probe").await;
    let [own, theirs, gone] = ["own", "theirs", "gone"].map(|name| folder.path().join(name));
    for (mount, path) in [("probe", &own), ("a/probe", &theirs), ("a/gone", &gone)] {
        fs::create_dir(path).unwrap();
        root.write(&format!("{mount}/answer/unfinished"), &json!({ "value": path })).await.unwrap();
    }
    let obstacles = [&own, &gone].map(|path| path.join("obstacle"));
    obstacles.iter().for_each(|path| fs::write(path, "").unwrap());

    for path in ["sys/mounts/probe", "a/sys/mounts/gone", "sys/namespaces/a"] {
        root.delete(path).await.unwrap();
    }
    server.logged("cannot undo its unfinished work; retrying").await;
    // The deletion of the namespace has called its plugins, and must still wait for `gone`.
    until("the namespace's work is undone", async || !theirs.exists()).await;
    obstacles.iter().for_each(|path| fs::remove_file(path).unwrap());
    until("all work is undone", async || !own.exists() && !gone.exists()).await;
    ended(process).await;
}

#[tokio::test]
async fn a_growing_plugin_is_ended() {
    let (_server, root) = start("limits { memory = \"96MiB\" }").await;
    assert_error(&get(&root, "probe/fault/grow").await, 409, "more than 96 MiB");
    assert_eq!(data(&root, "probe/keys/count").await["value"], "1");
}

#[tokio::test]
async fn floods_and_garbage_leave_the_plugin_running() {
    let (server, root) = start("limits { log_lines_per_second = 5 }").await;
    let process = process_of(&root, "probe").await;
    assert_eq!(put(&root, "probe/fault/flood", json!({})).await.status, 204);
    server.logged("logs more than 5 lines a second").await;
    assert!((1..1000).contains(&server.log().matches("flood").count()));
    assert_error(&get(&root, "probe/fault/huge").await, 409, "more than 33554432 bytes");
    assert_error(&get(&root, "probe/fault/garbage").await, 409, "HTTP status is invalid");
    assert_eq!(process_of(&root, "probe").await, process);
}

#[tokio::test]
async fn a_mount_is_refused_with_the_cause_if_its_program_does_not_start() {
    let zeros = "0".repeat(64);
    let wrong = |name: &str, path: &str| {
        format!("plugin \"secret\" {name:?} {{\n path = {path:?}\n sha256 = {zeros:?}\n}}\n")
    };
    let stanzas = [
        stanza("secret", "silent", "true", ""),
        stanza("secret", "talking", "echo", "args = [\"hello\"]"),
        stanza("secret", "old", "echo", "args = [\"1|4|unix|a|grpc|\"]"),
        stanza("secret", "script", "ldd", ""),
        stanza("secret", "method", PROBE, "args = [\"auth\"]"),
        stanza("secret", "probe", PROBE, ""),
        stanza("secret", "folder", PROBE, "grant \"dir\" \"a\" { path = \"{folder}/none\" }"),
        wrong("missing", "{folder}/none"),
        wrong("changed", "/bin/true"),
    ];
    let (_server, root, _) = TestServer::unsealed(&format!("{INMEM}{}", stanzas.concat())).await;
    for (name, cause) in [
        ("silent", "exit status: 0"),
        ("talking", "instead of a handshake"),
        ("old", "version 4 of the protocol"),
        ("script", "not a program for Linux"),
        ("method", "it is an auth method"),
        ("probe", "the option refuse is set"),
        ("folder", "none does not exist"),
        ("missing", "cannot read"),
        ("changed", "has the digest"),
    ] {
        let mount =
            json!({"type": name, "options": {"refuse": if name == "probe" { "1" } else { "" }}});
        assert_error(&put(&root, "sys/mounts/a", mount).await, 400, cause);
    }
    assert!(data(&root, "sys/mounts").await.get("a/").is_none());
}
