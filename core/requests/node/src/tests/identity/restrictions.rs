//! Tests that no change of an alias, and no merge, leaves a token without a `deny`.

use serde_json::{Value, json};

use super::World;

/// What a token may read: `kv/a`, and `kv/b`, which the policy `no-b` denies.
const RESTRICTED: (bool, bool) = (true, false);
const FREE: (bool, bool) = (true, true);
const ENDED: (bool, bool) = (false, false);

impl World {
    async fn with_deny() -> Self {
        let world = Self::start().await;
        let all = r#"path "kv/*" { capabilities = ["read"] }
            path "auth/token/create*" { capabilities = ["update"] }"#;
        world.policy("all", all).await;
        world.policy("no-b", r#"path "kv/b" { capabilities = ["deny"] }"#).await;
        world
    }

    /// Logs a user in with the policy `all`. Returns the token, its entity and its alias.
    async fn member(&self, user: &str, groups: &[&str]) -> (String, String, String) {
        self.write(&format!("auth/dir/users/{user}"), json!({"groups": groups})).await;
        self.user_with(user, "all").await
    }

    async fn user_with(&self, user: &str, policies: &str) -> (String, String, String) {
        let login = json!({"user": user, "token_policies": policies});
        let auth = self.auth("none", "auth/dir/login", login).await.unwrap();
        let alias = self.show("entity", &auth.entity_id).await["aliases"][0]["id"].clone();
        (auth.client_token.expose().clone(), auth.entity_id, alias.as_str().unwrap().to_owned())
    }

    async fn issue(&self, token: &str, path: &str, data: Value) -> String {
        self.auth(token, path, data).await.unwrap().client_token.expose().clone()
    }

    async fn rights(&self, token: &str) -> (bool, bool) {
        (self.may_read(token, "kv/a").await, self.may_read(token, "kv/b").await)
    }

    /// Applies a change to an alias, or deletes it if the change is null.
    async fn change_alias(&self, kind: &str, id: &str, change: Value) {
        match change {
            Value::Null => self.delete(&format!("identity/{kind}/id/{id}")).await,
            change => self.change(kind, id, change).await,
        }
    }
}

#[tokio::test]
async fn a_change_of_an_entity_alias_ends_the_tokens_that_would_lose_a_deny() {
    let world = World::with_deny().await;
    let other = world.enable("other").await;
    let (inner, _) = world.external("contractors", &[]).await;
    world.create("group", json!({"policies": "no-b", "member_group_ids": [inner]})).await;
    world.external("staff", &["a"]).await;

    for (group, before, after) in [("contractors", RESTRICTED, ENDED), ("staff", FREE, FREE)] {
        for (number, change) in [
            json!({"name": group}),
            json!({"mount_accessor": other}),
            json!({"canonical_id": world.create("entity", json!({})).await}),
            Value::Null,
        ]
        .into_iter()
        .enumerate()
        {
            let user = format!("{group}-{number}");
            let (token, _, alias) = world.member(&user, &[group]).await;
            let batch = json!({"user": user, "token_policies": "all", "token_type": "batch"});
            let tokens = [
                world.issue("none", "auth/dir/login", batch).await,
                world.issue(&token, "auth/token/create", json!({})).await,
                world.issue(&token, "auth/token/create-orphan", json!({})).await,
                token,
            ];

            world.change("entity-alias", &alias, json!({"custom_metadata": {"desk": "7"}})).await;
            for token in &tokens {
                assert_eq!(world.rights(token).await, before, "{user}");
            }
            world.change_alias("entity-alias", &alias, change).await;
            for token in &tokens {
                assert_eq!(world.rights(token).await, after, "{user}");
            }
        }
    }

    // The next login has the same entity, and passes its epoch on.
    let (token, ..) = world.user_with("contractors", "all").await;
    for path in ["auth/token/create", "auth/token/create-orphan"] {
        assert_eq!(world.rights(&world.issue(&token, path, json!({})).await).await, FREE);
    }

    // An entity that has the deny itself keeps its tokens.
    let (token, entity, alias) = world.member("ada", &["contractors"]).await;
    world.change("entity", &entity, json!({"policies": "no-b"})).await;
    world.change_alias("entity-alias", &alias, Value::Null).await;
    assert_eq!(world.rights(&token).await, RESTRICTED);
}

#[tokio::test]
async fn a_change_of_a_group_alias_ends_the_tokens_of_the_members_for_good() {
    let world = World::with_deny().await;
    let other = world.enable("other").await;
    let own = &world.accessor;
    let spare = world.create("group", json!({"type": "external"})).await;

    for (name, change, at_once) in [
        ("deleted", Value::Null, ENDED),
        ("moved", json!({"name": "moved", "mount_accessor": own, "canonical_id": spare}), ENDED),
        ("remounted", json!({"name": "remounted", "mount_accessor": other}), ENDED),
        ("renamed", json!({"name": "new", "mount_accessor": own}), RESTRICTED),
    ] {
        let (_, alias) = world.external(name, &["no-b"]).await;
        let (token, ..) = world.member(name, &[name]).await;
        world.change_alias("group-alias", &alias, change).await;
        assert_eq!(world.rights(&token).await, at_once, "{name}");

        let (next, ..) = world.member(name, &[name]).await;
        assert_eq!(
            (world.rights(&token).await, world.rights(&next).await),
            (ENDED, FREE),
            "{name}"
        );
    }

    // A new alias replaces the old one. A login with another auth method works afterward.
    let (group, _) = world.external("old", &["no-b"]).await;
    let (token, entity, _) = world.member("ada", &["old"]).await;
    let alias = json!({"name": "ada", "mount_accessor": other, "canonical_id": entity});
    world.create("entity-alias", alias).await;
    let alias = json!({"name": "next", "mount_accessor": own, "canonical_id": group});
    world.create("group-alias", alias).await;

    let asked = json!({"token": token, "paths": "kv/a"});
    assert_eq!(world.write("sys/capabilities", asked).await["kv/a"], json!(["deny"]));
    let login = json!({"user": "ada", "token_policies": "all"});
    let next = world.issue("none", "auth/other/login", login).await;
    assert_eq!((world.rights(&token).await, world.rights(&next).await), (ENDED, FREE));
}

#[tokio::test]
async fn a_login_with_fewer_groups_takes_no_deny_from_earlier_tokens() {
    let world = World::with_deny().await;
    world.external("contractors", &["no-b"]).await;
    world.external("staff", &["a"]).await;

    let (first, ..) = world.member("ada", &["contractors", "staff"]).await;
    let (second, ..) = world.member("ada", &["contractors"]).await;
    assert_eq!((world.rights(&first).await, world.rights(&second).await), (RESTRICTED, RESTRICTED));

    let (third, ..) = world.member("ada", &[]).await;
    assert_eq!((world.rights(&first).await, world.rights(&third).await), (ENDED, FREE));

    let accessor = &world.write("auth/token/lookup", json!({ "token": first })).await["accessor"];
    let asked = json!({"path": "kv/a", "accessor": accessor});
    assert_eq!(world.write("sys/policies/explain", asked).await["reason"], "token_ended");

    // With any MFA enforcement, a login stores its groups in a later step.
    let method = world.write("identity/mfa/method/totp", json!({"issuer": "shop"})).await;
    let other = world.create("entity", json!({})).await;
    let enforcement = json!({"mfa_method_ids": method["method_id"], "identity_entity_ids": other});
    world.write("identity/mfa/login-enforcement/other", enforcement).await;

    let (first, ..) = world.member("ada", &["contractors"]).await;
    let (second, ..) = world.member("ada", &[]).await;
    assert_eq!((world.rights(&first).await, world.rights(&second).await), (ENDED, FREE));
}

#[tokio::test]
async fn a_concurrent_login_takes_no_deny_from_a_new_token() {
    let world = World::with_deny().await;
    world.external("contractors", &["no-b"]).await;
    world.write("auth/dir/users/ada", json!({"groups": ["contractors"]})).await;

    // Both spellings have one alias, but only the first has the group.
    let login = async |user: &str, turns: usize| {
        for _ in 0..turns {
            tokio::task::yield_now().await;
        }
        world.auth("none", "auth/dir/login", json!({"user": user, "token_policies": "all"})).await
    };
    for turns in 0..20 {
        login("ADA", 0).await.unwrap();
        match tokio::join!(login("ada", 0), login("ADA", turns)).0 {
            Ok(auth) => assert_ne!(world.rights(auth.client_token.expose()).await, FREE, "{turns}"),
            Err(error) => assert!(error.to_string().contains("log in again"), "{error}"),
        }
    }
}

#[tokio::test]
async fn a_deny_with_a_template_survives_no_change_of_its_value() {
    let world = World::with_deny().await;
    let deny = async |template: &str| {
        let rule =
            format!(r#"path "kv/{{{{identity.{template}}}}}" {{ capabilities = ["deny"] }}"#);
        world.policy("own", &rule).await;
    };

    deny(&format!("entity.aliases.{}.name", world.accessor)).await;
    let (token, entity, alias) = world.user_with("b", "all,own").await;
    assert_eq!(world.rights(&token).await, RESTRICTED);
    world.change("entity-alias", &alias, json!({"name": "B"})).await;
    assert_eq!(world.rights(&token).await, ENDED);

    deny("entity.metadata.team").await;
    let (token, ..) = world.user_with("B", "all,own").await;
    world.change("entity", &entity, json!({"name": "b", "metadata": {"team": "b"}})).await;
    let target = world.create("entity", json!({"metadata": {"team": "c"}})).await;
    let merge = json!({"from_entity_ids": entity, "to_entity_id": target});
    world.refuses("identity/entity/merge", merge.clone(), r#"deny rules use (["team"])"#).await;

    deny("entity.name").await;
    assert_eq!(world.rights(&token).await, RESTRICTED);
    world.write("identity/entity/merge", merge).await;
    assert_eq!(world.rights(&token).await, ENDED);
}

#[tokio::test]
async fn a_merge_keeps_each_deny_or_ends_the_tokens() {
    let world = World::with_deny().await;
    let (token, ada, _) = world.member("ada", &[]).await;
    world.change("entity", &ada, json!({"policies": ["No-B", "a"]})).await;
    let target = world.create("entity", json!({})).await;
    let merge = json!({"from_entity_ids": ada, "to_entity_id": target});
    world.refuses("identity/entity/merge", merge.clone(), r#"policies (["no-b"])"#).await;

    world.create("group", json!({"policies": "no-b", "member_entity_ids": ada})).await;
    world.write("identity/entity/merge", merge).await;
    assert_eq!(world.rights(&token).await, RESTRICTED);
    assert_eq!(world.rights(&world.member("ada", &[]).await.0).await, RESTRICTED);

    // The dropped alias has the external group, first in the merged entity and then in the other.
    world.external("contractors", &["no-b"]).await;
    for (restricted, free, is_target) in [("bob", "cy", false), ("di", "ed", true)] {
        let (ended, one, _) = world.member(restricted, &["contractors"]).await;
        let (kept, other, alias) = world.member(free, &[]).await;
        let (from, to) = if is_target { (other, one) } else { (one, other) };
        let merge = json!({"from_entity_ids": from, "to_entity_id": to, "conflicting_alias_ids_to_keep": alias});
        world.write("identity/entity/merge", merge).await;
        assert_eq!((world.rights(&ended).await, world.rights(&kept).await), (ENDED, FREE));

        // A further merge does not bring the token back.
        let last = world.create("entity", json!({})).await;
        world
            .write("identity/entity/merge", json!({"from_entity_ids": to, "to_entity_id": last}))
            .await;
        assert_eq!((world.rights(&ended).await, world.rights(&kept).await), (ENDED, FREE));
        assert_eq!(world.rights(&world.member(free, &[]).await.0).await, FREE);
    }
}

#[tokio::test]
async fn disabling_an_auth_method_ends_the_other_tokens_that_would_lose_a_deny() {
    let world = World::with_deny().await;
    let other = world.enable("other").await;
    world.external("contractors", &["no-b"]).await;
    world.external("staff", &["a"]).await;
    let log_in = async |user: &str| {
        let login = json!({"user": user, "token_policies": "all"});
        world.issue("none", "auth/other/login", login).await
    };

    for (user, group) in [("ada", "contractors"), ("bob", "staff")] {
        let (_, entity, _) = world.member(user, &[group]).await;
        let alias = json!({"name": user, "mount_accessor": other, "canonical_id": entity});
        world.create("entity-alias", alias).await;
    }
    let (ada, bob) = (log_in("ada").await, log_in("bob").await);
    assert_eq!(world.rights(&ada).await, RESTRICTED);

    world.delete("sys/auth/dir").await;
    assert_eq!((world.rights(&ada).await, world.rights(&bob).await), (ENDED, FREE));
    let next = log_in("ada").await;
    assert_eq!((world.rights(&ada).await, world.rights(&next).await), (ENDED, FREE));
}

#[tokio::test]
async fn a_new_name_of_an_entity_or_group_lifts_no_deny() {
    let world = World::with_deny().await;
    let deny = async |template: &str| {
        let rule =
            format!(r#"path "kv/{{{{identity.{template}}}}}" {{ capabilities = ["deny"] }}"#);
        world.policy("own", &rule).await;
    };

    let (token, entity, _) = world.user_with("ada", "all,own").await;
    world.change("entity", &entity, json!({"name": "b"})).await;
    let group = world.create("group", json!({"name": "b", "member_entity_ids": entity})).await;
    let path = format!("identity/group/id/{group}");
    deny(&format!("groups.ids.{group}.name")).await;
    world.refuses(&path, json!({"name": "c"}), "would lift a deny").await;
    assert_eq!(world.rights(&token).await, RESTRICTED);

    deny("entity.name").await;
    world.change("group", &group, json!({"name": "c"})).await;
    assert_eq!(world.rights(&token).await, RESTRICTED);
    world.change("entity", &entity, json!({"name": "c"})).await;
    assert_eq!(world.rights(&token).await, ENDED);
}
