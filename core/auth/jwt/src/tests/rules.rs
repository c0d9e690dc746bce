//! Tests of configurations, roles and claims, with a static key.

use jose::{Algorithm, Claims, PrivateKey};
use logical::{Login, Operation};
use sdk::{Code, LoginAttempt, Result, testing::Kit};
use serde_json::{Value, json};

use super::{assert_refused, claims, groups, login, mount, set_role, with};

struct Signed {
    kit: Kit,
    key: PrivateKey,
    config: Value,
}

impl Signed {
    async fn new(config: Value) -> Self {
        let key = PrivateKey::generate(Algorithm::Es256).unwrap();
        let pem = jose::public_key_to_pem(&key.public_key());
        let config = with(json!({ "jwt_validation_pubkeys": pem }), config);
        Self { kit: mount(config.clone()).await, key, config }
    }

    async fn login(&mut self, changes: Value) -> Result<Login> {
        let jwt = jose::sign(&self.key, Algorithm::Es256, None, &claims(&self.kit, changes));
        login(&mut self.kit, &jwt.unwrap()).await
    }

    /// Checks which changes of the claims a role accepts.
    async fn assert_role(&mut self, role: Value, accepted: Value, refused: Value) {
        set_role(&mut self.kit, role.clone()).await;
        for (list, is_accepted) in [(accepted, true), (refused, false)] {
            for changes in list.as_array().unwrap() {
                let result = self.login(changes.clone()).await.map_err(|it| it.code).map(drop);
                let expected = if is_accepted { Ok(()) } else { Err(Code::InvalidRequest) };
                assert_eq!(result, expected, "role {role}, claims {changes}");
            }
        }
    }
}

#[tokio::test]
async fn claims_name_the_user_the_metadata_and_the_groups() {
    let mut it = Signed::new(json!({})).await;
    let role = json!({
        "user_claim": "/k~1io/name", "user_claim_json_pointer": true, "groups_claim": "/k~1io/in",
        "claim_mappings": {"sub": "id", "absent": "none"}, "policies": "p", "ttl": 60,
    });
    set_role(&mut it.kit, role).await;
    let token = it.login(json!({"k/io": {"name": "A/b", "in": ["x", "", "y"]}})).await.unwrap();
    assert!(token.is_case_sensitive);
    let alias = token.alias.as_ref().unwrap();
    assert_eq!((alias.name.as_str(), groups(&token)), ("A/b", vec!["x", "y"]));
    assert_eq!(json!(token.metadata), json!({"id": "ada", "role": "r"}));
    assert_eq!((&alias.metadata, json!(token.policies)), (&token.metadata, json!(["p"])));
    assert_refused(it.login(json!({})).await, "not found in token");
    assert_refused(it.login(json!({"k/io": {"name": ""}})).await, "must be a string");
    assert_refused(it.login(json!({"k/io": {"name": "a"}})).await, "failed to fetch groups");
    assert_refused(it.login(json!({"k/io": {"name": "a", "in": [1]}})).await, "list of strings");
    assert_refused(it.login(json!({"k/io": {"name": "a"}, "sub": 1})).await, "converting claim");
    it.kit.write("role/R", json!({"token_ttl": 90})).await.unwrap();
    assert_eq!(it.kit.read("role/r").await.unwrap()["role_type"], "jwt");
    assert_eq!(it.kit.renew_login("login", &token).await.unwrap().ttl.as_secs(), 90);
    it.kit.write("role/r", json!({"token_policies": "q"})).await.unwrap();
    assert_refused(it.kit.renew_login("login", &token).await, "policies have changed");
    let listed = it.kit.send(Operation::List, "role", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["r"]));
    it.kit.send(Operation::Delete, "role/r", Value::Null).await.unwrap();
    assert_refused(it.kit.renew_login("login", &token).await, "does not exist");
}

