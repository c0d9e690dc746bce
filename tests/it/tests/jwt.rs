//! Tests of the auth methods `jwt` and `oidc`, and of identity tokens, on a real server.

mod browser;
mod identity_tokens;

use std::time::{Instant, SystemTime};

use client::{Client, InitRequest};
use serde_json::{Value, json};
use testkit::oidc::{CLIENT_SECRET, Provider};

use crate::support::{FILE, TestServer, binary, isolated};

/// Enables `jwt` at a path, with the role `r` for JWTs with the audience `a`.
pub(crate) async fn enable_jwt(root: &Client, path: &str, config: Value) {
    root.write(&format!("sys/auth/{path}"), &json!({"type": "jwt"})).await.unwrap();
    root.write(&format!("auth/{path}/config"), &config).await.unwrap();
    let role = json!({"role_type": "jwt", "user_claim": "sub", "bound_audiences": "a"});
    root.write(&format!("auth/{path}/role/r"), &role).await.unwrap();
}

/// Enables `oidc` at a path, with a default role. `config` needs no secret.
pub(crate) async fn enable_oidc(root: &Client, path: &str, mut config: Value) {
    root.write(&format!("sys/auth/{path}"), &json!({"type": "oidc"})).await.unwrap();
    (config["oidc_client_secret"], config["default_role"]) = (CLIENT_SECRET.into(), "r".into());
    root.write(&format!("auth/{path}/config"), &config).await.unwrap();
    let role = json!({
        "user_claim": "email", "groups_claim": "groups", "oidc_scopes": "profile",
        "allowed_redirect_uris": "http://127.0.0.1:8250/oidc/callback",
    });
    root.write(&format!("auth/{path}/role/r"), &role).await.unwrap();
}

/// Returns claims that are valid for a day.
pub(crate) fn claims(subject: &str, audience: Value) -> Value {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    json!({"sub": subject, "aud": audience, "iat": now, "exp": now + 86_400})
}

/// Returns `auth` of a login with the role `r`, or the status of its error.
pub(crate) async fn login(client: &Client, path: &str, jwt: &str) -> Result<Value, u16> {
    match client.write(&format!("auth/{path}/login"), &json!({"role": "r", "jwt": jwt})).await {
        Ok(reply) => Ok(reply.member("auth").unwrap().clone()),
        Err(error) => Err(error.status().unwrap().as_u16()),
    }
}

/// Returns a JWT with a new key, which the provider publishes from now on.
fn with_new_key(provider: &Provider, name: &str) -> String {
    let input = json!({"alg": "ES256", "name": name, "claims": claims("ada", json!("a"))});
    provider.call("sign", &input)["jwt"].as_str().unwrap().to_owned()
}

fn fetches(provider: &Provider) -> u64 {
    provider.call("state", &json!({}))["fetches"].as_u64().unwrap()
}

#[tokio::test]
async fn keys_are_cached_and_an_issuer_that_hangs_costs_only_its_own_logins() {
    let (provider, (server, root)) = (Provider::start(), TestServer::dev().await);
    let (client, config) =
        (server.client(None), json!({"jwks_url": provider.url() + "/test/jwks"}));
    enable_jwt(&root, "jwt", config.clone()).await;
    let jwt = provider.sign(&claims("ada", json!("a")));
    login(&client, "jwt", &jwt).await.unwrap();
    let before = fetches(&provider);
    let file = server.folder().join("jwt");
    std::fs::write(&file, format!("\u{feff}{jwt}\r\n")).unwrap();
    let mut command = isolated(binary());
    command.env("STRONGROOM_ADDR", server.url());
    command.args(["login", "-token-only", "-method=jwt", "role=r"]);
    assert!(command.arg(format!("jwt=@{}", file.display())).output().unwrap().status.success());
    assert_eq!(fetches(&provider), before);
    login(&client, "jwt", &with_new_key(&provider, "rotated")).await.unwrap();

    let (start, forged) = (Instant::now(), format!("{}.AAAA", jwt.rsplit_once('.').unwrap().0));
    for _ in 0..50 {
        assert_eq!(login(&client, "jwt", &forged).await, Err(400));
    }
    assert!(fetches(&provider) - before <= 7 + start.elapsed().as_secs() / 5);

    enable_jwt(&root, "hangs", config).await;
    enable_jwt(&root, "other", json!({"oidc_discovery_url": provider.url()})).await;
    login(&client, "hangs", &jwt).await.unwrap();
    let before = provider.call("state", &json!({"hangs": true}))["fetches"].as_u64().unwrap();
    let waiting = client.without_retries();
    let waiting = tokio::spawn(async move { login(&waiting, "hangs", &forged).await });
    server.until("the fetch has begun", async |_| fetches(&provider) > before).await;
    for path in ["hangs", "other"] {
        login(&client, path, &jwt).await.unwrap();
    }
    drop(provider);
    assert_eq!(waiting.await.unwrap(), Err(502));
}

#[tokio::test]
async fn an_issuer_with_tls_needs_its_authority() {
    let folder = tempfile::tempdir().unwrap();
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(folder.path().join("cert.pem"), own.cert.pem()).unwrap();
    std::fs::write(folder.path().join("key.pem"), own.signing_key.serialize_pem()).unwrap();
    let server = TestServer::secured(folder, FILE).await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let root = server.client(Some(&keys.root_token));
    enable_jwt(&root, "jwt", json!({"jwt_validation_pubkeys": own.cert.pem()})).await;
    let issuer = server.url() + "/v1/identity/oidc";
    let sources = [("oidc_discovery", issuer.clone()), ("jwks", issuer + "/.well-known/keys")];
    for (source, url) in sources {
        let mut config = json!({ format!("{source}_url"): url });
        let refused = root.write("auth/jwt/config", &config).await.unwrap_err().to_string();
        assert!(refused.contains("error checking") && refused.contains("certificate"), "{refused}");
        config[format!("{source}_ca_pem")] = own.cert.pem().into();
        root.write("auth/jwt/config", &config).await.unwrap();
    }
}
