//! Tests of logins with keys that are fetched from an issuer.

use jose::{Algorithm, Jwk, PrivateKey};
use logical::Operation;
use sdk::testing::Kit;
use serde_json::{Value, json};
use testkit::{http::scripted, oidc::Provider};

use super::{assert_refused, claims, groups, login, mount, set_role};
use crate::config::CONFIG;

fn pair(provider: &Provider) -> Value {
    json!({"jwks_url": format!("{}/test/jwks", provider.url())})
}

#[tokio::test]
async fn keys_come_from_discovery_or_from_key_sets() {
    let (first, second) = (Provider::start(), Provider::start());
    let mut kit = mount(json!({"oidc_discovery_url": first.url() + "/\n"})).await;
    let jwts = [&first, &second].map(|provider| provider.sign(&claims(&kit, json!({}))));
    login(&mut kit, &jwts[0]).await.unwrap();
    assert_refused(login(&mut kit, &jwts[1]).await, "no known key");
    let other_name = json!({"oidc_discovery_url": first.url().replace("//", "//user@")});
    assert_refused(kit.write("config", other_name).await, "another issuer");
    assert_refused(kit.write("config", json!({"jwks_url": first.url() + "/none"})).await, "404");

    kit.write("config", json!({"jwks_pairs": [pair(&first), pair(&second)]})).await.unwrap();
    for jwt in &jwts {
        login(&mut kit, jwt).await.unwrap();
    }
    first.call("state", &json!({"hangs": true}));
    login(&mut kit, &jwts[1]).await.unwrap();
}

#[tokio::test]
async fn a_url_keeps_its_ca_in_a_pair_and_outside_one() {
    let mut kit = Kit::new(crate::open());
    let url = "https://127.0.0.1:1/b";
    let stored = json!({"jwks_pairs": [{"jwks_url": url, "jwks_ca_pem": "a"}]});
    CONFIG.put(&kit.storage, &serde_json::from_value(stored).unwrap()).unwrap();

    let unpinned = json!({ "jwks_url": url });
    let pairs = json!({"jwks_pairs": [{"jwks_url": "https://127.0.0.1:1/a"}, unpinned]});
    assert_refused(kit.write("config", pairs).await, r#"send jwks_pairs/1/jwks_ca_pem="""#);
    assert_refused(kit.write("config", unpinned).await, r#"send jwks_ca_pem="""#);
}

#[tokio::test]
async fn the_groups_of_azure_are_fetched_from_the_source_in_the_token() {
    let provider = Provider::start();
    let config = super::with(pair(&provider), json!({"provider_config": {"provider": "azure"}}));
    let mut kit = mount(config).await;
    set_role(&mut kit, json!({"groups_claim": "groups"})).await;
    let source = json!({
        "_claim_names": {"groups": "s"},
        "_claim_sources": {"s": {"endpoint": format!("{}/test/groups", provider.url())}},
    });
    let jwt = provider.sign(&claims(&kit, source));
    assert_refused(login(&mut kit, &jwt).await, "distributed_claim_access_token");
    let given = json!({"role": "r", "jwt": jwt, "distributed_claim_access_token": "graph-token"});
    let response = kit.send(Operation::Update, "login", given).await.unwrap();
    assert_eq!(groups(&response.login.unwrap()), ["far", "away"]);
}

#[tokio::test]
async fn keys_are_fetched_through_redirects_and_temporary_errors() {
    let key = PrivateKey::generate(Algorithm::Es256).unwrap();
    let set = json!({"keys": [Jwk::new(&key.public_key(), "k", Algorithm::Es256)]}).to_string();
    let attempts = [("503", ""), ("429\r\nretry-after: 0", ""), ("200", set.as_str())];
    let moved = format!("302\r\nlocation: {}/keys", scripted(&attempts.repeat(2)).unwrap().0);
    let (url, _) = scripted(&[(moved.as_str(), ""); 2]).unwrap();
    let mut kit = mount(json!({ "jwks_url": url })).await;
    let jwt = jose::sign(&key, Algorithm::Es256, None, &claims(&kit, json!({}))).unwrap();
    assert_eq!(login(&mut kit, &jwt).await.unwrap().alias.unwrap().name, "ada");
    // A final error is not repeated, and no request follows within a pause that is too long.
    for (status, text) in [("404", "status 404"), ("429\r\nretry-after: 60", "status 429")] {
        let (url, _) = scripted(&[(status, ""), ("200", &set)]).unwrap();
        assert_refused(kit.write("config", json!({ "jwks_url": url })).await, text);
    }
}

#[tokio::test]
async fn graph_is_asked_for_the_own_groups_only_with_the_token_of_the_user() {
    let client = crate::keys::client("", "").unwrap();
    for (owner, path) in [
        (("200", r#"{"id": "1"}"#), "me"),
        (("200", r#"{"id": "2"}"#), "users/1"),
        (("400", ""), "users/1"),
    ] {
        let (url, heads) = scripted(&[owner, ("429", ""), ("200", r#"{"value": ["g"]}"#)]).unwrap();
        assert_eq!(crate::dialect::groups_of_user(&client, &url, "1", "t").await.unwrap(), ["g"]);
        let last = heads.try_iter().last().unwrap();
        assert!(last.starts_with(&format!("POST /{path}/getMemberObjects ")), "{last}");
    }
}
