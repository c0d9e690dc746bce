//! One user under several names: entities, MFA, lockouts and revocations.

use testkit::slapd::{PASSWORD, Slapd};

use super::*;

const MAIL: &str = "ada@example.org";
const BY_UID: &str = "(uid={{.Username}})";
const BY_MAIL: &str = "(mail={{.Username}})";
const BY_BOTH: &str = "(|(mail={{.Username}})(uid={{.Username}}))";

/// Enables the auth method `ldap`, and returns its accessor.
async fn mount(root: &Api, slapd: &Slapd, filter: &str) -> String {
    root.write("sys/auth/ldap", json!({"type": "ldap"})).await;
    root.write("auth/ldap/config", slapd.config()).await;
    set_filter(root, filter).await;
    text(&root.read("sys/auth").await["ldap/"]["accessor"])
}

async fn set_filter(root: &Api, filter: &str) {
    root.write("auth/ldap/config", json!({"userfilter": filter, "username_as_alias": true})).await;
}

/// Sets a `userattr` with which no DN begins, so that each typed name has its own record and alias.
async fn without_name_in_dn(root: &Api, filter: &str) {
    root.write("auth/ldap/config", json!({"userattr": "cn", "userfilter": filter})).await;
}

async fn log_in(root: &Api, name: &str) -> Reply {
    let line = format!("POST auth/ldap/login/{name}");
    root.with_token("").call(&line, json!({ "password": PASSWORD })).await
}

fn auth(reply: &Reply, member: &str) -> Value {
    reply.member("auth").unwrap_or_else(|| panic!("{}", reply.text))[member].clone()
}

async fn works(root: &Api, token: &str) -> bool {
    root.with_token(token).status("GET auth/token/lookup-self", Value::Null).await == 200
}

/// Creates an alias with an entity of its own, and returns the ID of the entity.
async fn alias(root: &Api, accessor: &str, name: &str) -> String {
    let body = json!({"name": name, "mount_accessor": accessor});
    text(&root.write("identity/entity-alias", body).await["canonical_id"])
}

#[tokio::test]
async fn each_name_of_an_account_finds_its_existing_alias() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let accessor = mount(&root, &slapd, BY_BOTH).await;
    // As in Vault, only the alias of the name in the DN counts.
    alias(&root, &accessor, "bob@example.org").await;
    let bob = alias(&root, &accessor, "bob").await;
    for name in ["bob@example.org", "bob"] {
        assert_eq!(auth(&log_in(&root, name).await, "entity_id"), bob);
    }
    let ada = auth(&log_in(&root, MAIL).await, "entity_id");
    // Vault 2 calls the alias `ada` even if the filter accepts only the address.
    for (filter, name) in [(BY_BOTH, "ada"), (BY_UID, "ada"), (BY_MAIL, MAIL)] {
        set_filter(&root, filter).await;
        assert_eq!(auth(&log_in(&root, name).await, "entity_id"), ada, "{filter}");
    }
}

#[tokio::test]
async fn a_second_entity_stays_but_evades_neither_mfa_nor_a_disabled_entity() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let accessor = mount(&root, &slapd, BY_BOTH).await;
    without_name_in_dn(&root, "(|(uid={{.Username}})(mail={{.Username}}))").await;
    let (first, second) =
        (alias(&root, &accessor, "ada").await, alias(&root, &accessor, MAIL).await);
    let phone = method(&root, json!({"enable_self_enrollment": true})).await;
    let url = key(&root, &phone, &first).await;
    let targets = [json!({ "identity_entity_ids": first }), json!({"auth_method_types": "ldap"})];
    for (period, target) in (0..).zip(targets) {
        enforce(&root, "rule", &phone, target).await;
        let pending = auth(&log_in(&root, MAIL).await, "mfa_requirement");
        let body = json!({"mfa_request_id": pending["mfa_request_id"], "method_id": phone});
        refused(&root.call(&format!("POST {TOTP}/self-enroll"), body).await, 403, "cannot create");
        let reply = validate(&root, &pending, &[(&phone, &code(&url, period))]).await;
        assert_eq!(auth(&reply, "entity_id"), second);
    }
    enforce(&root, "other", &phone, json!({ "identity_entity_ids": second })).await;
    refused(&log_in(&root, MAIL).await, 403, "merge the entities");
    for name in ["rule", "other"] {
        root.ok(&format!("DELETE identity/mfa/login-enforcement/{name}"), Value::Null).await;
    }
    assert_eq!(auth(&log_in(&root, "ada").await, "entity_id"), first);
    root.write(&format!("identity/entity/id/{first}"), json!({"disabled": true})).await;
    assert_eq!(log_in(&root, MAIL).await.status, 403);
}

