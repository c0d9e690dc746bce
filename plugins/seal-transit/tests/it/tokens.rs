//! Tests of the token: its renewal, the warnings about its expiry, and its file.

use std::fs;

use conformance::Proxy;
use serde_json::json;
use tempfile::TempDir;
use testkit::{http, vault::Vault};

use crate::support::{open, round_trip, until, warnings};

fn is_valid(vault: &Vault, token: &str) -> bool {
    let line = "GET /v1/auth/token/lookup-self";
    http::call(vault.address(), line, token, &json!({})).unwrap().0 == 200
}

fn was_renewed(vault: &Vault, token: &str) -> bool {
    let found = vault.write("auth/token/lookup", &json!({ "token": token }));
    found["data"]["last_renewal_time"].is_number()
}

/// Waits until a line of the log has all these texts.
async fn logged(texts: &[&str]) {
    let has_all = |line: &str| texts.iter().all(|text| line.contains(text));
    until(&format!("no line with {texts:?}"), async || warnings().lines().any(has_all)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_seal_keeps_its_token_valid_until_it_is_dropped() {
    let vault = Vault::with_transit("");
    let [renewed, disabled, dropped] = [(); 3].map(|()| vault.token(json!({ "period": "8s" })));
    let seal = open(vault.address(), &[("token", &renewed)]).await.unwrap();
    let settings = [("token", disabled.as_str()), ("disable_renewal", "true")];
    let without_renewal = open(vault.address(), &settings).await.unwrap();
    let short_lived = open(vault.address(), &[("token", &dropped)]).await.unwrap();
    until("no renewal", async || was_renewed(&vault, &dropped) && was_renewed(&vault, &renewed))
        .await;
    drop(short_lived);

    // Without further renewals, the first token would expire before this one.
    let clock = vault.token(json!({ "ttl": "9s" }));
    let tokens = [&clock, &disabled, &dropped];
    until("no expiry", async || !tokens.iter().any(|token| is_valid(&vault, token))).await;
    round_trip(&seal).await.unwrap();
    let error = round_trip(&without_renewal).await.unwrap_err();
    assert!(error.message.contains("status 403"), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_will_expire_gets_a_warning_at_once() {
    let vault = Vault::with_transit("");
    // The address in a warning tells which seal has logged it.
    let link = Proxy::start(vault.address()).await.unwrap();
    let lasting = [vault.root_token().to_owned(), vault.token(json!({ "period": "1h" }))];
    let mut seals = Vec::new();
    for token in &lasting {
        seals.push(open(&link.address(), &[("token", token)]).await.unwrap());
    }
    for (parameters, texts) in [
        (json!({ "ttl": "9h", "renewable": false }), ["expires in 8 hours", "is not renewable"]),
        (json!({ "ttl": "30m", "type": "batch" }), ["expires in 29 minutes", "batch tokens"]),
        (json!({ "period": "99h", "explicit_max_ttl": "80h" }), ["in 3 days", "maximum time"]),
        (json!({ "no_default_policy": true }), ["its renewal failed", "permission denied"]),
    ] {
        let token = vault.token(parameters);
        // Vault counts whole seconds, and rounds the remaining time down.
        let lookup = || vault.write("auth/token/lookup", &json!({ "token": token }))["data"].take();
        let seconds = |name: &str| lookup()[name].as_u64().unwrap();
        until("no second has passed", async || seconds("ttl") + 2 <= seconds("creation_ttl")).await;
        let seal = open(vault.address(), &[("token", &token)]).await.unwrap();
        logged(&[vault.address(), texts[0], texts[1]]).await;
        round_trip(&seal).await.unwrap();
        assert!(!warnings().contains(&token));
    }
    assert!(!warnings().contains(&link.address()), "{}", warnings());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_renewal_survives_an_outage_and_follows_the_file() {
    let vault = Vault::with_transit("");
    let link = Proxy::start(vault.address()).await.unwrap();
    let [first, second] = [(); 2].map(|()| vault.token(json!({ "period": "1h" })));
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("token");
    fs::write(&file, format!("\u{feff}{first}\r\n")).unwrap();
    link.down();
    let source = format!("file://{}", file.display());
    let seal = open(&link.address(), &[("token", &source)]).await.unwrap();
    logged(&[&link.address(), "its renewal failed"]).await;
    link.pass();
    logged(&[&link.address(), "works again"]).await;
    assert!(was_renewed(&vault, &first));

    vault.write("auth/token/revoke", &json!({ "token": first }));
    round_trip(&seal).await.unwrap_err();
    let utf16 = format!("\u{feff}{second} \r\n");
    fs::write(&file, utf16.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    round_trip(&seal).await.unwrap();
    until("the new token is not renewed", async || was_renewed(&vault, &second)).await;
}
