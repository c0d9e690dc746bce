//! Tests that a new token can do nothing that its creator cannot.

use logical::Operation;
use serde_json::{Value, json};

use super::World;

const MAKER: &str = r#"path "auth/token/create*" { capabilities = ["update"] }"#;
const ALL_SECRETS: &str = r#"path "kv/*" { capabilities = ["read"] }"#;
const NO_B: &str = r#"path "kv/b" { capabilities = ["deny"] }"#;

impl World {
    /// Starts a server with the further policies `maker`, `all` and `no-b`.
    async fn with_makers() -> Self {
        let world = Self::start().await;
        for (name, text) in [("maker", MAKER), ("all", ALL_SECRETS), ("no-b", NO_B)] {
            world.policy(name, text).await;
        }
        world
    }

    /// Logs a user in with these policies, and returns the token and the ID of its entity.
    async fn login_with(&self, user: &str, policies: &[&str]) -> (String, String) {
        let data = json!({"user": user, "token_policies": policies});
        let auth = self.auth("none", "auth/dir/login", data).await.unwrap();
        (auth.client_token.expose().clone(), auth.entity_id)
    }

    /// Creates a token at `auth/token/{endpoint}`.
    async fn delegate(&self, creator: &str, endpoint: &str, data: Value) -> String {
        let auth = self.auth(creator, &format!("auth/token/{endpoint}"), data).await.unwrap();
        auth.client_token.expose().clone()
    }

    /// Checks which of the secrets `kv/a` and `kv/b` each token can read.
    async fn check_reads(&self, tokens: &[String], want: [bool; 2]) {
        for (index, token) in tokens.iter().enumerate() {
            let reads = [self.may_read(token, "kv/a").await, self.may_read(token, "kv/b").await];
            assert_eq!(reads, want, "token {index}");

            let question = json!({"token": token, "paths": ["kv/a", "kv/b"]});
            let shown = self.write("sys/capabilities", question).await;
            let shown = ["kv/a", "kv/b"].map(|path| shown[path][0] == "read");
            assert_eq!(shown, want, "capabilities of token {index}");
        }
    }
}

