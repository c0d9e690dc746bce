//! Entries whose entity alias is another entry's alias or login name.

use jiff::Timestamp;
use sdk::{View, testing::Kit};
use serde_json::{Value, json};
use testkit::slapd::Slapd;

use crate::support::{
    ADA, BOB, HERS, HIS, REFUSAL, TAKEN, administrator, aliases, assert_fails, edit_accounts,
    login, login_with, mount, release, set,
};

const ALIAS_TAKEN: &str = "the entity alias \"ada@example.org\" is bound to another";

/// Returns a mount whose users log in with their `uid`, and whose aliases are another attribute.
async fn by_uid(slapd: &Slapd, userattr: &str) -> Kit {
    let config = json!({"userattr": userattr, "userfilter": "(uid={{.Username}})"});
    mount(slapd.config(), config).await
}

/// Returns a mount at which Ada has logged in, and Bob has her address.
async fn with_one_address(slapd: &Slapd) -> Kit {
    let mut kit = by_uid(slapd, "mail").await;
    set(slapd, BOB, "mail", &[HERS]).await;
    login(&mut kit, "ada").await.unwrap();
    kit
}

/// Returns the ID of the account that has Ada's address as an alias.
fn owner(kit: &Kit) -> Value {
    let entries = kit.storage.entries().into_iter();
    let accounts = entries.filter(|(key, _)| key.starts_with("from-logins/account/"));
    let mut accounts = accounts.map(|(_, it)| serde_json::from_slice::<Value>(&it).unwrap());

    let has_address = |it: &Value| it["aliases"].as_array().unwrap().contains(&json!(HERS));
    accounts.find(has_address).unwrap()["id"].take()
}

/// Stores the record with which release 0.6.0 has shared Ada's address with Bob at this time.
fn share(kit: &Kit, time: Timestamp) {
    let shares = json!({"aliases": {HERS: {"owner": owner(kit), "time": time}}});
    let key = format!("from-logins/shares/{}", crypto::sha256_hex(b"bob"));
    kit.storage.put(&key, shares.to_string().into()).unwrap();
}

/// Gives Bob the alias `bob`, as release 0.5.0 did if his own was taken.
async fn give_him_a_substitute(kit: &mut Kit) {
    let userattr = kit.read("config").await.unwrap()["userattr"].take();

    kit.write("config", json!({"userattr": "uid"})).await.unwrap();
    login(kit, "bob").await.unwrap();
    kit.write("config", json!({ "userattr": userattr })).await.unwrap();
}

#[tokio::test]
async fn an_alias_of_another_entry_is_refused_without_a_stored_share() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    assert_fails(login(&mut kit, "bob").await, ALIAS_TAKEN);
    assert!(kit.write("share", json!({"alias": HERS, "username": "bob"})).await.is_err());

    share(&kit, Timestamp::now());
    for name in ["bob", "ada"] {
        assert_eq!(aliases(&login(&mut kit, name).await.unwrap()), [HERS]);
    }
    assert_eq!(kit.read("bindings/bob").await.unwrap()["shared_aliases"], json!([HERS]));

    // He does not keep her entity.
    set(&slapd, BOB, "mail", &[HIS]).await;
    assert_eq!(aliases(&login(&mut kit, "bob").await.unwrap()), [HIS]);
}

#[tokio::test]
async fn a_shared_alias_leads_to_the_entity_that_its_renamed_owner_has_kept() {
    let slapd = Slapd::start();
    let mut kit = by_uid(&slapd, "mail").await;
    for address in ["former@example.org", HERS] {
        set(&slapd, ADA, "mail", &[address]).await;
        login(&mut kit, "ada").await.unwrap();
    }

    set(&slapd, BOB, "mail", &[HERS]).await;
    share(&kit, Timestamp::now());
    let bob = login(&mut kit, "bob").await.unwrap();
    assert_eq!(aliases(&bob), ["former@example.org", HERS]);
    assert_eq!(bob.kept_aliases, ["former@example.org"]);
}

