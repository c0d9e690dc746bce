//! Tests of the policies that tokens get from entities and groups, and of their cache.

use logical::Operation;
use serde_json::{Value, json};

use super::World;

#[tokio::test]
async fn each_change_holds_for_the_next_request() {
    let world = World::start().await;
    let (token, entity) = world.login("ada").await;
    let inner = world.create("group", json!({"member_entity_ids": [entity]})).await;
    let outer = world.create("group", json!({"member_group_ids": [inner]})).await;
    assert!(!world.may_read(&token, "kv/a").await);
    for (kind, id, change, is_allowed) in [
        ("entity", &entity, json!({"policies": ["A"]}), true),
        ("entity", &entity, json!({"policies": []}), false),
        ("group", &outer, json!({"policies": ["a"]}), true),
        ("group", &outer, json!({"member_group_ids": []}), false),
        ("group", &outer, json!({"member_group_ids": [inner]}), true),
        ("group", &inner, json!({"member_entity_ids": []}), false),
        ("group", &inner, json!({"member_entity_ids": [entity]}), true),
    ] {
        world.change(kind, id, change.clone()).await;
        assert_eq!(world.may_read(&token, "kv/a").await, is_allowed, "{change}");
    }
    world.policy("a", r#"path "kv/b" { capabilities = ["read"] }"#).await;
    assert!(!world.may_read(&token, "kv/a").await && world.may_read(&token, "kv/b").await);
    let world = world.restarted().await;
    assert!(world.may_read(&token, "kv/b").await);
    world.delete(&format!("identity/group/id/{inner}")).await;
    assert!(!world.may_read(&token, "kv/b").await);
}

#[tokio::test]
async fn what_was_read_before_a_commit_is_not_used_after_it() {
    let world = World::start().await;
    let (token, entity) = world.login("ada").await;
    let inner = world.create("group", json!({"member_entity_ids": [entity]})).await;
    let outer = world.create("group", json!({"member_group_ids": [inner]})).await;
    for (kind, id, change) in
        [("group", &inner, json!({"policies": []})), ("entity", &entity, json!({"disabled": true}))]
    {
        world.change("group", &inner, json!({"policies": ["a"]})).await;
        // The request has read the entity and the inner group when the change is committed.
        world.server.storage.block_at(&format!("group/id/{outer}"));
        let meanwhile = async {
            world.server.storage.call_blocked().await;
            world.change(kind, id, change).await;
            world.server.storage.unblock();
        };
        assert!(tokio::join!(world.may_read(&token, "kv/a"), meanwhile).0);
        assert!(!world.may_read(&token, "kv/a").await, "{kind}");
    }
}

#[tokio::test]
async fn later_requests_read_nothing_from_the_identity_store() {
    let world = World::start().await;
    let (token, entity) = world.login("ada").await;
    let group =
        world.create("group", json!({"policies": "a", "member_entity_ids": [entity]})).await;
    let data = json!({"user": "ada", "token_type": "batch"});
    let batch = world.auth("none", "auth/dir/login", data).await.unwrap();
    assert!(world.may_read(&token, "kv/a").await);
    for id in [&entity, &group] {
        world.server.storage.panic_at(id);
        // The first login of another user outdates nothing.
        world.login(&format!("user-{id}-")).await;
        assert!(world.may_read(&token, "kv/a").await);
        assert!(world.may_read(batch.client_token.expose(), "kv/a").await);
    }
}

#[tokio::test]
async fn templates_are_filled_with_the_values_of_each_entity() {
    let world = World::start().await;
    let login =
        json!({"user": "ada", "metadata": {"m": "claim"}, "alias_metadata": {"c": "custom"}});
    let auth = world.auth("none", "auth/dir/login", login).await.unwrap();
    let (token, entity) = (auth.client_token.expose(), &auth.entity_id);
    let (other, other_entity) = world.login("bob").await;
    world.change("entity", entity, json!({"name": "Ada", "metadata": {"k": "own"}})).await;
    let group = json!({"name": "g", "metadata": {"k": "team"}, "member_entity_ids": [entity]});
    let group = world.create("group", group).await;
    world
        .create("group", json!({"policies": "t", "member_entity_ids": [entity, other_entity]}))
        .await;
    let alias = format!("entity.aliases.{}", world.accessor);
    for (template, value) in [
        ("entity.id".to_owned(), entity.as_str()),
        ("entity.name".to_owned(), "Ada"),
        ("entity.metadata.k".to_owned(), "own"),
        (format!("{alias}.name"), "ada"),
        (format!("{alias}.metadata.m"), "claim"),
        (format!("{alias}.custom_metadata.c"), "custom"),
        (format!("groups.ids.{group}.name"), "g"),
        ("groups.names.g.id".to_owned(), &group),
        ("groups.names.g.metadata.k".to_owned(), "team"),
    ] {
        let rule =
            format!(r#"path "kv/{{{{identity.{template}}}}}/*" {{ capabilities = ["read"] }}"#);
        world.policy("t", &rule).await;
        let path = format!("kv/{value}/x");
        assert!(world.may_read(token, &path).await, "{template}");
        assert!(!world.may_read(&other, &path).await && !world.may_read(token, "kv/x/x").await);
    }
    for path in [format!("identity/entity/id/{entity}"), "identity/entity/name/Ada".to_owned()] {
        assert!(world.may_read(token, &path).await && !world.may_read(&other, &path).await);
    }
    world.change("group", &group, json!({"metadata": {"k": "new"}})).await;
    assert!(world.may_read(token, "kv/new/x").await && !world.may_read(token, "kv/team/x").await);
}

#[tokio::test]
async fn lookups_capabilities_and_audit_entries_show_the_entity() {
    let (world, folder) = (World::start().await, tempfile::tempdir().unwrap());
    let (token, entity) = world.login("ada").await;
    world.change("entity", &entity, json!({"policies": ["a"]})).await;
    let log = folder.path().join("audit.log");
    world.write("sys/audit/file", json!({"type": "file", "options": {"file_path": log}})).await;
    let own =
        async |operation, path, data| world.call(&token, operation, path, data).await.unwrap();
    let info = own(Operation::Read, "auth/token/lookup-self", json!({})).await;
    assert_eq!((&info["entity_id"], &info["identity_policies"]), (&json!(entity), &json!(["a"])));
    assert_eq!(info["policies"], json!(["default"]));
    let last = std::fs::read_to_string(&log).unwrap().lines().last().unwrap().to_owned();
    let auth = &serde_json::from_str::<Value>(&last).unwrap()["auth"];
    assert_eq!((&auth["entity_id"], &auth["identity_policies"]), (&json!(entity), &json!(["a"])));
    assert_eq!(auth["policies"], json!(["a", "default"]));

    let paths = json!(["kv/a", format!("identity/entity/id/{entity}")]);
    let by_accessor = json!({"accessor": info["accessor"], "paths": paths});
    for found in [
        own(Operation::Update, "sys/capabilities-self", json!({"paths": paths})).await,
        world.write("sys/capabilities", json!({"token": token, "paths": paths})).await,
        world.write("sys/capabilities-accessor", by_accessor.clone()).await,
    ] {
        assert_eq!(Vec::from_iter(found.as_object().unwrap().values()), [&json!(["read"]); 2]);
    }
    let acl = own(Operation::Read, "sys/internal/ui/resultant-acl", json!({})).await;
    for path in paths.as_array().unwrap() {
        assert_eq!(acl["exact_paths"][path.as_str().unwrap()]["capabilities"], json!(["read"]));
    }
    world.change("entity", &entity, json!({"disabled": true})).await;
    assert_eq!(
        world.write("sys/capabilities-accessor", by_accessor).await["kv/a"],
        json!(["deny"])
    );
}

#[tokio::test]
async fn a_rule_for_one_name_reaches_no_other_entity_and_holds_for_all_spellings() {
    let world = World::start().await;
    let admin = world.create("entity", json!({"name": "admin"})).await;
    let rules = r#"path "identity/*" { capabilities = ["read", "update"] }
        path "identity/entity/name/admin" { capabilities = ["deny"] }
        path "identity/entity-alias/*" { capabilities = ["deny"] }"#;
    world.policy("p", rules).await;
    let token = world.server.token(json!({"policies": ["p"]})).await;
    for path in ["entity/name/admin", "entity/name/Admin", "alias/id/1", "persona/id/1"] {
        assert!(!world.may_read(&token, &format!("identity/{path}")).await, "{path}");
    }
    let change = json!({"id": admin, "disabled": true});
    world.call(&token, Operation::Update, "identity/entity/name/own", change).await.unwrap_err();
    assert_eq!(world.show("entity", &admin).await["disabled"], false);
}
