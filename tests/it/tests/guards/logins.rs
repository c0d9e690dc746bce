//! Guards of root tokens, users, lockouts and rate limits.

use client::{ApiRequest, Client, Reply};
use serde_json::{Value, json};

use super::paths::run;
use crate::support::{INMEM, TestServer, create_token};

async fn put(client: &Client, path: &str, body: Value) -> Reply {
    client.without_retries().send(&ApiRequest::put(path, body)).await.unwrap()
}

/// Sends a write that must succeed, and returns the warnings in its header.
async fn set(client: &Client, path: &str, body: Value) -> String {
    put(client, path, body).await.check().unwrap().header_warning().unwrap_or_default().to_owned()
}

async fn delete(client: &Client, path: &str) -> Reply {
    client.without_retries().send(&ApiRequest::delete(path)).await.unwrap()
}

/// Writes the policy `operator` for a path, and returns a token with that policy.
async fn operator(root: &Client, path: &str) -> String {
    let policy = format!(r#"path "{path}" {{ capabilities = ["update", "delete"] }}"#);
    set(root, "sys/policies/acl/operator", json!({"policy": policy})).await;
    create_token(root, json!({"policies": ["operator"], "no_parent": true})).await
}

#[tokio::test]
async fn only_an_authorized_request_for_quotas_passes_an_exceeded_rate_limit() {
    let (server, root) = TestServer::dev().await;
    let allowed = operator(&root, "sys/quotas/*").await;
    let other = create_token(&root, json!({"policies": ["default"]})).await;
    let path = "sys/quotas/rate-limit/all";
    set(&root, path, json!({"rate": 1, "interval": "1h", "block_interval": "1h"})).await;
    for status in [204, 429] {
        assert_eq!(delete(&root, "cubbyhole/a").await.status, status);
    }
    for token in [None, Some("wrong"), Some(other.as_str())] {
        assert_eq!(delete(&server.client(token), path).await.status, 429);
    }
    let help = ApiRequest::get(path).query("help", "1");
    let client = server.client(Some(&other)).without_retries();
    assert_eq!(client.send(&help).await.unwrap().status, 429);
    set(&root, "sys/quotas/config", json!({"enable_rate_limit_audit_logging": true})).await;
    assert_eq!(delete(&server.client(Some(&allowed)), path).await.status, 204);
    assert_eq!(delete(&root, "cubbyhole/a").await.status, 204);
}

#[tokio::test]
async fn an_mfa_rule_that_locks_the_caller_out_needs_a_confirmation_only_on_request() {
    const TOTP: &str = "identity/mfa/method/totp";
    const RULE: &str = "identity/mfa/login-enforcement/all";
    let (server, root) = TestServer::dev().await;
    let other = operator(&root, "*").await;
    set(&root, "sys/auth/up", json!({"type": "userpass"})).await;
    set(&root, "auth/up/users/ada", json!({"password": "a", "token_policies": "operator"})).await;
    let login = put(&root, "auth/up/login/ada", json!({"password": "a"})).await;
    let ada = login.member("auth").unwrap()["client_token"].as_str().unwrap();
    let once = create_token(&server.client(Some(ada)), json!({"num_uses": 1})).await;
    let method = put(&root, TOTP, json!({"issuer": "a"})).await;
    let id = method.data().unwrap()["method_id"].as_str().unwrap();

    let asking = |token| server.client(Some(token)).with_header("X-Strongroom-Can-Confirm", "true");
    for (token, is_stored) in [(ada, false), (once.as_str(), true), (other.as_str(), true)] {
        let rule = json!({"mfa_method_ids": id, "auth_method_types": "userpass"});
        put(&asking(token), RULE, rule).await;
        assert_eq!(root.read(RULE).await.unwrap().is_some(), is_stored);
        delete(&root, RULE).await;
    }

    let enforce = format!("write {RULE} mfa_method_ids={id} auth_method_types=userpass");
    let shown = run(&server, ada, &enforce);
    assert!(shown.contains("MFA key: 1.") && shown.contains("Success!"), "{shown}");

    let path = format!("{TOTP}/{id}");
    set(&root, &path, json!({"issuer": "a", "enable_self_enrollment": true})).await;
    assert_eq!(put(&asking(ada), &path, json!({"issuer": "a"})).await.status, 400);
    let method = root.read(&path).await.unwrap().unwrap();
    assert_eq!(method.data().unwrap()["enable_self_enrollment"], true);
}

#[tokio::test]
async fn the_revocation_of_the_last_root_token_gives_a_warning() {
    let (server, root, keys) = TestServer::unsealed(INMEM).await;
    let second = create_token(&root, json!({"no_parent": true})).await;
    let shown = run(&server, &second, "token revoke -self");
    assert!(shown.contains("Success!") && !shown.contains("root token"), "{shown}");
    for policy in ["default", "root"] {
        let once = create_token(&root, json!({"policies": [policy], "num_uses": 1})).await;
        assert!(run(&server, &once, "token revoke -self").contains("Success!"));
    }

    create_token(&root, json!({})).await;
    create_token(&root, json!({"policies": ["default"], "period": "1h"})).await;
    let asking = root.with_header("X-Strongroom-Can-Confirm", "true");
    let shown = put(&asking, "auth/token/revoke-self", json!({})).await.text;
    assert!(shown.contains("2 (1 periodic)") && shown.contains("no other root token"), "{shown}");
    operator(&root, "sys/generate-root-token/*").await;
    let shown = run(&server, &keys.root_token, "token revoke -self");
    assert!(shown.contains("Success!") && !shown.contains("no other root token"), "{shown}");
    assert_eq!(shown.matches("2 (1 periodic)").count(), 1, "{shown}");
}

#[tokio::test]
async fn only_different_wrong_secret_ids_lock_out_a_role_and_lockouts_are_logged() {
    let config = format!("{INMEM}user_lockout \"all\" {{ lockout_threshold = 2 }}\n");
    let (server, root, _) = TestServer::unsealed(&config).await;
    set(&root, "sys/auth/approle", json!({"type": "approle"})).await;
    set(&root, "auth/approle/role/app", json!({"role_id": "hidden-id"})).await;
    let login = async |secret_id: &Value| {
        let body = json!({"role_id": "hidden-id", "secret_id": secret_id});
        put(&root, "auth/approle/login", body).await.status
    };
    let create = async |limits: Value| {
        let reply = put(&root, "auth/approle/role/app/secret-id", limits).await;
        reply.data().unwrap()["secret_id"].clone()
    };
    let valid = create(json!({})).await;
    for limits in [json!({"ttl": 1}), json!({"num_uses": 1})] {
        let outdated = create(limits).await;
        server.until("end the secret ID", async |_| login(&outdated).await == 400).await;
        for _ in 0..5 {
            assert_eq!(login(&outdated).await, 400);
        }
        assert_eq!(login(&valid).await, 200);
    }
    assert!(!server.log().contains("locked out"));
    set(&root, "sys/auth/userpass", json!({"type": "userpass"})).await;
    set(&root, "auth/userpass/users/ada", json!({"password": "secret"})).await;
    for guess in 0..2 {
        assert_eq!(login(&json!(format!("00000000-0000-0000-0000-{guess:012}"))).await, 400);
        for name in ["hidden-name", "ada"] {
            put(&root, &format!("auth/userpass/login/{name}"), json!({"password": "wrong"})).await;
        }
    }
    assert_eq!(login(&valid).await, 403);
    server.logged("sys/locked-users name=\"app\"").await;
    server.logged("sys/locked-users name=\"ada\"").await;
    assert!(!server.log().contains("hidden-"));
}

#[tokio::test]
async fn a_suggested_command_names_its_namespace() {
    let (_server, root) = TestServer::dev().await;
    set(&root, "sys/namespaces/team", json!({})).await;
    let answer =
        async |path: &str, body: Value| -> Value { put(&root, path, body).await.json.unwrap() };
    let from = answer("team/identity/entity", json!({"disabled": true})).await;
    let to = answer("team/identity/entity", json!({})).await;
    let merge = json!({"from_entity_ids": from["data"]["id"], "to_entity_id": to["data"]["id"]});
    let said = set(&root, "team/identity/entity/merge", merge).await;
    assert!(said.contains("write -namespace=team/ identity/entity/id/"), "{said}");
}

#[tokio::test]
async fn an_administrator_learns_what_ends_with_a_root_token() {
    let (_server, root) = TestServer::dev().await;
    let admin = root.with_token(client::Token::parse(&operator(&root, "auth/token/*").await));
    for (extra, warns) in [("read", false), ("sudo", true)] {
        let policy = format!(r#"path "auth/*" {{ capabilities = ["update", "list", "{extra}"] }}"#);
        set(&root, "sys/policies/acl/operator", json!({"policy": policy})).await;
        let token = create_token(&root, json!({})).await;
        create_token(&root.with_token(client::Token::parse(&token)), json!({"period": "1h"})).await;
        let said = set(&admin, "auth/token/revoke", json!({"token": token})).await;
        assert_eq!(said.contains("(1 periodic)"), warns, "{said}");
    }
}
