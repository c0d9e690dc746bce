//! Tests of requests, leases and logins through external plugins.

use std::{fs::File, process::Command};

use client::{ApiRequest, Transfer};
use futures_util::future::join_all;
use serde_json::{Value, json};
use testkit::poll::until;

use super::{assert_error, data, ended, get, mount, probes, process_of, put, start};
use crate::{
    namespaces::{tenant, text, token},
    support::{FILE, TestServer, binary},
};

#[tokio::test]
async fn data_and_leases_outlast_a_kill_which_no_plugin_does() {
    let (mut server, root, keys) = TestServer::unsealed(&format!("{FILE}{}", probes(""))).await;
    mount(&root, "probe").await;
    let lease = json!({"lease_id": text(&get(&root, "probe/creds").await, "/lease_id")});
    let process = process_of(&root, "probe").await;
    server.kill_and_restart().await;
    ended(process).await;
    server.unseal(&keys).await;

    let renewal = json!({"lease_id": lease["lease_id"], "increment": "2h"});
    let renewed = root.write("sys/leases/renew", &renewal).await.unwrap();
    assert_eq!(renewed.member("lease_duration").unwrap(), 7200);
    assert_eq!(data(&root, "probe/keys/renewed/1").await["value"], "2h0m0s");
    let renewed = root.write("sys/leases/renew", &lease).await.unwrap();
    assert_eq!(renewed.member("lease_duration").unwrap(), 300);
    root.write("sys/leases/revoke", &lease).await.unwrap();
    assert_eq!(data(&root, "probe/keys/revoked/1").await["value"], "user1");

    let process = process_of(&root, "probe").await;
    root.write("sys/seal", &json!({})).await.unwrap();
    ended(process).await;
}

