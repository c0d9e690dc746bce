//! Names that pass from one entry to another, rebuilt directories, and upgrades.

use jiff::{SignedDuration, Timestamp};
use logical::Operation;
use sdk::{View, testing::Kit};
use serde_json::{Value, json};
use testkit::slapd::Slapd;

use crate::{
    names::by_uid_or_mail,
    support::{
        ADA, BOB, HERS, HIS, REFUSAL, TAKEN, administrator, aliases, assert_fails, groups, login,
        login_with, mount, release, set, warnings,
    },
};

/// Deletes Ada, and makes her address the first of Bob's.
async fn inherit(slapd: &Slapd) {
    let mut ldap = administrator(slapd).await;
    ldap.delete(ADA).await.unwrap().success().unwrap();
    set(slapd, BOB, "mail", &[HERS]).await;
    ldap.modify(BOB, vec![ldap3::Mod::Add("mail", [HIS].into())]).await.unwrap().success().unwrap();
}

/// Returns a mount whose logins come before the creation of all entries, until its time is set.
async fn before_all_entries(slapd: &Slapd) -> Kit {
    let filter = "(|(mail={{.Username}})(uid={{.Username}}))";
    let mut kit = mount(slapd.config(), json!({ "userfilter": filter })).await;
    kit.now = Timestamp::UNIX_EPOCH;
    kit
}

async fn give_her_a_record(kit: &mut Kit) {
    kit.write(&format!("users/{HERS}"), json!({"policies": "hers"})).await.unwrap();
}

/// Stores what a login under release 0.3.0 has stored for one name.
fn known(kit: &Kit, name: &str, names: &[&str], former: &[&str]) {
    let record = json!({"names": names, "is_unconfirmed": false, "former": former});
    kit.storage.local().put(&format!("known/{name}"), record.to_string().into()).unwrap();
}

#[tokio::test]
async fn an_inherited_address_gives_nothing_until_it_is_released() {
    let both = "(|(mail={{.Username}})(uid={{.Username}}))";
    for config in [
        json!({"userattr": "mail", "username_as_alias": true}),
        json!({"userattr": "mail"}),
        json!({"userfilter": both, "username_as_alias": true}),
        json!({ "userfilter": both }),
    ] {
        let slapd = Slapd::start();
        let mut kit = mount(slapd.config(), config.clone()).await;
        give_her_a_record(&mut kit).await;
        let ada = login(&mut kit, HERS).await.unwrap();
        inherit(&slapd).await;

        for _ in 0..2 {
            assert_fails(login(&mut kit, HERS).await, TAKEN);
            // Vault would name his alias after her address.
            if config == json!({"userattr": "mail"}) {
                assert_fails(login(&mut kit, HIS).await, TAKEN);
                continue;
            }

            let mut bob = login(&mut kit, HIS).await.unwrap();
            // These names can only restrict the login.
            bob.unbound_names.clear();
            assert!(
                bob.policies.is_empty() && !format!("{bob:?}").contains("ada@"),
                "{config}: {bob:?}"
            );
        }
        assert_fails(kit.renew_login("login/ada", &ada).await, "deleted");
        for (name, other) in [(HERS, HIS), (HIS, HERS)] {
            let revoked = kit.backend.user_names(&kit.storage, name).await.unwrap();
            assert!(revoked.iter().all(|it| it != other), "{config}: {revoked:?}");
        }

        kit.send(Operation::Delete, &format!("bindings/{HERS}"), Value::Null).await.unwrap();
        // With these settings, Vault reads only the record of the name in the DN.
        let uses_dn = config["userattr"].is_null() && config["username_as_alias"] == true;
        let expected: &[&str] = if uses_dn { &[] } else { &["hers"] };
        assert_eq!(login(&mut kit, HERS).await.unwrap().policies, expected);
    }
}

/// Release 0.3.0 and Vault 1.19 named an alias after the typed name, whoever had it then.
#[tokio::test]
async fn an_address_without_a_binding_leads_to_no_entity_if_vault_uses_the_name_in_the_dn() {
    let slapd = Slapd::start();
    inherit(&slapd).await;
    let config = json!({"userfilter": "(mail={{.Username}})", "username_as_alias": true});
    let mut kit = mount(slapd.config(), config).await;

    let bob = login(&mut kit, HERS).await.unwrap();
    assert_eq!(aliases(&bob), ["bob"]);
    assert!(bob.unbound_names.iter().any(|it| it.alias.as_deref() == Some(HERS)), "{bob:?}");
}

