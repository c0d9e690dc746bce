//! Mounts with `disable_name_bindings`. The comparison with Vault checks the rights of their logins.

use sdk::{RenewalOutcome, testing::Kit};
use serde_json::json;
use testkit::slapd::Slapd;

use crate::{
    names::by_uid_or_mail,
    support::{
        HERS, REFUSAL, TAKEN, assert_fails, login, login_with, mount, replace_ada, warnings,
    },
};

/// Sets `disable_name_bindings`, and reports whether that has caused a warning.
async fn disable_bindings(kit: &mut Kit, is_disabled: bool) -> bool {
    let config = json!({ "disable_name_bindings": is_disabled });
    warnings(kit, "config", config).await.contains("inherits")
}

#[tokio::test]
async fn the_stored_bindings_have_no_effect_and_are_kept() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    kit.write("users/ada", json!({"policies": "hers"})).await.unwrap();
    login(&mut kit, "ada").await.unwrap();
    let binding = kit.read("bindings/ada").await.unwrap();
    replace_ada(&slapd).await;

    assert!(disable_bindings(&mut kit, true).await);
    assert!(!disable_bindings(&mut kit, true).await);

    let heir = login(&mut kit, "ADA").await.unwrap();
    assert_eq!(heir.alias.unwrap().name, "ada");
    assert_eq!(heir.policies, ["hers"]);
    assert!(heir.records.is_empty() && heir.alias_candidates.is_empty());
    assert_eq!(kit.read("bindings/ada").await.unwrap(), binding);

    assert!(!disable_bindings(&mut kit, false).await);
    assert_fails(login(&mut kit, "ada").await, TAKEN);
}

#[tokio::test]
async fn each_name_has_its_own_record_and_lockout_but_a_revocation_covers_all() {
    let slapd = Slapd::start();
    let mut kit = by_uid_or_mail(&slapd).await;
    kit.write("config", json!({"username_as_alias": false})).await.unwrap();
    kit.mount.lockout.threshold = 1;
    kit.write("users/ada", json!({"policies": "hers"})).await.unwrap();
    assert_eq!(login(&mut kit, HERS).await.unwrap().policies, ["hers"]);

    disable_bindings(&mut kit, true).await;
    assert!(login(&mut kit, HERS).await.unwrap().policies.is_empty());

    assert_fails(login_with(&mut kit, "ada", "wrong").await, REFUSAL);
    assert_fails(login(&mut kit, "ada").await, "permission denied");
    login(&mut kit, HERS).await.unwrap();

    let names = kit.backend.user_names(&kit.storage, "bob").await.unwrap();
    assert!(names.iter().any(|it| it == "bob@example.org"), "{names:?}");
}

#[tokio::test]
async fn a_token_is_renewed_on_another_server_but_not_for_an_heir() {
    let [first, second] = [Slapd::start(), Slapd::start()];
    let mut kit = mount(first.config(), json!({"disable_name_bindings": true})).await;
    let token = login(&mut kit, "ada").await.unwrap();

    kit.write("config", second.config()).await.unwrap();
    let terms = kit.renew_login("login/ada", &token).await.unwrap();
    assert_eq!(terms.outcome, RenewalOutcome::Extended);

    second.set("bob", "userPassword", "his");
    replace_ada(&second).await;
    let terms = kit.renew_login("login/ada", &token).await.unwrap();
    assert!(matches!(terms.outcome, RenewalOutcome::SecretRejected(_)));
}
