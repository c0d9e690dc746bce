//! Tests of `token revoke -entity`, and of revocations that would leave their credential valid.

use serde_json::{Value, json};

use super::{Terminal, fails, ok};
use crate::{
    import::harness::Api,
    mfa::text,
    oidc_provider::{App, user},
    support::TestServer,
};

const POLICY: &str = r#"path "*" { capabilities = ["create", "read", "update"] }"#;

async fn start() -> (TestServer, Api, Terminal) {
    let (server, root) = TestServer::dev().await;
    let terminal = Terminal::new(&server.url(), "root");
    terminal.output("namespace create team");
    (server, Api::of(root), terminal)
}

fn in_team(api: &Api) -> Api {
    api.with(|it| it.headers.push(("X-Vault-Namespace".into(), "team".into())))
}

/// Creates a user with an auth method and an entity of the same name. Returns the entity's ID.
async fn add_user(admin: &Api, name: &str) -> String {
    admin.write("sys/policies/acl/staff", json!({"policy": POLICY})).await;
    admin.write(&format!("sys/auth/{name}"), json!({"type": "approle"})).await;
    let role = json!({
        "role_id": name, "bind_secret_id": false, "token_bound_cidrs": "127.0.0.0/8",
        "token_policies": "staff",
    });
    admin.write(&format!("auth/{name}/role/own"), role).await;

    let user = admin.with_token(&log_in(admin, name).await);
    let id = text(&user.read("auth/token/lookup-self").await["entity_id"]);
    admin.write(&format!("identity/entity/id/{id}"), json!({"name": name})).await;
    user.write("auth/token/revoke-self", json!({})).await;
    id
}

async fn log_in(api: &Api, name: &str) -> String {
    api.token(&format!("auth/{name}/login"), json!({"role_id": name})).await
}