#[tokio::test]
async fn an_unbound_name_grants_nothing_but_its_restrictions_hold() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let accessor = mount(&root, &slapd, BY_BOTH).await;
    without_name_in_dn(&root, &format!("(|{BY_UID}{BY_MAIL})")).await;
    let record = format!("auth/ldap/users/{MAIL}");
    for name in ["read", "deny"] {
        let policy =
            format!(r#"path "kv/{{{{identity.entity.id}}}}" {{ capabilities = ["{name}"] }}"#);
        root.write(&format!("sys/policies/acl/{name}"), json!({ "policy": policy })).await;
    }
    root.write(&record, json!({"policies": "read"})).await;
    assert_eq!(auth(&log_in(&root, "ada").await, "policies"), json!(["default"]));

    let entity = format!("identity/entity/id/{}", alias(&root, &accessor, MAIL).await);
    root.write(&entity, json!({"disabled": true})).await;
    refused(&log_in(&root, "ada").await, 403, "whose entity is disabled");
    root.ok(&format!("DELETE {entity}"), Value::Null).await;

    let phone = method(&root, json!({})).await;
    for (name, policy, status) in [("a", "read", 200), ("b", "deny", 403), ("mfa", "read", 403)] {
        let group = json!({"type": "external", "policies": policy});
        let id = root.write("identity/group", group).await["id"].take();
        let alias = json!({"name": name, "canonical_id": id, "mount_accessor": accessor});
        root.write("identity/group-alias", alias).await;
        if name == "mfa" {
            enforce(&root, "rule", &phone, json!({ "identity_group_ids": id })).await;
        }
        root.write(&record, json!({"groups": name, "policies": ""})).await;
        assert_eq!(log_in(&root, "ada").await.status, status, "{name}");
    }

    root.write(&record, json!({"groups": "", "policies": "deny"})).await;
    refused(&log_in(&root, "ada").await, 403, "bound to no entry yet");

    // Each of two restricted names is bound, although the other one still refuses the login.
    set_filter(&root, &format!("(|{BY_UID}{BY_MAIL}(sAMAccountName={{{{.Username}}}}))")).await;
    let policy = r#"path "kv/a" { capabilities = ["update"], denied_parameters = { "a" = [] } }"#;
    root.write("sys/policies/acl/limit", json!({ "policy": policy })).await;
    root.write("auth/ldap/users/old-ada", json!({"policies": "limit"})).await;
    refused(&log_in(&root, MAIL).await, 403, "old-ada");
    for name in ["old-ada", "ada"] {
        assert_eq!(
            auth(&log_in(&root, name).await, "policies"),
            json!(["default", "deny", "limit"])
        );
    }
}

