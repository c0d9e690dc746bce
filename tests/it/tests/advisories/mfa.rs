//! Advisories about login MFA and the OIDC provider. Each test has its own namespace.

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::Shared;
use crate::{
    import::harness::Api,
    mfa::{User, begin, refused, text, token, validate},
    oidc_provider::{App, user, userinfo},
};

async fn namespace(shared: &Shared, name: &str) -> Api {
    shared.root.write(&format!("sys/namespaces/{name}"), &json!({})).await.unwrap();
    Api::of(shared.root.clone()).with(|it| it.namespace = name.to_owned())
}

/// CVE-2025-6015 and CVE-2025-55003: spaces let a code be used twice, and evaded the limit of guesses.
#[tokio::test]
async fn each_spelling_of_a_second_factor_works_once_and_counts() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "spellings").await;
    let user = User::create(&root).await;
    let code = user.code(0);
    token(&user.log_in(&root, &code).await);
    let pending = begin(&root).await;
    let send = async |code: String| validate(&root, &pending, &[("phone", &code)]).await;
    for spelling in ["#", " #", "# ", "#\n", "\t#", "\u{a0}#", "passcode=#"] {
        refused(&send(spelling.replace('#', &code)).await, 403, "already used");
    }
    let guesses = ["#\0", "0#", "+#", "#.0", "1", " 1", "1 ", "\t1"];
    let replies = join_all(guesses.map(|it| send(it.replace('#', &code)))).await;
    // The fifth wrong code begins the pause.
    let judged = replies.iter().filter(|it| it.text.contains("failed to validate")).count();
    assert!(judged <= 4 && replies.iter().all(|it| it.status != 200), "{replies:?}");
    refused(&user.log_in(&root, &user.code(1)).await, 403, "attempts exceeded");
}

/// CVE-2025-62513: raw responses of the provider were not hashed.
#[tokio::test]
async fn the_audit_log_has_no_secret_of_mfa_or_of_the_provider() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "audited-provider").await;
    let ((_, ada), app) = (user(&root).await, App::create(&root, json!({})).await);
    let code = app.code(&ada, json!({})).await;
    let tokens = app.redeem(&root, &code, json!({})).await;
    assert_eq!(userinfo(&root, &tokens).await.status, 200);
    let [access, id] = ["access_token", "id_token"].map(|it| text(tokens.member(it).unwrap()));

    let root = namespace(&shared, "audited-mfa").await;
    let user = User::create(&root).await;
    let pending = begin(&root).await;
    token(&validate(&root, &pending, &[("phone", &user.code(0))]).await);
    let log = shared.hashed_log();
    assert!(log.contains("default/userinfo") && log.contains("sys/mfa/validate"));
    let steps =
        log.lines().filter(|it| it.contains("audited-mfa") && it.contains("mfa_request_id"));
    assert_eq!(steps.count(), 3, "the response of the first step, and both entries of the second");
    let (request, passcode) = (text(&pending["mfa_request_id"]), format!("\"{}\"", user.code(0)));
    for secret in [code, access, id, app.secret, request, passcode, "otpauth:".to_owned()] {
        assert!(!log.contains(&secret), "{secret}");
    }
}

#[tokio::test]
async fn the_audit_log_hashes_secrets_that_are_sent_as_numbers() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "audited-numbers").await;
    let user = User::create(&root).await;
    let number: u32 = user.code(0).parse().unwrap();
    let id = begin(&root).await["mfa_request_id"].take();
    let body = json!({"mfa_request_id": id, "mfa_payload": {"phone": [number]}, "code": number});
    token(&root.call("POST sys/mfa/validate", body).await);
    root.call("POST auth/token/lookup", json!({ "token": number })).await;
    root.call("POST sys/tools/hash", json!({ "input": number })).await;
    let log = shared.hashed_log();
    for start in ["\"phone\":[", "\"code\":", "\"token\":", "\"input\":"] {
        assert!(log.contains(start) && !log.contains(&format!("{start}{number}")), "{start}");
    }
}