#[tokio::test]
async fn a_name_that_was_never_typed_brings_no_groups_and_no_unbound_record() {
    let slapd = Slapd::start();
    inherit(&slapd).await;
    set(&slapd, "cn=a/b,ou=groups,dc=test", "memberUid", &[HERS]).await;

    for userattr in ["uid", "mail"] {
        let mut kit = by_uid_or_mail(&slapd).await;
        kit.write("config", json!({ "userattr": userattr })).await.unwrap();
        give_her_a_record(&mut kit).await;
        let bob = login(&mut kit, "bob").await.unwrap();
        assert!(bob.policies.is_empty() && bob.groups.is_empty() && aliases(&bob) == ["bob"]);
        assert_eq!(bob.unbound_names[0].groups, ["a/b"]);

        assert_eq!(groups(&login(&mut kit, HERS).await.unwrap()), ["a/b"]);
        let bob = login(&mut kit, "bob").await.unwrap();
        assert_eq!(groups(&bob), ["a/b"]);
        assert_eq!(bob.policies == ["hers"], userattr == "mail");
    }
}

#[tokio::test]
async fn a_renamed_entry_keeps_its_alias_and_lockout_but_not_its_record() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    kit.mount.lockout.threshold = 2;
    kit.write("users/ada", json!({"policies": "former"})).await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    assert_fails(login_with(&mut kit, "ada", "wrong").await, REFUSAL);

    let mut ldap = administrator(&slapd).await;
    ldap.modifydn(ADA, "uid=lovelace", true, None).await.unwrap().success().unwrap();
    assert_fails(login_with(&mut kit, "lovelace", "wrong").await, REFUSAL);
    assert_eq!(login(&mut kit, "lovelace").await.unwrap_err().public, "permission denied");

    kit.now += kit.mount.lockout.duration;
    let token = login(&mut kit, "lovelace").await.unwrap();
    assert!(token.policies.is_empty() && aliases(&token) == ["ada", "lovelace"]);
    assert_eq!(token.kept_aliases, ["ada"]);

    ldap.modifydn(BOB, "uid=ada", true, None).await.unwrap().success().unwrap();
    assert_fails(login(&mut kit, "ada").await, TAKEN);
}

#[tokio::test]
async fn a_rebuilt_entry_gets_its_whole_account_only_after_a_rebind() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    for (request, frees_bob) in [(json!({"username": "ADA"}), false), (json!({"all": true}), true)]
    {
        let mut kit = before_all_entries(&old).await;
        give_her_a_record(&mut kit).await;
        login(&mut kit, HERS).await.unwrap();
        login(&mut kit, "bob").await.unwrap();
        kit.write("config", new.config()).await.unwrap();

        for empty in [json!({}), json!({"username": ""}), json!({"username": "", "all": true})] {
            assert_fails(kit.write("rebind", empty).await, "pass either");
        }
        // An entry that is younger than the request is another person.
        kit.write("rebind", request.clone()).await.unwrap();
        for (name, command) in [("ada", "rebind username=ada"), (HIS, "rebind username=bob")] {
            assert_fails(login(&mut kit, name).await, command);
        }

        kit.now = Timestamp::now();
        kit.write("rebind", request.clone()).await.unwrap();
        kit.now += SignedDuration::from_hours(30 * 24);
        assert_fails(login(&mut kit, "ada").await, TAKEN);

        kit.write("rebind", request).await.unwrap();
        assert_eq!(login(&mut kit, "ada").await.unwrap().policies, ["hers"]);
        assert_eq!(login(&mut kit, "bob").await.is_ok(), frees_bob);

        // The former entry has lost the account.
        kit.write("config", old.config()).await.unwrap();
        assert_fails(login(&mut kit, "ada").await, TAKEN);
    }
}

#[tokio::test]
async fn rebinding_gives_no_account_to_an_heir() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    let mut kit = mount(old.config(), json!({"userattr": "mail"})).await;
    give_her_a_record(&mut kit).await;
    login(&mut kit, HERS).await.unwrap();

    inherit(&new).await;
    kit.now = Timestamp::now();
    kit.write("config", json!({"url": new.url()})).await.unwrap();
    kit.write("rebind", json!({"all": true})).await.unwrap();

    assert_fails(login(&mut kit, HERS).await, TAKEN);
    set(&new, BOB, "mail", &[HERS]).await;
    assert_fails(login(&mut kit, HERS).await, TAKEN);

    let mut kit = by_uid_or_mail(&old).await;
    login(&mut kit, HERS).await.unwrap();
    kit.now = Timestamp::now();
    kit.write("config", new.config()).await.unwrap();
    kit.write("rebind", json!({"username": "ada"})).await.unwrap();
    assert_fails(login(&mut kit, HERS).await, TAKEN);

    kit.write("rebind", json!({ "username": HERS })).await.unwrap();
    assert!(aliases(&login(&mut kit, HERS).await.unwrap()).contains(&"ada"));
}