#[tokio::test]
async fn a_renamed_user_keeps_her_entity_until_its_alias_is_changed() {
    let (_server, root) = dev().await;
    for change in ["rename", "delete", "link"] {
        let slapd = Slapd::start();
        let accessor = mount(&root, &slapd, BY_UID).await;
        let hers = auth(&log_in(&root, "ada").await, "entity_id");
        slapd.rename("ada", "king");
        assert_eq!(auth(&log_in(&root, "king").await, "entity_id"), hers);

        let entity = root.read(&format!("identity/entity/id/{}", text(&hers))).await;
        let path = format!("identity/entity-alias/id/{}", text(&entity["aliases"][0]["id"]));
        match change {
            "rename" => drop(root.write(&path, json!({"name": "king"})).await),
            "delete" => drop(root.ok(&format!("DELETE {path}"), Value::Null).await),
            _ => {}
        }

        // The administrator prepares her former name for a new hire.
        let his = root.write("identity/entity", json!({"policies": "payroll"})).await["id"].take();
        let alias = json!({"name": "ada", "canonical_id": his, "mount_accessor": accessor});
        root.write("identity/entity-alias", alias).await;
        root.write("auth/ldap/users/ada", json!({"policies": "payroll"})).await;

        let reply = log_in(&root, "king").await;
        assert_eq!(auth(&reply, "policies"), json!(["default"]), "{change}");
        assert_eq!(auth(&reply, "entity_id") == hers, change == "rename");
        root.ok("DELETE sys/auth/ldap", Value::Null).await;
    }
}

#[tokio::test]
async fn the_moved_alias_of_a_name_that_finds_two_entries_grants_nothing() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let accessor = mount(&root, &slapd, BY_BOTH).await;
    without_name_in_dn(&root, BY_BOTH).await;
    let hers = auth(&log_in(&root, "ada").await, "entity_id");

    slapd.set("bob", "mail", MAIL);
    assert_eq!(auth(&log_in(&root, "ada").await, "entity_id"), hers);

    let entity = json!({"policies": "payroll", "disabled": true});
    let his = root.write("identity/entity", entity).await["id"].take();
    let alias = json!({"name": MAIL, "canonical_id": his, "mount_accessor": accessor});
    root.write("identity/entity-alias", alias).await;
    refused(&log_in(&root, "ada").await, 403, "is disabled");

    root.write(&format!("identity/entity/id/{}", text(&his)), json!({"disabled": false})).await;
    let reply = log_in(&root, "ada").await;
    assert_ne!(auth(&reply, "entity_id"), his);
    assert_eq!(auth(&reply, "policies"), json!(["default"]));
}

#[tokio::test]
async fn an_entity_that_the_administrator_has_given_to_the_new_name_wins() {
    let (_server, root) = dev().await;
    let policy = r#"path "kv/*" { capabilities = ["deny"] }"#;
    root.write("sys/policies/acl/deny", json!({ "policy": policy })).await;

    for has_used_new_name in [false, true] {
        let slapd = Slapd::start();
        let accessor = by_userattr(&root, &slapd, "uid").await;
        let former = auth(&log_in(&root, "ada").await, "entity_id");
        slapd.rename("ada", "king");
        if has_used_new_name {
            assert_eq!(auth(&log_in(&root, "king").await, "entity_id"), former);
        }

        let given = alias(&root, &accessor, "king").await;
        let former = format!("identity/entity/id/{}", text(&former));
        root.write(&former, json!({"policies": "deny"})).await;
        refused(&log_in(&root, "king").await, 403, "has a restricting policy");

        root.write(&former, json!({"policies": "payroll"})).await;
        for _ in 0..2 {
            assert_eq!(auth(&log_in(&root, "king").await, "entity_id"), given);
        }

        slapd.rename("king", "queen");
        assert_eq!(auth(&log_in(&root, "queen").await, "entity_id"), given);
        root.ok("DELETE sys/auth/ldap", Value::Null).await;
    }
}

#[tokio::test]
async fn a_renamed_user_does_not_get_the_entity_of_a_leaver_without_a_binding() {
    let (_server, root) = dev().await;
    let slapd = Slapd::start();
    by_userattr(&root, &slapd, "uid").await;
    let his = auth(&log_in(&root, "bob").await, "entity_id");

    // With any enforcement, a login creates its alias in two steps.
    let phone = method(&root, json!({})).await;
    enforce(&root, "rule", &phone, json!({"auth_method_types": "userpass"})).await;

    root.write("auth/ldap/config", json!({"disable_name_bindings": true})).await;
    assert_ne!(auth(&log_in(&root, "ada").await, "entity_id"), his);
    root.write("auth/ldap/config", json!({"disable_name_bindings": false})).await;

    slapd.rename("ada", "gone");
    slapd.rename("bob", "ada");
    assert_eq!(auth(&log_in(&root, "ada").await, "entity_id"), his);
}

