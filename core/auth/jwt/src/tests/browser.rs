//! Tests of browser logins.

use std::{collections::HashMap, time::Duration};

use jiff::Timestamp;
use logical::{Login, Operation};
use sdk::{Code, Result, testing::Kit};
use serde_json::{Value, json};
use testkit::oidc::{CLIENT_SECRET, Provider};
use url::Url;

use super::{assert_refused, groups, set_role, with};

const REDIRECT: &str = "http://localhost:8250/oidc/callback";
const UI: &str = "http://localhost:8200/ui/vault/auth/oidc/oidc/callback";
const SITE: &str = "https://site.invalid/callback";

async fn mount(provider: &Provider, changes: Value) -> Kit {
    let config = json!({
        "oidc_discovery_url": provider.url(), "oidc_client_id": "basic",
        "oidc_client_secret": CLIENT_SECRET, "default_role": "r",
    });
    let mut kit = super::mount(with(config, changes)).await;
    (kit.now, kit.mount.path) = (Timestamp::now(), "auth/oidc/".to_owned());
    let role = json!({
        "role_type": "oidc", "user_claim": "email", "groups_claim": "groups", "max_age": "1h",
        "allowed_redirect_uris": [REDIRECT, UI, SITE], "oidc_scopes": "profile",
        "bound_audiences": null, "bound_claims": {"sub": "ada"}, "clock_skew_leeway": "10m",
    });
    set_role(&mut kit, role).await;
    kit
}

/// Returns the keys of the mount, except those that the deletion in `set_role` has left.
fn stored_keys(kit: &Kit) -> Vec<String> {
    kit.storage.keys().into_iter().filter(|key| !key.starts_with("removals/")).collect()
}

/// Begins a login, and returns the URL of the provider.
async fn begin(kit: &mut Kit, redirect_uri: &str) -> String {
    let given = json!({"redirect_uri": redirect_uri, "client_nonce": "mine"});
    kit.write("oidc/auth_url", given).await.unwrap()["auth_url"].as_str().unwrap().to_owned()
}

fn query(url: &str) -> HashMap<String, String> {
    Url::parse(url).unwrap().query_pairs().into_owned().collect()
}

/// Begins a login, and returns what the provider sends back for a user.
async fn browse(provider: &Provider, kit: &mut Kit, user: &str) -> Value {
    let url = begin(kit, REDIRECT).await;
    provider.call("browse", &json!({"url": url, "user": user}))["parameters"].clone()
}

async fn complete(kit: &mut Kit, parameters: Value) -> Result<Login> {
    let given = with(json!({"client_nonce": "mine"}), parameters);
    Ok(*kit.send(Operation::Read, "oidc/callback", given).await?.login.unwrap())
}

#[tokio::test]
async fn a_code_logs_in_once_and_only_with_its_own_state() {
    let provider = Provider::start();
    for client in ["basic", "post"] {
        let mut kit = mount(&provider, json!({ "oidc_client_id": client })).await;
        assert!(!kit.read("config").await.unwrap().to_string().contains("secret"));
        let returned = browse(&provider, &mut kit, "ada").await;
        let token = complete(&mut kit, returned.clone()).await.unwrap();
        // The provider tells the address and the groups only at its endpoint userinfo.
        assert_eq!(
            (&*token.display_name, groups(&token)),
            ("ada@test.invalid", vec!["red", "blue"])
        );
        assert_refused(complete(&mut kit, returned).await, "Expired or missing OAuth state");
    }
    let mut kit = mount(&provider, json!({})).await;
    let (own, other) =
        (browse(&provider, &mut kit, "ada").await, browse(&provider, &mut kit, "ada").await);
    // PKCE binds a code to its login.
    let mixed = with(other, json!({"code": own["code"]}));
    assert_refused(complete(&mut kit, mixed).await, "invalid_grant");
    let guessed = format!("{}x", own["state"].as_str().unwrap());
    assert_refused(complete(&mut kit, json!({ "state": guessed })).await, "OAuth state");
    let stolen = with(own.clone(), json!({"client_nonce": "theirs"}));
    assert_refused(complete(&mut kit, stolen).await, "invalid client_nonce");
    assert_refused(complete(&mut kit, own).await, "OAuth state");
    let stranger = browse(&provider, &mut kit, "bob").await;
    assert_refused(complete(&mut kit, stranger).await, "bound claim");
    let form = kit.write("oidc/callback", json!({})).await;
    assert_eq!(form.unwrap_err().code, Code::UnsupportedOperation);
    assert_eq!(stored_keys(&kit), ["config", "role/r"]);

    let mut kit = mount(&provider, json!({"oidc_client_secret": "wrong"})).await;
    let returned = browse(&provider, &mut kit, "ada").await;
    assert_refused(complete(&mut kit, returned).await, "(invalid_client); check 'oidc_client_id'");
}