#[tokio::test]
async fn only_an_alias_that_0_5_0_has_bound_counts_as_older() {
    let slapd = Slapd::start();
    let mut kit = by_uid(&slapd, "uid").await;
    login(&mut kit, "ada").await.unwrap();
    edit_accounts(&kit, |account| drop(account.as_object_mut().unwrap().remove("newest_alias")));
    assert!(login(&mut kit, "ada").await.unwrap().has_older_binding);

    slapd.rename("ada", "king");
    for _ in 0..2 {
        assert!(!login(&mut kit, "king").await.unwrap().has_older_binding);
    }
}

#[tokio::test]
async fn a_release_of_either_name_ends_the_sharing() {
    let slapd = Slapd::start();
    slapd.rename("cy", "dee");
    slapd.set("dee", "mail", HERS);

    for name in ["bob", HERS] {
        let mut kit = with_one_address(&slapd).await;
        share(&kit, Timestamp::now());
        login(&mut kit, "bob").await.unwrap();

        release(&mut kit, name).await;
        assert_eq!(login(&mut kit, "dee").await.is_ok(), name == HERS);
        assert_fails(login(&mut kit, "bob").await, ALIAS_TAKEN);
    }
}

#[tokio::test]
async fn the_end_of_the_sharing_holds_for_a_renamed_user_and_for_renewals() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    share(&kit, Timestamp::now());
    login(&mut kit, "bob").await.unwrap();

    slapd.rename("bob", "root");
    let token = login(&mut kit, "root").await.unwrap();
    kit.renew_login("login/root", &token).await.unwrap();

    release(&mut kit, "root").await;
    assert_fails(login(&mut kit, "root").await, TAKEN);
    assert_fails(kit.renew_login("login/root", &token).await, "cannot be bound");

    slapd.set("root", "mail", HIS);
    login(&mut kit, "root").await.unwrap();
    assert_fails(kit.renew_login("login/root", &token).await, "cannot be bound");
}

/// Release 0.6.0 must be able to read this session. The IDs differ in each run.
#[tokio::test]
async fn the_stored_session_of_a_shared_token_keeps_its_form() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    share(&kit, Timestamp::now());
    let token = login(&mut kit, "bob").await.unwrap();

    let session = &token.internal["session"];
    let stored = json!({
        "username": "bob",
        "entry": session["entry"],
        "dn": BOB,
        "password_changed": "",
        "groups_hash": "",
        "shared_alias": HERS,
        "alias_owner": owner(&kit),
    });
    assert_eq!(*session, stored);
    kit.renew_login("login/bob", &token).await.unwrap();
}

#[tokio::test]
async fn a_share_of_a_new_owner_does_not_renew_the_token_of_the_former_one() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    share(&kit, Timestamp::now());
    let token = login(&mut kit, "bob").await.unwrap();

    release(&mut kit, HERS).await;
    slapd.rename("cy", "dee");
    slapd.set("dee", "mail", HERS);
    login(&mut kit, "dee").await.unwrap();
    share(&kit, Timestamp::now());

    assert_fails(kit.renew_login("login/bob", &token).await, "cannot be bound");
    let token = login(&mut kit, "bob").await.unwrap();
    kit.renew_login("login/bob", &token).await.unwrap();
}

#[tokio::test]
async fn an_entry_that_is_younger_than_the_sharing_is_refused() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    give_him_a_substitute(&mut kit).await;

    share(&kit, Timestamp::UNIX_EPOCH);
    assert_fails(login(&mut kit, "bob").await, ALIAS_TAKEN);
}

#[tokio::test]
async fn a_substitute_stays_until_the_alias_is_shared() {
    let slapd = Slapd::start();
    let mut kit = with_one_address(&slapd).await;
    give_him_a_substitute(&mut kit).await;

    let bob = login(&mut kit, "bob").await.unwrap();
    assert_eq!(aliases(&bob), ["bob"]);
    assert_eq!(bob.unbound_names[0].alias.as_deref(), Some(HERS));

    share(&kit, Timestamp::now());
    let bob = login(&mut kit, "bob").await.unwrap();
    assert_eq!(aliases(&bob), [HERS]);
    assert_eq!(bob.unbound_names[0].alias.as_deref(), Some("bob"));
}

#[tokio::test]
async fn a_substitute_for_a_login_name_stays() {
    let slapd = Slapd::start();
    let mut kit = by_uid(&slapd, "sn").await;
    set(&slapd, ADA, "sn", &["King"]).await;
    set(&slapd, BOB, "sn", &["ada"]).await;
    login(&mut kit, "ada").await.unwrap();

    give_him_a_substitute(&mut kit).await;
    assert_eq!(aliases(&login(&mut kit, "bob").await.unwrap()), ["bob"]);
}