async fn count_valid(api: &Api, tokens: &[String]) -> usize {
    let mut count = 0;
    for token in tokens {
        let status = api.with_token(token).status("GET auth/token/lookup-self", Value::Null).await;
        count += usize::from(status == 200);
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_the_tokens_of_the_entity_and_their_descendants_end() {
    let (_server, root, terminal) = start().await;
    let team = in_team(&root);
    let id = add_user(&root, "ada").await;
    let former = add_user(&root, "former").await;
    add_user(&root, "bob").await;
    add_user(&team, "ada").await;

    let mut own = vec![log_in(&root, "former").await];
    let merge = json!({"to_entity_id": id, "from_entity_ids": [former]});
    root.write("identity/entity/merge", merge).await;
    for _ in 0..210 {
        own.push(log_in(&root, "ada").await);
    }

    let sudo = r#"path "team/auth/token/create" { capabilities = ["update", "sudo"] }"#;
    root.write("sys/policies/acl/staff", json!({"policy": format!("{POLICY}\n{sudo}")})).await;
    let ada = root.with_token(&own[1]);
    own.push(ada.token("auth/token/create", json!({})).await);
    own.push(ada.token("auth/token/create", json!({"type": "batch"})).await);
    own.push(in_team(&ada).token("auth/token/create", json!({"policies": ["default"]})).await);

    let orphan = ada.token("auth/token/create-orphan", json!({})).await;
    let others = [log_in(&team, "ada").await, log_in(&root, "bob").await, orphan, "root".into()];

    let dry_run = ok("token revoke -entity=ada -dry-run", &["auth/former/login", "revoke 212 "]);
    terminal.check(&[dry_run.err(&[
        "batch tokens",
        "orphan tokens",
        "performance",
        "irrevocable",
    ])]);
    assert_eq!(count_valid(&root, &own).await, own.len());

    assert!(terminal.output(&format!("token revoke -entity={id}")).contains("Success!"));
    assert_eq!(count_valid(&root, &own).await, 0);
    assert_eq!(count_valid(&root, &others).await, others.len());
    assert!(terminal.output(&format!("token revoke -entity={former}")).contains("Revoked 0 "));

    terminal.output("token revoke -namespace=team -entity=ada");
    assert_eq!(count_valid(&root, &others[..1]).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_doubtful_request_revokes_nothing() {
    let (server, root, terminal) = start().await;
    let id = add_user(&root, "ada").await;
    add_user(&root, "bob").await;
    root.write("identity/entity", json!({"name": id})).await;
    let tokens = [log_in(&root, "ada").await, log_in(&root, "bob").await, "root".into()];

    terminal.check(&[
        fails(1, "token revoke -entity=", &["-entity is empty"]),
        fails(1, "token revoke -entity= -self", &["cannot be used"]),
        fails(1, "token revoke -entity= root", &["cannot be used"]),
        fails(1, "token revoke -dry-run -self", &["requires -entity"]),
        fails(2, "token revoke -entity -dry-run", &["no entity"]),
        fails(2, "token revoke -entity=null", &["no entity"]),
        fails(2, "token revoke -namespace=team -entity=ada", &["no entity"]),
        fails(2, "write auth/token/revoke-entity entity=", &["missing entity"]),
        fails(2, "write auth/token/revoke-entity entity=ada after=a/b", &["start again"]),
    ]);
    let ambiguous = root.call("POST auth/token/revoke-entity", json!({"entity": id})).await;
    assert!(ambiguous.text.contains("the ID of another"), "{ambiguous:?}");

    let bob = Terminal::new(&server.url(), &tokens[1]);
    bob.check(&[fails(2, "token revoke -entity=ada", &["permission denied"])]);
    root.write("sys/policies/acl/staff", json!({"policy": POLICY.replace("create", "sudo")})).await;
    bob.check(&[fails(2, "token revoke -entity=bob", &["another administrator"])]);
    assert_eq!(count_valid(&root, &tokens).await, tokens.len());

    assert!(bob.output("token revoke -entity=ada").contains("Revoked 1 "));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_child_with_another_entity_does_not_revoke_the_entity_of_its_parent() {
    let (server, root, _) = start().await;
    add_user(&root, "ada").await;
    root.write("sys/policies/acl/staff", json!({"policy": POLICY.replace("read", "sudo")})).await;
    root.write("auth/token/roles/jobs", json!({"allowed_entity_aliases": "job"})).await;

    let parent = log_in(&root, "ada").await;
    let ada = root.with_token(&parent);
    let child = ada.token("auth/token/create/jobs", json!({"entity_alias": "job"})).await;

    let job = Terminal::new(&server.url(), &child);
    job.check(&[fails(2, "token revoke -entity=ada", &["another administrator"])]);
    assert_eq!(count_valid(&root, &[parent, child]).await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_fails_if_its_credential_stays_valid() {
    let (_server, root, terminal) = start().await;
    let (_, ada) = user(&root).await;
    let oidc = App::create(&root, json!({})).await.log_in(&ada).await;
    let token = root.token("auth/token/create", json!({"ttl": "1h"})).await;
    let accessor = text(&root.with_token(&token).read("auth/token/lookup-self").await["accessor"]);
    let leases = terminal.output("list sys/leases/lookup/auth/token/create");
    let lease = format!("auth/token/create/{}", leases.trim().lines().last().unwrap());

    for (command, argument, remedy) in [
        ("token revoke", &*text(oidc.member("access_token").unwrap()), "delete its client"),
        ("token revoke -mode=orphan", &text(oidc.member("id_token").unwrap()), "rotate its key"),
        ("token revoke", &accessor, "is an accessor"),
        ("token revoke", &lease, "is a lease ID"),
        ("token revoke -accessor", &token, "is a token"),
        ("token revoke -accessor", "hmac-sha256:00", "audit log"),
        ("token revoke -namespace=team", &token, "another namespace"),
        ("lease revoke", &token, "is a token"),
        ("lease revoke", "auth/token/create/", "only a prefix"),
    ] {
        let output = terminal.run(&format!("{command} {argument}"), "");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(remedy), "{command}: {remedy}: {error}");
    }

    terminal.output(&format!("token revoke {token}"));
    for flag in ["", "-namespace=team"] {
        assert!(matches_nothing(&terminal, &format!("{flag} {token}")), "{flag}");
    }
}

/// Reports whether the server accepts `token revoke`, and the command fails for lack of a match.
fn matches_nothing(terminal: &Terminal, arguments: &str) -> bool {
    let output = terminal.run(&format!("token revoke {arguments}"), "");
    let error = String::from_utf8_lossy(&output.stderr);
    output.status.code() == Some(2) && error.contains("no valid token matched")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_revocation_of_a_credential_that_has_ended_matches_nothing() {
    let (_server, root, terminal) = start().await;
    let (entity, ada) = user(&root).await;
    let is_unmatched = |arguments: &str| matches_nothing(&terminal, arguments);

    let settings = json!({"access_token_ttl": 1, "id_token_ttl": 1});
    let expiring = App::create(&root, settings).await.log_in(&ada).await;
    for name in ["access_token", "id_token"] {
        let token = text(expiring.member(name).unwrap());
        testkit::poll::until("the token expires", async || is_unmatched(&token)).await;
    }

    let settings = json!({"access_token_ttl": "1h", "id_token_ttl": "1h"});
    let ended = App::create(&root, settings).await.log_in(&ada).await;
    root.write(&format!("identity/entity/id/{entity}"), json!({"disabled": true})).await;
    root.write("identity/oidc/key/default/rotate", json!({"verification_ttl": 0})).await;
    for name in ["access_token", "id_token"] {
        assert!(is_unmatched(&text(ended.member(name).unwrap())), "{name}");
    }

    terminal.output("namespace create -namespace=team old");
    let token = terminal.output("token create -namespace=team/old -policy=default -field=token");
    root.ok("DELETE team/sys/namespaces/old", Value::Null).await;
    let arguments = format!("-namespace=team {token}");
    testkit::poll::until("the namespace is gone", async || is_unmatched(&arguments)).await;

    for unknown in ["eyJ", "oidc_access_", "hvs.a.gone1", "/a//../", &"a/".repeat(5000)] {
        assert!(is_unmatched(&format!("-namespace=team {unknown}")), "{unknown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrapping_token_in_jwt_format_is_revoked() {
    let (_server, root, terminal) = start().await;
    let wrapping = root.with(|it| {
        it.headers.push(("X-Vault-Wrap-TTL".into(), "1h".into()));
        it.headers.push(("X-Vault-Wrap-Format".into(), "jwt".into()));
    });
    let reply = wrapping.call("POST auth/token/create", json!({})).await;
    let jwt = text(&reply.member("wrap_info").unwrap()["token"]);
    assert!(jwt.starts_with("eyJ"), "{jwt}");

    terminal.output(&format!("token revoke {jwt}"));
    assert!(matches_nothing(&terminal, &jwt));
    assert_eq!(root.status("POST sys/wrapping/unwrap", json!({"token": jwt.trim()})).await, 400);
}