#[tokio::test]
async fn a_request_reaches_the_plugin_once_although_its_commits_conflict() {
    let (server, root) = start("").await;
    root.write("sys/policy/p", &json!({"policy": r#"path "probe/*" {capabilities = ["read"]}"#}))
        .await
        .unwrap();
    let limited =
        server.client(Some(&token(&root, "", json!({"policies": ["p"], "num_uses": 8})).await));
    let replies = join_all([(); 20].map(|()| get(&limited, "probe/fault/none"))).await;
    assert_eq!(replies.iter().filter(|reply| reply.status != 403).count(), 8);
    assert_eq!(data(&root, "probe/keys/count").await["value"], "8");

    let user = server.client(Some(&token(&root, "", json!({"policies": ["p"]})).await));
    let replies = join_all([(); 20].map(|()| get(&user, "probe/creds"))).await;
    assert!(replies.iter().all(|reply| reply.status == 200));
    assert_eq!(data(&root, "probe/keys/count").await["value"], "28");
    assert_eq!(root.list("sys/leases/lookup/probe/creds").await.unwrap().len(), 20);
}

#[tokio::test]
async fn a_secret_that_gets_no_lease_is_revoked() {
    let (server, root) = start("").await;
    let once = server.client(Some(&token(&root, "", json!({"num_uses": 1})).await));
    assert_error(&get(&once, "probe/creds").await, 400, "token had one use left");
    let quota = json!({"path": "probe/", "max_leases": 1});
    root.write("sys/quotas/lease-count/one", &quota).await.unwrap();
    assert_eq!(get(&root, "probe/creds").await.status, 200);
    assert_error(&get(&root, "probe/creds").await, 429, "quota");
    assert_eq!(root.list("probe/keys/revoked").await.unwrap(), ["1", "3"]);
}

#[tokio::test]
async fn policies_know_the_special_paths_and_the_existence_check() {
    let (server, root) = start("").await;
    let policy = r#"path "probe/*" {capabilities = ["create", "read"]}"#;
    root.write("sys/policy/p", &json!({ "policy": policy })).await.unwrap();
    let secret = token(&root, "", json!({"policies": ["p"]})).await;
    let user = server.client(Some(&secret));
    assert_eq!(get(&user, "probe/admin").await.status, 403);
    assert_eq!(get(&root, "probe/admin").await.status, 200);
    assert_eq!(get(&server.client(None), "probe/echo").await.status, 403);
    assert_eq!(put(&user, "probe/keys/a", json!({"value": "1"})).await.status, 204);
    assert_eq!(put(&user, "probe/keys/a", json!({"value": "2"})).await.status, 403);

    let echo = get(&user, "probe/echo").await;
    assert!(!echo.text.contains(&secret) && !echo.headers.contains_key("x-probe"));
    let settings = json!({"allowed_response_headers": "X-Probe", "default_lease_ttl": 77});
    root.write("sys/mounts/probe/tune", &settings).await.unwrap();
    let echo = get(&user, "probe/echo").await;
    assert!(echo.headers.contains_key("x-probe") && echo.data().unwrap()["ttl"] == 77);
}

#[tokio::test]
async fn a_login_gets_an_entity_and_groups_and_the_plugin_decides_about_renewals() {
    let (server, root) = start("").await;
    root.write("sys/auth/probe", &json!({"type": "probe"})).await.unwrap();
    let policy = r#"path "probe/*" {capabilities = ["read"]}"#;
    root.write("sys/policy/p", &json!({ "policy": policy })).await.unwrap();
    let group = json!({"type": "external", "policies": ["p"]});
    let group = text(&root.write("identity/group", &group).await.unwrap(), "/data/id");
    let accessor = data(&root, "sys/auth/probe").await["accessor"].take();
    let alias = json!({"name": "staff", "mount_accessor": accessor, "canonical_id": group});
    root.write("identity/group-alias", &alias).await.unwrap();

    let nobody = server.client(None);
    let login = put(&nobody, "auth/probe/login", json!({"name": "ada"})).await;
    let user = server.client(Some(&text(&login, "/auth/client_token")));
    let echo = data(&user, "probe/echo").await;
    assert_eq!((&echo["alias"], &echo["groups"]), (&json!("ada"), &json!(1)));
    for status in [403, 200, 403] {
        user.write("auth/token/renew-self", &json!({})).await.unwrap();
        assert_eq!(get(&user, "probe/echo").await.status, status);
    }
    root.write("auth/probe/keys/blocked/ada", &json!({"value": "1"})).await.unwrap();
    assert_error(&put(&user, "auth/token/renew-self", json!({})).await, 400, "blocked");

    let as_root = json!({"name": "bob", "value": "root"});
    assert_error(&put(&nobody, "auth/probe/login", as_root).await, 400, "root");
    assert_error(
        &put(&nobody, "probe/login", json!({"name": "ada"})).await,
        409,
        "returns a login",
    );
    assert_error(&get(&root, "auth/probe/fault/token").await, 409, "returns a login");
}

#[tokio::test]
async fn mounts_share_a_process_only_within_a_namespace_and_never_their_data() {
    let (server, root) = start("").await;
    let admin = server.client(Some(&tenant(&root, "a").await));
    admin.write("a/sys/mounts/probe", &json!({"type": "probe"})).await.unwrap();
    mount(&root, "other").await;
    let (own, theirs) = (process_of(&root, "probe").await, process_of(&admin, "a/probe").await);
    assert!(own == process_of(&root, "other").await && own != theirs);
    root.write("probe/keys/a", &json!({"value": "1"})).await.unwrap();
    for path in ["other/keys/a", "a/probe/keys/a"] {
        assert_eq!(get(&root, path).await.status, 404);
    }
    assert_error(&get(&root, "probe/answer/escape").await, 400, "relative paths not supported");

    assert_eq!(get(&admin, "a/probe/creds").await.status, 200);
    root.delete("sys/namespaces/a").await.unwrap();
    ended(theirs).await;
    root.delete("sys/mounts/other").await.unwrap();
    assert_eq!(process_of(&root, "probe").await, own);
    root.delete("sys/mounts/probe").await.unwrap();
    ended(own).await;
}

#[tokio::test]
async fn wrapping_help_and_the_openapi_document_work() {
    let (_server, root) = start("").await;
    let wrapped = get(&root.with_wrap_ttl("1m"), "probe/creds").await;
    let own = data(&root, "probe/answer/wrapped").await["token"].take();
    for (token, member) in [(text(&wrapped, "/wrap_info/token").into(), "user"), (own, "inner")] {
        let inner = root.write("sys/wrapping/unwrap", &json!({ "token": token })).await.unwrap();
        assert!(inner.data().unwrap()[member].is_string(), "{}", inner.text);
    }
    let help = root.send(&ApiRequest::get("probe/").query("help", "1")).await.unwrap();
    assert!(text(&help, "/help").contains("A plugin for tests."));
    assert!(help.json.unwrap()["openapi"]["paths"]["/creds"].is_object());
    let document = get(&root, "sys/internal/specs/openapi").await.json.unwrap();
    let schema =
        &document["paths"]["/probe/echo"]["post"]["requestBody"]["content"]["application/json"];
    let reference = schema["schema"]["$ref"].as_str().unwrap();
    assert!(document.pointer(&reference[1..]).unwrap()["properties"]["value"].is_object());
}

#[tokio::test]
async fn no_plugin_runs_in_a_test_copy_until_its_release() {
    let config = format!("{FILE}{}", probes(""));
    let (original, root, keys) = TestServer::unsealed(&config).await;
    mount(&root, "probe").await;
    let snapshot = original.folder().join("a.snap");
    crate::snapshots::run(&original, &keys.root_token, &["save"], &snapshot);

    let (server, own, own_keys) = TestServer::unsealed(&config).await;
    mount(&own, "probe").await;
    let process = process_of(&own, "probe").await;
    let restore = ["restore", "-force", "-test-copy"];
    crate::snapshots::run(&server, &own_keys.root_token, &restore, &snapshot);
    server.unseal(&keys).await;

    let root = server.client(Some(&keys.root_token));
    ended(process).await;
    server
        .until("refuse the request", async |_| {
            get(&root, "probe/echo").await.text.contains("test copy")
        })
        .await;
    root.write("sys/hold/release", &json!({})).await.unwrap();
    process_of(&root, "probe").await;
}

#[tokio::test]
async fn only_auth_plugins_run_after_a_forced_restore_without_a_choice() {
    let config = format!("{FILE}{}", probes(""));
    let (original, root, keys) = TestServer::unsealed(&config).await;
    mount(&root, "probe").await;
    root.write("sys/auth/probe", &json!({"type": "probe"})).await.unwrap();
    let snapshot = original.folder().join("a.snap");
    crate::snapshots::run(&original, &keys.root_token, &["save"], &snapshot);

    let (server, own, _) = TestServer::unsealed(&config).await;
    let request = ApiRequest::post("sys/storage/raft/snapshot-force", Value::Null);
    let file = File::open(snapshot).unwrap();
    own.transfer(&request, Transfer::Upload(&file)).await.unwrap().check().unwrap();
    server.unseal(&keys).await;

    let nobody = server.client(None);
    let health = get(&nobody, "sys/health").await;
    assert!(health.status == 200 && health.text.contains("hold release"), "{}", health.text);
    assert_eq!(put(&nobody, "auth/probe/login", json!({"name": "ada"})).await.status, 200);

    let root = server.client(Some(&keys.root_token)).without_retries();
    assert_error(&get(&root, "probe/echo").await, 503, "operator hold release");
}

#[tokio::test]
async fn the_plugin_of_a_recovered_mount_runs_after_its_release() {
    let (server, root, keys) = TestServer::unsealed(&format!("{FILE}{}", probes(""))).await;
    mount(&root, "probe").await;
    root.write("probe/keys/a", &json!({"value": "saved"})).await.unwrap();
    for words in [&["save"][..], &["recover", "-mount=probe", "-overwrite"]] {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", server.folder());
        command.env("VAULT_ADDR", server.url()).env("VAULT_TOKEN", &keys.root_token);
        command.args(["operator", "snapshot"]).args(words).arg(server.folder().join("a.snap"));
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert!(get(&root, "probe/keys/a").await.text.contains("was recovered"));
    root.write("sys/hold/release", &json!({})).await.unwrap();
    assert_eq!(data(&root, "probe/keys/a").await["value"], "saved");
}

#[tokio::test]
async fn a_recovery_waits_for_the_running_requests_of_a_plugin() {
    let (server, root, keys) = TestServer::unsealed(&format!("{FILE}{}", probes(""))).await;
    let root = root.without_retries();
    mount(&root, "probe").await;
    root.write("probe/keys/count", &json!({"value": "0"})).await.unwrap();
    let file = server.folder().join("a.snap");
    crate::snapshots::run(&server, &keys.root_token, &["save"], &file);

    let signal = server.folder().join("continue");
    let slow = put(&root, "probe/fault/await-file", json!({"value": signal}));
    let recovery = async {
        let count = async || get(&root, "probe/keys/count").await;
        until("the request runs", async || text(&count().await, "/data/value") == "1").await;
        let arguments = ["recover", "-mount=probe", "-overwrite", "-reject-losses"];
        let mut command = crate::snapshots::command(&server, &keys.root_token, &arguments, &file);
        let output = tokio::task::spawn_blocking(move || command.output());

        until("the mount pauses", async || count().await.text.contains("is replacing")).await;
        assert!(!output.is_finished());
        std::fs::write(&signal, "").unwrap();
        output.await.unwrap().unwrap()
    };

    let (reply, output) = tokio::join!(slow, recovery);
    assert!(reply.status.is_success() && output.status.success(), "{}: {output:?}", reply.text);
}
