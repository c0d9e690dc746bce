//! Login MFA and the OIDC provider in an import: authenticator apps and applications go on.

use serde_json::{Value, json};

use super::harness::{Api, Area, Seen, Unmovable};
use crate::{
    mfa::{User, begin, refused, text, token, validate},
    oidc_provider::{App, PROVIDER, claims, userinfo},
};

pub(super) struct Mfa {
    user: User,
    app: App,
    /// ID of a method whose `key_size` only Vault accepts.
    weak: String,
}

impl Area for Mfa {
    async fn fill(vault: &Api) -> Self {
        let user = User::create(vault).await;
        let metadata = json!({"metadata": {"email": "ada@example.com"}});
        vault.write(&format!("identity/entity/id/{}", user.entity), metadata).await;
        vault
            .write(
                "identity/oidc/key/apps",
                json!({"algorithm": "ES256", "allowed_client_ids": "*"}),
            )
            .await;
        vault.write("identity/oidc/assignment/staff", json!({"entity_ids": user.entity})).await;
        let settings = json!({"assignments": "staff", "key": "apps", "id_token_ttl": "1h"});
        let app = App::create(vault, settings).await;
        let native = json!({"client_type": "public", "key": "apps"});
        vault.write("identity/oidc/client/native", native).await;
        let second = json!({"issuer": "https://id.example.com", "allowed_client_ids": app.id});
        vault.write("identity/oidc/provider/second", second).await;
        claims(
            &app.log_in(&vault.with_token(&token(&user.log_in(vault, &user.code(0)).await))).await,
        );
        let weak = json!({"issuer": "Old", "key_size": 10});
        let weak = text(&vault.write("identity/mfa/method/totp", weak).await["method_id"]);
        Self { user, app, weak }
    }

    async fn observe(&self, api: &Api, seen: &Seen) {
        let method = format!("mfa/method/totp/{}", self.user.method);
        for path in [&method, "mfa/login-enforcement/staff"] {
            let mut found = api.read(&format!("identity/{path}")).await;
            // Only Vault 2.0 shows this setting while it is off.
            found.as_object_mut().unwrap().remove("enable_self_enrollment");
            seen.add(path, found);
        }
        for path in
            ["client/app", "client/native", "scope/email", "assignment/staff", "provider/second"]
        {
            seen.read(api, &format!("identity/oidc/{path}")).await;
        }
        seen.read(api, PROVIDER).await;
        let keys = api.ok(&format!("GET {PROVIDER}/.well-known/keys"), Value::Null).await;
        let mut keys = keys["keys"].as_array().unwrap().clone();
        keys.sort_by_key(|key| text(&key["kid"]));
        seen.add("keys", keys);
    }

    async fn after(&self, api: &Api) {
        let Self { user, app, weak } = self;
        let same = json!({"issuer": "New", "key_size": 10});
        api.write(&format!("identity/mfa/method/totp/{weak}"), same).await;
        let target = json!({"method_id": weak, "entity_id": user.entity});
        let url = text(&api.write("identity/mfa/method/totp/admin-generate", target).await["url"]);
        let secret = url.split(['?', '&']).find_map(|it| it.strip_prefix("secret=")).unwrap();
        assert!(secret.len() >= 26, "a new key has 16 bytes, in base32: {url}");
        refused(&user.log_in(api, &user.code(2)).await, 403, "failed to validate");
        let login = validate(api, &begin(api).await, &[("phone", &user.code(1))]).await;
        let tokens = app.log_in(&api.with_token(&token(&login))).await;
        assert_eq!(claims(&tokens)["sub"], user.entity);
        assert_eq!(userinfo(api, &tokens).await.member("email").unwrap(), "ada@example.com");
    }

    async fn unmovable(vault: &Api) -> Vec<Unmovable> {
        let duo = json!({"secret_key": "a", "integration_key": "b", "api_hostname": "127.0.0.1:9"});
        let id = text(&vault.write("identity/mfa/method/duo", duo).await["method_id"]);
        let entity = vault.write("identity/entity", json!({"name": "mfa-duo"})).await;
        let enforcement = json!({"mfa_method_ids": id, "identity_entity_ids": entity["id"]});
        vault.write("identity/mfa/login-enforcement/admins", enforcement).await;
        vec![
            Unmovable::new("identity/mfa/login-enforcement/admins", "do not require MFA"),
            Unmovable::new(format!("identity/mfa/method/{id}"), "no MFA with duo"),
        ]
    }
}
