//! Logins with OpenLDAP.

use logical::Operation;
use sdk::Lockout;
use serde_json::{Value, json};
use testkit::slapd::{PASSWORD, Slapd};

use crate::support::{REFUSAL, assert_fails, groups, login, login_with, mount, set};

const ADA: &str = "uid=ada,ou=people,dc=test";
const ODD: &str = r"o(d*d,\ #x";

/// Returns the settings for a search by an account, for an anonymous search, and for a direct bind.
pub(crate) fn modes() -> [Value; 3] {
    [json!({}), json!({"binddn": "", "discoverdn": true}), json!({"binddn": ""})]
}

#[tokio::test]
async fn users_get_the_policies_of_their_groups() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({"token_policies": "all", "token_ttl": 60})).await;
    for (path, policy) in [("groups/STAFF", "staff"), ("groups/a/b", "ab"), ("groups/x", "x")] {
        kit.write(path, json!({ "policies": policy })).await.unwrap();
    }
    kit.write("users/Ada", json!({"policies": "own", "groups": "X, y"})).await.unwrap();
    let token = login(&mut kit, "ada").await.unwrap();
    assert_eq!(token.policies, ["all", "ab", "own", "staff", "x"]);
    assert_eq!(groups(&token), ["Staff", "a/b", "x", "y"]);
    assert_eq!([&token.alias.as_ref().unwrap().name, &token.metadata["username"]], ["ada", "ada"]);
    assert!(!format!("{:?}", token.internal).contains(PASSWORD));
    assert_eq!(login(&mut kit, "bob").await.unwrap().policies, ["all"]);
    assert_eq!(kit.read("users/ada").await.unwrap(), json!({"groups": "x,y", "policies": ["own"]}));
    assert_eq!(kit.read("groups/A/B").await.unwrap(), json!({"policies": ["ab"]}));
    for (path, keys) in [("groups", json!(["a/b", "staff", "x"])), ("users", json!(["ada"]))] {
        let listed = kit.send(Operation::List, path, Value::Null).await.unwrap();
        assert_eq!(listed.data.unwrap()["keys"], keys);
    }
    kit.send(Operation::Delete, "groups/staff", Value::Null).await.unwrap();
    kit.send(Operation::Delete, "users/ADA", Value::Null).await.unwrap();
    assert_eq!(login(&mut kit, "ada").await.unwrap().policies, ["all", "ab"]);
    assert!(!kit.read("config").await.unwrap().to_string().contains(PASSWORD));
    kit.write("config/rotate-root", Value::Null).await.unwrap();
    assert_eq!(kit.read("bindings/ADA").await.unwrap()["dn"], ADA);
    kit.send(Operation::List, "bindings", Value::Null).await.unwrap();
    kit.write("rebind", json!({"all": true})).await.unwrap();
    kit.send(Operation::Delete, "bindings/ada", Value::Null).await.unwrap();
    kit.assert_all_handlers_ran();
}

#[tokio::test]
async fn an_unusable_configuration_admits_nobody() {
    let slapd = Slapd::start();
    let old_tls = json!({"starttls": true, "tls_min_version": "tls11", "tls_max_version": "tls11"});
    for (given, cause) in [
        (json!({"userfilter": "(uid={{.Username}})(a=b)"}), "invalid userfilter"),
        (json!({"groupfilter": "(a_b={{.UserDN}})"}), "invalid groupfilter"),
        (old_tls, "tls_max_version"),
    ] {
        for mode in modes() {
            let mut kit = mount(slapd.config(), mode).await;
            kit.write("config", given.clone()).await.unwrap();
            assert!(login(&mut kit, "ada").await.is_err(), "{given}");
            let obstacle = auth_ldap::import::obstacle(&kit.storage).await.unwrap();
            assert!(obstacle.unwrap().contains(cause), "{given}");
        }
    }
    let mut kit = mount(slapd.config(), json!({"rotation_url": "host"})).await;
    assert_fails(kit.write("config/rotate-root", Value::Null).await, "rotation_url must have");
    login(&mut kit, "ada").await.unwrap();
}

#[tokio::test]
async fn names_stay_text_in_every_mode() {
    let slapd = Slapd::start();
    for mode in modes() {
        let mut kit = mount(slapd.config(), mode).await;
        assert_eq!(groups(&login(&mut kit, ODD).await.unwrap()), ["Staff"]);
        for name in ["ad*", "*", "ada)(uid=*", r"\61da", "ada,ou=people", "ada+sn=ada", "nobody"] {
            assert_eq!(login(&mut kit, name).await.unwrap_err().public, REFUSAL, "{name}");
        }
        assert_eq!(login_with(&mut kit, "ada", "wrong").await.unwrap_err().public, REFUSAL);
        // This server accepts an empty password for every name.
        kit.write("config", json!({"deny_null_bind": false})).await.unwrap();
        assert_fails(login_with(&mut kit, "ada", "").await, "zero length");
        assert_fails(login(&mut kit, "ada\0").await, "no control character");
    }
}