#[tokio::test]
async fn two_entries_get_one_entity_only_if_the_manual_turns_the_bindings_off() {
    let (server, root) = dev().await;
    let slapd = Slapd::start();
    by_userattr(&root, &slapd, "mail").await;
    let entity = auth(&log_in(&root, "ada").await, "entity_id");

    let page = crate::page::Page::read("docs/access/ldap.md");
    slapd.rename("cy", "dee");
    slapd.set("dee", "mail", MAIL);
    refused(&log_in(&root, "dee").await, 403, "bound to another directory entry");
    page.follow("Turn name bindings off", &server);
    assert_eq!(auth(&log_in(&root, "dee").await, "entity_id"), entity);
}

/// Enables the auth method with aliases from an attribute, and returns its accessor.
async fn by_userattr(root: &Api, slapd: &Slapd, userattr: &str) -> String {
    let accessor = mount(root, slapd, BY_UID).await;
    root.write("auth/ldap/config", json!({"userattr": userattr, "username_as_alias": false})).await;
    accessor
}

/// Gives Bob an entity, and then both users one value of `userattr`. Returns Ada's entity.
async fn namesakes_with_two_entities(root: &Api, slapd: &Slapd) -> Value {
    by_userattr(root, slapd, "uid").await;
    log_in(root, "bob").await;

    slapd.set("bob", "mail", MAIL);
    root.write("auth/ldap/config", json!({"userattr": "mail"})).await;
    auth(&log_in(root, "ada").await, "entity_id")
}

#[tokio::test]
async fn a_namesake_evades_no_restriction_and_the_logged_command_admits_him() {
    let (server, root) = dev().await;
    let slapd = Slapd::start();
    root.write("sys/namespaces/team", json!({})).await;
    let team = root.with(|it| it.namespace = "team".into());
    let hers = namesakes_with_two_entities(&team, &slapd).await;

    let policy = r#"path "kv/*" { capabilities = ["deny"] }"#;
    team.write("sys/policies/acl/deny", json!({ "policy": policy })).await;
    team.write(&format!("identity/entity/id/{}", text(&hers)), json!({"policies": "deny"})).await;
    let reply = log_in(&team, "bob").await;
    refused(&reply, 403, "has a restricting policy");
    refused(&reply, 403, "lifts the restriction for everybody with the name");

    let (_, end) = reply.text.split_once("strongroom delete -namespace=team/ ").unwrap();
    let (path, _) = end.split_once('\\').unwrap();
    assert!(server.log().contains(path));
    team.ok(&format!("DELETE {path}"), Value::Null).await;
    assert_ne!(auth(&log_in(&team, "bob").await, "entity_id"), hers);
}

#[tokio::test]
async fn a_namesake_creates_no_key_for_the_other_person() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let hers = namesakes_with_two_entities(&root, &slapd).await;
    let phone = method(&root, json!({"enable_self_enrollment": true})).await;
    enforce(&root, "rule", &phone, json!({ "identity_entity_ids": hers })).await;

    let reply = log_in(&root, "bob").await;
    refused(&reply, 403, "whose entity needs MFA and has no key");
    refused(&reply, 403, "strongroom delete identity/entity-alias/id/");

    let pending = auth(&log_in(&root, "ada").await, "mfa_requirement");
    let body = json!({"mfa_request_id": pending["mfa_request_id"], "method_id": phone});
    root.write(&format!("{TOTP}/self-enroll"), body).await;
}

