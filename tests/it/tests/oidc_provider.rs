//! Tests of the OIDC provider over HTTP. `core/ui/tests/provider.spec.ts` has those with a browser.

use base64::{
    Engine,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use client::Reply;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::{
    cluster::nodes::Cluster,
    import::harness::{Api, OldVault},
    mfa::{LOGIN, dev, password, refused, staff, text, token},
    replication::{
        link::PERFORMANCE,
        site::{Site, Storage},
    },
};

pub(crate) const PROVIDER: &str = "identity/oidc/provider/default";
const CALLBACK: &str = "https://app.example.com/callback";

/// The client `app`, which all users may use.
pub(crate) struct App {
    pub(crate) id: String,
    pub(crate) secret: String,
}

/// Returns an object with the members of both.
fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

/// Creates the user `ada` with an address. Returns its entity, and a client with its token.
pub(crate) async fn user(root: &Api) -> (String, Api) {
    let (entity, _) = staff(root).await;
    let metadata = json!({"metadata": {"email": "ada@example.com"}});
    root.write(&format!("identity/entity/id/{entity}"), metadata).await;
    (entity, root.with_token(&token(&root.call(LOGIN, password()).await)))
}

pub(crate) fn claims(tokens: &Reply) -> Value {
    let jwt = text(tokens.member("id_token").unwrap_or_else(|| panic!("{}", tokens.text)));
    let payload = BASE64_URL_SAFE_NO_PAD.decode(jwt.split('.').nth(1).unwrap()).unwrap();
    serde_json::from_slice(&payload).unwrap()
}

pub(crate) async fn userinfo(api: &Api, tokens: &Reply) -> Reply {
    let bearer = format!("Bearer {}", text(tokens.member("access_token").unwrap()));
    let holder = api.with_token("").with(|it| it.headers.push(("Authorization".into(), bearer)));
    holder.call(&format!("GET {PROVIDER}/userinfo"), Value::Null).await
}

impl App {
    pub(crate) async fn create(root: &Api, settings: Value) -> Self {
        let template = r#"{"email": {{identity.entity.metadata.email}}}"#;
        root.write("identity/oidc/scope/email", json!({ "template": template })).await;
        root.write(PROVIDER, json!({"scopes_supported": "email"})).await;
        let usual = json!({"redirect_uris": CALLBACK, "assignments": "allow_all"});
        root.write("identity/oidc/client/app", merged(usual, settings)).await;
        let found = root.read("identity/oidc/client/app").await;
        let secret = found["client_secret"].as_str().unwrap_or_default().to_owned();
        Self { id: text(&found["client_id"]), secret }
    }

    pub(crate) async fn authorize(&self, user: &Api, more: Value) -> Reply {
        let usual = json!({
            "client_id": self.id, "scope": "openid email", "redirect_uri": CALLBACK,
            "response_type": "code", "state": "s", "nonce": "n",
        });
        user.call(&format!("POST {PROVIDER}/authorize"), merged(usual, more)).await
    }

    pub(crate) async fn code(&self, user: &Api, more: Value) -> String {
        let reply = self.authorize(user, more).await;
        text(reply.member("code").unwrap_or_else(|| panic!("{}", reply.text)))
    }

    /// Exchanges a code, with the credentials in the header.
    pub(crate) async fn redeem(&self, api: &Api, code: &str, more: Value) -> Reply {
        let basic = BASE64_STANDARD.encode(format!("{}:{}", self.id, self.secret));
        let header = ("Authorization".to_owned(), format!("Basic {basic}"));
        let usual =
            json!({"grant_type": "authorization_code", "code": code, "redirect_uri": CALLBACK});
        let app = api.with_token("").with(|it| it.headers.push(header));
        app.call(&format!("POST {PROVIDER}/token"), merged(usual, more)).await
    }

    pub(crate) async fn log_in(&self, user: &Api) -> Reply {
        self.redeem(user, &self.code(user, json!({})).await, json!({})).await
    }
}

#[tokio::test]
async fn a_code_gives_tokens_once_and_the_access_token_opens_nothing_else() {
    let (server, root) = dev().await;
    let ((entity, ada), app) = (user(&root).await, App::create(&root, json!({})).await);
    let code = app.code(&ada, json!({})).await;
    let replies = join_all((0..4).map(|_| app.redeem(&root, &code, json!({})))).await;
    let (mut accepted, late): (Vec<_>, Vec<_>) = replies.iter().partition(|it| it.status == 200);
    assert_eq!(late.len(), 3, "{replies:?}");
    refused(late[0], 400, "invalid_grant");
    let tokens = accepted.pop().unwrap();
    assert_eq!(tokens.headers["cache-control"], "no-store");
    let issuer = format!("{}/v1/{PROVIDER}", server.url());
    let own = json!({"sub": entity, "email": "ada@example.com"});
    let expected = merged(own.clone(), json!({"iss": issuer, "aud": app.id, "nonce": "n"}));
    assert_eq!(merged(claims(tokens), expected), claims(tokens));
    assert_eq!(userinfo(&root, tokens).await.json, Some(own));

    let holder = root.with_token(&text(tokens.member("access_token").unwrap()));
    assert_eq!(holder.status("GET auth/token/lookup-self", Value::Null).await, 403);
    assert_eq!(ada.status(&format!("GET {PROVIDER}/userinfo"), Value::Null).await, 401);
    let plain = app.code(&ada, json!({"scope": "openid"})).await;
    assert_eq!(claims(&app.redeem(&root, &plain, json!({})).await)["email"], Value::Null);
}

#[tokio::test]
async fn max_age_counts_from_the_login_also_for_tokens_that_the_user_creates() {
    let (_server, root) = dev().await;
    let ((entity, ada), app) = (user(&root).await, App::create(&root, json!({})).await);
    refused(&app.authorize(&ada, json!({"max_age": 0})).await, 400, "max_age_violation");
    let policy = r#"path "auth/token/create*" { capabilities = ["update"] }"#;
    root.write("sys/policies/acl/own", json!({ "policy": policy })).await;
    root.write("auth/token/roles/r", json!({"allowed_entity_aliases": "ada"})).await;
    let accessor = root.read("sys/auth").await["token/"]["accessor"].take();
    let alias = json!({"name": "ada", "mount_accessor": accessor, "canonical_id": entity});
    root.write("identity/entity-alias", alias).await;
    let login = ada.read("auth/token/lookup-self").await["creation_time"].take();
    // Creation times have whole seconds, and those of the children must differ from the login.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let mut holder = ada;
    for (path, body) in
        [("", json!({})), ("/r", json!({"entity_alias": "ada"})), ("", json!({"type": "batch"}))]
    {
        let created = holder.call(&format!("POST auth/token/create{path}"), body).await;
        holder = root.with_token(&token(&created));
        refused(&app.authorize(&holder, json!({"max_age": 1})).await, 400, "max_age_violation");
        let code = app.code(&holder, json!({"max_age": 3600})).await;
        assert_eq!(claims(&app.redeem(&root, &code, json!({})).await)["auth_time"], login);
    }
}

#[tokio::test]
async fn a_code_is_bound_to_its_client_address_and_verifier() {
    let (_server, root) = dev().await;
    let ((_, ada), app) = (user(&root).await, App::create(&root, json!({})).await);
    root.write("identity/oidc/client/other", json!({"client_type": "public"})).await;
    let id = text(&root.read("identity/oidc/client/other").await["client_id"]);
    let other = App { id, secret: String::new() };
    let verifier = "v".repeat(43);
    let challenge = BASE64_URL_SAFE_NO_PAD.encode(crypto::sha256(verifier.as_bytes()));
    let pkce = json!({"code_challenge": challenge, "code_challenge_method": "S256"});
    let right = json!({ "code_verifier": verifier });
    for (client, body, why) in [
        (&other, right.clone(), "not issued to the client"),
        (&app, merged(right.clone(), json!({"redirect_uri": "https://a"})), "does not match"),
        (&app, json!({}), "expected code_verifier"),
        (&app, json!({ "code_verifier": challenge }), "invalid code_verifier"),
    ] {
        let code = app.code(&ada, pkce.clone()).await;
        refused(&client.redeem(&root, &code, body).await, 400, why);
        refused(&app.redeem(&root, &code, right.clone()).await, 400, "invalid or expired");
    }
    let code = app.code(&ada, json!({})).await;
    refused(&app.redeem(&root, &code, right.clone()).await, 400, "unexpected code_verifier");
    let code = app.code(&ada, pkce).await;
    for secret in ["", "wrong"] {
        let stranger = App { id: app.id.clone(), secret: secret.to_owned() };
        refused(&stranger.redeem(&root, &code, right.clone()).await, 401, "invalid_client");
    }
    claims(&app.redeem(&root, &code, right).await);
}

#[tokio::test]
async fn access_ends_with_the_assignment_the_entity_and_the_client() {
    let (_server, root) = dev().await;
    let (entity, ada) = user(&root).await;
    let id = async |body| text(&root.write("identity/group", body).await["id"]);
    let inner = id(json!({"member_entity_ids": entity})).await;
    let outer = id(json!({"member_group_ids": inner})).await;
    let assign = async |groups: &[&str]| {
        root.write("identity/oidc/assignment/staff", json!({ "group_ids": groups })).await
    };
    assign(&[&outer]).await;
    let app = App::create(&root, json!({"assignments": "staff"})).await;
    refused(&app.authorize(&root, json!({})).await, 400, "entity must be associated");
    let (tokens, code) = (app.log_in(&ada).await, app.code(&ada, json!({})).await);
    for used in ["assignment/staff", "scope/email"] {
        let reply = root.call(&format!("DELETE identity/oidc/{used}"), Value::Null).await;
        refused(&reply, 400, "currently referenced");
    }

    assign(&[]).await;
    refused(&app.authorize(&ada, json!({})).await, 400, "access_denied");
    refused(&app.redeem(&root, &code, json!({})).await, 400, "not authorized");
    refused(&userinfo(&root, &tokens).await, 403, "not authorized");
    assign(&[&outer]).await;
    for (disabled, status) in [(true, 403), (false, 200)] {
        root.write(&format!("identity/entity/id/{entity}"), json!({ "disabled": disabled })).await;
        assert_eq!(userinfo(&root, &tokens).await.status, status);
    }
    root.ok("DELETE identity/oidc/client/app", Value::Null).await;
    App::create(&root, json!({})).await;
    refused(&userinfo(&root, &tokens).await, 401, "invalid_token");
}

#[tokio::test]
async fn a_namespace_accepts_neither_the_users_nor_the_codes_of_another() {
    let (_server, root) = dev().await;
    root.write("sys/namespaces/team", json!({})).await;
    let team = root.with(|it| it.namespace = "team".to_owned());
    let ((_, ada), app) = (user(&team).await, App::create(&team, json!({})).await);
    let ((_, outer), _) = (user(&root).await, App::create(&root, json!({})).await);
    let policy = r#"path "team/identity/*" { capabilities = ["update"] }"#;
    root.write("sys/policies/acl/own", json!({ "policy": policy })).await;
    let visitor = outer.with(|it| it.namespace = "team".to_owned());
    refused(&app.authorize(&visitor, json!({})).await, 400, "access_denied");

    let code = app.code(&ada, json!({})).await;
    refused(&app.redeem(&root, &code, json!({})).await, 401, "invalid_client");
    let tokens = app.redeem(&team, &code, json!({})).await;
    assert!(text(&claims(&tokens)["iss"]).ends_with(&format!("/v1/team/{PROVIDER}")));
    assert_eq!(userinfo(&root, &tokens).await.status, 401);
}

#[tokio::test]
async fn a_login_goes_on_through_standbys_and_after_a_failover() {
    let mut cluster = Cluster::start_raft(3).await;
    let active = cluster.active().await;
    let nodes = Vec::from_iter(cluster.nodes().iter().map(|it| Api::of(it.root.clone())));
    let (root, standby) = (&nodes[active], &nodes[(active + 1) % 3]);
    let ((_, ada), app) = (user(root).await, App::create(root, json!({})).await);
    let ada = ada.with(|it| it.address = standby.url().to_owned());
    let (tokens, code) = (app.log_in(&ada).await, app.code(&ada, json!({})).await);
    assert_eq!(userinfo(standby, &tokens).await.status, 200);
    cluster.kill(active);
    let next = &nodes[cluster.active_except(active).await];
    claims(&app.redeem(next, &code, json!({})).await);
    assert_eq!(userinfo(next, &tokens).await.status, 200);
}

#[tokio::test]
async fn a_performance_secondary_logs_users_in_without_its_primary() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    let primary = Api::of(west.client().await);
    let (_, app) = (user(&primary).await, App::create(&primary, json!({})).await);
    south.join(PERFORMANCE, &west).await;
    let secondary = Api::of(south.client().await);
    let ada = secondary.with_token(&token(&secondary.call(LOGIN, password()).await));
    west.link().await.down();
    let code = app.code(&ada, json!({})).await;
    refused(&app.redeem(&primary, &code, json!({})).await, 400, "invalid_grant");
    let tokens = app.redeem(&secondary, &code, json!({})).await;
    assert_eq!(userinfo(&primary, &tokens).await.status, 200);
}

