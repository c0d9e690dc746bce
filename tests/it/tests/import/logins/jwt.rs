//! Logins with JWTs, and with a browser.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use serde_json::{Value, json};
use testkit::{
    authority::{Authority, Publisher},
    oidc::{CLIENT_SECRET, Provider},
};

use super::{Api, Login, Seen, enable, merged, read, read_all, status, with_token_params};
use crate::jwt::claims;

/// No client connects to this address, because the test reads the redirect itself.
const REDIRECT: &str = "http://127.0.0.1:8250/oidc/callback";

/// An RSA key that signs JWTs.
pub(super) struct Signer(Authority);

impl Signer {
    fn new() -> Self {
        let folder = Authority::default();
        folder.openssl("genrsa -out jwt.key 2048", &[]);
        Self(folder)
    }

    pub(super) fn public_key(&self) -> String {
        String::from_utf8(self.0.openssl("pkey -in jwt.key -pubout", &[]))
            .unwrap()
            .trim()
            .to_owned()
    }

    pub(super) fn sign(&self, claims: &Value) -> String {
        let parts = [&json!({"alg": "RS256", "kid": "one"}), claims]
            .map(|it| BASE64.encode(it.to_string()));
        std::fs::write(self.0.path("jwt"), parts.join(".")).unwrap();
        let signature = self.0.openssl("dgst -sha256 -sign jwt.key jwt", &[]);
        format!("{}.{}", parts.join("."), BASE64.encode(signature))
    }

    fn key_set(&self) -> Value {
        let line =
            String::from_utf8(self.0.openssl("rsa -in jwt.key -noout -modulus", &[])).unwrap();
        let modulus = hex::decode(line.trim().trim_start_matches("Modulus=")).unwrap();
        json!({"keys": [{"kid": "one", "kty": "RSA", "e": "AQAB", "n": BASE64.encode(modulus)}]})
    }
}

pub(super) struct Jwt {
    pub(super) signer: Signer,
    key_set: Publisher,
    provider: Provider,
    logins: [Login; 2],
}

fn claims_of(team: &str) -> Value {
    let own =
        json!({"iss": "issuer", "team": team, "level": 3, "user": {"id": "u1"}, "groups": ["g"]});
    merged(claims("ada", json!("app")), &own)
}

async fn fill_static(vault: &Api, signer: &Signer) -> Login {
    enable(vault, "jwt", "jwt").await;
    let config = json!({
        "jwt_validation_pubkeys": [signer.public_key()], "bound_issuer": "issuer",
        "default_role": "app", "jwt_supported_algs": "RS256,ES256",
    });
    vault.write("auth/logins-jwt/config", config).await;
    let role = with_token_params(json!({
        "role_type": "jwt", "bound_audiences": "app,other", "bound_subject": "ada",
        "bound_claims": {"team": ["r*", "blue"]}, "bound_claims_type": "glob",
        "claim_mappings": {"team": "team"}, "groups_claim": "groups", "user_claim": "/user/id",
        "user_claim_json_pointer": true, "clock_skew_leeway": -1, "expiration_leeway": 7,
        "not_before_leeway": 8,
    }));
    vault.write("auth/logins-jwt/role/App", role).await;
    Login::new(vault, "jwt/login", json!({"jwt": signer.sign(&claims_of("red"))})).await
}

async fn fill_key_set(vault: &Api, signer: &Signer, publisher: &Publisher) -> Login {
    enable(vault, "jwks", "jwt").await;
    let keys = signer.key_set().to_string().into_bytes();
    // Vault may download the sets of `jwks_pairs` in the background, so their requests do not count.
    let uncounted = Publisher::default();
    for (publisher, keys) in [(publisher, keys.clone()), (&uncounted, keys)] {
        publisher.answer(move |_| Some(keys.clone()));
    }
    vault.write("auth/logins-jwks/config", json!({"jwks_url": publisher.url()})).await;
    enable(vault, "pairs", "jwt").await;
    let config = json!({"jwks_pairs": [{"jwks_url": uncounted.url(), "jwks_ca_pem": ""}]});
    vault.write("auth/logins-pairs/config", config).await;
    let role = json!({
        "role_type": "jwt", "user_claim": "sub", "bound_audiences": "app", "policies": "logins-a",
        "bound_claims": {"level": 3}, "ttl": "2h", "max_ttl": "9h", "period": "3h", "num_uses": 40,
        "bound_cidrs": "127.0.0.0/8",
    });
    vault.write("auth/logins-jwks/role/older", role).await;
    let credentials = json!({"role": "older", "jwt": signer.sign(&claims_of("red"))});
    Login::new(vault, "jwks/login", credentials).await
}

async fn fill_browser(vault: &Api, provider: &Provider) {
    enable(vault, "oidc", "oidc").await;
    let config = json!({
        "oidc_discovery_url": provider.url(), "oidc_client_id": "basic", "default_role": "person",
        "oidc_client_secret": CLIENT_SECRET, "namespace_in_state": false,
        "oidc_response_mode": "query", "oidc_response_types": "code",
        "provider_config": {"provider": "secureauth"},
    });
    vault.write("auth/logins-oidc/config", config).await;
    let role = json!({
        "user_claim": "email", "oidc_scopes": "profile", "allowed_redirect_uris": REDIRECT,
        "max_age": "1h", "verbose_oidc_logging": true, "token_policies": "logins-a",
    });
    vault.write("auth/logins-oidc/role/person", role).await;
}

impl Jwt {
    pub(super) async fn fill(vault: &Api) -> Self {
        let (signer, key_set, provider) = (Signer::new(), Publisher::default(), Provider::start());
        fill_browser(vault, &provider).await;
        let logins =
            [fill_static(vault, &signer).await, fill_key_set(vault, &signer, &key_set).await];
        Self { signer, key_set, provider, logins }
    }

    pub(super) async fn observe(&self, api: &Api, seen: &Seen) {
        read(api, seen, "pairs/config").await;
        for mount in ["jwt", "jwks", "oidc"] {
            read(api, seen, &format!("{mount}/config")).await;
            read_all(api, seen, &format!("{mount}/role")).await;
        }
        seen.add(
            "downloads of the key set, which the import must not add to",
            self.key_set.requests(),
        );
    }

    pub(super) async fn after(&self, api: &Api) {
        for login in &self.logins {
            login.check(api).await;
        }
        let green = json!({"jwt": self.signer.sign(&claims_of("green"))});
        assert_eq!(status(api, "jwt/login", green).await, 400);

        // The provider gives an ID token only for the secret of the client.
        let (person, start) = (api.with_token(""), json!({ "redirect_uri": REDIRECT }));
        let url = person.write("auth/logins-oidc/oidc/auth_url", start).await["auth_url"].take();
        let sent = self.provider.call("browse", &json!({"url": url, "user": "ada"}));
        let [state, code] = ["state", "code"].map(|it| sent["parameters"][it].as_str().unwrap());
        let line = format!("GET auth/logins-oidc/oidc/callback?state={state}&code={code}");
        let auth = person.ok(&line, Value::Null).await["auth"].take();
        assert_eq!(auth["token_policies"], json!(["default", "logins-a"]));
    }
}