#[tokio::test]
async fn the_manual_rebinds_a_rebuilt_directory() {
    let (server, root) = dev().await;
    let old = Slapd::start();
    mount(&root, &old, BY_BOTH).await;
    let entity = auth(&log_in(&root, "ada").await, "entity_id");

    let new = Slapd::start();
    root.write("auth/ldap/config", new.config()).await;
    refused(&log_in(&root, MAIL).await, 403, "strongroom write auth/ldap/rebind username=");
    crate::page::Page::read("docs/access/ldap.md")
        .follow("Rebind after a directory rebuild", &server);
    assert_eq!(auth(&log_in(&root, MAIL).await, "entity_id"), entity);
}

#[tokio::test]
async fn an_unlock_takes_any_name_of_the_user() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    let (ldap, (_, userpass)) = (mount(&root, &slapd, BY_BOTH).await, staff(&root).await);
    for (path, accessor, right, name) in
        [("ldap", ldap, PASSWORD, "Ada@example.org"), ("staff", userpass, "secret", "ADA")]
    {
        let rules = json!({"user_lockout_config": {"lockout_threshold": "1"}});
        root.write(&format!("sys/auth/{path}/tune"), rules).await;
        let (line, right) = (format!("POST auth/{path}/login/ada"), json!({ "password": right }));
        assert_eq!(root.status(&line, json!({"password": "wrong"})).await, 400);
        assert_eq!(root.status(&line, right.clone()).await, 403);
        root.write(&format!("sys/locked-users/{accessor}/unlock/{name}"), json!({})).await;
        token(&root.call(&line, right).await);
    }
}

#[tokio::test]
async fn a_revocation_by_path_covers_all_names_also_without_the_directory() {
    let ((_server, root), slapd) = (dev().await, Slapd::start());
    mount(&root, &slapd, BY_MAIL).await;
    let mut tokens = vec![token(&log_in(&root, MAIL).await)];
    set_filter(&root, BY_BOTH).await;
    tokens.push(token(&log_in(&root, MAIL).await));
    let found = root.with_token(&tokens[1]).read("auth/token/lookup-self").await;
    assert_eq!(found["path"], "auth/ldap/login/ada");
    // The account loses the name in the path of its first token.
    set_filter(&root, BY_UID).await;
    tokens.push(token(&log_in(&root, "ada").await));
    let bob = token(&log_in(&root, "bob").await);
    drop(slapd);

    let line = "POST sys/leases/revoke-prefix/auth/ldap/login";
    root.ok(&format!("{line}/ADA"), json!({})).await;
    for token in tokens {
        assert!(!works(&root, &token).await);
    }
    assert!(works(&root, &bob).await);
    let reply = root.call(&format!("{line}/cy"), json!({})).await;
    assert!(reply.header_warning().unwrap().contains("other names"), "{reply:?}");
}

#[tokio::test]
async fn another_spelling_evades_no_denial_of_a_revocation_or_an_unlock() {
    let (_server, root) = dev().await;
    let (_, accessor) = staff(&root).await;
    let ada = token(&root.call(LOGIN, password()).await);
    let unlock = format!("sys/locked-users/{accessor}/unlock");
    for path in [unlock.as_str(), "sys/leases/revoke-prefix/auth/staff/login"] {
        let policy = format!(
            "path \"{path}/*\" {{ capabilities = [\"update\", \"sudo\"] }}\n\
             path \"{path}/ada\" {{ capabilities = [\"deny\"] }}"
        );
        root.write("sys/policies/acl/desk", json!({ "policy": policy })).await;
        let created = root.call("POST auth/token/create", json!({"policies": ["desk"]})).await;
        let desk = root.with_token(&token(&created));
        assert_eq!(desk.status(&format!("POST {path}/BOB"), json!({})).await, 204);
        assert_eq!(desk.status(&format!("POST {path}/ADA"), json!({})).await, 403);
        assert!(works(&root, &ada).await);
        root.write(&format!("{path}/ADA"), json!({})).await;
    }
    assert!(!works(&root, &ada).await);
}