#[tokio::test]
async fn rebinding_gives_no_account_to_a_namesake_in_another_unit() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    let config = json!({"userattr": "cn", "userfilter": "(uid={{.Username}})"});
    let mut kit = mount(old.config(), config).await;
    let mut ldap = administrator(&old).await;
    ldap.modifydn(ADA, "cn=Person ada", false, Some("dc=test")).await.unwrap().success().unwrap();
    kit.write("config", json!({"userdn": "dc=test"})).await.unwrap();
    login(&mut kit, "ada").await.unwrap();

    set(&new, BOB, "cn", &["Person ada"]).await;
    let mut ldap = administrator(&new).await;
    ldap.modifydn(BOB, "cn=Person ada", false, None).await.unwrap().success().unwrap();
    kit.now = Timestamp::now();
    kit.write("config", json!({"url": new.url()})).await.unwrap();
    kit.write("rebind", json!({"all": true})).await.unwrap();

    assert_fails(login(&mut kit, "bob").await, TAKEN);
}

#[tokio::test]
async fn rebinding_gives_no_account_to_a_namesake_of_its_alias() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    let mut kit = before_all_entries(&old).await;
    set(&old, BOB, "uid", &["bob", "ada"]).await;
    assert_eq!(aliases(&login(&mut kit, HERS).await.unwrap()), ["ada"]);

    // After the rebuild, Ada is gone. The move to `cn=` removes `uid=bob`, so `ada` becomes Bob's
    // primary name, and his DN does not rule him out.
    let mut ldap = administrator(&new).await;
    ldap.delete(ADA).await.unwrap().success().unwrap();
    set(&new, BOB, "uid", &["bob", "ada"]).await;
    ldap.modifydn(BOB, "cn=Person bob", true, None).await.unwrap().success().unwrap();

    kit.now = Timestamp::now();
    kit.write("config", new.config()).await.unwrap();
    kit.write("rebind", json!({"all": true})).await.unwrap();

    assert_fails(login(&mut kit, HIS).await, TAKEN);
}

#[tokio::test]
async fn a_released_name_brings_no_alias_that_vault_would_not_use() {
    let slapd = Slapd::start();
    let mut kit = before_all_entries(&slapd).await;
    kit.write("config", json!({"username_as_alias": true})).await.unwrap();
    assert_eq!(aliases(&login(&mut kit, HERS).await.unwrap()), ["ada"]);

    inherit(&slapd).await;
    kit.send(Operation::Delete, &format!("bindings/{HERS}"), json!({})).await.unwrap();
    for _ in 0..2 {
        assert_eq!(aliases(&login(&mut kit, HERS).await.unwrap()), ["bob"]);
    }
}

#[tokio::test]
async fn a_rebind_follows_entries_to_dns_of_another_form() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    let mut kit = before_all_entries(&old).await;
    give_her_a_record(&mut kit).await;
    login(&mut kit, HERS).await.unwrap();

    let mut ldap = administrator(&new).await;
    ldap.modifydn(ADA, "cn=Person ada", false, None).await.unwrap().success().unwrap();
    kit.now = Timestamp::now();
    kit.write("config", new.config()).await.unwrap();
    assert_fails(login(&mut kit, "ada").await, TAKEN);

    assert!(warnings(&mut kit, "rebind", json!({"all": true})).await.contains("DNs decide"));
    assert_eq!(login(&mut kit, "ada").await.unwrap().policies, ["hers"]);
}

#[tokio::test]
async fn bindings_are_listed_in_pages() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    for name in [HERS, "bob"] {
        login(&mut kit, name).await.unwrap();
    }

    for (page, names) in [
        (json!({}), json!(["ada", HERS, "bob"])),
        (json!({"after": "ada", "limit": 1}), json!([HERS])),
    ] {
        let listed = kit.send(Operation::List, "bindings/", page).await.unwrap().data.unwrap();
        assert_eq!(listed["keys"], names);
        assert_eq!(listed["key_info"][HERS]["dn"], ADA);
    }
}