#[tokio::test]
async fn descendants_keep_a_policy_that_they_do_not_name() {
    let world = World::with_makers().await;
    world.write("auth/token/roles/plain", json!({"orphan": true})).await;
    world.write("auth/token/roles/listed", json!({"allowed_policies": "all"})).await;
    let creator = world.server.token(json!({"policies": ["all", "maker", "no-b"]})).await;

    let fewer = json!({"policies": ["all", "maker"]});
    let orphan = world.delegate(&creator, "create-orphan", fewer.clone()).await;
    let tokens = [
        world.delegate(&creator, "create/plain", fewer).await,
        world
            .delegate(&creator, "create-orphan", json!({"policies": "all", "type": "batch"}))
            .await,
        world.delegate(&orphan, "create", json!({})).await,
        world.delegate(&orphan, "create-orphan", json!({"policies": "all"})).await,
        orphan.clone(),
    ];
    let child = [world.delegate(&creator, "create", json!({"policies": "all"})).await];
    world.check_reads(&child, [true, false]).await;
    world
        .check_reads(&[world.delegate(&orphan, "create/listed", json!({})).await], [true; 2])
        .await;

    // The limits need neither the creator's token nor anything in memory.
    world.write("auth/token/revoke", json!({"token": creator})).await;
    let world = world.restarted().await;
    world.check_reads(&tokens, [true, false]).await;

    let accessor = &world.write("auth/token/lookup", json!({"token": orphan})).await["accessor"];
    let question = json!({"accessor": accessor, "path": "kv/b", "operation": "read"});
    let answer = world.write("sys/policies/explain", question).await;
    assert_eq!((&answer["allowed"], &answer["reason"]), (&json!(false), &json!("denied")));
    assert!(answer["message"].as_str().unwrap().contains("the token's creator"), "{answer}");
    assert_eq!(answer["rules"][0]["policy"], "no-b");
    assert_eq!(answer["rules"][0]["origins"], json!([{"type": "creator"}]));

    // A narrower grant restricts too.
    world.policy("no-b", r#"path "kv/a" { capabilities = ["list"] }"#).await;
    world.check_reads(&tokens, [false, true]).await;
}

#[tokio::test]
async fn an_orphan_follows_the_entity_of_its_creator() {
    let world = World::with_makers().await;
    let (token, entity) = world.login_with("ada", &["all", "maker"]).await;
    let orphans = [
        world.delegate(&token, "create-orphan", json!({})).await,
        world.delegate(&token, "create-orphan", json!({"type": "batch"})).await,
    ];
    world.check_reads(&orphans, [true, true]).await;

    let own = r#"path "kv/{{identity.entity.metadata.closed}}" { capabilities = ["deny"] }"#;
    world.policy("own", own).await;
    world.change("entity", &entity, json!({"metadata": {"closed": "a"}})).await;
    let group = json!({"policies": ["own"], "member_entity_ids": [entity]});
    let group = world.create("group", group).await;
    world.check_reads(&orphans, [false, true]).await;

    world.change("entity", &entity, json!({"disabled": true})).await;
    world.check_reads(&orphans, [false, false]).await;
    world.change("entity", &entity, json!({"disabled": false})).await;
    world.delete(&format!("identity/group/id/{group}")).await;
    world.check_reads(&orphans, [true, true]).await;

    let merged = json!({"policies": ["no-b"], "metadata": {"closed": "a"}});
    let merged = world.create("entity", merged).await;
    let merge = json!({"to_entity_id": merged, "from_entity_ids": [entity]});
    world.write("identity/entity/merge", merge).await;
    world.check_reads(&orphans, [true, false]).await;

    world.delete(&format!("identity/entity/id/{merged}")).await;
    world.check_reads(&orphans, [false, false]).await;
}

#[tokio::test]
async fn the_groups_of_a_creator_only_refuse_if_the_request_names_policies() {
    let world = World::with_makers().await;
    world.policy("admin", r#"path "*" { capabilities = ["read", "update", "sudo"] }"#).await;
    world.policy("sudo", r#"path "auth/token/create" { capabilities = ["update", "sudo"] }"#).await;
    world.write("auth/token/roles/listed", json!({"allowed_policies": "a"})).await;
    let (admin, entity) = world.login("ada").await;
    world.change("entity", &entity, json!({"policies": ["admin"]})).await;
    world.check_reads(&[world.delegate(&admin, "create", json!({})).await], [true, true]).await;

    let named =
        world.auth(&admin, "auth/token/create", json!({"policies": "a,maker"})).await.unwrap();
    assert_eq!((named.policies(), &named.entity_id), (vec!["a", "default", "maker"], &entity));
    let named = named.client_token.expose().clone();
    let info = world.call(&named, Operation::Read, "auth/token/lookup-self", json!({})).await;
    assert_eq!(info.unwrap().get("identity_policies"), None);

    let widened = world.auth(&named, "auth/token/create", json!({"policies": "b"})).await;
    assert!(widened.unwrap_err().public.contains("subset of parent"), "sudo of the entity");

    let with_sudo = world.delegate(&admin, "create", json!({"policies": "a,sudo"})).await;
    let tokens = [
        world.delegate(&admin, "create/listed", json!({"policies": "a"})).await,
        world.delegate(&named, "create", json!({"type": "batch"})).await,
        world.delegate(&named, "create/listed", json!({})).await,
        world.delegate(&with_sudo, "create", json!({})).await,
        named,
    ];
    world.check_reads(&tokens, [true, false]).await;

    world.policy("no-a", r#"path "kv/a" { capabilities = ["deny"] }"#).await;
    world.change("entity", &entity, json!({"policies": ["admin", "no-a"]})).await;
    world.check_reads(&tokens, [false, false]).await;
}

#[tokio::test]
async fn an_entity_alias_widens_access_only_with_an_allow_list() {
    let world = World::with_makers().await;
    let creator = world.server.token(json!({"policies": ["a", "maker"]})).await;

    for (allowed, want) in [("", [true, false]), ("a", [true, true])] {
        let role = json!({"allowed_entity_aliases": "job", "allowed_policies_glob": allowed});
        world.write("auth/token/roles/jobs", role).await;
        let request = json!({"entity_alias": "job", "policies": "a"});
        let auth = world.auth(&creator, "auth/token/create/jobs", request).await.unwrap();

        world.change("entity", &auth.entity_id, json!({"policies": ["b"]})).await;
        world.check_reads(&[auth.client_token.expose().clone()], want).await;
    }
}

#[tokio::test]
async fn another_role_does_not_lift_the_limits_on_an_entity_alias() {
    let world = World::with_makers().await;
    world.write("auth/token/roles/jobs", json!({"allowed_entity_aliases": "job"})).await;
    world.write("auth/token/roles/listed", json!({"allowed_policies": "a"})).await;
    let creator = world.server.token(json!({"policies": ["maker"]})).await;

    let request = json!({"entity_alias": "job"});
    let auth = world.auth(&creator, "auth/token/create/jobs", request).await.unwrap();
    world.change("entity", &auth.entity_id, json!({"policies": ["b"]})).await;

    let limited = auth.client_token.expose().clone();
    let exempt = world.delegate(&limited, "create/listed", json!({})).await;
    world.check_reads(&[limited], [false, false]).await;
    world.check_reads(&[exempt], [true, false]).await;
}