#[tokio::test]
async fn the_audit_log_names_whose_second_factor_is_asked_for_guessed_or_passed() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "named-user").await;
    let user = User::create(&root).await;
    let pending = begin(&root).await;
    refused(&validate(&root, &pending, &[("phone", "1")]).await, 403, "failed to validate");
    refused(&user.log_in(&root, "1").await, 403, "failed to validate");
    token(&validate(&root, &pending, &[("phone", &user.code(0))]).await);
    token(&user.log_in(&root, &user.code(1)).await);

    let log = shared.hashed_log();
    // Another test may be writing the last line.
    let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let own = entries.filter(|it| it["request"]["namespace"]["path"] == "named-user/");
    let found = own.filter_map(|it| Some((it.get("mfa")?.clone(), it.get("error").is_some())));
    let entry = |(passed, has_error): (bool, bool)| {
        (
            json!({"display_name": "staff-ada", "entity_id": user.entity, "passed": passed}),
            has_error,
        )
    };
    let expected = [(false, false), (false, true), (false, true), (true, false), (true, false)];
    assert_eq!(Vec::from_iter(found), expected.map(entry));
}

/// CVE-2026-126310: a public client got tokens with `client_credentials`.
#[tokio::test]
async fn a_public_client_gets_no_token_without_a_user_and_a_verifier() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "public-client").await;
    let (_, ada) = user(&root).await;
    let app = App::create(&root, json!({"client_type": "public"})).await;
    let credentials = json!({"grant_type": "client_credentials", "scope": "openid"});
    refused(&app.redeem(&root, "", credentials).await, 400, "unsupported_grant_type");
    refused(&app.authorize(&ada, json!({})).await, 400, "PKCE is required");
}

/// CVE-2026-115360: the login page opened any address. Ours opens only one that the response names.
#[tokio::test]
async fn the_provider_names_only_registered_addresses() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "redirects").await;
    let registered = ["https://a.example/cb", "http://127.0.0.1/cb"];
    let (_, ada) = user(&root).await;
    let app = App::create(&root, json!({ "redirect_uris": registered })).await;
    for (address, is_named) in [
        ("https://a.example/cb", true),
        ("http://127.0.0.1:8250/cb", true),
        ("https://a.example:444/cb", false),
        ("https://a.example/cb/../x", false),
        ("https://a.example/cb?x", false),
        ("https://a.example@b.example/cb", false),
        ("http://127.0.0.1.b.example/cb", false),
        ("http://127.0.0.1:80@b.example/cb", false),
    ] {
        for scope in ["openid", "wrong"] {
            let reply = app.authorize(&ada, json!({"redirect_uri": address, "scope": scope})).await;
            assert_eq!(reply.member("redirect_uri").is_some(), is_named, "{}", reply.text);
        }
    }
    let script = json!({"redirect_uris": " JavaScript:alert(1)"});
    refused(&root.call("POST identity/oidc/client/app", script).await, 400, "not scripts");
}

/// GHSA-vpjc-grhc-rqh6: the OIDC provider kept the parameters of a request in any size.
#[tokio::test]
async fn the_provider_stores_no_long_parameter() {
    let shared = Shared::get().await;
    let root = namespace(&shared, "long-parameters").await;
    let (_, ada) = user(&root).await;
    let address = "http://127.0.0.1/cb";
    let app = App::create(&root, json!({ "redirect_uris": address })).await;

    for (name, length, has_code) in
        [("nonce", 2048, true), ("nonce", 2049, false), ("code_challenge", 129, false)]
    {
        let request = json!({"redirect_uri": address, name: "a".repeat(length)});
        let reply = app.authorize(&ada, request).await;
        assert_eq!(reply.member("code").is_some(), has_code, "{name}: {}", reply.text);
    }
}