#[tokio::test]
async fn a_command_in_a_refusal_has_the_name_as_text() {
    let [old, new] = [Slapd::start(), Slapd::start()];
    for (address, argument) in [("a $(b);c", "'username=a $(b);c'"), ("@file", "username=NAME")] {
        let mut kit = before_all_entries(&old).await;
        kit.write("config", json!({"userattr": "mail", "userfilter": ""})).await.unwrap();
        for slapd in [&old, &new] {
            set(slapd, ADA, "mail", &[address]).await;
        }

        login(&mut kit, address).await.unwrap();
        kit.write("config", json!({"url": new.url()})).await.unwrap();
        assert_fails(login(&mut kit, address).await, &format!("rebind {argument}\""));
    }
}

#[tokio::test]
async fn the_records_of_0_3_0_neither_give_nor_take_a_name() {
    let slapd = Slapd::start();
    let mut kit = before_all_entries(&slapd).await;
    give_her_a_record(&mut kit).await;
    for name in ["ada", HERS] {
        known(&kit, name, &["ada", HERS], &["king"]);
    }

    assert!(login(&mut kit, "ada").await.unwrap().policies.is_empty());
    assert_eq!(login(&mut kit, HERS).await.unwrap().policies, ["hers"]);
}

#[tokio::test]
async fn an_upgrade_binds_no_untyped_one_of_several_addresses() {
    let slapd = Slapd::start();
    inherit(&slapd).await;
    for as_alias in [true, false] {
        let config = json!({"userattr": "mail", "username_as_alias": as_alias});
        let mut kit = mount(slapd.config(), config).await;
        give_her_a_record(&mut kit).await;
        if as_alias {
            known(&kit, HERS, &[HERS, HIS], &[]);
            known(&kit, HIS, &[HERS, HIS], &[]);
        }

        let bob = login(&mut kit, HIS).await.unwrap();
        assert!(bob.policies.is_empty() && aliases(&bob) == [HIS]);
        assert_eq!(bob.unbound_names[0].alias.as_deref(), Some(HERS));
    }
}

#[tokio::test]
async fn stored_bindings_open() {
    let slapd = Slapd::start();
    let mut kit = before_all_entries(&slapd).await;
    give_her_a_record(&mut kit).await;
    let account = r#"{"id":"a1","entry":"entryUUID:0","dn":"uid=ada,ou=people,dc=test",
        "names":["ada","ada@example.org"],"aliases":["ada"],"rebuilds":0,"opened":null}"#;
    let put = |kit: &Kit, key: &str, value: &'static str| {
        kit.storage.put(&format!("from-logins/{key}"), value.into()).unwrap();
    };
    put(&kit, "account/a1", account);
    put(
        &kit,
        "name/fdee430d40bd57deeac186cd9790033d0f06f909a8806e7ce6e717ab7c7d5029",
        r#"{"account":"a1"}"#,
    );
    assert_fails(login(&mut kit, "ada").await, TAKEN);

    put(&kit, "rebuild", r#"{"count":1,"last":"2999-01-01T00:00:00Z"}"#);
    assert_eq!(login(&mut kit, "ada").await.unwrap().policies, ["hers"]);

    // An ID that an earlier release has accepted still finds the account, but no further one does.
    let id = kit.read("bindings/ada").await.unwrap()["entry"].take();
    for (other_id, is_known) in [(json!("objectGUID:01"), false), (id, true)] {
        let account = json!({
            "id": "a1", "entry": "entryUUID:0", "other_ids": [other_id], "sources": ["dn@host:389"],
            "since": "2999-01-01T00:00:00Z", "dn": ADA, "names": ["ada"], "rebuilds": 1,
        });
        kit.storage.put("from-logins/account/a1", account.to_string().into()).unwrap();
        assert_eq!(login(&mut kit, "ada").await.is_ok(), is_known);
    }

    let stored = &kit.storage.entries()["from-logins/account/a1"];
    let stored: Value = serde_json::from_slice(stored).unwrap();
    assert_eq!(stored["other_ids"], json!(["entryUUID:0"]));

    // A further ID may belong to another person, so a release forgets it.
    release(&mut kit, "ada").await;
    let stored = String::from_utf8(kit.storage.entries()["from-logins/account/a1"].to_vec());
    assert!(!stored.unwrap().contains("entryUUID:0"));
}