#[tokio::test]
async fn spellings_evade_neither_policies_nor_the_lockout() {
    let slapd = Slapd::start();
    for (mode, is_case_sensitive) in modes().into_iter().zip([false, true, false]) {
        let mut kit = mount(slapd.config(), mode).await;
        let more = json!({"username_as_alias": true, "case_sensitive_names": is_case_sensitive});
        kit.write("config", more).await.unwrap();
        kit.write("users/ada", json!({"policies": "deny"})).await.unwrap();
        let spellings = ["ada", "ADA", " ada", "aDa  ", "ada\u{a0}"];
        for name in spellings {
            let token = login(&mut kit, name).await.unwrap();
            assert_eq!([&token.alias.unwrap().name, &token.policies[0]], ["ada", "deny"]);
        }
        // OpenLDAP reads the wide letter as `a`.
        assert_eq!(login(&mut kit, "\u{ff41}da").await.unwrap_err().public, REFUSAL);
        for name in spellings {
            assert_eq!(login_with(&mut kit, name, "wrong").await.unwrap_err().public, REFUSAL);
        }
        assert_fails(login(&mut kit, "Ada ").await, "permission denied");
    }
}

#[tokio::test]
async fn unknown_names_are_locked_like_users_but_not_stored() {
    let slapd = Slapd::start();
    for (mode, locked) in modes().into_iter().zip([&["ada", "bob"][..], &["ada", "bob"], &["ada"]])
    {
        let mut kit = mount(slapd.config(), mode).await;
        kit.mount.lockout.threshold = 2;
        login(&mut kit, "ada").await.unwrap();
        for text in [REFUSAL, REFUSAL, "permission denied"] {
            for name in ["ada", "bob", "nobody"] {
                assert_eq!(login_with(&mut kit, name, "wrong").await.unwrap_err().public, text);
            }
        }
        assert_eq!(Lockout::locked(&kit.storage, &kit.mount, kit.now).await.unwrap(), locked);
        assert!(!format!("{:?}", kit.storage.entries()).contains("nobody"));
        kit.now += kit.mount.lockout.duration;
        login(&mut kit, "bob").await.unwrap();
    }
}

#[tokio::test]
async fn userfilter_restricts_every_mode() {
    let slapd = Slapd::start();
    let filter = "\u{feff}(&\r\n  ({{ .UserAttr }}={{- .Username -}}){{/* not Bob */}}\r\n  (!(sn=bob))\r\n)\r\n";
    for mode in modes() {
        let mut kit = mount(slapd.config(), mode).await;
        kit.write("config", json!({ "userfilter": filter })).await.unwrap();
        login(&mut kit, "ada").await.unwrap();
        assert_eq!(login(&mut kit, "bob").await.unwrap_err().public, REFUSAL);
    }
}

#[tokio::test]
async fn filters_may_have_the_forms_that_vault_takes() {
    let slapd = Slapd::start();
    for filter in [
        "(&(uid={{.Username}})(!sn=bob))",
        "((&((uid={{.Username}}))(!((sn=bob)))))",
        "(&(!|(sn=b**)(sn=cy))(uid={{.Username}}))",
    ] {
        let more = json!({"userfilter": filter, "groupfilter": "(&(member={{.UserDN}})(!cn=x))"});
        let mut kit = mount(slapd.config(), more).await;
        assert_eq!(groups(&login(&mut kit, "ada").await.unwrap()), ["Staff"], "{filter}");
        assert_eq!(login(&mut kit, "bob").await.unwrap_err().public, REFUSAL, "{filter}");
    }
}

#[tokio::test]
async fn users_are_found_by_other_attributes() {
    let slapd = Slapd::start();
    for (more, name, alias) in [
        (json!({"userattr": "cn"}), "person  ADA", Some("Person ada")),
        (json!({"userfilter": "(mail={{.Username}}@example.org)"}), "ada", Some("ada")),
        (
            json!({"userfilter": "(|(uid={{.Username}})(mail={{.Username}}))"}),
            "ada@example.org",
            Some("ada"),
        ),
        (json!({"userfilter": "(|(uid={{.Username}})(uid=bob))"}), "ada", None),
        (json!({"upndomain": "corp.test"}), "ada", Some("ada")),
        (json!({"upndomain": "corp.test"}), "old-ada", None),
        (
            json!({"upndomain": "corp.test", "enable_samaccountname_login": true}),
            "old-ada",
            Some("ada"),
        ),
        (json!({"userattr": "title", "userfilter": "(uid={{.Username}})"}), "ada", None),
    ] {
        let found = login(&mut mount(slapd.config(), more.clone()).await, name).await;
        assert_eq!(found.ok().map(|it| it.alias.unwrap().name).as_deref(), alias, "{more}");
    }
}

