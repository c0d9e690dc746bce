//! Tests of the warnings about policy rules that miss a path.

use std::process::{Command, Stdio};

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};

use crate::support::{TestServer, binary, create_token};

pub(super) async fn put(client: &Client, path: &str, body: Value) -> Reply {
    client.send(&ApiRequest::put(path, body)).await.unwrap().check().unwrap()
}

/// Writes a policy, and returns the warning. A pattern after `!` is denied, and others are granted.
pub(super) async fn policy(root: &Client, name: &str, patterns: &str) -> String {
    let rules = patterns.split(' ').map(|pattern| match pattern.strip_prefix('!') {
        Some(path) => format!(r#"path "{path}" {{ capabilities = ["deny"] }}"#),
        None => format!(r#"path "{pattern}" {{ capabilities = ["read", "update", "sudo"] }}"#),
    });
    let body = json!({"policy": rules.collect::<Vec<_>>().join("\n")});
    let reply = put(root, &format!("sys/policies/acl/{name}"), body).await;
    assert_eq!(reply.status, 204);
    reply.header_warning().unwrap_or_default().to_owned()
}

pub(super) async fn token(root: &Client, policy: &str) -> String {
    let reply = put(root, "auth/token/create", json!({"policies": [policy]})).await;
    reply.member("auth").unwrap()["client_token"].as_str().unwrap().to_owned()
}

/// Runs a command line on a terminal without input, and returns the output.
pub(super) fn run(server: &TestServer, token: &str, line: &str) -> String {
    let mut script = Command::new("script");
    script.args(["-qec", &format!("\"$PROGRAM\" {line}"), "/dev/null"]);
    script.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("PROGRAM", binary());
    script.env("STRONGROOM_ADDR", server.url()).env("STRONGROOM_TOKEN", token);
    script.env("HOME", server.folder()).stdin(Stdio::null());
    String::from_utf8(script.output().expect("script is missing").stdout).unwrap()
}

#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
}

#[tokio::test]
async fn a_policy_write_shows_a_path_that_escapes_a_deny() {
    let (_server, root) = TestServer::dev().await;
    assert_eq!(policy(&root, "p", "* !sys/*").await, "");
    put(&root, "sys/namespaces/app", json!({})).await;
    put(&root, "app/sys/namespaces/sub", json!({})).await;
    for (patterns, path) in
        [("* !sys/*", "app/sys/example"), ("* !sys/* !app/sys/*", "app/sub/sys/example")]
    {
        assert_has(&policy(&root, "p", patterns).await, &[&format!("allows {path:?}")]);
    }
    for patterns in [
        "kv/* !kv/+/db kv/shop/*",
        "secret/* !secret/prod/* !secret/data/dev/*",
        "* !*/sys/* !sys/*",
        "!sys/* app/*",
        "* !sys/seal !kv/*",
        "* !sys/* !app/sys/* !app/sub/sys/*",
    ] {
        assert_eq!(policy(&root, "p", patterns).await, "", "{patterns}");
    }
    let too_long = format!("!sys/{} *", "a".repeat(512));
    assert_has(&policy(&root, "p", &too_long).await, &["could not finish"]);
}

#[tokio::test]
async fn a_policy_write_shows_a_grant_of_another_policy_that_escapes_a_deny() {
    let (server, root) = TestServer::dev().await;
    put(&root, "sys/namespaces/app", json!({})).await;
    assert_eq!(policy(&root, "no-sys", "!sys/*").await, "");
    let parts = [r#""no-sys" denies"#, r#"has the policy "admin""#, r#"allows "app/sys/example""#];
    assert_has(&policy(&root, "admin", "*").await, &parts);
    policy(&root, "second-admin", "*").await;
    let text = policy(&root, "no-sys", "!sys/*").await;
    assert_has(&text, &parts);
    assert_eq!(text.matches("in a lower namespace").count(), 1, "{text}");

    // The warning quotes no policy that the caller may not read.
    let rules = r#"path "sys/policies/acl/*" { capabilities = ["list", "update"] }"#;
    put(&root, "sys/policies/acl/author", json!({"policy": rules})).await;
    let author = server.client(Some(&token(&root, "author").await));
    assert_eq!(policy(&author, "admin", "*").await, "");
    assert_has(&policy(&author, "no-sys", "!sys/*").await, &["could not finish"]);

    policy(&root, "author", "sys/policies/acl/*").await;
    assert_has(&policy(&author, "no-sys", "!sys/*").await, &["could not finish"]);

    // Only the current denies count, and only those that narrow no grant of their own policy.
    policy(&root, "no-sys", "+/mounts* !sys/+/a").await;
    assert_eq!(policy(&root, "admin", "*").await, "");
    for _ in 0..2 {
        policy(&root, "no-sys", "!sys/*").await;
        assert_has(&policy(&root, "admin", "*").await, &parts);
        root.send(&ApiRequest::delete("sys/policies/acl/no-sys")).await.unwrap().check().unwrap();
        assert_eq!(policy(&root, "admin", "*").await, "");
    }
}

#[tokio::test]
async fn a_kv_upgrade_names_the_grants_that_stop_applying() {
    let (server, root) = TestServer::dev().await;
    let admin = token(&root, "root").await;
    for mount in ["plain", "ready", "hidden"] {
        put(&root, &format!("sys/mounts/{mount}"), json!({"type": "kv"})).await;
    }
    policy(&root, "q", "plain/app/* ready/* !ready/a").await;
    policy(&root, "tuner", "sys/mounts/*").await;
    let text = run(&server, &token(&root, "tuner").await, "kv enable-versioning hidden");
    assert_has(&text, &["Not all policies", "Success!"]);
    let text = run(&server, &admin, "kv enable-versioning plain");
    assert_has(&text, &[r#"1 (policy "q", line 1, misses "plain/data/app/*")"#, "Success!"]);
    for mount in ["plain", "ready"] {
        let text = run(&server, &admin, &format!("kv enable-versioning {mount}"));
        assert!(text.contains("Success!") && !text.contains("WARNING"), "{text}");
    }
}

#[tokio::test]
async fn a_warning_spends_no_use_of_a_token() {
    let (server, root) = TestServer::dev().await;
    put(&root, "sys/mounts/plain", json!({"type": "kv"})).await;
    policy(&root, "p", "plain/admin").await;
    // A move also reads its status.
    for (line, uses) in [("kv enable-versioning plain", 1), ("secrets move plain other", 2)] {
        let limited = create_token(&root, json!({"num_uses": uses})).await;
        assert_has(&run(&server, &limited, line), &["Grants that", "Success!"]);
    }
}

#[tokio::test]
async fn a_move_names_rules_and_leases_only_to_those_who_may_read_them() {
    let (server, root) = TestServer::dev().await;
    let admin = token(&root, "root").await;
    put(&root, "sys/auth/up", json!({"type": "userpass"})).await;
    put(&root, "auth/up/users/ann", json!({"password": "secret"})).await;
    put(&root, "auth/up/login/ann", json!({"password": "secret"})).await;
    put(&root, "sys/namespaces/app", json!({})).await;
    put(&root, "app/sys/mounts/hr", json!({"type": "kv"})).await;
    policy(&root, "hidden", "auth/+/users/ann auth/up/users/* app/hr/*").await;
    policy(&root, "mover", "sys/remount").await;

    let body = json!({"from": "auth/up", "to": "auth/new"});
    let preview = ApiRequest::put("sys/policies/mount-change", body);
    for (name, status, text) in [("default", 403, "denied"), ("mover", 200, "Not all policies")] {
        let reply = server.client(Some(&token(&root, name).await)).send(&preview).await.unwrap();
        assert!(reply.status == status && reply.text.contains(text), "{}", reply.text);
        assert!(!reply.text.contains("hidden") && !reply.text.contains("revokes"));
        assert_eq!(reply.text.contains("may not list them"), status == 200);
    }
    let grant = r#"1 (policy "hidden", line 2, misses "auth/new/users/*")"#;
    let text = run(&server, &admin, "auth move auth/up auth/new");
    assert_has(&text, &[grant, "Tokens that the move revokes: 1.", "Success!"]);
    let moved = put(&root, "app/sys/remount", json!({"from": "hr", "to": "staff"})).await;
    assert_has(&moved.text, &["Grants that", "in the namespace /, line 3", "app/staff/*"]);
    let text = run(&server, &admin, "secrets move secret other");
    assert!(text.contains("Success!") && !text.contains("olic"), "{text}");
}
