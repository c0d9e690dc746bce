//! Tests of `token revoke -entity` after aliases have moved or changed their names.

use serde_json::{Value, json};

use super::{Terminal, describe, fails};
use crate::{import::harness::Api, mfa::text, support::TestServer};

const POLICY: &str = r#"path "*" { capabilities = ["create", "read", "update", "sudo"] }"#;

/// A namespace with the auth methods `a` and `b`.
struct Office {
    server: TestServer,
    admin: Api,
}

impl Office {
    async fn start() -> Self {
        let (server, root) = TestServer::dev().await;
        let root = Api::of(root);
        root.write("sys/namespaces/team", json!({})).await;

        let admin = root.with(|it| it.namespace = "team".to_owned());
        admin.write("sys/policies/acl/staff", json!({"policy": POLICY})).await;
        for method in ["a", "b"] {
            admin.write(&format!("sys/auth/{method}"), json!({"type": "userpass"})).await;
        }
        Self { server, admin }
    }

    async fn log_in(&self, method: &str, name: &str) -> String {
        let user = json!({"password": "p", "token_policies": "staff"});
        self.admin.write(&format!("auth/{method}/users/{name}"), user).await;
        self.admin.token(&format!("auth/{method}/login/{name}"), json!({"password": "p"})).await
    }

    async fn field(&self, token: &str, name: &str) -> String {
        text(&self.admin.with_token(token).read("auth/token/lookup-self").await[name])
    }

    async fn entity(&self, name: &str) -> String {
        text(&self.admin.write("identity/entity", json!({"name": name})).await["id"])
    }

    /// Returns the path of the only alias of a token's entity.
    async fn alias_of(&self, token: &str) -> String {
        let id = self.field(token, "entity_id").await;
        let entity = self.admin.read(&format!("identity/entity/id/{id}")).await;
        format!("identity/entity-alias/id/{}", text(&entity["aliases"][0]["id"]))
    }

    async fn move_alias(&self, token: &str, entity: &str) {
        self.admin.write(&self.alias_of(token).await, json!({"canonical_id": entity})).await;
    }

    async fn are_valid<const N: usize>(&self, tokens: [&str; N]) -> [bool; N] {
        let mut valid = [false; N];
        for (token, is_valid) in tokens.iter().zip(&mut valid) {
            let holder = self.admin.with_token(token);
            *is_valid = holder.status("GET auth/token/lookup-self", Value::Null).await == 200;
        }
        valid
    }

    /// Runs the command, and returns its warnings.
    fn revoke(&self, entity: &str) -> String {
        let terminal = Terminal::new(&self.server.url(), "root");
        let output = terminal.run(&format!("token revoke -namespace=team -entity={entity}"), "");
        assert!(output.status.success(), "{}", describe(&output));
        String::from_utf8(output.stderr).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_from_before_a_link_end_with_the_new_entity() {
    let office = Office::start().await;
    let admin = &office.admin;
    let early = office.log_in("a", "ada").await;
    let child = admin.with_token(&early).token("auth/token/create", json!({})).await;
    let batch = admin.with_token(&early).token("auth/token/create", json!({"type": "batch"})).await;
    let former = office.field(&early, "entity_id").await;

    let role = json!({"allowed_entity_aliases": "*", "allowed_policies": "staff", "orphan": true});
    admin.write("auth/token/roles/people", role).await;
    let by_role = admin.token("auth/token/create/people", json!({"entity_alias": "Ada"})).await;
    let bob = admin.token("auth/token/create/people", json!({"entity_alias": "bob"})).await;
    let namesake = office.log_in("b", "ada").await;

    let named = office.entity("ada").await;
    office.move_alias(&early, &named).await;
    office.move_alias(&by_role, &named).await;
    let late = office.log_in("a", "ada").await;

    // The former entity passes to somebody else.
    let accessor = text(&admin.read("sys/auth/a").await["accessor"]);
    let alias = json!({"name": "eve", "mount_accessor": accessor, "canonical_id": former});
    admin.write("identity/entity-alias", alias).await;
    let eve = office.log_in("a", "eve").await;

    for own in [&early, &child] {
        let terminal = Terminal::new(&office.server.url(), own);
        let line = "token revoke -namespace=team -entity=ada";
        terminal.check(&[fails(2, line, &["another administrator"])]);
    }
    office.revoke("ada -dry-run");
    assert_eq!(office.are_valid([&early, &child, &batch, &by_role, &late]).await, [true; 5]);

    let warnings = office.revoke("ada");
    assert_eq!(office.are_valid([&early, &child, &batch, &by_role, &late]).await, [false; 5]);
    assert_eq!(office.are_valid([&bob, &namesake, &eve]).await, [true; 3]);
    assert!(warnings.contains(&former) && !warnings.contains("somebody else"), "{warnings}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_earlier_holder_of_a_name_keeps_the_token_and_is_reported() {
    let office = Office::start().await;
    let admin = &office.admin;

    // The alias is deleted, and a new hire gets the name.
    let leaver = office.log_in("a", "kim").await;
    admin.ok(&format!("DELETE {}", office.alias_of(&leaver).await), Value::Null).await;
    let hire = office.log_in("a", "kim").await;

    // The alias is renamed, and an older account takes the name.
    let senior = office.log_in("a", "lee2").await;
    let renamed = office.log_in("a", "lee").await;
    admin.write(&office.alias_of(&renamed).await, json!({"name": "lee-smith"})).await;
    admin.write(&office.alias_of(&senior).await, json!({"name": "lee"})).await;

    for (earlier, present) in [(&leaver, &hire), (&renamed, &senior)] {
        let warnings = office.revoke(&office.field(present, "entity_id").await);
        assert_eq!(office.are_valid([earlier, present]).await, [true, false]);
        assert!(warnings.contains(&office.field(earlier, "accessor").await), "{warnings}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_former_entity_may_be_deleted_or_merged() {
    let office = Office::start().await;
    let admin = &office.admin;
    let named = office.entity("ada").await;
    let of_deleted = office.log_in("a", "ada").await;
    let of_merged = office.log_in("b", "ada").await;
    let accessor = office.field(&of_deleted, "accessor").await;
    let deleted = office.field(&of_deleted, "entity_id").await;
    let merged = office.field(&of_merged, "entity_id").await;

    office.move_alias(&of_deleted, &named).await;
    office.move_alias(&of_merged, &named).await;
    admin.ok(&format!("DELETE identity/entity/id/{deleted}"), Value::Null).await;
    let merge = json!({"to_entity_id": office.entity("other").await, "from_entity_ids": [merged]});
    admin.write("identity/entity/merge", merge).await;

    let lookup = || admin.status("POST auth/token/lookup-accessor", json!({"accessor": accessor}));
    assert_eq!(lookup().await, 200);
    office.revoke("ada");
    assert_ne!(lookup().await, 200);
    assert_eq!(office.are_valid([&of_merged]).await, [false]);
}
