//! The import of the keys and roles of identity tokens.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::{Api, Seen, normalized};

/// The keys with their algorithms. Each has a role of the same name.
const KEYS: [(&str, &str); 4] =
    [("default", "RS256"), ("p256", "ES256"), ("p521", "ES512"), ("edwards", "EdDSA")];
const TEMPLATE: &str = r#"{"team": {{identity.entity.metadata.team}}}"#;

/// Returns one identity token for each of [`KEYS`], and then one of a replaced key.
pub(super) async fn fill(vault: &Api, holder: &str) -> Vec<String> {
    vault.write("identity/oidc/config", json!({"issuer": "https://id.example.com"})).await;
    for (name, algorithm) in KEYS.into_iter().skip(1).chain([("unused", "ES384")]) {
        let key = json!({
            "algorithm": algorithm, "allowed_client_ids": ["*", "other"],
            "rotation_period": "30h", "verification_ttl": "50h",
        });
        vault.write(&format!("identity/oidc/key/{name}"), key).await;
    }
    for (name, _) in KEYS {
        let role = json!({"key": name, "ttl": "3h", "template": TEMPLATE});
        vault.write(&format!("identity/oidc/role/{name}"), role).await;
    }
    let replaced = issue(vault, holder, "p256").await;
    vault.write("identity/oidc/key/p256/rotate", json!({})).await;
    let mut tokens = Vec::new();
    for (name, _) in KEYS {
        tokens.push(issue(vault, holder, name).await);
    }
    tokens.push(replaced);
    tokens
}

pub(super) async fn observe(api: &Api, seen: &Seen, tokens: &[String]) {
    seen.read(api, "identity/oidc/config").await;
    seen.read(api, "identity/oidc/key/unused").await;
    for folder in ["key", "role"] {
        seen.list(api, &format!("identity/oidc/{folder}")).await;
        for (name, _) in KEYS {
            seen.read(api, &format!("identity/oidc/{folder}/{name}")).await;
        }
    }
    let published = api.ok("GET identity/oidc/.well-known/keys", Value::Null).await;
    seen.add("public keys", normalized(published));
    for token in tokens {
        assert!(is_active(api, token).await);
    }
}

pub(super) async fn after(api: &Api, holder: &str, tokens: &[String]) {
    let published = api.ok("GET identity/oidc/.well-known/keys", Value::Null).await;
    for ((name, _), old) in KEYS.into_iter().zip(tokens) {
        let new = issue(api, holder, name).await;
        assert!(is_active(api, &new).await);
        assert_eq!(part(&new, 0)["kid"], part(old, 0)["kid"]);
        for claim in ["iss", "sub", "aud", "team"] {
            assert_eq!(part(&new, 1)[claim], part(old, 1)[claim]);
        }
    }
    // Verifiers know the next key from Vault already.
    api.write("identity/oidc/key/edwards/rotate", json!({})).await;
    let new = issue(api, holder, "edwards").await;
    let id = &part(&new, 0)["kid"];
    assert_ne!(*id, part(&tokens[3], 0)["kid"]);
    assert!(published["keys"].as_array().unwrap().iter().any(|key| key["kid"] == *id));
    assert!(is_active(api, &new).await && is_active(api, &tokens[3]).await);
}

async fn issue(api: &Api, holder: &str, role: &str) -> String {
    let issued = api.with_token(holder).read(&format!("identity/oidc/token/{role}")).await;
    issued["token"].as_str().unwrap().to_owned()
}

async fn is_active(api: &Api, token: &str) -> bool {
    api.ok("POST identity/oidc/introspect", json!({ "token": token })).await["active"] == true
}

/// Returns the header (0) or the claims (1) of a JWT.
fn part(token: &str, index: usize) -> Value {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(index).unwrap()).unwrap();
    serde_json::from_slice(&bytes).unwrap()
}
