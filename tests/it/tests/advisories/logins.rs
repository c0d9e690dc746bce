//! Attacks on logins with a password or a secret ID.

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

async fn enable_approle(root: &Client, path: &str) {
    root.write(&format!("sys/auth/{path}"), &json!({"type": "approle"})).await.unwrap();
    for role in ["admin", "app"] {
        root.write(&format!("auth/{path}/role/{role}"), &json!({ "role_id": role })).await.unwrap();
    }
}

/// CVE-2026-126312 (GHSA-736f-82w7-hj22), for the roles of `approle`.
#[tokio::test]
async fn a_denied_approle_is_denied_in_any_spelling() {
    let shared = Shared::get().await;
    enable_approle(&shared.root, "denied-approle").await;
    let policy = r#"
        path "auth/denied-approle/role/*" { capabilities = ["create", "update", "read"] }
        path "auth/denied-approle/role/admin*" { capabilities = ["deny"] }"#;
    let token = shared.token_with("denied-approle", policy).await;
    let help = shared.send(&token, "GET /v1/sys/internal/specs/openapi", "").await;
    let rests = help.text.split("\"/auth/denied-approle/role/{role_name}").skip(1);
    let rests: Vec<_> = rests.filter_map(|rest| rest.split('"').next()).collect();
    assert!(rests.len() > 15, "{rests:?}");
    for rest in rests {
        let line = format!("GET /v1/auth/denied-approle/role/ADMIN{rest}");
        assert_eq!(shared.send(&token, &line, "").await.status, 403, "{rest}");
    }
    let allowed = shared.send(&token, "GET /v1/auth/denied-approle/role/APP/role-id", "").await;
    assert_eq!(allowed.status, 200);
}

/// CVE-2026-115362 (GHSA-7m59-mp95-w6ph): an expired secret ID could be used until the clean-up.
#[tokio::test]
async fn an_expired_secret_id_is_refused_at_once() {
    let shared = Shared::get().await;
    enable_approle(&shared.root, "expiring").await;
    let (own, ids) =
        (json!({"secret_id": "own", "ttl": 1}), json!({"role_id": "app", "secret_id": "own"}));
    shared.root.write("auth/expiring/role/app/custom-secret-id", &own).await.unwrap();
    let end = std::time::SystemTime::now() + std::time::Duration::from_secs(1);
    shared.server.until("pass the expiry time", async |_| std::time::SystemTime::now() > end).await;
    let reply = shared.send("", "POST /v1/auth/expiring/login", &ids.to_string()).await;
    reply.refused("expired", "client_token");
}

/// CVE-2023-24999: the accessor of a secret ID could be destroyed at the path of another role.
#[tokio::test]
async fn an_accessor_belongs_to_one_approle() {
    let shared = Shared::get().await;
    enable_approle(&shared.root, "accessors").await;
    let created =
        shared.root.write("auth/accessors/role/admin/secret-id", &json!({})).await.unwrap();
    let mut ids = created.data().unwrap().clone();
    for action in ["lookup", "destroy"] {
        let line = format!("POST /v1/auth/accessors/role/app/secret-id-accessor/{action}");
        shared.send(&shared.root_token, &line, &ids.to_string()).await.refused(action, "cidr_list");
    }
    ids["role_id"] = "admin".into();
    shared.root.write("auth/accessors/login", &ids).await.unwrap();
}
