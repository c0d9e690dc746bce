//! Tests of the revocation by entity for tokens that Vault has issued.

use serde_json::{Value, json};

use super::harness::{Destination, OldVault};
use crate::support::FILE;

#[tokio::test]
async fn a_token_whose_alias_has_moved_is_revoked_or_reported() {
    let mut vault = OldVault::start("2.0.1", OldVault::FILE).await;
    let api = &vault.api.clone();
    let password = json!({"password": "p"});
    api.write("sys/auth/staff", json!({"type": "userpass"})).await;
    api.write("auth/staff/users/ada", password.clone()).await;
    let role = json!({"allowed_entity_aliases": ["*"], "allowed_policies": ["default"]});
    api.write("auth/token/roles/people", role).await;

    let login = api.token("auth/staff/login/ada", password).await;
    let by_role = api.token("auth/token/create/people", json!({"entity_alias": "ada"})).await;
    let bob = api.token("auth/token/create/people", json!({"entity_alias": "bob"})).await;
    let lookup = async |token: &str| api.with_token(token).read("auth/token/lookup-self").await;

    let named = api.write("identity/entity", json!({"name": "ada"})).await;
    for token in [&login, &by_role] {
        let query = json!({"id": lookup(token).await["entity_id"]});
        let former = api.write("identity/lookup/entity", query).await;
        let alias = json!({"id": former["aliases"][0]["id"], "canonical_id": named["id"]});
        api.write("identity/entity-alias", alias).await;
    }

    vault.stop().await;
    let destination = Destination::new(&vault, FILE);
    let imported = destination.import(&vault, &vault.config(), &[]).await;
    assert!(imported.succeeded, "{}", imported.text);
    let _server = destination.start(&vault).await;

    lookup(&login).await;
    let reply = api.call("POST auth/token/revoke-entity", json!({"entity": "ada"})).await;
    assert_eq!(api.with_token(&login).status("GET auth/token/lookup-self", Value::Null).await, 403);

    // Vault does not store the `entity_alias` of a token.
    let warnings = reply.member("warnings").unwrap().to_string();
    for (token, is_reported) in [(&by_role, true), (&bob, false)] {
        let accessor = lookup(token).await["accessor"].clone();
        assert_eq!(warnings.contains(accessor.as_str().unwrap()), is_reported, "{warnings}");
    }
}