#[tokio::test]
async fn each_bound_value_restricts_logins() {
    let mut it = Signed::new(json!({})).await;
    it.assert_role(json!({"bound_subject": "ada"}), json!([{}]), json!([{"sub": "Ada"}])).await;
    it.assert_role(
        json!({"bound_claims": {"c": ["x*", 7, true], "aud": "a"}}),
        json!([{"c": "x*"}, {"c": 7}, {"c": ["y", true]}]),
        json!([{}, {"c": "xy"}, {"c": "7"}, {"c": "true"}, {"c": []}, {"c": {"x*": 1}}]),
    )
    .await;
    it.assert_role(
        json!({"bound_claims_type": "glob", "bound_claims": {"/c/0": ["ab*ba", "r:*:x:*/m"]}}),
        json!([{"c": ["abba"]}, {"c": ["r:1:x:2/m"]}]),
        json!([{"c": ["aba"]}, {"c": ["r:x:/m"]}, {"c": ["abbac"]}, {"c": ["cabba"]}, {"c": [1]}]),
    )
    .await;
    set_role(&mut it.kit, json!({"token_bound_cidrs": "192.0.2.0/24"})).await;
    assert_eq!(it.login(json!({})).await.unwrap_err().code, Code::PermissionDenied);
    set_role(&mut it.kit, json!({"role_type": "oidc", "allowed_redirect_uris": "x"})).await;
    assert_refused(it.login(json!({})).await, "oidc role_type");

    let mut it = Signed::new(json!({"bound_issuer": "i"})).await;
    it.assert_role(json!({}), json!([{"iss": "i"}]), json!([{}, {"iss": "i/"}])).await;
    let mut it = Signed::new(json!({"jwt_supported_algs": "RS256,ES384"})).await;
    assert_refused(it.login(json!({})).await, "unexpected algorithm");
}

#[tokio::test]
async fn missing_times_are_derived_from_the_others() {
    let mut it = Signed::new(json!({})).await;
    let now = it.kit.now.as_second();
    it.assert_role(
        json!({}),
        json!([{"exp": now - 59}, {"iat": now - 209}, {"nbf": now + 60}, {"iat": null, "exp": now + 210}]),
        json!([
            {"exp": now - 60}, {"iat": now - 210}, {"nbf": now + 61}, {"iat": null, "exp": now + 211},
            {"iat": now + 61, "nbf": now}, {"iat": null}, {"exp": "never"},
        ]),
    )
    .await;
    it.assert_role(
        json!({"clock_skew_leeway": -1, "expiration_leeway": "10s", "not_before_leeway": 20}),
        json!([{"iat": now - 9}, {"iat": null, "exp": now + 20}]),
        json!([{"iat": now - 10}, {"iat": null, "exp": now + 21}, {"nbf": now + 1}]),
    )
    .await;
    let (recent, old) = (json!([{"auth_time": now - 160}]), json!([{}, {"auth_time": now - 161}]));
    it.assert_role(json!({"max_age": 100}), recent, old).await;
}

#[tokio::test]
async fn groups_in_one_string_are_split() {
    for (provider, text) in [("ibmisam", "x y,z"), ("secureauth", "x,y,z")] {
        let mut it = Signed::new(json!({"provider_config": {"provider": provider}})).await;
        set_role(&mut it.kit, json!({"groups_claim": "/g", "bound_claims": {"g": "x"}})).await;
        assert_eq!(groups(&it.login(json!({ "g": text })).await.unwrap())[0], "x");
    }
}

#[test]
fn the_retired_graph_api_of_azure_is_replaced() {
    let claims = json!({
        "_claim_names": {"groups": "s"},
        "_claim_sources": {"s": {"endpoint": "https://graph.windows.net/t/users/u/getMemberObjects"}},
    });
    let url =
        crate::dialect::claim_source(&Claims(serde_json::from_value(claims).unwrap()), "groups");
    assert_eq!(url.unwrap(), "https://graph.microsoft.com/v1.0/t/users/u/getMemberObjects");
}

#[tokio::test]
async fn a_quota_finds_the_role_that_the_login_uses() {
    let mut it = Signed::new(json!({"default_role": "R"})).await;
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_subject": "s"});
    it.kit.write("role/7", role).await.unwrap();
    for (given, role) in [(json!(null), Some("r")), (json!(7), Some("7")), (json!("x"), None)] {
        let data = [("role".to_owned(), given)].into_iter().collect();
        let (view, peer) = (&it.kit.storage, &it.kit.peer);
        let found =
            it.kit.backend.login_role(LoginAttempt { path: "login", data: &data, view, peer });
        assert_eq!(found.await.unwrap().as_deref(), role);
    }
}

