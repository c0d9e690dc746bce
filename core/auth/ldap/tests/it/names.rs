//! Accounts that have several names.

use sdk::{Lockout, View, testing::Kit};
use serde_json::json;
use testkit::slapd::Slapd;

use crate::support::{REFUSAL, aliases, assert_fails, groups, login, login_with, mount, set};

const MAIL: &str = "ada@example.org";
const BOB: &str = "uid=bob,ou=people,dc=test";

pub(crate) async fn by_uid_or_mail(slapd: &Slapd) -> Kit {
    let filter = "(|(mail={{.Username}})(uid={{.Username}}))";
    mount(slapd.config(), json!({"userfilter": filter, "username_as_alias": true})).await
}

#[tokio::test]
async fn each_name_gets_the_same_alias_groups_and_policies() {
    let slapd = Slapd::start();
    let by = |it: &str| json!({"userfilter": format!("(|{it}(uid={{{{.Username}}}}))")});
    for (config, second) in [
        (by("(mail={{.Username}})"), MAIL),
        (by(r"(mail=\41{{.Username}}.ORG)"), "da@example"),
        (by("(mail={{.Username}}.*)"), "ada@example"),
        (json!({"upndomain": "corp.test", "enable_samaccountname_login": true}), "old-ada"),
    ] {
        let mut kit = by_uid_or_mail(&slapd).await;
        kit.write("config", json!({"userfilter": "", "username_as_alias": false})).await.unwrap();
        kit.write("config", config).await.unwrap();
        kit.write("users/ada", json!({"policies": "first"})).await.unwrap();
        kit.write(&format!("users/{second}"), json!({"policies": "second"})).await.unwrap();
        for name in [second, "ada"] {
            let token = login(&mut kit, name).await.unwrap();
            assert_eq!(token.policies, ["first", "second"], "{second}");
            assert_eq!(groups(&token), ["Staff", "a/b"]);
            kit.renew_login("login/ada", &token).await.unwrap();
            assert_eq!([token.alias.unwrap().name, token.path.unwrap()], ["ada", "login/ada"]);
        }
    }
}

#[tokio::test]
async fn all_names_share_one_lockout() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    kit.mount.lockout.threshold = 2;
    for name in [MAIL, "ada"] {
        assert_eq!(login_with(&mut kit, name, "wrong").await.unwrap_err().public, REFUSAL);
    }
    assert_eq!(Lockout::locked(&kit.storage, &kit.mount, kit.now).await.unwrap(), ["ada"]);
    auth_ldap::import::lock(&kit.storage, "Bob@example.org", kit.now).unwrap();
    for name in [MAIL, "ada", "bob"] {
        assert_fails(login_with(&mut kit, name, "wrong").await, "permission denied");
        assert_fails(login(&mut kit, name).await, "permission denied");
    }
}

#[tokio::test]
async fn a_name_that_another_entry_has_gives_no_rights() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    kit.write("users/ada", json!({"policies": "own"})).await.unwrap();
    set(&slapd, BOB, "mail", &["ada"]).await;
    let bob = login(&mut kit, "bob").await.unwrap();
    assert!(bob.policies.is_empty() && bob.groups.is_empty() && aliases(&bob) == ["bob"]);
    // Now `ada` is the login name of Bob, and only the DN of Ada has it.
    kit.write("config", json!({"userfilter": "(mail={{.Username}})"})).await.unwrap();
    let ada = login(&mut kit, MAIL).await.unwrap();
    assert!(ada.policies.is_empty() && aliases(&ada) == [MAIL]);
}

#[tokio::test]
async fn the_name_in_a_dn_gives_no_rights_of_a_user_whom_the_filter_excludes() {
    let slapd = Slapd::start();
    let config = json!({
        "userfilter": "(&(sAMAccountName={{.Username}})(!(sn=bob)))", "username_as_alias": true,
    });
    let mut kit = mount(slapd.config(), config).await;
    set(&slapd, BOB, "sAMAccountName", &["ada"]).await;
    kit.write("users/ada", json!({"policies": "of-bob"})).await.unwrap();
    let ada = login(&mut kit, "old-ada").await.unwrap();
    assert!(ada.policies.is_empty() && aliases(&ada) == ["old-ada"]);
}

#[tokio::test]
async fn revocations_and_unlocks_get_only_names_that_the_account_has_had() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    set(&slapd, BOB, "mail", &["ada", "old@example.org"]).await;
    assert_fails(login_with(&mut kit, "bob", "wrong").await, REFUSAL);
    let after_failure = kit.backend.user_names(&kit.storage, "bob").await.unwrap();
    login(&mut kit, "bob").await.unwrap();
    set(&slapd, BOB, "mail", &["new@example.org"]).await;
    login(&mut kit, "bob").await.unwrap();
    let after_change = kit.backend.user_names(&kit.storage, "bob").await.unwrap();
    for names in [after_failure, after_change] {
        let has = |name: &str| names.iter().any(|it| it == name);
        assert!(has("old@example.org") && !has("ada"), "{names:?}");
    }
    assert_fails(kit.backend.user_names(&kit.storage, "deleted").await, "shows no user");
}

#[tokio::test]
async fn an_address_that_exceeds_the_size_limit_of_a_search_prevents_no_login() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    for name in ["ada", "bob", "cy", r"o(d*d\2C\5C #x"] {
        set(&slapd, &format!("uid={name},ou=people,dc=test"), "mail", &["none@example.org"]).await;
    }
    assert_eq!(aliases(&login(&mut kit, "bob").await.unwrap()), ["bob"]);
    assert_fails(login(&mut kit, "none@example.org").await, REFUSAL);
}

#[tokio::test]
async fn an_address_is_no_name_if_the_bind_chooses_the_account() {
    let slapd = Slapd::start();
    for discoverdn in [true, false] {
        let config = json!({
            "binddn": "", "bindpass": "", "upndomain": "corp.test", "discoverdn": discoverdn,
            "userfilter": "(|(mail={{.Username}})(userPrincipalName={{.Username}}))",
        });
        let kit = mount(slapd.config(), config).await;
        set(&slapd, "uid=ada,ou=people,dc=test", "mail", &["former@corp.test"]).await;
        let names = kit.backend.user_names(&kit.storage, "ada").await.unwrap();
        assert_eq!(names.iter().any(|it| it == "former"), discoverdn, "{names:?}");
    }
}

#[tokio::test]
async fn stored_names_open() {
    let slapd = Slapd::start();
    let kit = by_uid_or_mail(&slapd).await;
    // Only a confirmed record replaces the lookup in the directory, which has neither stored name.
    for (record, is_used) in [
        (r#"{"names":["ada","second"],"is_unconfirmed":false,"former":["earlier"]}"#, true),
        (r#"{"names":["ada","second"],"is_unconfirmed":true}"#, false),
        ("{}", false),
    ] {
        kit.storage.local().put("known/ada", record.into()).unwrap();
        let names = kit.backend.user_names(&kit.storage, "ada").await.unwrap();
        let found = ["second", "earlier", MAIL].map(|name| names.iter().any(|it| it == name));
        assert_eq!(found, [is_used, is_used, !is_used], "{record}");
    }
}