#[tokio::test]
async fn groups_are_found_as_configured() {
    let slapd = Slapd::start();
    let by_user = json!({"groupdn": "ou=people,dc=test", "groupfilter": "(uid={{.Username}})", "groupattr": "SEEALSO"});
    let old = json!({"groupattr": "title", "use_pre111_group_cn_behavior": true});
    for (more, name, expected) in [
        (json!({"max_page_size": 2}), "cy", &["g0", "g1", "g2", "g3", "g4"][..]),
        (json!({"anonymous_group_search": true}), "ada", &["a/b"]),
        (json!({"groupattr": "title"}), "ada", &["Staff", "a/b"]),
        (old, "ada", &["cn=Staff,ou=groups,dc=test", "cn=a/b,ou=groups,dc=test"]),
        (by_user, "ada", &["Team, 3"]),
        (json!({"groupdn": ""}), "ada", &[]),
        (json!({"groupdn": "ou=none,dc=test"}), "ada", &[]),
    ] {
        let token = login(&mut mount(slapd.config(), more).await, name).await.unwrap();
        assert_eq!(groups(&token), expected);
    }
    // A part of the groups could lack the one whose policy denies something.
    assert_fails(
        login(&mut mount(slapd.config(), json!({})).await, "cy").await,
        "sizeLimitExceeded",
    );
    let mut kit = mount(slapd.config(), json!({"case_sensitive_names": true})).await;
    kit.write("groups/staff", json!({"policies": "lower"})).await.unwrap();
    kit.write("groups/Staff", json!({"policies": "upper"})).await.unwrap();
    assert_eq!(login(&mut kit, "ada").await.unwrap().policies, ["upper"]);
}

#[tokio::test]
async fn logins_work_at_each_step_of_a_rotation() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    kit.write("config/rotate-root", Value::Null).await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    let unfinished = kit.storage.entries();
    kit.work().await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    assert_fails(login(&mut mount(slapd.config(), json!({})).await, "ada").await, "check binddn");
    // A crash after the change in the directory leaves the storage as it was before the task.
    kit.storage = logical::testing::Memory::default();
    for (key, value) in unfinished {
        sdk::View::put(&kit.storage, &key, value).unwrap();
    }
    login(&mut kit, "ada").await.unwrap();
    kit.work().await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    let mut keys = kit.storage.keys();
    keys.retain(|key| !key.starts_with(logical::LoginRecord::FOLDER));
    assert_eq!(keys, ["config"]);
}

#[tokio::test]
async fn a_rotation_uses_the_policy_and_its_url_and_waits_for_the_servers_of_logins() {
    let (replica, primary) = (Slapd::start(), Slapd::start());
    let more = json!({"password_policy": "p", "rotation_url": primary.url()});
    let mut kit = mount(replica.config(), more).await;
    assert_fails(kit.write("config/rotate-root", Value::Null).await, "\"p\" does not exist");
    let policy = json!({"policy": "length = 8\nrule \"charset\" { charset = \"a\" }"});
    sdk::View::put(&kit.storage, "sys/password_policy/p", policy.to_string().into()).unwrap();
    kit.write("config/rotate-root", Value::Null).await.unwrap();
    assert_fails(kit.work().await, "the old one is kept");
    login(&mut kit, "ada").await.unwrap();
    let mut direct = mount(primary.config(), json!({"bindpass": "aaaaaaaa"})).await;
    login(&mut direct, "ada").await.unwrap();
    set(&replica, replica.config()["binddn"].as_str().unwrap(), "userPassword", &["aaaaaaaa"])
        .await;
    kit.work().await.unwrap();
    login(&mut kit, "ada").await.unwrap();
}

#[tokio::test]
async fn the_policies_of_a_login_have_a_limit() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    let names: Vec<_> = (0..1000).map(|it| format!("{it:0300}")).collect();
    for (path, user) in [("groups/staff", "ada"), ("users/bob", "bob")] {
        kit.write(path, json!({ "policies": names })).await.unwrap();
        assert_fails(login(&mut kit, user).await, "262144 bytes of policy names");
    }
}