#[tokio::test]
async fn wrong_settings_are_refused_and_not_stored() {
    let Signed { mut kit, config, .. } = Signed::new(json!({})).await;
    let stored = kit.storage.entries();
    for (changes, words) in [
        (json!({"jwt_validation_pubkeys": null}), "exactly one"),
        (json!({"jwt_validation_pubkeys": "zz"}), "error parsing public key"),
        (json!({"jwt_validation_pubkeys": vec!["k"; 101]}), "at most 100"),
        (json!({"jwt_validation_pubkeys": null, "jwks_url": "file:///keys"}), "jwks URL"),
        (
            json!({"jwt_validation_pubkeys": null, "jwks_url": "x", "jwks_ca_pem": "x"}),
            "jwks_ca_pem",
        ),
        (json!({"jwt_supported_algs": "HS256"}), "jwt_supported_algs"),
        (json!({"oidc_client_id": "a"}), "oidc_client_secret"),
        (json!({"oidc_client_id": "a", "oidc_client_secret": "b"}), "oidc_discovery_url"),
        (json!({"oidc_response_types": "id_token"}), "form_post"),
        (json!({"oidc_response_types": "token"}), "oidc_response_types"),
        (json!({"oidc_response_mode": "fragment"}), "oidc_response_mode"),
        (json!({"provider_config": {"provider": "gsuite"}}), "provider_config"),
        (json!({"unsupported_critical_cert_extensions": "1.2"}), "not supported"),
    ] {
        assert_refused(kit.write("config", with(config.clone(), changes)).await, words);
    }
    for (changes, words) in [
        (json!({"role_type": "x"}), "role_type"),
        (json!({"role_type": "oidc"}), "allowed_redirect_uris"),
        (json!({"user_claim": ""}), "user claim"),
        (json!({"bound_audiences": []}), "bound constraint"),
        (json!({"bound_audiences": vec!["a"; 1001]}), "at most 1000"),
        (json!({"bound_claims_type": "regex"}), "bound_claims_type"),
        (json!({"bound_claims": {"a": {"b": "c"}}}), "JSON pointer"),
        (json!({"bound_claims": {"a": 1}, "bound_claims_type": "glob"}), "must be a string"),
        (json!({"claim_mappings": {"a": "role"}}), "reserved"),
        (json!({"claim_mappings": {"a": "x", "b": "x"}}), "several claims"),
        (json!({"token_period": "33d"}), "token_period"),
        (json!({"max_age": -1}), "max_age"),
    ] {
        assert_refused(kit.write("role/r", changes).await, words);
    }
    assert_eq!(kit.storage.entries(), stored);
}

#[tokio::test]
async fn a_setting_without_effect_is_refused_if_it_would_restrict() {
    let mut it = Signed::new(json!({})).await;
    let misspelled = json!({"provider_config": {"provider": "azure", "fetch_group": true}});
    let config = with(it.config.clone(), misspelled);
    assert_refused(it.kit.write("config", config).await, "fetch_group has no effect");

    let url = "https://127.0.0.1:1/";
    for (config, remedy) in [
        (json!({"oidc_discovery_url": url, "jwks_ca_pem": "a"}), "use oidc_discovery_ca_pem"),
        (json!({"jwks_url": url, "oidc_discovery_ca_pem": "a"}), "use jwks_ca_pem"),
    ] {
        assert_refused(it.kit.write("config", config).await, remedy);
    }

    let device = json!({"callback_mode": "device"});
    assert_refused(it.kit.write("role/r", device).await, "only client is supported");

    // With static keys, no connection needs a CA.
    it.kit.write("config", with(it.config.clone(), json!({"jwks_ca_pem": "a"}))).await.unwrap();
}

#[tokio::test]
async fn mapped_claims_and_separated_groups_have_a_limit() {
    let mut it = Signed::new(json!({"provider_config": {"provider": "secureauth"}})).await;
    let mappings = json!({"~~": "a", "/~~": "b", "/~0~": "c", "/~~0": "d", "/~0~0": "e"});
    set_role(&mut it.kit, json!({ "claim_mappings": mappings })).await;
    assert_eq!(it.login(json!({"~~": "x".repeat(20_000)})).await.unwrap().metadata.len(), 6);
    assert_refused(it.login(json!({"~~": "x".repeat(30_000)})).await, "131072 bytes of metadata");
    set_role(&mut it.kit, json!({"groups_claim": "g"})).await;
    assert_refused(it.login(json!({"g": "x,".repeat(20_000)})).await, "more than 10000 groups");
}
