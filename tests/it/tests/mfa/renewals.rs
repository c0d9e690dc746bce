//! The password that an LDAP token keeps for its renewals, also after MFA and response wrapping.

use testkit::slapd::Slapd;

use super::*;
use crate::support::INMEM;

const LDAP_LOGIN: &str = "POST auth/ldap/login/ada";
const RENEW: &str = "POST auth/token/renew-self";
const SECRET: &str = "her-own-password";

async fn mount(root: &Api) -> Slapd {
    let slapd = Slapd::start();
    slapd.set("ada", "userPassword", SECRET);

    root.write("sys/auth/ldap", json!({"type": "ldap"})).await;
    root.write("auth/ldap/config", slapd.config()).await;
    root.write("auth/ldap/config", json!({"token_ttl": "1h"})).await;
    slapd
}

/// Asks for two hours, and reports whether the token has got them.
async fn extends(api: &Api, line: &str, mut body: Value) -> bool {
    body["increment"] = "2h".into();
    let ttl = api.ok(line, body).await["auth"]["lease_duration"].take();
    assert!(ttl == 7200 || (3500..=3600).contains(&ttl.as_u64().unwrap()), "{ttl}");
    ttl == 7200
}

/// Sends a request with response wrapping, and returns the wrapping token.
async fn wrapped(api: &Api, line: &str, body: Value) -> String {
    let api = api.with(|it| it.wrap_ttl = "5m".into());
    text(&api.ok(line, body).await["wrap_info"]["token"])
}

/// Returns the decrypted entries of the mounts and of the token store, as one text.
async fn storage(root: &Api) -> String {
    let mut keys =
        ["auth/", "local/", "logical/", "sys/token/", "sys/expire/"].map(String::from).to_vec();
    let mut all = String::new();

    while let Some(key) = keys.pop() {
        if key.ends_with('/') {
            let reply = root.call(&format!("LIST sys/raw/{key}"), Value::Null).await;
            let names = reply.member("data").and_then(|it| it["keys"].as_array());
            keys.extend(names.into_iter().flatten().map(|it| format!("{key}{}", text(it))));
        } else {
            all += &root.call(&format!("GET sys/raw/{key}"), Value::Null).await.text;
        }
    }
    all
}

#[tokio::test]
async fn only_the_token_unlocks_the_password_until_the_directory_rejects_it() {
    let (_server, root) = dev().await;
    let slapd = mount(&root).await;
    let log_in = async || token(&root.call(LDAP_LOGIN, json!({ "password": SECRET })).await);

    let first = log_in().await;
    let holder = root.with_token(&first);
    let accessor = holder.read("auth/token/lookup-self").await["accessor"].take();
    assert!(
        !extends(&root, "POST auth/token/renew-accessor", json!({ "accessor": accessor })).await
    );
    assert!(extends(&holder, RENEW, json!({})).await);
    assert!(extends(&root, "POST auth/token/renew", json!({"token": first + "\n"})).await);

    let holder = root.with_token(&log_in().await);
    slapd.set("ada", "userPassword", "other");
    refused(&holder.call(RENEW, json!({})).await, 400, "has rejected the password");

    // The password is valid again, but the failed renewal has deleted it from the token.
    slapd.set("ada", "userPassword", SECRET);
    log_in().await;
    assert!(!extends(&holder, RENEW, json!({})).await);
}

#[tokio::test]
async fn neither_a_pending_login_nor_a_wrapped_response_reveals_the_password() {
    let config = format!("raw_storage_endpoint = true\n{INMEM}");
    let (_server, root, _) = TestServer::unsealed(&config).await;
    let root = Api::of(root);
    let _slapd = mount(&root).await;
    let anybody = root.with_token("");
    let credentials = json!({ "password": SECRET });

    let wrapping = wrapped(&anybody, LDAP_LOGIN, credentials.clone()).await;
    let rewrapped = root.ok("POST sys/wrapping/rewrap", json!({ "token": wrapping })).await;
    let mut stored = storage(&root).await;
    let body = json!({"token": rewrapped["wrap_info"]["token"]});
    let first = root.ok("POST sys/wrapping/unwrap", body).await["auth"].take();

    let holder = root.with_token(&text(&first["client_token"]));
    wrapped(&holder, RENEW, json!({})).await;
    wrapped(&holder, "GET auth/token/lookup-self", Value::Null).await;

    let phone = method(&root, json!({})).await;
    let url = key(&root, &phone, &text(&first["entity_id"])).await;
    enforce(&root, "rule", &phone, json!({"auth_method_types": "ldap"})).await;
    let wrapping = wrapped(&anybody, LDAP_LOGIN, credentials).await;
    stored += &storage(&root).await;

    // Old clients read the wrapped response from the cubbyhole.
    let response = root.with_token(&wrapping).read("cubbyhole/response").await["response"].take();
    let response: Value = serde_json::from_str(&text(&response)).unwrap();
    let pending = &response["auth"]["mfa_requirement"];
    let second = token(&validate(&root, pending, &[(&phone, &code(&url, 0))]).await);
    assert!(extends(&root.with_token(&second), RENEW, json!({})).await);

    for record in ["renewal_secret", "creation_path", "enforcements"] {
        assert!(stored.contains(record), "the test has read no record with {record}");
    }
    for secret in [SECRET, &text(&first["client_token"]), &text(&pending["mfa_request_id"])] {
        assert!(!stored.contains(secret), "{secret}");
    }
}