#[tokio::test]
async fn namesakes_in_the_dn_get_no_substitute() {
    let slapd = Slapd::start();
    let mut ldap = administrator(&slapd).await;
    ldap.modifydn(BOB, "uid=ada", true, Some("dc=test")).await.unwrap().success().unwrap();

    for as_alias in [false, true] {
        let filter = "(mail={{.Username}})";
        let config =
            json!({"userdn": "dc=test", "userfilter": filter, "username_as_alias": as_alias});
        let mut kit = mount(slapd.config(), config).await;

        assert_eq!(aliases(&login(&mut kit, HERS).await.unwrap()), ["ada"]);
        assert_fails(login(&mut kit, HIS).await, "the entity alias \"ada\" is bound");

        release(&mut kit, "ada").await;
        assert_eq!(aliases(&login(&mut kit, HIS).await.unwrap()), ["ada"]);
    }
}

#[tokio::test]
async fn a_login_name_does_not_collide_with_an_alias() {
    let slapd = Slapd::start();
    let mut ldap = administrator(&slapd).await;
    set(&slapd, ADA, "cn", &["bob"]).await;
    ldap.modifydn(ADA, "cn=bob", false, None).await.unwrap().success().unwrap();
    slapd.rename("cy", "dee");
    slapd.set("dee", "cn", "bob");

    for order in [["ada", "bob"], ["bob", "ada"]] {
        let mut kit = by_uid(&slapd, "cn").await;
        kit.mount.lockout.threshold = 1;
        kit.write("users/bob", json!({"policies": "his"})).await.unwrap();

        for name in order.repeat(2) {
            let token = login(&mut kit, name).await.unwrap();
            assert_eq!(aliases(&token), [if name == "ada" { "bob" } else { "Person bob" }]);
            assert_eq!(token.policies == ["his"], name == "bob");
        }
        assert_fails(login(&mut kit, "dee").await, TAKEN);

        assert_fails(login_with(&mut kit, "bob", "wrong").await, REFUSAL);
        login(&mut kit, "ada").await.unwrap();
    }
}

#[tokio::test]
async fn with_username_as_alias_a_login_name_takes_no_alias_of_another_entry() {
    let slapd = Slapd::start();
    let mut kit = by_uid(&slapd, "cn").await;
    set(&slapd, ADA, "cn", &["bob"]).await;
    login(&mut kit, "ada").await.unwrap();

    for has_logged_in in [false, true] {
        kit.write("config", json!({"username_as_alias": false})).await.unwrap();
        if has_logged_in {
            login(&mut kit, "bob").await.unwrap();
        }

        kit.write("config", json!({"username_as_alias": true})).await.unwrap();
        assert_fails(login(&mut kit, "bob").await, TAKEN);
    }
}

#[tokio::test]
async fn stored_shares_and_displaced_aliases_open() {
    let slapd = Slapd::start();
    let mut kit = by_uid(&slapd, "sn").await;
    set(&slapd, BOB, "sn", &["ada"]).await;
    let put = |kit: &Kit, key: &str, value: Value| {
        kit.storage.put(&format!("from-logins/{key}"), value.to_string().into()).unwrap();
    };

    let ada = "fdee430d40bd57deeac186cd9790033d0f06f909a8806e7ce6e717ab7c7d5029";
    let account = json!({
        "id": "a1", "sources": ["entryUUID@host:389"], "aliases": ["ada"], "newest_alias": "ada",
    });
    put(&kit, "account/a1", account);
    put(&kit, &format!("alias/{ada}"), json!({"account": "a1"}));
    assert_fails(login(&mut kit, "bob").await, TAKEN);

    let share = json!({"owner": "a1", "time": "2999-01-01T00:00:00Z"});
    let bob = "81b637d8fcd2c6da6359e6963113a1170de795e4b725b84d1e0b4cfd9ec58ce9";
    put(&kit, &format!("shares/{bob}"), json!({"aliases": {"ada": share}}));
    assert_eq!(aliases(&login(&mut kit, "bob").await.unwrap()), ["ada"]);
}