#[tokio::test]
async fn the_oidc_login_of_vault_accepts_our_users() {
    let ((server, root), vault) = tokio::join!(dev(), OldVault::start("2.0.1", OldVault::FILE));
    let ((_, ada), app) = (user(&root).await, App::create(&root, json!({})).await);
    let vault = &vault.api;
    vault.write("sys/auth/oidc", json!({"type": "oidc"})).await;
    let config = json!({
        "oidc_discovery_url": format!("{}/v1/{PROVIDER}", server.url()), "default_role": "staff",
        "oidc_client_id": app.id, "oidc_client_secret": app.secret,
    });
    vault.write("auth/oidc/config", config).await;
    let role = json!({
        "user_claim": "email", "oidc_scopes": "email", "allowed_redirect_uris": CALLBACK,
        "claim_mappings": {"email": "email"}, "max_age": "1h",
    });
    vault.write("auth/oidc/role/staff", role).await;

    let begun = vault.write("auth/oidc/oidc/auth_url", json!({ "redirect_uri": CALLBACK })).await;
    let page = url::Url::parse(&text(&begun["auth_url"])).unwrap();
    assert_eq!(page.path(), format!("/ui/vault/{PROVIDER}/authorize"));
    let query = Value::from_iter(page.query_pairs());
    let (state, code) = (text(&query["state"]), app.code(&ada, query).await);
    let callback = format!("GET auth/oidc/oidc/callback?state={state}&code={code}");
    let login = vault.ok(&callback, Value::Null).await;
    assert_eq!(login["auth"]["metadata"]["email"], "ada@example.com");
}
