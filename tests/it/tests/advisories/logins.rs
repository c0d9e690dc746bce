//! Attacks on logins with a password.

use client::Client;
use serde_json::json;

use super::Shared;
use crate::support::TestServer;

async fn enable_with_ada(root: &Client, path: &str) {
    root.write(&format!("sys/auth/{path}"), &json!({"type": "userpass"})).await.unwrap();
    root.write(&format!("auth/{path}/users/ada"), &json!({"password": "right"})).await.unwrap();
}

/// CVE-2025-6004 (HCSEC-2025-16, GHSA-qgj7-fmq2-6cc4), CVE-2025-54998 (GHSA-j3xv-7fxp-gfhx): each
/// spelling of a name had its own count of failed logins.
#[tokio::test]
async fn all_spellings_of_a_name_share_one_lockout() {
    let shared = Shared::get().await;
    enable_with_ada(&shared.root, "spellings").await;
    let login = async |name: &str, password: &str| {
        let body = json!({"password": password, "username": "other"}).to_string();
        shared.send("", &format!("POST /v1/auth/spellings/login/{name}"), &body).await.status
    };
    for name in ["ada", "Ada", "aDa", "ADA", "%61da"] {
        assert_eq!(login(name, "wrong").await, 400, "{name}");
    }
    assert_eq!(login("adA", "right").await, 403);
    assert_eq!(login("ada%20", "right").await, 400);
}

/// CVE-2026-126312 (GHSA-736f-82w7-hj22): a rule that denies a user did not hold for another
/// spelling of the name.
#[tokio::test]
async fn a_denied_user_is_denied_in_any_spelling() {
    let shared = Shared::get().await;
    enable_with_ada(&shared.root, "denied").await;
    let policy = r#"
        path "auth/denied/users/*" { capabilities = ["create", "update"] }
        path "auth/denied/users/ada*" { capabilities = ["deny"] }"#;
    let token = shared.token_with("denied-user", policy).await;
    for (path, status) in [("ADA", 403), ("Ada/password", 403), ("aDa/policies", 403), ("Bob", 204)]
    {
        let line = format!("POST /v1/auth/denied/users/{path}");
        let reply = shared.send(&token, &line, r#"{"password": "new"}"#).await;
        assert_eq!(reply.status, status, "{path}");
    }
}

/// CVE-2025-6011 (HCSEC-2025-15, GHSA-mwgr-84fv-3jh9), CVE-2025-54999 (GHSA-hh28-h22f-8357): a login
/// of an unknown user failed without a password hash, and therefore faster.
///
/// The test compares the processor time of its own server, which other processes do not change.
#[tokio::test]
async fn an_unknown_user_costs_a_password_hash() {
    let (server, root) = TestServer::dev().await;
    enable_with_ada(&root, "userpass").await;
    let ticks = || {
        let stat = std::fs::read_to_string(server.process().join("stat")).unwrap();
        stat.rsplit_once(") ").unwrap().1.split(' ').nth(11).unwrap().parse::<u64>().unwrap()
    };
    let mut spent = [0, 0];
    for _ in 0..5 {
        for (name, spent) in ["ada", "nobody"].iter().zip(&mut spent) {
            let (before, path) = (ticks(), format!("auth/userpass/login/{name}"));
            let error = root.write(&path, &json!({"password": "wrong"})).await.unwrap_err();
            assert_eq!(error.errors(), ["invalid username or password"]);
            *spent += ticks() - before;
        }
    }
    let [known, unknown] = spent;
    assert!(3 * unknown > known, "{unknown} ticks for the unknown user, {known} for the known one");
}