#[tokio::test]
async fn userinfo_that_is_damaged_or_about_another_user_is_ignored() {
    let provider = Provider::start();
    let mut kit = mount(&provider, json!({})).await;
    let role = json!({"user_claim": "sub", "groups_claim": "", "claim_mappings": {"email": "e"}});
    kit.write("role/r", role).await.unwrap();
    for (userinfo, is_used) in [
        (r#"{"sub": "ada", "email": "x"}"#, true),
        (r#"{"sub": "bob", "email": "x"}"#, false),
        ("<html>", false),
    ] {
        provider.call("state", &json!({ "userinfo": userinfo }));
        let returned = browse(&provider, &mut kit, "ada").await;
        assert_eq!(complete(&mut kit, returned).await.unwrap().metadata.contains_key("e"), is_used);
    }
}

#[tokio::test]
async fn a_posted_form_is_completed_by_the_user_interface() {
    let provider = Provider::start();
    for kind in ["code", "id_token"] {
        let config = json!({"oidc_response_mode": "form_post", "oidc_response_types": kind});
        let mut kit = mount(&provider, config).await;
        let url = begin(&mut kit, UI).await;
        let posted = provider.call("browse", &json!({"url": url, "user": "ada"}));
        assert_eq!(posted["target"], "http://localhost:8200/v1/auth/oidc/oidc/callback");
        assert!(posted["is_form"] == true && posted["parameters"][kind].is_string(), "{posted}");
        let page = kit.send(Operation::Update, "oidc/callback", posted["parameters"].clone()).await;
        let page = String::from_utf8(page.unwrap().raw.unwrap().body.into()).unwrap();
        let message = page.split_once("postMessage(").unwrap().1.split_once(", window").unwrap().0;
        let message: Value = serde_json::from_str(message).unwrap();
        assert_eq!([&message["source"], &message["path"]], ["oidc-callback", "oidc"]);
        assert_eq!(groups(&complete(&mut kit, message).await.unwrap()), ["red", "blue"]);
    }
}

#[tokio::test]
async fn an_id_token_must_belong_to_the_client_and_the_login() {
    let provider = Provider::start();
    let config = json!({"oidc_response_mode": "form_post", "oidc_response_types": "id_token"});
    let mut kit = mount(&provider, config).await;
    let now = kit.now.as_second();
    for (changes, words) in [
        (json!({}), ""),
        (json!({"aud": ["basic", "other"], "azp": "basic"}), ""),
        (json!({"aud": ["basic", "other"]}), "another client"),
        (json!({"aud": "other"}), "another client"),
        (json!({"azp": "other"}), "another client"),
        (json!({"iss": "other"}), "invalid issuer"),
        (json!({"nonce": "other"}), "another login"),
        (json!({"nonce": null}), "another login"),
        (json!({"exp": null}), "lacks the claim"),
        (json!({"exp": now - 601}), "expired"),
        (json!({"auth_time": now - 7200}), "max_age"),
    ] {
        let sent = query(&begin(&mut kit, REDIRECT).await);
        let claims = json!({
            "iss": provider.url(), "aud": "basic", "sub": "ada", "nonce": sent["nonce"], "iat": now,
            "exp": now + 60, "auth_time": now, "email": "e", "groups": [],
        });
        let form =
            json!({"state": sent["state"], "id_token": provider.sign(&with(claims, changes))});
        kit.write("oidc/callback", form).await.unwrap();
        match (complete(&mut kit, json!({"state": sent["state"]})).await, words) {
            (result, "") => drop(result.unwrap()),
            (result, _) => assert_refused(result, words),
        }
    }
}

#[tokio::test]
async fn only_allowed_redirects_begin_a_login_which_expires() {
    let provider = Provider::start();
    let mut kit = mount(&provider, json!({})).await;
    for uri in [
        "https://site.invalid:444/callback",
        "https://site.invalid/callback/more",
        "https://site.invalid/callback?to=other",
        "https://localhost:8250/oidc/callback",
        "http://localhost.site.invalid:8250/oidc/callback",
        "http://localhost:8250@site.invalid/oidc/callback",
        "http://localhost:8250\\@site.invalid/../oidc/callback",
    ] {
        assert_eq!(begin(&mut kit, uri).await, "", "{uri}");
    }
    let long = json!({"redirect_uri": REDIRECT, "client_nonce": "n".repeat(257)});
    assert_refused(kit.write("oidc/auth_url", long).await, "client_nonce");
    assert_eq!(stored_keys(&kit), ["config", "role/r"]);
    assert_ne!(begin(&mut kit, "http://localhost:1/oidc/callback").await, "");
    let sent = query(&begin(&mut kit, &format!("{SITE}?namespace=a%2Fb")).await);
    assert!(sent["state"].ends_with(",ns=a/b") && sent["redirect_uri"] == SITE, "{sent:?}");
    assert_eq!(kit.storage.keys().iter().filter(|it| it.starts_with("local/pending/")).count(), 2);
    kit.now += Duration::from_secs(599);
    kit.work().await.unwrap();
    let late = begin(&mut kit, REDIRECT).await;
    assert_refused(complete(&mut kit, json!({"state": sent["state"]})).await, "No code");
    kit.now += Duration::from_secs(600);
    assert_refused(complete(&mut kit, json!({"state": query(&late)["state"]})).await, "Expired");
    kit.work().await.unwrap();
    assert_eq!(stored_keys(&kit), ["config", "role/r"]);
}
